//! The accepted messages that an actor takes along when it leaves a host on which it cannot start.
//!
//! The write that releases the actor stores them in its record, and the next instance queues them
//! before any sender can reach it. Forwarding them instead would let later messages overtake them.
//!
//! Only the owner knows whether an instance has received them. Its next write then removes them, and
//! so does a claim from an owner that has lost its lease. No message is therefore handled twice.
//!
//! The messages of all actors share a part of the quota, and never use the store's reserve.

use serde::{Deserialize, Serialize};

use crate::cluster::message::{Encoding, Message};
use crate::cluster::wire;
use crate::store::Value;

/// The most bytes that a record needs for the length of one message.
const PREFIX_LEN: usize = 3;

/// Messages without a caller, in order, encoded as for another node. Part of the stored format.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Mail {
    version: u32,
    is_named: bool,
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
        for message in sends {
            match wire::encode_message(message, 0, M::ENCODING) {
                Ok(bytes) if bytes.len() + PREFIX_LEN <= room => {
                    room -= bytes.len() + PREFIX_LEN;
                    messages.push(bytes.into());
                }
                Ok(_) | Err(_) => is_complete = false,
            }
        }
        let mail = Box::new(Self {
            version: M::VERSION,
            is_named: M::ENCODING.is_named(),
            messages,
        });
        (mail.count() > 0).then_some(Packed { mail, is_complete })
    }

    /// Returns the messages that this node can decode. The caller must report the others.
    pub(crate) fn unpack<M: Message>(&self) -> Vec<M> {
        let encoding = if self.is_named {
            Encoding::Named
        } else {
            Encoding::Positional
        };
        let messages = self.messages.iter().filter(|_| self.version == M::VERSION);
        let decoded = messages.filter_map(|it| wire::decode_message(it, encoding, false).ok());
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

    pub(super) fn encoded_len(&self) -> usize {
        self.messages.iter().map(|it| it.len() + PREFIX_LEN).sum()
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
        let sends = [note(1), Note::Local, note(20), note(0)];
        let Packed { mail, is_complete } = Mail::pack(sends.iter(), 20).unwrap();
        assert!(!is_complete);
        let bytes = postcard::to_stdvec(&mail).unwrap();
        assert_eq!(bytes, [7, 0, 2, 3, 0, 1, 9, 2, 0, 0]);
        assert_eq!(mail.unpack::<Note<7>>(), [note(1), note(0)]);
        assert_eq!(mail.unpack::<Note<8>>(), []);
    }
}
