//! The table of cases × backends × worlds.

use std::collections::BTreeMap;

use crate::conformance::grid::Grid;

/// The single-node registry cases (A).
const LOCAL: &[&str] = &[
    "a01", "a02", "a04", "a05", "a06", "a07", "a09", "a10", "a11", "a12", "a14", "a15", "a16",
    "a17", "a19", "a20", "a21", "a22", "a24", "a25", "a26", "a27", "a29", "a30", "a31", "a32",
    "a34", "a35", "a36", "a37", "a39", "a40", "a41", "a42", "a44", "a45", "a46", "a47", "a49",
    "a50", "a51", "a52", "a54", "a55",
];

/// Why a case has no test on any backend here.
const ELSEWHERE: &[(&str, &str)] = &[(
    "a41",
    "that a late answer is not mistaken for another is up to the facade: its own tests hold \
     it against a backend that answers late when it is told to",
)];

fn grid() -> Grid {
    Grid {
        folder: "registry",
        lists: "registry_cases",
        makers: "backends.rs",
        letters: "ab",
        cases: LOCAL,
        columns: vec!["memory", "partitioned", "replicated", "consistent"],
        elsewhere: ELSEWHERE,
        unlisted: BTreeMap::new(),
    }
}

fn table() -> String {
    grid().text()
}

#[test]
fn every_local_case_is_tested_on_every_backend_or_says_why_not() {
    grid().assert_complete();
    insta::assert_snapshot!("conformance_of_the_registry", table());
}

#[test]
fn the_lists_make_a_test_on_every_backend_in_each_world() {
    grid().assert_made();
}
