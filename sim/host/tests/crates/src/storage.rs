//! Embedded databases. Each counts its commits, and checks after a restart that none is lost.

use std::fs::File;
use std::io::Write as _;

use crate::Checked;

const COMMITS: u64 = 40;

/// Commits until there are enough. `count` is the number that the database has recovered.
fn commit_all(count: u64, mut commit: impl FnMut(u64) -> Checked) -> Checked {
    let mut acknowledged = File::options().append(true).open("/acknowledged")?;
    let expected = acknowledged.metadata()?.len();
    assert!(count >= expected, "{count} of {expected} commits are left");
    for number in count..COMMITS {
        commit(number)?;
        acknowledged.write_all(b".")?;
        acknowledged.sync_all()?;
    }
    println!("all commits are done");
    Ok(())
}

pub(crate) fn sled() -> Checked {
    let database = sled::open("/data")?;
    commit_all(database.len() as u64, |number| {
        database.insert(number.to_be_bytes(), vec![7; 3_000])?;
        Ok(database.flush().map(drop)?)
    })
}

pub(crate) fn fjall() -> Checked {
    let database = fjall::Database::builder("/data").open()?;
    let items = database.keyspace("items", fjall::KeyspaceCreateOptions::default)?;
    commit_all(items.len()? as u64, |number| {
        items.insert(number.to_be_bytes(), vec![7; 3_000])?;
        database.persist(fjall::PersistMode::SyncAll)?;
        // This leads to compactions, which the workers pass to each other.
        if number % 16 == 7 {
            items.rotate_memtable_and_wait()?;
        }
        Ok(())
    })
}

pub(crate) fn rusqlite() -> Checked {
    let database = rusqlite::Connection::open("/data")?;
    database.execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS items (data)")?;
    let count: u32 = database.query_row("SELECT count(*) FROM items", [], |row| row.get(0))?;
    commit_all(count.into(), |_| {
        Ok(database.execute_batch("INSERT INTO items VALUES (randomblob(3000))")?)
    })
}
