//! The capsules and traces of each release lose no field when they are read.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use steadfast_sim::trace::{digest_of, file};
use steadfast_sim::{Capsule, CapsuleOrigin};

type Checked = Result<(), Box<dyn Error>>;

/// The last commit of a release for each version of capsules.
const RELEASES: [(&str, u64); 5] = [
    ("fa4f1cb", 1),
    ("6771922a", 2),
    ("fe92937e", 3),
    ("38e21f36", 4),
    ("698daaa1", 5),
];

fn released(commit: &str, file: &str) -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.join("released").join(commit).join(file)
}

/// Compares each section of a capsule with the text of its file.
fn assert_capsule_is_whole(path: &Path, version: u64) -> Checked {
    let mut stored: Value = serde_json::from_slice(&fs::read(path)?)?;
    assert_eq!(stored["format_version"], version, "{path:?}");
    let sections = stored.as_object_mut().ok_or("it is no object")?;
    let origin = sections.remove("origin");

    let capsule = Capsule::read(path, None)?;
    assert_eq!(serde_json::to_value(&capsule)?, stored, "{path:?}");

    let original = Capsule::read_original_plan(path)?;
    let Some(origin) = origin else {
        assert_eq!(original, None, "{path:?}");
        return Ok(());
    };
    assert_eq!(serde_json::to_value(original)?, origin["plan"], "{path:?}");
    let decoded: CapsuleOrigin = serde_json::from_value(origin.clone())?;
    assert_eq!(serde_json::to_value(decoded)?, origin, "{path:?}");
    Ok(())
}

#[test]
fn capsule_of_each_version_keeps_its_plan_verdict_and_origin() -> Checked {
    for (commit, version) in RELEASES {
        assert_capsule_is_whole(&released(commit, "capsule.json"), version)?;
        assert_capsule_is_whole(&released(commit, "capsule-small.json"), version)?;
    }
    Ok(())
}

#[test]
fn capsule_of_a_test_file_of_each_version_keeps_its_plan_verdict_and_origin() -> Checked {
    for (commit, version) in [
        ("b29f9f03", 2),
        ("fe92937e", 3),
        ("38e21f36", 4),
        ("698daaa1", 5),
    ] {
        assert_capsule_is_whole(&released(commit, "test-file/capsule.json"), version)?;
    }
    Ok(())
}

#[test]
fn trace_of_each_release_keeps_its_records_and_their_digest() -> Checked {
    for (commit, _) in RELEASES {
        let stored = fs::read_to_string(released(commit, "trace.jsonl"))?;
        let trace = file::read(stored.as_bytes())?;
        assert_eq!(digest_of(&trace.records), trace.footer.digest, "{commit}");

        let mut written = Vec::new();
        file::write(&mut written, &trace.header, &trace.records, &trace.footer)?;
        assert_eq!(String::from_utf8(written)?, stored, "{commit}");
    }
    Ok(())
}
