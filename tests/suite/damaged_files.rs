//! Corrupt files are rejected or read, and never cause a panic.

use std::fs;
use std::path::Path;

use proptest::prelude::*;
use proptest::sample::Index;
use steadfast_sim::Capsule;
use steadfast_sim::trace::file;

fn released(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    fs::read(folder.join(name)).expect("the file is there")
}

/// Cuts, changes and repeats parts of a file.
fn damaged(mut bytes: Vec<u8>, damage: &[(Index, Index, u8)]) -> Vec<u8> {
    for (from, to, byte) in damage {
        let places = [from, to].map(|place| place.index(bytes.len() + 1));
        let [from, to] = [places[0].min(places[1]), places[0].max(places[1])];
        match byte % 4 {
            0 => bytes.truncate(to),
            1 => drop(bytes.drain(from..to.min(from + 40))),
            2 => bytes.extend_from_within(from..to),
            _ => {
                bytes.splice(from..to.min(from + 1), [*byte]);
            }
        }
    }
    bytes
}

fn damage() -> impl Strategy<Value = Vec<(Index, Index, u8)>> {
    prop::collection::vec(any::<(Index, Index, u8)>(), 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_damaged_capsule_is_refused_or_read(damage in damage()) {
        let file = tempfile::NamedTempFile::new().expect("there is room for a small file");
        fs::write(file.path(), damaged(released("capsule.json"), &damage)).expect("it can be written");
        drop(Capsule::read(file.path(), None));
        drop(Capsule::read_bare_plan(file.path()));
    }

    #[test]
    fn a_damaged_trace_is_refused_or_read(damage in damage()) {
        let mut trace = released("trace.jsonl");
        trace.truncate(6_000);
        drop(file::read(&damaged(trace, &damage)[..]));
    }
}
