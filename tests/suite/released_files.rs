//! The capsule and the trace that this commit wrote: everything in them is understood.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use steadfast_sim::trace::digest_of;
use steadfast_sim::trace::file::{Footer, Header, TraceFile, read};
use steadfast_sim::{Capsule, Outcome};

fn released(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("released")
        .join(file)
}

#[test]
fn a_capsule_and_a_trace_tell_of_the_same_run() -> Result<(), Box<dyn std::error::Error>> {
    let capsule = Capsule::read(&released("capsule.json"), None)?;
    let trace = BufReader::new(File::open(released("trace.jsonl"))?);
    let TraceFile {
        header,
        records,
        footer,
    } = read(trace)?;
    let Header {
        format_version,
        plan,
        build,
    } = header;
    let Footer {
        digest,
        records: count,
        outcome,
    } = footer;

    assert_eq!((format_version, capsule.format_version), (1, 1));
    assert_eq!(
        build,
        "0.1.0 x86_64-linux release 0fee3801b516d389ebfd4f592f58074d"
    );
    assert_eq!(plan, capsule.plan);
    assert_eq!(
        (plan.scenario.as_str(), plan.seed, plan.episodes.len()),
        ("double_grant", 0, 2)
    );
    assert_eq!(
        (count, capsule.records, records.len()),
        (1_050, 1_050, 1_050)
    );
    // A digest is of every field of every record.
    assert_eq!(digest_of(&records), digest);
    assert_eq!(capsule.digest, Some(digest));
    assert_eq!(digest_of(&records[..256]), capsule.prefix_digests[0]);
    assert_eq!(outcome.key(), capsule.outcome);
    let Outcome::Violated(violation) = outcome else {
        panic!("{outcome:?}");
    };
    assert_eq!(violation.invariant, "holders_fit");
    assert_eq!(
        capsule.to_text(),
        std::fs::read_to_string(released("capsule.json"))?
    );
    Ok(())
}
