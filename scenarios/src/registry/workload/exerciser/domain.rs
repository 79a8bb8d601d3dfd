//! The few keys and values of a run, so that calls collide and states return to earlier ones.

use steadfast::process::ProcessId;
use steadfast::registry::{Condition, Keys, Metadata, MetadataValue, Query, RegistryKey};
use steadfast_sim::__private::notes::Asked;

use crate::common::Rng;

/// The scopes with their initial kinds. `s` with `ab`, and `sa` with `b`, have the same bytes.
pub(crate) const SCOPES: [(&str, Keys); 3] = [
    ("s", Keys::Unique),
    ("s/g", Keys::Duplicate),
    ("sa", Keys::Unique),
];

pub(super) const FIELDS: [&str; 2] = ["x", "y"];

/// Neighbours are prefixes of each other, or differ only in their last byte. The long ones are at
/// the limits of the tables' inline keys and sort prefixes.
const NAMES: [&str; 13] = [
    "a\0",
    "a",
    "a/b",
    "ab",
    "b",
    "bè",
    "bé",
    "b-twenty-one-bytes-01",
    "b-twenty-one-bytes-02",
    "b-twenty-one-bytes-021",
    "b-twenty-one-bytes-022",
    "b-twenty-one-bytes-022/a/1",
    "b-twenty-one-bytes-022/a/2",
];

/// The choices that all nodes of a run share.
#[derive(Clone, Copy)]
pub(crate) struct Domain {
    names: &'static [&'static str],
    values: [u64; 3],
    pub(super) ends_holders: bool,
    pub(super) closes_scopes: bool,
    /// The size of a large batch.
    pub(crate) batch_len: u64,
    /// The size of a field that fills messages.
    pub(crate) padding: usize,
    /// Whether the last scope is reopened with either kind of keys, which replicas report.
    pub(crate) changes_keys: bool,
    /// Whether the joins of one process differ. Checkers cannot distinguish them after a switch.
    pub(crate) varies_joins: bool,
    /// Whether conflicts are resolved by [`rank`](super::options::rank).
    pub(crate) has_resolver: bool,
    /// Whether no backend waits for a store, so that a write agrees with the reads around it even
    /// about the entries of other nodes.
    pub(crate) is_synchronous: bool,
    /// Whether the exerciser knows the requests and the resolvers of the other nodes.
    pub(crate) knows_remote_claims: bool,
}

impl Domain {
    pub(crate) fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed, "registry domain");
        let count = rng.one_of(&[1, 2, 3, 5, NAMES.len()]);
        let first = rng.between(0, (NAMES.len() - count) as u64) as usize;
        Self {
            names: &NAMES[first..first + count],
            values: [(); 3].map(|()| rng.between(0, 9)),
            ends_holders: rng.chance(0.7),
            closes_scopes: rng.chance(0.5),
            batch_len: rng.one_of(&[3, 10]),
            padding: 0,
            changes_keys: false,
            varies_joins: true,
            has_resolver: rng.chance(0.3),
            is_synchronous: false,
            knows_remote_claims: true,
        }
    }

    pub(crate) fn key(&self, rng: &mut Rng) -> RegistryKey {
        let (scope, _) = SCOPES[rng.one_of(&[0, 0, 0, 1, 1, 2])];
        RegistryKey::new(scope, rng.one_of(self.names))
    }

    fn value(&self, rng: &mut Rng) -> MetadataValue {
        match rng.one_of(&self.values) {
            0 => MetadataValue::Null,
            1 => true.into(),
            2 => "1".into(),
            3 => vec![1_i64, 1].into(),
            4 => vec![0_i64, 1].into(),
            5 => vec![vec![0_i64, 1], Vec::new()].into(),
            number => (number as i64 % 2).into(),
        }
    }

    pub(super) fn metadata(&self, rng: &mut Rng) -> Metadata {
        let mut metadata = Metadata::new();
        for (field, probability) in FIELDS.into_iter().zip([0.8, 0.2]) {
            if rng.chance(probability) {
                metadata = metadata.with(field, self.value(rng));
            }
        }
        if self.padding > 0 && rng.chance(0.5) {
            metadata = metadata.with("padding", "-".repeat(self.padding));
        }
        metadata
    }

    /// Returns a query without a limit, which may combine every kind of filter.
    pub(super) fn query(&self, holder: Option<ProcessId>, rng: &mut Rng) -> Asked {
        let name = rng.one_of(self.names);
        let prefix = String::from_iter(name.chars().take(rng.one_of(&[0, 1, 2, 25, 99])));
        let mut asked = Asked {
            name: rng.chance(0.25).then(|| rng.one_of(self.names).into()),
            prefix: rng.chance(0.4).then(|| prefix.into()),
            process: holder.filter(|_| rng.chance(0.2)),
            ..Asked::default()
        };
        for _ in 0..rng.one_of(&[0, 0, 1, 1, 2]) {
            let number = MetadataValue::Int(rng.one_of(&[0, 1]));
            let condition = match rng.between(0, 9) {
                0 => Condition::Present,
                1 => Condition::Absent,
                2 => Condition::Less(number),
                3 => Condition::Greater(number),
                4 => Condition::NoneOf(vec![number, self.value(rng)]),
                5 => Condition::Is(number),
                _ => Condition::Is(self.value(rng)),
            };
            let field = FIELDS[usize::from(rng.chance(0.25))];
            asked.fields.push((field.into(), condition));
        }
        asked
    }
}

/// Converts a query to the library's type.
pub(super) fn query(asked: &Asked) -> Query {
    let mut query = Query::all();
    if let Some(name) = &asked.name {
        query = query.name(name);
    }
    if let Some(prefix) = &asked.prefix {
        query = query.prefix(prefix);
    }
    if let Some(process) = asked.process {
        query = query.held_by(process);
    }
    for (field, condition) in &asked.fields {
        query = query.field(field, condition.clone());
    }
    match asked.limit {
        Some(limit) => query.limit(limit),
        None => query,
    }
}
