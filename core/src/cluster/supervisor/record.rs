//! The cluster supervisor's data in the store. Each value is a version byte followed by a
//! postcard encoding, so the order of fields and variants is part of the format.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cluster::message;
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::{self, LeaseId, Value};
use crate::types::Key;

const VERSION: u8 = 1;
pub(super) const ROOT: &str = "steadfast-cluster/";
/// The prefix of `TYPE/NAME`, whose value is a [`Record`].
const CHILDREN: &str = "steadfast-cluster/children/";
/// The prefix of a lease ID, whose value is a [`HostRecord`].
pub(super) const HOSTS: &str = "steadfast-cluster/hosts/";
/// The maximum encoded length of a child's state.
const STATE_LEN_MAX: usize = 128 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    Active,
    /// The owner must stop the child and delete the record.
    Stopping,
    /// The child exceeded its restart limit. Contains its last failure.
    GivenUp(Label),
    /// The record has an unknown format and must not be changed.
    #[serde(skip)]
    Unreadable,
}

/// A child.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) phase: Phase,
    /// The lease of the host that runs the child, or last ran it before it was lost.
    pub(super) owner: Option<LeaseId>,
    /// The number of times that the child was assigned to a host for a start.
    pub(super) starts: u64,
    /// The number of restarts since the child last ran for its whole restart period.
    pub(super) restarts: u32,
    /// Whether the last restart was caused by the loss of a node.
    pub(super) lost_node: bool,
    pub(super) state: Value,
}

impl Record {
    pub(super) const fn new(state: Value) -> Self {
        Self {
            phase: Phase::Active,
            owner: None,
            starts: 0,
            restarts: 0,
            lost_node: false,
            state,
        }
    }

    pub(super) fn read(value: &[u8]) -> Self {
        decode(value).unwrap_or_else(|| Self {
            phase: Phase::Unreadable,
            ..Self::new(Vec::new().into())
        })
    }
}

/// A node that runs children.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HostRecord {
    pub(super) node: NodeId,
    /// The types of which it accepts more children. Empty while it is shutting down.
    pub(super) child_types: Vec<Label>,
}

pub(super) fn encode(record: &impl Serialize) -> Value {
    let bytes = postcard::to_extend(record, vec![VERSION]);
    let bytes = bytes.unwrap_or_else(|_| unreachable!("only readable records are written"));
    bytes.into()
}

pub(super) fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    postcard::from_bytes(value.strip_prefix(&[VERSION])?).ok()
}

pub(super) fn encode_state(state: &impl Serialize) -> Result<Value, Label> {
    match message::encode(state, 0) {
        Ok(bytes) if bytes.len() <= STATE_LEN_MAX => Ok(bytes.into()),
        Ok(bytes) => {
            let len = bytes.len();
            Err(format!("the state has {len} bytes, but the limit is {STATE_LEN_MAX}").into())
        }
        Err(error) => Err(format!("cannot store the state: {error}").into()),
    }
}

pub(super) fn child_key(key: &Key) -> store::Key {
    format!("{CHILDREN}{}/{}", key.scope, key.name).into()
}

pub(super) fn parse_child_key(key: &[u8]) -> Option<Key> {
    let key = str::from_utf8(key).ok()?.strip_prefix(CHILDREN)?;
    let (child_type, name) = key.split_once('/')?;
    Some(Key::new(child_type, name))
}

pub(super) fn host_key(lease: LeaseId) -> store::Key {
    format!("{HOSTS}{:016x}", lease.0).into()
}

pub(super) fn parse_host_key(key: &[u8]) -> Option<LeaseId> {
    let lease = str::from_utf8(key).ok()?.strip_prefix(HOSTS)?;
    u64::from_str_radix(lease, 16).ok().map(LeaseId)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_has_a_fixed_encoding_and_other_versions_are_unreadable() {
        let record = Record {
            phase: Phase::GivenUp("x".into()),
            owner: Some(LeaseId(7)),
            starts: 5,
            restarts: 4,
            lost_node: true,
            state: vec![9].into(),
        };
        let bytes = [1, 2, 1, b'x', 1, 7, 5, 4, 1, 1, 9];
        assert_eq!(*encode(&record), bytes);
        assert_eq!(Record::read(&bytes), record);
        assert_eq!(
            Record::read(&[2, 0, 0, 0, 0, 0, 0]).phase,
            Phase::Unreadable
        );
        let host = HostRecord {
            node: NodeId(3),
            child_types: vec!["a".into()],
        };
        assert_eq!(*encode(&host), [1, 3, 1, 1, b'a']);
        let key = Key::new("a", "b/c");
        assert_eq!(&*child_key(&key), b"steadfast-cluster/children/a/b/c");
        assert_eq!(parse_child_key(&child_key(&key)), Some(key));
    }
}
