//! The encoding of registrations and registry-wide values as keys and values of the store.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{Cause, Key, Keys, Metadata, Value};
use crate::runtime::{Incarnation, NodeId};
use crate::store::{self, KeyRange, LeaseId, Revision};

/// A decoded store key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DecodedKey {
    /// A unique name, or one membership in a group.
    Registration(Key, Keys),
    /// A registry-wide value.
    Field(Label),
    /// A [`SessionRecord`].
    Session(LeaseId),
}

/// The key layout of one registry. Every component but the last is length-prefixed, so that
/// one name cannot be mistaken for a prefix of another.
#[derive(Debug)]
pub(super) struct KeyLayout {
    prefix: Vec<u8>,
}

const NAME: u8 = b'n';
const MEMBER: u8 = b'g';
const FIELD: u8 = b'm';
// Releases before 0.1.6 ignore these.
const SESSION: u8 = b's';
const LAST_DELETION: u8 = b'd';
// Releases before 0.1.7 ignore this.
const COPIES: u8 = b'c';

impl KeyLayout {
    pub(super) fn new(registry: &Label) -> Self {
        let mut prefix = b"steadfast/registry/".to_vec();
        put_part(&mut prefix, registry);
        Self { prefix }
    }

    /// Returns the range of all keys of the registry.
    pub(super) fn all(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.clone())
    }

    pub(super) fn name(&self, key: &Key) -> store::Key {
        let mut bytes = self.start_key(NAME);
        put_part(&mut bytes, &key.scope);
        bytes.extend_from_slice(key.name.as_bytes());
        bytes.into()
    }

    /// Returns the key of one group membership, made unique by its creator and a sequence
    /// number.
    pub(super) fn member(
        &self,
        key: &Key,
        node: NodeId,
        incarnation: Incarnation,
        session: u64,
        number: u64,
    ) -> store::Key {
        let mut bytes = self.start_key(MEMBER);
        put_part(&mut bytes, &key.scope);
        put_part(&mut bytes, &key.name);
        bytes.extend_from_slice(&node.0.to_be_bytes());
        bytes.extend_from_slice(&incarnation.0.to_be_bytes());
        bytes.extend_from_slice(&session.to_be_bytes());
        bytes.extend_from_slice(&number.to_be_bytes());
        bytes.into()
    }

    pub(super) fn field(&self, field: &str) -> store::Key {
        let mut bytes = self.start_key(FIELD);
        bytes.extend_from_slice(field.as_bytes());
        bytes.into()
    }

    pub(super) fn sessions(&self) -> KeyRange {
        KeyRange::prefix(self.start_key(SESSION))
    }

    pub(super) fn session(&self, lease: LeaseId) -> store::Key {
        let mut bytes = self.start_key(SESSION);
        bytes.extend_from_slice(&lease.0.to_be_bytes());
        bytes.into()
    }

    /// Returns the key that every deletion of a registry-wide value rewrites.
    pub(super) fn last_deletion(&self) -> store::Key {
        self.start_key(LAST_DELETION).into()
    }

    /// Returns the key that lists the values of other clusters that a cluster copied when it last
    /// switched from this backend, each as its [`fingerprint`].
    pub(super) fn copies(&self, cluster: &Label) -> store::Key {
        let mut bytes = self.start_key(COPIES);
        bytes.extend_from_slice(cluster.as_bytes());
        bytes.into()
    }

    /// Decodes a key. Returns `None` if it does not follow this layout.
    pub(super) fn decode(&self, key: &store::Key) -> Option<DecodedKey> {
        let rest = key.as_bytes().strip_prefix(self.prefix.as_slice())?;
        let (kind, rest) = rest.split_first()?;
        match *kind {
            NAME => {
                let (scope, name) = take_part(rest)?;
                let key = Key::new(scope, text(name)?);
                Some(DecodedKey::Registration(key, Keys::Unique))
            }
            MEMBER => {
                let (scope, rest) = take_part(rest)?;
                let (name, _) = take_part(rest)?;
                let key = Key::new(scope, name);
                Some(DecodedKey::Registration(key, Keys::Duplicate))
            }
            FIELD => Some(DecodedKey::Field(text(rest)?)),
            SESSION => Some(DecodedKey::Session(LeaseId(u64::from_be_bytes(
                rest.try_into().ok()?,
            )))),
            _ => None,
        }
    }

    fn start_key(&self, kind: u8) -> Vec<u8> {
        let mut bytes = self.prefix.clone();
        bytes.push(kind);
        bytes
    }
}

/// Appends a length-prefixed component. Names are validated earlier and never exceed 65 535
/// bytes.
fn put_part(bytes: &mut Vec<u8>, text: &str) {
    let len = u16::try_from(text.len()).unwrap_or(u16::MAX);
    bytes.extend_from_slice(&len.to_be_bytes());
    bytes.extend_from_slice(text.as_bytes());
}

fn take_part(bytes: &[u8]) -> Option<(Label, &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<2>()?;
    let (part, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*len)))?;
    Some((text(part)?, rest))
}

fn text(bytes: &[u8]) -> Option<Label> {
    std::str::from_utf8(bytes).ok().map(Label::from)
}

/// The stored value of one registration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) process: ProcessId,
    pub(super) metadata: Metadata,
    /// The priority of the first registration, kept for export to other backends.
    pub(super) priority: i32,
}

/// The last transaction of a session, stored under its lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct SessionRecord {
    pub(super) sequence: u64,
    /// The session's rows that were modified after this revision belong to an incomplete batch.
    pub(super) staged_after: Option<Revision>,
    /// The reasons for the transaction's deletions, in the order of their keys.
    pub(super) releases: Vec<Release>,
}

/// The reason why a node deletes a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Release {
    Unregistered,
    Exited,
    NodeGone,
    ScopeClosed,
}

impl From<Release> for Cause {
    fn from(release: Release) -> Self {
        match release {
            Release::Unregistered => Self::Unregistered,
            Release::Exited => Self::Exited,
            Release::NodeGone => Self::NodeGone,
            Release::ScopeClosed => Self::ScopeClosed,
        }
    }
}

/// Encodes a row or a registry-wide value. Releases before 0.1.7 ignore the name of the cluster
/// after it, and write none.
pub(super) fn encoded_by<T: Serialize>(value: &T, cluster: Option<&Label>) -> store::Value {
    cluster.map_or_else(|| encoded(value), |cluster| encoded(&(value, cluster)))
}

/// Returns a hash of a registry-wide value and its field, which is stored.
pub(super) fn fingerprint(field: &str, value: &Value) -> u64 {
    xxh3_64(&encoded(&(field, value)))
}

/// Encodes a value.
pub(in crate::registry) fn encoded<T: Serialize>(value: &T) -> store::Value {
    let bytes = postcard::to_vec(value);
    bytes.expect("encoding to memory cannot fail").into()
}

/// Decodes a value. Returns `None` if the bytes are malformed.
pub(in crate::registry) fn decoded<T: for<'de> Deserialize<'de>>(
    value: &store::Value,
) -> Option<T> {
    postcard::from_bytes(value.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::read_damaged;

    #[test]
    fn store_reserves_space_for_names_and_not_for_values() {
        let layout = KeyLayout::new(&"a/m".into());
        let key = Key::new("scope", "name");
        for (key, is_reserved) in [
            (layout.name(&key), true),
            (layout.member(&key, NodeId(1), Incarnation(2), 3, 4), true),
            (layout.session(LeaseId(1)), true),
            (layout.last_deletion(), true),
            (layout.field("name"), false),
            (layout.copies(&"shop".into()), false),
        ] {
            assert_eq!(store::is_coordination_key(&key), is_reserved, "{key}");
        }
    }

    #[test]
    fn keys_round_trip() {
        let layout = KeyLayout::new(&"r".into());
        let key = Key::new("s/x", "a/b*");
        let registration = |keys| Some(DecodedKey::Registration(key.clone(), keys));
        let name = layout.name(&key);
        assert_eq!(layout.decode(&name), registration(Keys::Unique));
        let member = layout.member(&key, NodeId(1), Incarnation(2), 3, 4);
        assert_eq!(layout.decode(&member), registration(Keys::Duplicate));
        let field = layout.decode(&layout.field("f"));
        assert_eq!(field, Some(DecodedKey::Field("f".into())));
        assert_eq!(layout.decode(&"elsewhere".into()), None);
    }

    #[test]
    fn names_with_a_common_prefix_have_distinct_keys() {
        let short = KeyLayout::new(&"r".into());
        let long = KeyLayout::new(&"rn".into());
        let key = Key::new("s", "k");
        assert!(!short.all().contains(&long.name(&key)));
        assert_eq!(short.decode(&long.name(&key)), None);
        let one = Key::new("ab", "c");
        let other = Key::new("a", "bc");
        assert_ne!(short.name(&one), short.name(&other));
    }

    #[test]
    fn decoding_a_damaged_row_does_not_panic() {
        let row = Row {
            process: ProcessId {
                node: NodeId(1),
                incarnation: Incarnation(300),
                local: 70_000,
            },
            metadata: Metadata::from_iter([("zone", "a"), ("weight", "7")]),
            priority: -1,
        };
        read_damaged(&[encoded(&row).to_vec()], |bytes| {
            drop(decoded::<Row>(&store::Value::from(bytes)));
        });
    }
}
