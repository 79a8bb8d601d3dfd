//! The cluster supervisor's data in the store. Each value is a version byte followed by a
//! postcard encoding, so the order of fields and variants is part of the format.
//!
//! A value may end with an *extension*, which is omitted if it has its default value. Nodes that
//! do not know it ignore it, and drop it when they write the value.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::mail::Mail;
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::{self, Entry, KeyRange, LeaseId, Operation, Revision, Value};
use crate::types::Key;

const VERSION: u8 = 1;
pub(super) const ROOT: &str = "steadfast-cluster/";
/// The prefix of `TYPE/NAME` of an actor that has reminders. The value is a time in milliseconds since
/// the Unix epoch, as 8 bytes in big-endian order. After a failure, the number of failed attempts
/// follows as 4 bytes, which earlier releases ignore. It sorts first, outside [`all_but_children`].
pub(super) const ALARMS: &str = "steadfast-cluster/alarms/";
/// The prefix of `TYPE/NAME` of an actor whose record refers to its [`Mail`], which is the value. It
/// is outside [`all_but_children`] too.
const BACKLOG: &str = "steadfast-cluster/backlog/";
/// The prefix of `TYPE/NAME`, whose value is a [`Record`].
pub(super) const CHILDREN: &str = "steadfast-cluster/children/";
/// The prefix of a lease ID, whose value is a [`HostRecord`].
pub(super) const HOSTS: &str = "steadfast-cluster/hosts/";
/// The prefix of the ID of a drained node. The value is empty.
const DRAINED: &str = "steadfast-cluster/drained/";
/// The prefix of the ID of a node that has lost a state or a message since its last drain began.
/// The value is the key of the child's record, or empty for a queued message.
pub(super) const LOST: &str = "steadfast-cluster/lost/";
/// The prefix of `NODE/LEASE` of a removal in progress, whose caller renews that lease. The value is
/// empty.
const REMOVING: &str = "steadfast-cluster/removing/";
/// The prefix of `TYPE/NAME` of an actor whose record was deleted after an interruption. It stands in
/// for [`RecordExtension::was_interrupted`] until an instance hands over. The value is empty.
///
/// It is no longer than [`CHILDREN`], so that a valid name has a valid key. It sorts last, so that a
/// truncated read of [`all_but_children`] omits only these keys.
const INTERRUPTED: &str = "steadfast-cluster/unsaved/";
/// A leased key with an empty value, during which no node is a host.
pub(super) const SUSPENDED: &str = "steadfast-cluster/suspended";
/// The prefix of an actor type that has states in a `CheckpointStore`. The value is empty.
pub(super) const EXTERNAL: &str = "steadfast-cluster/external/";

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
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

/// The state of a child, by position.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct EncodedState {
    pub(super) bytes: Value,
    /// The digest of the shape that the bytes decode to, if it is known.
    pub(super) digest: Option<u64>,
}

impl From<Vec<u8>> for EncodedState {
    fn from(bytes: Vec<u8>) -> Self {
        let (bytes, digest) = (bytes.into(), None);
        Self { bytes, digest }
    }
}

/// A child.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(super) phase: Phase,
    /// The lease of the host that runs the child, or last ran it before it was lost.
    pub(super) owner: Option<LeaseId>,
    /// The number of times that the child was assigned to a host for a start.
    pub(super) starts: u64,
    /// The number of restarts since the child last ran for its whole restart period.
    pub(super) restarts: u32,
    /// Whether it was given up because it seems to crash its nodes.
    pub(super) lost_node: bool,
    pub(super) state: Value,
    #[serde(skip)]
    pub(super) extension: RecordExtension,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct RecordExtension {
    /// The number of attempts after a give-up since the child last ran for its restart period.
    pub(super) retries: u32,
    /// The hosts that were lost with the child since then.
    pub(super) lost: Vec<LeaseId>,
    /// The hosts that cannot decode its state.
    pub(super) refused: Vec<LeaseId>,
    /// Whether its last instance ended without handing over.
    pub(super) was_interrupted: bool,
    /// Whether its owner must stop and release it.
    pub(super) is_recalled: bool,
    /// The node that runs it whenever that is available.
    pub(super) pinned: Option<NodeId>,
    /// The hosts on which it has failed to start, oldest first. It avoids them while there are others.
    pub(super) avoided: Vec<LeaseId>,
    /// The reason why its last instance did not start.
    pub(super) problem: Option<Label>,
    /// The number of the last start that has lost work.
    pub(super) lost_start: Option<u64>,
    /// The nodes whose drain, or whose `move_child`, waits until an instance has started.
    pub(super) left: Vec<NodeId>,
    /// The timeout of the caller that has recalled or stopped it, in milliseconds.
    pub(super) timeout_ms: Option<u32>,
    /// The number of starts that were killed for taking too long, since one has completed.
    pub(super) overdue_starts: u32,
    /// The messages that a failed start has left to the next instance.
    pub(super) mail: Option<Box<Mail>>,
    /// See [`EncodedState::digest`]. A release that does not know it drops it with each write, so it
    /// never describes another state.
    pub(super) state_digest: Option<u64>,
}

/// Identifies one start of a child: the revision that created its record, and its number.
pub(super) type StartId = (Revision, u64);

/// A record and its revisions.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct StoredRecord {
    pub(super) record: Record,
    pub(super) created: Revision,
    pub(super) modified: Revision,
}

impl StoredRecord {
    pub(super) fn read(entry: &Entry) -> Self {
        Self {
            record: Record::read(&entry.value),
            created: entry.create_revision,
            modified: entry.mod_revision,
        }
    }

    pub(super) const fn start(&self) -> StartId {
        (self.created, self.record.starts)
    }
}

impl Record {
    /// Returns `true` unless the last instance is known to have handed over.
    pub(super) const fn may_be_interrupted(&self) -> bool {
        self.extension.was_interrupted || self.owner.is_some()
    }

    pub(super) fn new(state: EncodedState) -> Self {
        Self {
            phase: Phase::Active,
            owner: None,
            starts: 0,
            restarts: 0,
            lost_node: false,
            state: state.bytes,
            extension: RecordExtension {
                state_digest: state.digest,
                ..RecordExtension::default()
            },
        }
    }

    pub(super) fn encoded_state(&self) -> EncodedState {
        EncodedState {
            bytes: self.state.clone(),
            digest: self.extension.state_digest,
        }
    }

    pub(super) fn set_state(&mut self, state: EncodedState) {
        self.state = state.bytes;
        self.extension.state_digest = state.digest;
    }

    pub(crate) fn read(value: &[u8]) -> Self {
        // Earlier releases omit the last fields of the extension.
        match decode(value).or_else(|| decode_padded(value)) {
            Some((record, extension)) => Self {
                extension,
                ..record
            },
            None => Self {
                phase: Phase::Unreadable,
                ..Self::new(Vec::new().into())
            },
        }
    }

    pub(super) fn encode(&self) -> Value {
        encode(self, &self.extension)
    }

    /// Returns `true` if it has failed or lost a node since it last ran for its restart period.
    pub(super) const fn is_on_probation(&self) -> bool {
        self.restarts > 0 || self.extension.retries > 0 || !self.extension.lost.is_empty()
    }

    /// Returns `true` if it must change once an instance has completed its start.
    pub(super) const fn awaits_start(&self) -> bool {
        self.is_on_probation() || !self.extension.left.is_empty() || self.extension.mail.is_some()
    }

    /// Returns the size of its mail, in bytes.
    pub(super) fn mail_len(&self) -> usize {
        self.extension.mail.as_deref().map_or(0, Mail::encoded_len)
    }

    /// Returns `true` if a caller waits for its instance to exit.
    pub(super) fn is_requested(&self) -> bool {
        self.extension.is_recalled || self.phase == Phase::Stopping
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        Some(Duration::from_millis(self.extension.timeout_ms?.into()))
    }

    /// Sets the timeout of the caller that waits for its instance to exit.
    pub(super) fn set_timeout(&mut self, timeout: Duration) {
        self.extension.timeout_ms = timeout.as_millis().try_into().ok();
    }

    /// Returns the record without the restart or move that its owner on `node` cannot perform.
    /// A caller can detect this: nothing else ends a recall before the owner or the start changes.
    pub(super) fn without_recall(&self, node: NodeId) -> Self {
        let mut record = self.clone();
        let extension = &mut record.extension;
        extension.is_recalled = false;
        extension.timeout_ms = None;
        extension.pinned.take_if(|pinned| *pinned != node);
        extension.left.retain(|left| *left != node);
        record
    }

    /// Forgets its failures and lost nodes.
    pub(super) fn end_probation(&mut self) {
        self.restarts = 0;
        self.lost_node = false;
        self.extension.retries = 0;
        self.extension.lost.clear();
        self.extension.problem = None;
    }
}

/// A node that runs children.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostRecord {
    pub(super) node: NodeId,
    /// The types of which it accepts more children. Empty while it hands over all of them.
    pub(super) child_types: Vec<Label>,
    #[serde(skip)]
    pub(super) extension: HostExtension,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HostExtension {
    /// Its recent leases, which it has outlived. No child crashed it under them.
    pub(super) survived: Vec<LeaseId>,
    /// The other hosts to which it cannot establish a link.
    pub(super) unreachable: BTreeSet<NodeId>,
    /// The actor types for which it has no `CheckpointStore`. `None` in a record of release 0.1.3.
    pub(super) without_database: Option<Vec<Label>>,
    /// Whether it reads version 3 of those states.
    pub(super) reads_compact: bool,
    /// Whether its application has yet to start. It receives children only if no other host can.
    pub(super) is_starting: bool,
    /// Whether it reads version 4 of actors' states, which have reminders, and a record's mail.
    pub(super) reads_reminders: bool,
    /// Whether it resolves a record's reference to its mail. Every host since release 0.1.7 sets all
    /// three `reads_` flags, without which that release would write earlier formats.
    pub(super) reads_backlog: bool,
}

impl HostRecord {
    pub(crate) fn read(value: &[u8]) -> Option<Self> {
        // Earlier releases omit the last fields of the extension.
        let decoded = decode(value).or_else(|| decode_padded(value));
        decoded.map(|(record, extension)| Self {
            extension,
            ..record
        })
    }

    /// Returns the operation that stores it under a lease.
    pub(super) fn publish(&self, lease: LeaseId) -> Operation {
        Operation::put_leased(host_key(lease), encode(self, &self.extension), lease)
    }
}

fn encode<E: Serialize + Default + PartialEq>(record: &impl Serialize, extension: &E) -> Value {
    let mut bytes = postcard::serialize_with_flavor(record, vec![VERSION]);
    if *extension != E::default() {
        bytes = bytes.and_then(|bytes| postcard::serialize_with_flavor(extension, bytes));
    }
    let bytes = bytes.unwrap_or_else(|_| unreachable!("only readable records are written"));
    bytes.into()
}

fn decode<T: DeserializeOwned, E: DeserializeOwned + Default>(value: &[u8]) -> Option<(T, E)> {
    match postcard::take_from_bytes(value.strip_prefix(&[VERSION])?).ok()? {
        (record, []) => Some((record, E::default())),
        (record, rest) => Some((record, postcard::from_bytes(rest).ok()?)),
    }
}

/// Decodes a value whose extension lacks its last fields, as if those were empty.
fn decode_padded<T: DeserializeOwned, E: DeserializeOwned>(value: &[u8]) -> Option<(T, E)> {
    let (record, rest) = postcard::take_from_bytes(value.strip_prefix(&[VERSION])?).ok()?;
    Some((
        record,
        postcard::from_bytes(&[rest, &[0; 16]].concat()).ok()?,
    ))
}

pub(super) fn child_key(key: &Key) -> store::Key {
    format!("{CHILDREN}{}/{}", key.scope, key.name).into()
}

pub(super) fn parse_child_key(key: &[u8]) -> Option<Key> {
    parse_key(CHILDREN, key)
}

pub(super) fn interrupted_key(key: &Key) -> store::Key {
    format!("{INTERRUPTED}{}/{}", key.scope, key.name).into()
}

pub(super) fn parse_interrupted_key(key: &[u8]) -> Option<Key> {
    parse_key(INTERRUPTED, key)
}

pub(super) fn mail_key(key: &Key) -> store::Key {
    format!("{BACKLOG}{}/{}", key.scope, key.name).into()
}

pub(super) fn parse_mail_key(key: &[u8]) -> Option<Key> {
    parse_key(BACKLOG, key)
}

pub(super) fn encode_mail(mail: &Mail) -> Value {
    encode(mail, &())
}

pub(super) fn read_mail(value: &[u8]) -> Option<Box<Mail>> {
    decode(value).map(|(mail, ())| mail)
}

pub(super) fn parse_alarm_key(key: &[u8]) -> Option<Key> {
    parse_key(ALARMS, key)
}

fn parse_key(prefix: &str, key: &[u8]) -> Option<Key> {
    let key = str::from_utf8(key).ok()?.strip_prefix(prefix)?;
    let (child_type, name) = key.split_once('/')?;
    Some(Key::new(child_type, name))
}

/// Returns the range of the keys that follow those of the children.
pub(super) fn all_but_children() -> KeyRange {
    KeyRange::prefix(ROOT).after(&"steadfast-cluster/children0".into())
}

pub(super) fn parse_external_key(key: &[u8]) -> Option<Label> {
    let name = key.strip_prefix(EXTERNAL.as_bytes())?;
    Some(String::from_utf8_lossy(name).into_owned().into())
}

pub(super) fn host_key(lease: LeaseId) -> store::Key {
    format!("{HOSTS}{:016x}", lease.0).into()
}

pub(super) fn parse_host_key(key: &[u8]) -> Option<LeaseId> {
    let lease = str::from_utf8(key).ok()?.strip_prefix(HOSTS)?;
    u64::from_str_radix(lease, 16).ok().map(LeaseId)
}

pub(super) fn drained_key(node: NodeId) -> store::Key {
    format!("{DRAINED}{}", node.0).into()
}

/// Returns the prefix of the keys of a node's removals.
pub(super) fn removals_prefix(node: NodeId) -> String {
    format!("{REMOVING}{}/", node.0)
}

#[cfg(feature = "raft")]
pub(super) fn removal_key(node: NodeId, lease: LeaseId) -> store::Key {
    format!("{}{:016x}", removals_prefix(node), lease.0).into()
}

pub(super) fn lost_key(node: NodeId) -> store::Key {
    format!("{LOST}{}", node.0).into()
}

pub(super) fn loss_mark(node: NodeId, child: &Key) -> Operation {
    Operation::put(lost_key(node), child_key(child).as_bytes().to_vec())
}

pub(super) fn parse_drained_key(key: &[u8]) -> Option<NodeId> {
    let node = str::from_utf8(key).ok()?.strip_prefix(DRAINED)?;
    node.parse().ok().map(NodeId)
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
            ..Record::new(vec![9].into())
        };
        let bytes = [1, 2, 1, b'x', 1, 7, 5, 4, 1, 1, 9];
        assert_eq!(*record.encode(), bytes);
        assert_eq!(Record::read(&bytes), record);
        let later_version = Record::read(&[2, 0, 0, 0, 0, 0, 0]);
        assert_eq!(later_version.phase, Phase::Unreadable);
        let host = HostRecord {
            node: NodeId(3),
            child_types: vec!["a".into()],
            extension: HostExtension::default(),
        };
        assert_eq!(*encode(&host, &host.extension), [1, 3, 1, 1, b'a']);
        let key = Key::new("a", "b/c");
        assert_eq!(&*child_key(&key), b"steadfast-cluster/children/a/b/c");
        assert_eq!(parse_child_key(&child_key(&key)), Some(key));
    }

    #[test]
    fn extension_has_a_fixed_encoding_that_earlier_releases_ignore() {
        let plain = Record::new(vec![9].into());
        let extension = RecordExtension {
            retries: 2,
            lost: vec![LeaseId(3)],
            refused: vec![LeaseId(4)],
            was_interrupted: true,
            is_recalled: false,
            pinned: Some(NodeId(5)),
            avoided: vec![LeaseId(6)],
            problem: Some("x".into()),
            lost_start: Some(7),
            left: vec![NodeId(8)],
            timeout_ms: Some(9),
            overdue_starts: 10,
            mail: None,
            state_digest: None,
        };
        let record = Record {
            extension,
            ..plain.clone()
        };
        let bytes = [
            1, 0, 0, 0, 0, 0, 1, 9, 2, 1, 3, 1, 4, 1, 0, 1, 5, 1, 6, 1, 1, b'x', 1, 7, 1, 8, 1, 9,
            10, 0, 0,
        ];
        assert_eq!(*record.encode(), bytes);
        assert_eq!(Record::read(&bytes), record);
        assert_eq!(postcard::from_bytes(&bytes[1..]), Ok(plain));
        assert_eq!(Record::read(&bytes[..30]), record);
        assert_eq!(Record::read(&bytes[..29]), record);
        let released = Record::read(&bytes[..17]).extension;
        assert_eq!((released.pinned, released.problem), (Some(NodeId(5)), None));
        let released = Record::read(&bytes[..22]).extension;
        assert_eq!(released.problem, Some("x".into()));
        assert_eq!(released.left, []);
        let host = HostRecord::read(&[1, 3, 0, 1, 7, 1, 2]).unwrap();
        assert_eq!(host.extension.survived, [LeaseId(7)]);
        assert_eq!(host.extension.unreachable, [NodeId(2)].into());
        assert_eq!(host.extension.without_database, None);
        let host = HostRecord::read(&[1, 3, 0, 0, 0, 1, 1, 1, b'a']).unwrap();
        assert_eq!(host.extension.without_database, Some(vec!["a".into()]));
        assert!(!host.extension.reads_compact);
        let host = HostRecord::read(&[1, 3, 0, 0, 0, 1, 0, 1]).unwrap();
        assert!(host.extension.reads_compact && !host.extension.is_starting);
    }
}
