//! The accepted messages that an actor takes along when it leaves a host on which it cannot start.
//!
//! The write that releases the actor stores them in its record, and the next instance queues them
//! before any sender can reach it. Forwarding them instead would let later messages overtake them.
//!
//! Only the owner knows whether an instance has received them. Its next write then removes them, and
//! so does a claim from an owner that has lost its lease. No message is therefore handled twice.
//!
//! The messages of all actors share a part of the quota, and never use the store's reserve.
//!
//! Each attempt writes the record twice, so large mail has a key of its own, which changes in the same
//! transaction. The record then has a [reference](Mail::reference), which slots never write themselves:
//! the view resolves it, and the host creates it.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::cluster::format::{Format, Preamble};
use crate::cluster::message::Message;
use crate::cluster::wire;
use crate::store::Value;

/// The most bytes that a record needs for the length of one message.
const PREFIX_LEN: usize = 3;
/// The size up to which mail stays in the record.
pub(super) const INLINE_LEN_MAX: usize = 1 << 10;
/// The version of a reference, and the beginning of its first message.
const REFERENCE_VERSION: u32 = u32::MAX;
const REFERENCE_TAG: &[u8] = b"backlog";

/// Messages without a caller, in order, encoded as for another node. Part of the stored format.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Mail {
    version: u32,
    /// See [`Format::has_header`].
    has_header: bool,
    messages: Vec<Value>,
}

/// The result of [`Mail::pack`].
#[derive(Debug, Clone)]
pub(crate) struct Packed {
    pub(super) mail: Box<Mail>,
    /// Whether no message was omitted.
    pub(super) is_complete: bool,
}

impl Mail {
    /// Encodes the messages that can be encoded and fit into `len_max` bytes, if there are any.
    pub(crate) fn pack<'a, M: Message>(
        sends: impl Iterator<Item = &'a M>,
        len_max: usize,
    ) -> Option<Packed> {
        let mut room = len_max;
        let mut messages = Vec::new();
        let mut is_complete = true;
        // Release 0.1.7 must be able to read them after a rollback.
        let format = Format::new(M::ENCODING, Preamble::Absent);
        for message in sends {
            match wire::encode_message(message, 0, format) {
                Ok(bytes) if bytes.len() + PREFIX_LEN <= room => {
                    room -= bytes.len() + PREFIX_LEN;
                    messages.push(bytes.into());
                }
                Ok(_) | Err(_) => is_complete = false,
            }
        }
        let mail = Box::new(Self {
            version: M::VERSION,
            has_header: true,
            messages,
        });
        (mail.count() > 0).then_some(Packed { mail, is_complete })
    }

    /// Returns the messages that this node can decode. The caller must report the others.
    pub(crate) fn unpack<M: Message>(&self) -> Vec<M> {
        let decode = |body: &Value| {
            wire::decode_message(body, wire::format_of(body, self.has_header), false)
        };
        let messages = self.messages.iter().filter(|_| self.version == M::VERSION);
        let decoded = messages.filter_map(|body| decode(body).ok());
        decoded.map(|(message, _)| message).collect()
    }

    /// Returns the first messages that fit into `len_max` bytes, if there are any.
    pub(super) fn truncated(mut self: Box<Self>, len_max: usize) -> Option<Box<Self>> {
        let mut len = 0;
        self.messages.retain(|message| {
            len += message.len() + PREFIX_LEN;
            len <= len_max
        });
        (self.count() > 0).then_some(self)
    }

    pub(crate) const fn count(&self) -> usize {
        self.messages.len()
    }

    /// Returns its size, or that of the mail to which it refers.
    pub(super) fn encoded_len(&self) -> usize {
        let lens = self
            .messages
            .iter()
            .map(|message| message.len() + PREFIX_LEN);
        self.referenced_len().unwrap_or_else(|| lens.sum())
    }

    /// Returns the mail that stands for this one in a record. It has the size and a hash, and as many
    /// messages, of a version that no type has, so that they are reported as lost if the key is missing.
    pub(super) fn reference(&self) -> Box<Self> {
        let len = (self.encoded_len() as u32).to_be_bytes();
        let hash = xxh3_128(&postcard::to_vec(self).unwrap_or_default());
        let mut messages = vec![[REFERENCE_TAG, &len, &hash.to_be_bytes()].concat().into()];
        messages.resize(self.count(), Vec::new().into());
        Box::new(Self {
            version: REFERENCE_VERSION,
            has_header: false,
            messages,
        })
    }

    pub(super) fn is_reference(&self) -> bool {
        self.referenced_len().is_some()
    }

    fn referenced_len(&self) -> Option<usize> {
        let first = self.messages.first();
        let first = first.filter(|_| self.version == REFERENCE_VERSION)?;
        let len = first.strip_prefix(REFERENCE_TAG)?.first_chunk()?;
        Some(u32::from_be_bytes(*len) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Note<const VERSION: u32> {
        Bytes(Vec<u8>),
        #[serde(skip)]
        Local,
    }

    impl<const VERSION: u32> Message for Note<VERSION> {
        const NAME: &str = "note";
        const VERSION: u32 = VERSION;
    }

    #[test]
    fn mail_has_a_fixed_encoding_and_omits_oversized_unencodable_and_outdated_messages() {
        let note = |len| Note::<7>::Bytes(vec![9; len]);
        let sends = [note(1), Note::Local, note(40), note(0)];
        let Packed { mail, is_complete } = Mail::pack(sends.iter(), 40).unwrap();
        assert!(!is_complete);
        assert_eq!(mail.unpack::<Note<7>>(), [note(1), note(0)]);
        assert!(postcard::to_vec(&mail).unwrap().starts_with(&[7, 1, 2]));
        // Release 0.1.7 has stored the same messages in this way.
        let mail: Mail = postcard::from_bytes(&[7, 0, 2, 3, 0, 1, 9, 2, 0, 0]).unwrap();
        assert_eq!(mail.unpack::<Note<7>>(), [note(1), note(0)]);
        assert_eq!(mail.unpack::<Note<8>>(), []);
        let reference = mail.reference();
        assert_eq!((reference.count(), reference.encoded_len()), (2, 11));
        assert_eq!(reference.unpack::<Note<7>>(), []);
        let bytes = postcard::to_vec(&reference).unwrap();
        assert_eq!(
            bytes[..19],
            *b"\xff\xff\xff\xff\x0f\0\x02\x1bbacklog\0\0\0\x0b"
        );
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Route {
        from: u8,
        to: u8,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct SwappedRoute {
        to: u8,
        from: u8,
    }

    impl Message for Route {
        const NAME: &str = "route";
    }

    impl Message for SwappedRoute {
        const NAME: &str = "route";
    }

    #[test]
    fn mail_is_not_unpacked_with_reordered_fields() {
        let sends = [Route { from: 1, to: 2 }];
        let mail = Mail::pack(sends.iter(), usize::MAX).unwrap().mail;
        assert_eq!(mail.unpack::<Route>(), sends);
        assert_eq!(mail.unpack::<SwappedRoute>(), []);
    }
}
