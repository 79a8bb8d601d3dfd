//! Descriptions of invariants whose names are not self-explanatory.

/// Invariant names and their descriptions, sorted by name.
const PROMISES: [(&str, &str); 34] = [
    (
        "a_term_comes_from_its_state",
        "an observer sees a leader no earlier than the store has it",
    ),
    (
        "an_answer_is_what_a_scan_finds",
        "a query answers exactly the names that match it",
    ),
    (
        "applied_in_order",
        "each node applies the entries of its log in order, without gaps",
    ),
    (
        "both_tables_agree",
        "the names of a process are those that have it as their holder",
    ),
    (
        "committed_by_a_quorum",
        "what is applied lies on the disks of a majority",
    ),
    (
        "committed_stays",
        "an entry that was applied once is in every later log",
    ),
    (
        "elected_by_a_quorum",
        "whoever leads has the votes of a majority",
    ),
    ("every_change", "a watch tells each change, in order"),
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
        "holders of a lock at the same time are of kinds that go together",
    ),
    (
        "instances_differ",
        "two agreements do not share a place in the store",
    ),
    ("judged", "the history can be judged within the bounds"),
    (
        "linearizable",
        "one order of the operations explains every answer",
    ),
    (
        "logs_match",
        "entries with the same index and term are the same on all nodes",
    ),
    (
        "no_row_is_a_zombie",
        "what a node knows of another one's names, that node knows, too",
    ),
    (
        "nothing_is_counted_twice",
        "a counter is never higher than all that may have been added",
    ),
    (
        "observers_agree",
        "all who observe an election see the same leader for the same state",
    ),
    ("one_leads", "an election has at most one leader at a time"),
    (
        "one_value_is_decided",
        "everybody learns the same value of an agreement",
    ),
    (
        "readable",
        "what was recorded is an event of the history's model",
    ),
    ("recorded", "the history has at least one operation"),
    (
        "restarts_are_counted",
        "a supervisor counts each restart within its window",
    ),
    ("synced_survives", "what was synced is there after a crash"),
    (
        "terms_grow",
        "each leader has a higher token than the one before",
    ),
    (
        "the_core_agrees",
        "nodes that were healed see each other as they are",
    ),
    (
        "the_core_sees_the_same",
        "nodes that were healed know the same names",
    ),
    ("the_core_serves", "nodes that were healed have a registry"),
    (
        "the_past_is_refused",
        "what is guarded takes no token that is older than the last one",
    ),
    (
        "tokens_grow",
        "each holder of a lock has a higher token than the one before",
    ),
    ("untouched", "whoever did not fail goes on"),
    (
        "votes_grow",
        "a node votes in ascending terms, and once in each",
    ),
    ("votes_survive", "a node knows its vote after a crash"),
    (
        "writes_go_on",
        "a write is done every so often, whatever happens",
    ),
];

/// Returns the description of an invariant, or `None` if its name is self-explanatory.
pub(super) fn promise(invariant: &str) -> Option<&'static str> {
    let found = PROMISES.binary_search_by_key(&invariant, |(name, _)| name);
    found.ok().map(|place| PROMISES[place].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn promises_are_found_by_name() {
        assert!(PROMISES.is_sorted_by_key(|(name, _)| name));
        assert!(promise("untouched").unwrap().contains("goes on"));
        assert_eq!(promise("no task outlives its owner"), None);
    }
}
