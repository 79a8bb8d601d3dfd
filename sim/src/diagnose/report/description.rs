//! Descriptions of invariants whose names are not self-explanatory.

/// Invariant names and their descriptions, sorted by name.
const DESCRIPTIONS: [(&str, &str); 34] = [
    (
        "a_term_comes_from_its_state",
        "an observer never sees a leader before the store records it",
    ),
    (
        "an_answer_is_what_a_scan_finds",
        "a query returns exactly the matching names",
    ),
    (
        "applied_in_order",
        "each node applies the entries of its log in order, without gaps",
    ),
    (
        "both_tables_agree",
        "the names listed for a process are exactly those that it holds",
    ),
    (
        "committed_by_a_quorum",
        "every applied entry is durable on a majority",
    ),
    (
        "committed_stays",
        "an applied entry is present in every later log",
    ),
    (
        "elected_by_a_quorum",
        "a leader has the votes of a majority",
    ),
    ("every_change", "a watch delivers every change, in order"),
    (
        "every_failure_is_settled",
        "each error is returned, escalated or reported, and never dropped",
    ),
    (
        "generations_grow",
        "each use of a barrier has a higher generation than the one before",
    ),
    (
        "holders_fit",
        "concurrent holders of a lock have compatible modes",
    ),
    (
        "instances_differ",
        "two consensus instances never share a location in the store",
    ),
    (
        "judged",
        "the history can be checked within the search limits",
    ),
    (
        "linearizable",
        "some sequential order of the operations is consistent with every response",
    ),
    (
        "logs_match",
        "entries with the same index and term are the same on all nodes",
    ),
    (
        "no_row_is_a_zombie",
        "every name that a node replicates from a peer also exists on that peer",
    ),
    (
        "nothing_is_counted_twice",
        "a counter never exceeds the sum of all additions that may have taken effect",
    ),
    (
        "observers_agree",
        "all observers of an election see the same leader for the same state",
    ),
    ("one_leads", "an election has at most one leader at a time"),
    (
        "one_value_is_decided",
        "all participants of a consensus instance decide the same value",
    ),
    (
        "readable",
        "every recorded event is valid for the history's model",
    ),
    ("recorded", "the history has at least one operation"),
    (
        "restarts_are_counted",
        "a supervisor counts each restart within its window",
    ),
    ("synced_survives", "synced data survives a crash"),
    (
        "terms_grow",
        "each leader has a higher token than its predecessor",
    ),
    (
        "the_core_agrees",
        "healed nodes have an accurate membership view of each other",
    ),
    (
        "the_core_sees_the_same",
        "healed nodes converge on the same names",
    ),
    (
        "the_core_serves",
        "the registry is available on healed nodes",
    ),
    (
        "the_past_is_refused",
        "the guarded resource rejects stale fencing tokens",
    ),
    (
        "tokens_grow",
        "each holder of a lock has a higher token than the one before",
    ),
    ("untouched", "a child that did not fail keeps running"),
    (
        "votes_grow",
        "a node votes in increasing terms, at most once per term",
    ),
    ("votes_survive", "a node's vote survives a crash"),
    ("writes_go_on", "writes keep completing despite faults"),
];

/// Returns the description of an invariant, or `None` if its name is self-explanatory.
pub(super) fn description(invariant: &str) -> Option<&'static str> {
    let found = DESCRIPTIONS.binary_search_by_key(&invariant, |(name, _)| name);
    found.ok().map(|index| DESCRIPTIONS[index].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_are_sorted_and_found_by_name() {
        assert!(DESCRIPTIONS.is_sorted_by_key(|(name, _)| name));
        assert!(description("untouched").unwrap().contains("keeps running"));
        assert_eq!(description("no task outlives its owner"), None);
    }
}
