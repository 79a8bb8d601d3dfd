//! The large messages that a node is receiving in chunks, or that wait to be fetched.

use std::collections::BTreeMap;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_128;

use super::rpc::MessageId;
use crate::runtime::{NodeId, Timestamp};
use crate::store::Value;

/// The total size above which the least recently used messages are dropped, in bytes. Their
/// senders start again.
const BYTES_MAX: usize = 1 << 24;

impl MessageId {
    pub(crate) fn for_message(bytes: &[u8]) -> Self {
        Self {
            hash: xxh3_128(bytes),
            len: bytes.len(),
        }
    }
}

/// A message that arrives in chunks, in any order and possibly overlapping.
#[derive(Default)]
pub(crate) struct Partial {
    start: Arc<Vec<u8>>,
    /// Chunks that do not adjoin `start` yet, by offset.
    ahead: BTreeMap<usize, Value>,
}

impl Partial {
    /// Adds a chunk. Returns the number of bytes from the start that have arrived.
    pub(crate) fn add(&mut self, offset: usize, chunk: Value) -> usize {
        let is_shorter = |stored: &Value| stored.len() < chunk.len();
        if offset.saturating_add(chunk.len()) > self.start.len()
            && self.ahead.get(&offset).is_none_or(is_shorter)
        {
            self.ahead.insert(offset, chunk);
        }
        while let Some(next) = self.ahead.first_entry()
            && let Some(overlap) = self.start.len().checked_sub(*next.key())
        {
            let chunk = next.remove();
            let rest = chunk.get(overlap..).unwrap_or_default();
            Arc::make_mut(&mut self.start).extend_from_slice(rest);
        }
        self.start.len()
    }

    /// Returns the message if all of it has arrived.
    pub(crate) fn whole(&self, id: MessageId) -> Option<Arc<Vec<u8>>> {
        (MessageId::for_message(&self.start) == id).then(|| self.start.clone())
    }
}

#[derive(Default)]
struct Buffer {
    partial: Partial,
    last_used: Timestamp,
}

/// Large messages by peer. A complete one is kept for a while, because requests are retried.
#[derive(Default)]
pub(crate) struct MessageBuffers(BTreeMap<(NodeId, MessageId), Buffer>);

impl MessageBuffers {
    /// Returns a message, creating it if necessary.
    fn open(&mut self, key: (NodeId, MessageId), now: Timestamp) -> &mut Partial {
        let (_, id) = key;
        if !self.0.contains_key(&key) {
            let lens = self.0.keys().map(|(_, id)| id.len);
            let mut total = lens.fold(id.len, usize::saturating_add);
            while total > BYTES_MAX
                && let Some((&(peer, oldest), _)) =
                    self.0.iter().min_by_key(|(_, buffer)| buffer.last_used)
            {
                self.0.remove(&(peer, oldest));
                total = total.saturating_sub(oldest.len);
            }
        }
        let buffer = self.0.entry(key).or_default();
        buffer.last_used = now;
        &mut buffer.partial
    }

    /// Adds a chunk of a request; see [`Partial::add`]. Returns `None` if the chunk ends beyond
    /// the length of its message, which is all that counts against [`BYTES_MAX`].
    pub(crate) fn add(
        &mut self,
        key: (NodeId, MessageId),
        offset: usize,
        chunk: Value,
        now: Timestamp,
    ) -> Option<usize> {
        let (_, id) = key;
        if offset.saturating_add(chunk.len()) > id.len {
            return None;
        }
        Some(self.open(key, now).add(offset, chunk))
    }

    /// Returns a request if all of it has arrived.
    pub(crate) fn whole(&self, key: (NodeId, MessageId)) -> Option<Arc<Vec<u8>>> {
        let (_, id) = key;
        self.0.get(&key)?.partial.whole(id)
    }

    /// Stores a response for `peer` to fetch.
    pub(crate) fn offer(&mut self, peer: NodeId, bytes: Vec<u8>, now: Timestamp) -> MessageId {
        let id = MessageId::for_message(&bytes);
        self.open((peer, id), now).start = Arc::new(bytes);
        id
    }

    /// Returns a chunk of a response.
    pub(crate) fn fetch(
        &mut self,
        key: (NodeId, MessageId),
        offset: usize,
        len: usize,
        now: Timestamp,
    ) -> Option<Value> {
        let buffer = self.0.get_mut(&key)?;
        buffer.last_used = now;
        Some(buffer.partial.start.get(offset..)?.get(..len)?.into())
    }

    /// Drops the messages that were last used before `since`.
    pub(crate) fn expire(&mut self, since: Timestamp) {
        self.0.retain(|_, buffer| buffer.last_used >= since);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_reassembled_from_reordered_and_overlapping_chunks() {
        let message: Vec<u8> = (0..100).collect();
        let id = MessageId::for_message(&message);
        let mut partial = Partial::default();
        for (chunk, expected) in [(60..100, 0), (0..20, 20), (30..70, 20), (0..10, 20)] {
            assert_eq!(partial.add(chunk.start, message[chunk].into()), expected);
            assert_eq!(partial.whole(id), None);
        }
        assert_eq!(partial.add(10, message[10..40].into()), 100);
        assert_eq!(partial.whole(id).as_deref(), Some(&message));
    }

    #[test]
    fn least_recently_used_messages_are_dropped_at_the_limit() {
        let mut buffers = MessageBuffers::default();
        let len = BYTES_MAX / 2;
        let key = |hash| (NodeId(1), MessageId { hash, len });
        for (time, hash) in [(1, 1), (2, 2), (3, 1), (4, 3)] {
            buffers.add(key(hash), 0, "a".into(), Timestamp(time));
        }
        assert!(buffers.0.keys().eq(&[key(1), key(3)]));
    }

    #[test]
    fn chunk_beyond_the_end_of_its_message_is_rejected() {
        let mut buffers = MessageBuffers::default();
        let key = (NodeId(1), MessageId::for_message(b"ab"));
        let add = |offset| buffers.add(key, offset, "a".into(), Timestamp(1));
        let added = [0, 1, 2, usize::MAX].map(add);
        assert_eq!(added, [Some(1), Some(2), None, None]);
    }
}
