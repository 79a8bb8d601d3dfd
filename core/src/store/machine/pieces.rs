//! Snapshots as a sequence of pieces of bounded size (snapshot format 2).
//!
//! A piece is a concatenation of [`Item`]s, encoded by postcard. The last item is the state
//! hash, which the decoder recomputes. Files and messages checksum each piece themselves.

use std::iter::Peekable;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::apply::Machine;
use super::command::SessionId;
use super::key_space::Version;
use super::sessions::CachedResponse;
use super::snapshot::SnapshotError;
use crate::store::{Key, LeaseId, Limits, Revision};

/// The maximum number of items in a piece, which bounds the time to decode it.
const ITEMS_MAX: usize = 4_096;

/// One element of the state. Variants are numbered by position: never reorder them.
#[derive(Serialize, Deserialize)]
pub(super) enum Item {
    Begin {
        limits: Limits,
        upgraded: bool,
    },
    Leases {
        chosen: u64,
        granted: u64,
    },
    Lease {
        id: LeaseId,
        ttl: Duration,
        number: u64,
        checkpoint: Option<Duration>,
    },
    Keys {
        revision: Revision,
        compacted: Revision,
    },
    Version(Key, Version),
    Change(Revision, Key),
    Sessions {
        opened: u64,
        uses: u64,
    },
    Session {
        id: SessionId,
        forgotten: u64,
        used: u64,
    },
    Answer(SessionId, u64, CachedResponse),
    End {
        hash: u64,
    },
}

/// Encodes a state one piece at a time, and releases the parts that it has encoded.
pub(crate) struct Pieces {
    items: Peekable<Box<dyn Iterator<Item = Item> + Send>>,
    piece_len: usize,
}

impl Pieces {
    /// Creates the encoder. A piece ends with the item that makes it reach `piece_len` bytes.
    pub(crate) fn new(machine: Machine, piece_len: usize) -> Self {
        let hash = machine.state_hash();
        let begin = Item::Begin {
            limits: machine.limits,
            upgraded: machine.upgraded,
        };
        let items = std::iter::once(begin)
            .chain(machine.leases.into_items())
            .chain(machine.keys.into_items())
            .chain(machine.sessions.into_items())
            .chain([Item::End { hash }]);
        let items: Box<dyn Iterator<Item = Item> + Send> = Box::new(items);
        let items = items.peekable();
        Self { items, piece_len }
    }

    /// Changes the length of the following pieces.
    #[cfg(feature = "raft")]
    pub(crate) const fn set_piece_len(&mut self, piece_len: usize) {
        self.piece_len = piece_len;
    }

    /// Returns the next piece, and whether it is the last.
    pub(crate) fn next_piece(&mut self) -> (Vec<u8>, bool) {
        let mut piece = Vec::new();
        for item in self.items.by_ref().take(ITEMS_MAX) {
            postcard::serialize_with_flavor(&item, &mut piece)
                .expect("encoding an item cannot fail");
            if piece.len() >= self.piece_len {
                break;
            }
        }
        (piece, self.items.peek().is_none())
    }
}

/// Rebuilds a state from its pieces.
pub(crate) struct Assembler {
    machine: Machine,
    hash: Option<u64>,
}

impl Assembler {
    pub(crate) fn new() -> Self {
        Self {
            machine: Machine::new(Limits::default()),
            hash: None,
        }
    }

    /// Decodes the next piece. Keys and values that `similar` also has share its memory.
    pub(crate) fn add(
        &mut self,
        mut piece: &[u8],
        similar: Option<&Machine>,
    ) -> Result<(), SnapshotError> {
        while !piece.is_empty() {
            let (item, rest) = postcard::take_from_bytes(piece).map_err(|error| {
                let reason = error.to_string();
                SnapshotError::Malformed { reason }
            })?;
            self.load(item, similar);
            piece = rest;
        }
        Ok(())
    }

    fn load(&mut self, item: Item, similar: Option<&Machine>) {
        let machine = &mut self.machine;
        match item {
            Item::Begin { limits, upgraded } => {
                machine.limits = limits;
                machine.upgraded = upgraded;
            }
            Item::Leases { chosen, granted } => machine.leases.load_head(chosen, granted),
            Item::Lease {
                id,
                ttl,
                number,
                checkpoint,
            } => machine.leases.load(id, ttl, number, checkpoint),
            Item::Keys {
                revision,
                compacted,
            } => machine.keys.load_head(revision, compacted),
            Item::Version(key, version) => {
                let similar = similar.map(|similar| &similar.keys);
                let [from, to] = machine.keys.load_version(&key, version, similar);
                machine.leases.attach(&key, from, to);
            }
            Item::Change(revision, key) => machine.keys.load_change(revision, key),
            Item::Sessions { opened, uses } => machine.sessions.load_head(opened, uses),
            Item::Session {
                id,
                forgotten,
                used,
            } => machine.sessions.load(id, forgotten, used),
            Item::Answer(id, serial, answer) => machine.sessions.load_response(id, serial, answer),
            Item::End { hash } => self.hash = Some(hash),
        }
    }

    /// Returns the state, if it is complete and has the hash that its sender computed.
    pub(crate) fn finish(self) -> Result<Machine, SnapshotError> {
        if self.hash == Some(self.machine.state_hash()) {
            Ok(self.machine)
        } else {
            Err(SnapshotError::Checksum)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Command, Control, Proposal, Stamp};
    use super::*;
    use crate::store::{KeyRange, Operation, Read, Transaction};
    use crate::testing::read_damaged;

    fn machine() -> Machine {
        let mut machine = Machine::new(Limits::default().history_len_max(5));
        let lease = LeaseId(1);
        let ttl = Duration::from_secs(9);
        machine.apply(Command::OpenSession.into());
        machine.apply(Command::Grant { lease: None, ttl }.into());
        let operations = [
            Operation::put("a", "1"),
            Operation::put("b", "2"),
            Operation::put_leased("c", "3", lease),
            Operation::put_leased("d", "4", lease),
            Operation::put("c", "5"),
            Operation::Delete(KeyRange::key("b")),
        ];
        for (serial, operation) in (1..).zip(operations) {
            let stamp = Some(Stamp {
                session: SessionId(1),
                serial,
                answered: 2,
            });
            let command = Command::Transact(Transaction::of([operation]));
            machine.apply(Proposal { stamp, command });
        }
        let checkpoint = Control::Checkpoint {
            term: 1,
            grants: 1,
            leases: vec![(lease, ttl / 2)],
        };
        machine.control(checkpoint, 1);
        machine.control(Control::Upgrade, 1);
        machine
    }

    fn copy(machine: &Machine, piece_len: usize, similar: Option<&Machine>) -> Machine {
        let mut pieces = Pieces::new(machine.clone(), piece_len);
        let mut assembler = Assembler::new();
        loop {
            let (piece, last) = pieces.next_piece();
            assembler.add(&piece, similar).unwrap();
            if last {
                return assembler.finish().unwrap();
            }
        }
    }

    #[test]
    fn state_is_rebuilt_exactly_from_pieces_of_any_size() {
        for piece_len in [1, 30, usize::MAX] {
            assert_eq!(copy(&machine(), piece_len, None), machine());
        }
    }

    #[test]
    fn unchanged_values_share_memory_with_the_previous_state() {
        let address = |machine: &Machine| {
            let reading = machine.read(&Read::new(KeyRange::key("a"))).unwrap();
            reading.entries[0].value.as_ptr()
        };
        let before = machine();
        let after = copy(&before, 30, Some(&before));
        assert_eq!(address(&after), address(&before));
    }

    #[test]
    fn incomplete_or_damaged_pieces_are_rejected_without_a_panic() {
        let mut assembler = Assembler::new();
        let (first, _) = Pieces::new(machine(), 60).next_piece();
        assembler.add(&first, None).unwrap();
        assert_eq!(assembler.finish(), Err(SnapshotError::Checksum));
        let (whole, _) = Pieces::new(machine(), usize::MAX).next_piece();
        read_damaged(&[whole], |piece| drop(Assembler::new().add(piece, None)));
    }
}
