//! Contract cases for keys and their revisions.

use std::sync::Arc;

use super::Harness;
use super::verdict::{Verdict, broken, ensure, has_keys, has_value, same};
use crate::runtime::contract::case::contract_cases;
use crate::store::{Invalid, Key, KeyRange, Read, ReadError, Revision, TransactError, Value};

contract_cases! {
    "keys.put" "A written value is visible through every handle." put;
    "keys.missing" "A key that was never put, or was deleted, does not exist." missing;
    "keys.revisions" "Every write increments the revision; a read does not." revisions;
    "keys.entry" "An entry records its create revision, mod revision and version." entry;
    "keys.again" "A recreated key gets a new create revision and version 1." again;
    "keys.nothing" "Deleting a missing key creates no revision." nothing;
    "keys.bytes" "Keys and values are any bytes; a value may be empty." bytes;
    "keys.prefix" "Deleting a prefix deletes exactly the keys that start with it." prefix;
    "keys.bounds" "Oversized keys and values are rejected without effect." bounds;
}

async fn put<H: Harness>(harness: Arc<H>) -> Verdict {
    harness.store().await.put("a", "1").await?;
    has_value(&harness.store().await, "a", "1").await
}

async fn missing<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    same("before", store.get("a").await?, None)?;
    store.put("a", "1").await?;
    same("deleted", store.delete(KeyRange::key("a")).await?, 1)?;
    same("after", store.get("a").await?, None)
}

async fn revisions<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let first = store.put("a", "1").await?;
    store.get("a").await?;
    let second = store.put("a", "1").await?;
    same("the second put", second, first.next())?;
    store.delete(KeyRange::key("a")).await?;
    let third = store.put("b", "1").await?;
    same("a put after a delete", third, second.next().next())
}

async fn entry<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let created = store.put("a", "1").await?;
    store.put("b", "1").await?;
    let modified = store.put("a", "2").await?;
    let found = store.get("a").await?;
    let entry = found.ok_or_else(|| broken("the key is gone"))?;
    same("create revision", entry.create_revision, created)?;
    same("mod revision", entry.mod_revision, modified)?;
    same("version", entry.version, 2)?;
    same("lease", entry.lease, None)
}

async fn again<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("a", "1").await?;
    store.put("a", "2").await?;
    store.delete(KeyRange::key("a")).await?;
    let created = store.put("a", "3").await?;
    let found = store.get("a").await?;
    let entry = found.ok_or_else(|| broken("the key is gone"))?;
    same("create revision", entry.create_revision, created)?;
    same("version", entry.version, 1)
}

async fn nothing<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("a", "1").await?;
    same("deleted", store.delete(KeyRange::prefix("b")).await?, 0)?;
    same("the next put", store.put("a", "2").await?, before.next())
}

async fn bytes<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let key = Key::from(&[0, 255, b'/', 128][..]);
    let value = Value::from(&[255, 0, 10][..]);
    store.put(&key, &value).await?;
    let found = store.get(&key).await?;
    same("the value", found.map(|entry| entry.value), Some(value))?;
    store.put(&key, "").await?;
    let found = store.get(&key).await?;
    same(
        "the empty value",
        found.map(|entry| entry.value),
        Some("".into()),
    )
}

async fn prefix<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    for key in ["a", "a/", "a/1", "a/2", "a0", "b"] {
        store.put(key, "x").await?;
    }
    same("deleted", store.delete(KeyRange::prefix("a/")).await?, 3)?;
    has_keys(&store, &["a", "a0", "b"]).await
}

async fn bounds<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("a", "1").await?;
    let key_max = store.limits().key_len_max;
    let value_max = store.limits().value_len_max;
    let rejected = store.put("", "1").await;
    same("an empty key", rejected, Err(Invalid::EmptyKey.into()))?;
    let rejected = store.get(vec![b'k'; key_max + 1]).await;
    let too_long = Invalid::KeyTooLong {
        len: key_max + 1,
        len_max: key_max,
    };
    same("a long key", rejected, Err(ReadError::from(too_long)))?;
    let rejected = store.put("a", vec![0; value_max + 1]).await;
    let rejected = matches!(
        rejected,
        Err(TransactError::Invalid(Invalid::ValueTooLong { .. }))
    );
    ensure(rejected, "an oversized value was not rejected")?;
    store.put(vec![b'k'; key_max], "1").await?;
    let next_page = KeyRange::since([vec![b'k'; key_max], vec![0]].concat());
    let rest = store.read(Read::new(next_page)).await?;
    same("the keys after the longest key", rest.count, 0)?;
    store.put("a", vec![0; value_max]).await?;
    let entry = store.get("a").await?;
    let expected = Some(Revision(before.0 + 2));
    same(
        "the revision",
        entry.map(|entry| entry.mod_revision),
        expected,
    )
}
