//! Guarantees of [`Storage`](crate::runtime::Storage) across a crash.

use std::sync::Arc;

use super::case::contract_cases;
use super::harness::{Harness, NODES};
use super::verdict::{Verdict, ensure, ensure_eq};
use crate::runtime::{FileName, Storage, StorageError};

contract_cases! {
    "durability.append" "Data that was appended and synced survives a crash." append;
    "durability.append_synced" "Data written with `append_synced` survives a crash." append_synced;
    "durability.replace" "A synced replace survives a crash." replace;
    "durability.remove" "A removal that was synced survives a crash." remove;
    "durability.prefix" "A crash preserves the synced prefix of a file, and adds no more bytes \
        than were appended." prefix;
    "durability.old_or_new" "A replace that was not synced is undone or whole after a crash, \
        never a mix." old_or_new;
    "durability.removed_or_not" "A removal that was not synced is undone or done after a \
        crash." removed_or_not;
    "durability.each_file" "A sync covers its own file, whatever happens to others." each_file;
    "durability.repeated" "Synced data survives repeated crashes." repeated;
}

async fn append<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("deep/log")?;
    storage.append(&file, b"one ").await?;
    storage.append(&file, b"two").await?;
    storage.sync(&file).await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&file).await;
    ensure_eq!(content, Ok(b"one two".to_vec()), "the content");
    ensure_eq!(storage.list("").await?, [file], "the list");
    Ok(())
}

async fn append_synced<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("log")?;
    storage.append(&file, b"one ").await?;
    storage.append_synced(&file, b"two ").await?;
    // The directory entry of a recreated file must be made durable too.
    storage.remove(&file).await?;
    storage.sync(&file).await?;
    storage.append_synced(&file, b"three").await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&file).await;
    ensure_eq!(content, Ok(b"three".to_vec()), "the content");
    Ok(())
}

async fn replace<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("state")?;
    storage.append(&file, b"old").await?;
    storage.sync(&file).await?;
    storage.replace(&file, b"new").await?;
    storage.sync(&file).await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&file).await;
    ensure_eq!(content, Ok(b"new".to_vec()), "the content");
    Ok(())
}

async fn remove<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("log")?;
    storage.append(&file, b"old").await?;
    storage.sync(&file).await?;
    storage.remove(&file).await?;
    storage.sync(&file).await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let gone = StorageError::NotFound { file: file.clone() };
    ensure_eq!(storage.read(&file).await, Err(gone), "the read returned");
    ensure_eq!(storage.list("").await?, [], "the list");
    Ok(())
}

async fn prefix<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("log")?;
    storage.append(&file, b"durable").await?;
    storage.sync(&file).await?;
    for _ in 0..10 {
        storage.append(&file, b" and not").await?;
    }
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&file).await?;
    ensure!(content.starts_with(b"durable"), "the synced part is gone");
    let len = content.len();
    let len_max = 7 + 10 * 8;
    ensure!(len <= len_max, "{len} bytes are left of {len_max}");
    Ok(())
}

async fn old_or_new<H: Harness>(harness: Arc<H>) -> Verdict {
    let old = vec![1; 50_000];
    let new = vec![2; 40_000];
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("state")?;
    storage.replace(&file, &old).await?;
    storage.sync(&file).await?;
    storage.replace(&file, &new).await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&file).await?;
    let whole = content == old || content == new;
    ensure!(whole, "{} bytes that are neither content", content.len());
    Ok(())
}

async fn removed_or_not<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let file = FileName::new("log")?;
    storage.append(&file, b"old").await?;
    storage.sync(&file).await?;
    storage.remove(&file).await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&file).await;
    let gone = Err(StorageError::NotFound { file: file.clone() });
    let fine = content == gone || content == Ok(b"old".to_vec());
    ensure!(fine, "the read returned {content:?}");
    Ok(())
}

async fn each_file<H: Harness>(harness: Arc<H>) -> Verdict {
    let storage = harness.runtime(NODES[0]).await;
    let synced = FileName::new("synced")?;
    let other = FileName::new("other")?;
    storage.append(&synced, b"kept").await?;
    storage.append(&other, b"perhaps").await?;
    storage.sync(&synced).await?;
    storage.replace(&other, b"perhaps not").await?;
    let storage = harness.crash_and_restart(NODES[0]).await;
    let content = storage.read(&synced).await;
    ensure_eq!(content, Ok(b"kept".to_vec()), "the content");
    Ok(())
}

async fn repeated<H: Harness>(harness: Arc<H>) -> Verdict {
    let file = FileName::new("log")?;
    let mut storage = harness.runtime(NODES[0]).await;
    for round in 1..=4_u8 {
        storage.append(&file, &[round]).await?;
        storage.sync(&file).await?;
        storage = harness.crash_and_restart(NODES[0]).await;
        let expected: Vec<u8> = (1..=round).collect();
        let content = storage.read(&file).await;
        ensure_eq!(content, Ok(expected), "after crash {round}");
    }
    Ok(())
}
