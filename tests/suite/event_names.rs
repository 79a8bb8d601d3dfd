//! Compares the simulator's event names with those that the library logs.

use std::collections::BTreeSet;

use steadfast_sim::trace::EventKind;

#[test]
fn core_event_names_match_their_log_names() {
    let table = include_str!("../../core/src/telemetry/mod.rs");
    let rows = table
        .lines()
        .filter_map(|line| line.strip_prefix("//! | `"));
    let logged: BTreeSet<_> = rows
        .filter_map(|row| row.split('`').next())
        .filter(|name| {
            !matches!(
                *name,
                "event" | "peer.back" | "store.follows" | "store.receiving"
            ) && !["system.", "http.", "control.", "actor."]
                .iter()
                .any(|domain| name.starts_with(domain))
        })
        .collect();
    let domains: BTreeSet<_> = logged
        .iter()
        .filter_map(|name| name.split('.').next())
        .collect();
    let named: BTreeSet<_> = EventKind::all()
        .map(EventKind::name)
        .filter(|name| {
            name.split('.')
                .next()
                .is_some_and(|domain| domains.contains(domain))
        })
        .collect();
    assert_eq!(named, logged);
}
