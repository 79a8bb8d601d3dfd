//! A failing test is shrunk, saved to files and replayed from them; a passing test reports
//! what it observed.

use std::fs;
use std::path::Path;
use std::time::Duration;

use steadfast::runtime::NodeId;

use crate::fault::{Episode, Fault, FaultKind, Swarm, Target};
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
    let crash = Fault::Crash { wipe_disk: false };
    let crash = Episode::during(crash, Target::Node(NodeId(2)), millis(500)..millis(600));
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
    super::failure(|| {
        test.run(|world| async move {
            world.sleep(Duration::from_millis(900)).await;
            let crashed = world
                .incarnation(NodeId(2))
                .is_some_and(|incarnation| incarnation.0 > 1);
            if crashed {
                Err("n2 has crashed")?
            } else {
                Ok(())
            }
        });
    })
}

/// Returns the rest of the line that begins with `start`.
fn after<'a>(text: &'a str, start: &str) -> &'a str {
    let found = text
        .lines()
        .find_map(|line| line.trim().strip_prefix(start));
    found.unwrap_or_else(|| panic!("no {start:?}: {text}"))
}

#[test]
fn report_names_a_shrink_limit_that_allowed_no_progress() {
    let text = failure(fragile(1).shrink(Duration::from_nanos(1)));
    assert!(text.contains("not shrunk within 1ns"), "{text}");
}

#[test]
fn failure_is_shrunk_and_replays_from_its_capsule() {
    let text = failure(fragile(1));
    assert!(
        text.starts_with("fragile seed 4: violated (shrunk run)\n"),
        "{text}"
    );
    assert!(text.contains("faults: 1 planned, 1 effective"), "{text}");
    assert!(text.lines().count() <= LINES_MAX, "{text}");
    assert!(after(&text, "shrunk: ").contains(" became 1 "), "{text}");
    assert!(
        text.lines()
            .last()
            .unwrap()
            .starts_with("STEADFAST_SEED=4 cargo test"),
        "{text}"
    );
    let trace = fs::read_to_string(after(&text, "full trace: ")).unwrap();
    assert!(trace.contains("n2.1 node crashed"), "{trace}");
    let page = fs::read_to_string(after(&text, "HTML page: ")).unwrap();
    assert!(page.contains("<html") && page.contains("n2 has crashed"));
    let capsule = fs::read_to_string(after(&text, "capsule: ")).unwrap();
    let again = failure(
        fragile(1)
            .seeds(0..1)
            .shrink(Duration::ZERO)
            .replay(&capsule),
    );
    assert!(again.contains("n2 has crashed"), "{again}");
    // The failure comes from a kept capsule, so the command to repeat it needs no seed.
    assert!(
        again.lines().last().unwrap().starts_with("cargo test"),
        "{again}"
    );
    let kept = after(&text, "to keep it as a test: ");
    assert!(
        kept.contains("src/testing/tests/ and `.replay(include_str!("),
        "{text}"
    );
}

#[test]
fn report_is_independent_of_the_number_of_jobs() {
    let report = |jobs| failure(fragile(jobs).shrink(Duration::ZERO));
    let alone = report(1);
    assert_eq!(alone, report(3));
    assert!(alone.starts_with("fragile seed 4: violated\n"), "{alone}");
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
    let files = directory.files("seed-1", "a capsule").unwrap();
    let path = files.capsule();
    assert_eq!(
        directory.files("seed-1", "a capsule").unwrap().capsule(),
        path
    );
    // A manually edited file is not overwritten.
    fs::write(&path, "edited").unwrap();
    let other = directory.files("seed-1", "a capsule").unwrap().capsule();
    assert_eq!(other.file_name().unwrap(), "seed-1-2.json");
    assert_eq!(fs::read(&path).unwrap(), b"edited");
    let count = |directory: &Path| fs::read_dir(directory).unwrap().count();
    for number in 0..100 {
        let files = open()
            .unwrap()
            .files(&format!("seed-{number}0"), "a capsule")
            .unwrap();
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
    let error = FailureDirectory::open_in(foreign.path(), "suite")
        .map(drop)
        .unwrap_err();
    assert!(
        error.to_string().contains("not created by the simulator"),
        "{error}"
    );
}

#[test]
fn invalid_stored_run_is_rejected_with_the_reason() {
    let plan = Plan::new("stored", 1, 3);
    let text = serde_json::to_string(&plan).unwrap();
    assert_eq!(
        StoredRun::parse(&text)
            .map(|stored| stored.plan)
            .map_err(drop),
        Ok(plan)
    );
    let cases = [
        ("", "EOF"),
        (r#"{"format_version":9}"#, "format_version"),
        (
            &text.replace(r#""nodes":3"#, r#""nodes":0"#),
            "a plan needs",
        ),
        (
            &text.replace(r#""nodes":3"#, r#""nodes":"x""#),
            "topology.nodes",
        ),
    ];
    for (text, part) in cases {
        let error = StoredRun::parse(text).unwrap_err().to_string();
        assert!(error.contains(part), "{part}: {error}");
    }
}

#[test]
fn test_without_effective_faults_or_successful_operations_warns() {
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
    let mut coverage_warnings = summary.coverage_warnings();
    assert_eq!(coverage_warnings.len(), 3);
    assert!(
        coverage_warnings
            .remove(1)
            .contains("\"a retry\" held in none")
    );
    summary.never_held.clear();
    assert!(
        coverage_warnings[0].contains("none of its 1 planned faults"),
        "{coverage_warnings:?}"
    );
    assert!(
        coverage_warnings[1].contains("ever succeeded; the last error: no route"),
        "{coverage_warnings:?}"
    );
    summary.add(&run(true));
    summary.operations.insert("read".to_owned(), counts(1));
    assert_eq!(summary.coverage_warnings(), Vec::<String>::new());
    summary.scheduled.insert("disk_full".to_owned());
    assert!(summary.coverage_warnings()[0].contains("its scheduled disk_full had no effect"));
    let text = summary.to_string();
    let (totals, left_out) = text.split_once("\nfaults left out: ").unwrap();
    assert!(left_out.contains("partition, reset, delay,"), "{text}");
    assert_eq!(
        totals,
        "calm: 2 runs passed, 14 messages, 1 of 2 faults effective (1 drop), 1 of 5 client \
         operations ok"
    );
}
