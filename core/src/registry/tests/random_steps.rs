//! Random operations on a registry.

use proptest::prelude::*;
use proptest::sample::select;

use super::mock_host::process;
use super::reference_model::Filter;
use crate::registry::data::{Keys, Metadata, Registration, Removal, Value};

pub(super) const SCOPES: [(&str, Keys); 3] = [
    ("g", Keys::Duplicate),
    ("s", Keys::Unique),
    ("t", Keys::Unique),
];
pub(super) const NAMES: [&str; 7] = ["*", "a", "a/b", "a/c", "ab", "b", "b/a"];
pub(super) const PREFIXES: [&str; 4] = ["a", "a/", "b/", "zz"];
pub(super) const PROCESSES: u64 = 4;

#[derive(Debug, Clone)]
pub(super) enum Step {
    Register(Registration),
    Batch(Vec<Registration>),
    Unregister(Removal),
    UnregisterMatching(&'static str, Filter, u64),
    Replace(Removal, Metadata),
    CompareAndSet(Removal, Metadata, Metadata),
    BeginExit(u64),
    Exit(u64),
    Open(usize),
    Close(usize),
    Select(&'static str, Filter),
}

pub(super) fn scope() -> impl Strategy<Value = &'static str> {
    select(vec!["s", "s", "s", "g", "g", "t", "unknown"])
}

pub(super) fn metadata() -> impl Strategy<Value = Metadata> {
    let roles = proptest::collection::vec(select(vec!["x", "y"]), 0..3);
    (0..3_i64, roles).prop_map(|(tier, roles)| {
        let mut metadata = Metadata::new();
        if tier != 0 {
            metadata = metadata.with("tier", tier);
        }
        if !roles.is_empty() {
            metadata = metadata.with("roles", roles);
        }
        metadata
    })
}

pub(super) fn holder() -> impl Strategy<Value = u64> {
    1..=PROCESSES
}

pub(super) fn registration() -> impl Strategy<Value = Registration> {
    (scope(), select(&NAMES[..]), holder(), metadata(), 0..8_u64).prop_map(
        |(scope, name, holder, metadata, by)| {
            let request = Registration::new(scope, name, process(holder)).metadata(metadata);
            // Mostly on its own behalf.
            if by == 0 { request.by(None) } else { request }
        },
    )
}

/// Generates a batch of registrations, half of the time for a single name.
pub(super) fn batch() -> impl Strategy<Value = Vec<Registration>> {
    let rows = proptest::collection::vec(registration(), 1..5);
    (rows, any::<bool>()).prop_map(|(mut rows, same_key)| {
        if same_key {
            let key = rows[0].key.clone();
            for row in &mut rows {
                row.key = key.clone();
            }
        }
        rows
    })
}

pub(super) fn removal() -> impl Strategy<Value = Removal> {
    (scope(), select(&NAMES[..]), holder(), 0..4_u8).prop_map(|(scope, name, holder, caller)| {
        let removal = Removal::new(scope, name);
        match caller {
            0 => removal,
            1 => removal.by(Some(process(holder))),
            _ => removal.of(process(holder)),
        }
    })
}

pub(super) fn filter() -> impl Strategy<Value = Filter> {
    let values = vec![
        ("tier", Value::from(1)),
        ("tier", Value::from(2)),
        ("roles", Value::from("x")),
        ("roles", Value::from(vec!["x", "y"])),
    ];
    (
        proptest::option::weighted(0.2, select(&NAMES[..])),
        proptest::option::weighted(0.4, select(&PREFIXES[..])),
        proptest::option::weighted(0.2, holder()),
        proptest::collection::vec(select(values), 0..3),
        proptest::option::weighted(0.5, 1..4_usize),
    )
        .prop_map(|(name, prefix, holder, fields, limit)| Filter {
            name,
            prefix,
            holder: holder.map(process),
            fields,
            limit,
        })
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => registration().prop_map(Step::Register),
        4 => batch().prop_map(Step::Batch),
        3 => removal().prop_map(Step::Unregister),
        1 => (scope(), filter(), holder())
            .prop_map(|(scope, filter, owner)| Step::UnregisterMatching(scope, filter, owner)),
        3 => (removal(), metadata()).prop_map(|(target, new)| Step::Replace(target, new)),
        2 => (removal(), metadata(), metadata())
            .prop_map(|(target, old, new)| Step::CompareAndSet(target, old, new)),
        1 => holder().prop_map(Step::BeginExit),
        1 => holder().prop_map(Step::Exit),
        1 => (0..SCOPES.len()).prop_map(Step::Open),
        1 => (0..SCOPES.len()).prop_map(Step::Close),
        6 => (scope(), filter()).prop_map(|(scope, filter)| Step::Select(scope, filter)),
    ]
}
