//! A failing test is shrunk, saved to files and replayed from them; a passing test reports
//! what it observed.

use std::fs;
use std::path::Path;
use std::time::Duration;

use steadfast::runtime::{Incarnation, NodeId};

use super::{after, assert_contains, assert_starts_with, crash};
use crate::fault::{FaultKind, Swarm};
use crate::plan::Plan;
use crate::record::target_directory;
use crate::record::{EpisodeReport, Outcome, RunReport};
use crate::report::LINES_MAX;
use crate::run::isolation::Separation;
use crate::search::capsule::StoredRun;
use crate::testing::clients::OperationCounts;
use crate::testing::failure_directory::FailureDirectory;
use crate::testing::summary::Summary;
use crate::testing::{Test, test};

/// Returns a test that fails if n2 crashes, with much unrelated activity.
fn fragile(jobs: usize) -> Test {
    let millis = Duration::from_millis;
    let crash = crash(2, millis(500)..millis(600));
    test("fragile")
        .seeds(0..6)
        .jobs(jobs)
        .duration(Duration::from_secs(1))
        .faults(move |seed| {
            let mut episodes =
                Swarm::of(FaultKind::MESSAGES).draw(seed, &Plan::new("", 0, 3).topology);
            if seed >= 4 {
                episodes.push(crash.clone());
            }
            episodes
        })
}

fn failure(test: Test) -> String {
    test.failure(|world| async move {
        world.sleep(Duration::from_millis(900)).await;
        if world.incarnation(NodeId(2)) > Some(Incarnation(1)) {
            Err("n2 has crashed")?;
        }
        Ok(())
    })
}

#[test]
fn report_names_a_shrink_limit_that_allowed_no_progress() {
    let text = failure(fragile(1).shrink(Duration::from_nanos(1)));
    assert_contains(&text, &["not shrunk within 1ns"]);
}

#[test]
fn failure_is_shrunk_and_replays_from_its_capsule() {
    let text = failure(fragile(1));
    assert_starts_with(&text, "fragile seed 4: violated (shrunk run)\n");
    assert_contains(&text, &["faults: 1 planned, 1 effective"]);
    assert!(text.lines().count() <= LINES_MAX, "{text}");
    assert!(after(&text, "shrunk: ").contains(" became 1 "), "{text}");
    let command = text.lines().last().unwrap();
    assert!(command.starts_with("STEADFAST_SEED=4 cargo test"), "{text}");
    let trace = fs::read_to_string(after(&text, "full trace: ")).unwrap();
    assert_contains(&trace, &["n2.1 node crashed"]);
    let page = fs::read_to_string(after(&text, "HTML page: ")).unwrap();
    assert!(page.contains("<html") && page.contains("n2 has crashed"));
    let capsule = fs::read_to_string(after(&text, "capsule: ")).unwrap();
    let unshrunk = fragile(1).seeds(0..1).shrink(Duration::ZERO);
    let again = failure(unshrunk.replay(&capsule));
    assert_contains(&again, &["n2 has crashed"]);
    // The failure comes from a kept capsule, so the command to repeat it needs no seed.
    assert_starts_with(again.lines().last().unwrap(), "cargo test");
    let kept = after(&text, "to keep it as a test: ");
    assert_contains(kept, &["src/testing/tests/ and `.replay(include_str!("]);
}

#[test]
fn report_is_independent_of_the_number_of_jobs() {
    let report = |jobs| failure(fragile(jobs).shrink(Duration::ZERO));
    let alone = report(1);
    assert_eq!(alone, report(3));
    assert_starts_with(&alone, "fragile seed 4: violated\n");
}

#[test]
fn target_directory_is_found_without_a_cache_tag() {
    let target = tempfile::tempdir().unwrap();
    fs::write(target.path().join(".rustc_info.json"), "{}").unwrap();
    let found = target_directory(&target.path().join("debug/deps/suite"));
    assert_eq!(found.as_deref(), Some(target.path()));
}

#[test]
fn failure_files_overwrite_nothing_and_are_bounded() {
    let target = tempfile::tempdir().unwrap();
    let open = || FailureDirectory::open_in(target.path(), "suite-works");
    let directory = open().unwrap();
    let capsule = || directory.files("seed-1", "a capsule").unwrap().capsule();
    let path = capsule();
    assert_eq!(capsule(), path);
    // A manually edited file is not overwritten.
    fs::write(&path, "edited").unwrap();
    assert_eq!(capsule().file_name().unwrap(), "seed-1-2.json");
    assert_eq!(fs::read(&path).unwrap(), b"edited");
    let count = |directory: &Path| fs::read_dir(directory).unwrap().count();
    for number in 0..100 {
        let stem = format!("seed-{number}0");
        let files = open().unwrap().files(&stem, "a capsule").unwrap();
        files.write("txt", |out| out.write_all(b"a trace")).unwrap();
    }
    assert!(count(path.parent().unwrap()) <= 30);
    for number in 0..110 {
        FailureDirectory::open_in(target.path(), &format!("test-{number}")).unwrap();
    }
    assert!(count(&target.path().join("steadfast-failures")) <= 102);
    // A folder that Steadfast did not create is not modified.
    let foreign = tempfile::tempdir().unwrap();
    fs::create_dir(foreign.path().join("steadfast-failures")).unwrap();
    fs::write(foreign.path().join("steadfast-failures/thesis.txt"), "").unwrap();
    let opened = FailureDirectory::open_in(foreign.path(), "suite");
    let error = opened.map(drop).unwrap_err();
    assert_contains(&error.to_string(), &["not created by the simulator"]);
}

#[test]
fn invalid_stored_run_is_rejected_with_the_reason() {
    let plan = Plan::new("stored", 1, 3);
    let text = serde_json::to_string(&plan).unwrap();
    assert_eq!(StoredRun::parse(&text).unwrap().plan, plan);
    let with_nodes = |nodes| text.replace(r#""nodes":3"#, &format!(r#""nodes":{nodes}"#));
    let cases = [
        ("", "EOF"),
        (r#"{"format_version":9}"#, "format_version"),
        (&with_nodes("0"), "a plan needs"),
        (&with_nodes(r#""x""#), "topology.nodes"),
    ];
    for (text, part) in cases {
        let error = StoredRun::parse(text).unwrap_err().to_string();
        assert!(error.contains(part), "{part}: {error}");
    }
}

#[test]
fn test_without_effective_faults_or_successful_operations_is_inconclusive() {
    let run = |effective| {
        let mut report = RunReport::lost(Outcome::Passed);
        report.messages = 7;
        report.episodes.push(EpisodeReport {
            fault: "drop".to_owned(),
            armed: true,
            fired: true,
            effective,
            healed: true,
        });
        report
    };
    let mut summary = Summary::new("calm", Separation::Process);
    summary.add(&run(false));
    let counts = |ok| OperationCounts {
        invoked: 5,
        ok,
        error: Some("no route".to_owned()),
    };
    summary.operations.insert("read".to_owned(), counts(0));
    summary.never_held = vec!["a retry".to_owned(), "steadfast.case".to_owned()];
    let doubts = |summary: &Summary| Vec::from_iter(summary.doubts().into_iter().map(String::from));
    let [faults, assertions, operations] = doubts(&summary).try_into().unwrap();
    assert_contains(&faults, &["no fault had an effect"]);
    assert_contains(&assertions, &["\"a retry\" held in no run"]);
    assert_contains(&operations, &["none of the 5", "the last error: no route"]);
    summary.never_held.clear();
    summary.add(&run(true));
    summary.operations.insert("read".to_owned(), counts(1));
    assert_eq!(doubts(&summary), Vec::<String>::new());
    summary.scheduled.insert("disk_full".to_owned());
    assert!(doubts(&summary)[0].contains("its scheduled disk_full had no effect"));
    let text = summary.to_string();
    let (totals, left_out) = text.split_once("\nfaults left out: ").unwrap();
    assert!(left_out.contains("partition, reset, delay,"), "{text}");
    assert_eq!(
        totals,
        "calm: 2 runs without a verdict, 14 messages, 1 of 2 faults effective (1 drop), 1 of 5 \
         client operations ok"
    );
}
