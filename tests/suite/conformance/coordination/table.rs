//! The table of cases × engines × worlds.

use std::collections::BTreeMap;

use crate::conformance::grid::Grid;
use crate::conformance::sources::{Sources, id, text};

/// The prefix letters of the case IDs.
const LETTERS: &str = "efg";

/// The cases for sessions and locks (E), elections (F) and the other recipes (G).
const CASES: &[&str] = &[
    "e01", "e02", "e03", "e04", "e05", "e06", "e07", "e09", "e10", "e11", "e12", "e14", "e15",
    "e16", "e17", "e19", "e20", "e21", "e22", "e24", "e25", "e26", "e27", "e29", "e30", "e31",
    "e32", "f01", "f02", "f04", "f05", "f06", "f07", "f09", "f10", "f11", "f12", "f14", "f15",
    "f16", "f17", "f19", "f20", "f21", "f22", "g01", "g02", "g04", "g05", "g06", "g07", "g09",
    "g10", "g11", "g12", "g14", "g15", "g16", "g17", "g19", "g20", "g21",
];

/// The engines, named as in [`coordination_cases!`](super::coordination_cases), and the
/// files that check the store contract against each, on tokio and in simulation.
const ENGINES: &[(&str, [&str; 2])] = &[
    (
        "local",
        [
            "core/src/store/local/tests/suite.rs",
            "scenarios/src/catalogue/store_contract.rs",
        ],
    ),
    ("raft", ["tests/raft/on_tokio.rs", "tests/raft/contract.rs"]),
    (
        "etcd",
        ["core/tests/etcd/promises.rs", "sim/tests/etcd_store.rs"],
    ),
];

/// Where a case is checked that is neither here nor in the contract of the store.
const ELSEWHERE: &[(&str, &str)] = &[
    (
        "e12",
        "needs more nodes and faults: the scenarios `locks`, `fencing` and `elections`",
    ),
    (
        "e25",
        "needs a deposed leader: the scenarios over a replicated store, and `lease_clock`",
    ),
    (
        "f15",
        "needs faults: the scenarios `elections` and `fencing`, whose checkers hold every \
         leadership against every other one",
    ),
    (
        "f22",
        "only the engine `etcd` knows of users: its tests against a real server",
    ),
    (
        "g19",
        "a pure value, with its laws as property tests beside it",
    ),
    (
        "g20",
        "a pure value, with its laws as property tests beside it",
    ),
];

/// Returns the number of store contract tests for each case.
fn promised() -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for text in Sources::of("core/src/store/contract").texts() {
        // Each contract test is listed in its file as `"group.name"`.
        let promises = text
            .lines()
            .filter_map(|line| line.trim().strip_prefix('"'));
        let names = promises.filter_map(|line| line.split_once('.').map(|(_, name)| name));
        for id in names.filter_map(|name| id(name, LETTERS)) {
            *counts.entry(id.to_owned()).or_default() += 1;
        }
    }
    counts
}

fn grid() -> Grid {
    Grid {
        folder: "coordination",
        lists: "coordination_cases",
        makers: "engines.rs",
        letters: LETTERS,
        cases: CASES,
        columns: ENGINES.iter().map(|(engine, _)| *engine).collect(),
        elsewhere: ELSEWHERE,
        // The contract is checked for every engine on both runtimes.
        unlisted: promised(),
    }
}

fn table() -> String {
    grid().text()
}

#[test]
fn every_case_is_tested_on_every_engine_or_says_why_not() {
    grid().assert_complete();
    insta::assert_snapshot!("conformance_of_coordination", table());
}

#[test]
fn the_lists_make_a_test_on_every_engine_in_each_world() {
    grid().assert_made();
}

#[test]
fn every_engine_is_held_against_the_contract_in_each_world() {
    for file in ENGINES.iter().flat_map(|(_, files)| files) {
        assert!(text(file).contains("store::contract"), "{file}");
    }
}
