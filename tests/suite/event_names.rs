//! Compares the simulator's event names with those that the library logs.

#[path = "../../core/src/telemetry/table.rs"]
mod table;

use std::collections::BTreeSet;

use steadfast_sim::trace::EventKind;

macro_rules! names {
    ($($name:literal $($column:literal)+;)*) => { [$($name),*] };
}

#[test]
fn core_event_names_match_their_log_names() {
    let logged: BTreeSet<_> = table::event_table!(names)
        .into_iter()
        .filter(|name| {
            !matches!(
                *name,
                "peer.back" | "store.follows" | "store.receiving" | "store.step_down_failed"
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
