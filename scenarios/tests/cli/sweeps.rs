//! Long sweeps: shards, journals, interruptions, time limits.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::harness::{PROGRAM, Steadfast, capture, decode, send_signal};
use crate::transcript::transcripts;

transcripts! {
    foreign_journal_is_rejected_and_unchanged,
    required_assertion_that_never_held_makes_a_sweep_inconclusive,
    named_assertion_that_was_never_evaluated_makes_a_sweep_inconclusive,
    shard_without_runs_meets_no_required_assertion,
}

/// Two fast scenarios: one passes and one always fails.
const SWEEP: &str = "run storm_one_for_all unsupervised_spawn --shrink 0 --format json";

/// Returns the fields that must not depend on how a sweep was executed.
fn result(summary: &Value) -> [&Value; 6] {
    [
        "digest",
        "seeds",
        "scenarios",
        "total",
        "faults",
        "failures",
    ]
    .map(|field| &summary[field])
}

#[test]
fn merged_shards_equal_the_whole_sweep() {
    let steadfast = Steadfast::new();
    let whole = steadfast.json(&format!("{SWEEP} --seeds 3..10"));
    let mut runs = 0;
    for shard in ["1/3", "2/3", "3/3"] {
        let journal = format!("{}.journal", &shard[..1]);
        let line = format!("{SWEEP} --seeds 3..10 --shard {shard} --journal {journal}");
        let part = steadfast.json(&line);
        assert_eq!(part["shard"], shard);
        assert_ne!(part["digest"], whole["digest"]);
        runs += part["total"]["runs"].as_u64().unwrap();
    }
    assert_eq!(whole["total"]["runs"], runs);
    let merged = steadfast.exits(10, "merge 3.journal 1.journal 2.journal --format json");
    let merged = merged.json();
    assert_eq!(result(&merged), result(&whole));
    let rejected = |names: &[&str], reason: &str| {
        let line = format!("merge {}.journal", names.join(".journal "));
        steadfast.assert_rejected(&line, &[reason]);
    };
    rejected(&["1", "3"], "shard 2/3 of seeds 3..10 is missing");
    rejected(&["1", "2", "3", "2"], "they overlap");
    rejected(&["1", "none"], "none.journal: ");
    let text = steadfast.read("2.journal");
    let executable = text.split("\"executable\":\"").nth(1).unwrap();
    let foreign = text.replace(&executable[..32], &"0".repeat(32));
    steadfast.write("foreign.journal", foreign);
    rejected(&["1", "foreign", "3"], "the build in 1.journal: ");
    let (header, _) = text.split_once('\n').unwrap();
    steadfast.write("unfinished.journal", format!("{header}\n"));
    rejected(&["1", "unfinished", "3"], "is not finished: 0 of ");
}

#[test]
fn sweep_resumes_from_a_truncated_journal() {
    let steadfast = Steadfast::new();
    let line = format!("{SWEEP} --seeds 0..8 --journal the.journal");
    let whole = steadfast.json(&line);
    let path = steadfast.path().join("the.journal");
    let journal = fs::read(&path).unwrap();
    // A finished sweep is reported again without running anything.
    assert_eq!(result(&steadfast.json(&line)), result(&whole));
    assert_eq!(fs::read(&path).unwrap(), journal);
    let len = journal.len();
    let last_line = journal[..len - 1].iter().rposition(|byte| *byte == b'\n');
    for kept in [0, 20, len / 2, last_line.unwrap() + 1, len - 1] {
        fs::write(&path, &journal[..kept]).unwrap();
        let resumed = steadfast.json(&line);
        assert_eq!(result(&resumed), result(&whole), "{kept} bytes");
    }
}

/// Waits until the file has `count` lines.
fn wait_for_lines(path: &Path, count: usize) {
    while fs::read(path).map_or(0, |text| text.iter().filter(|byte| **byte == b'\n').count())
        < count
    {
        std::thread::yield_now();
    }
}

#[test]
fn sweep_resumes_after_a_signal() {
    let steadfast = Steadfast::new();
    let line = format!("{SWEEP} --seeds 0..40");
    let whole = steadfast.json(&line);
    let line = format!("{line} --journal the.journal");
    let path = steadfast.path().join("the.journal");
    for (signal, lines) in [("-KILL", 4), ("-INT", 12)] {
        let sweep = steadfast.spawn(&format!("{line} --jobs 1"));
        wait_for_lines(&path, lines);
        // The journal is locked against a second sweep.
        if signal == "-INT" {
            let other = steadfast.exits(2, &line);
            other.assert_stderr_contains("locked by another sweep");
        }
        send_signal(&sweep, signal);
        let output = sweep.wait_with_output().unwrap();
        if signal == "-INT" {
            let summary = decode(&output).json();
            assert_eq!(summary["interrupted_of"], 80);
        }
    }
    assert_eq!(result(&steadfast.json(&line)), result(&whole));
}

#[test]
fn resumed_sweep_without_time_left_repeats_the_interrupted_runs() {
    let steadfast = Steadfast::new();
    // The failure of the specimen writes a line, and the other scenario is far slower.
    let line = "run resetting_window rolling_restart --seeds 1..1000 --jobs 2 --shrink 0 \
        --format json --journal j --for";
    let sweep = steadfast.spawn(&format!("{line} 1h"));
    wait_for_lines(&steadfast.path().join("j"), 2);
    send_signal(&sweep, "-INT");
    let interrupted = decode(&sweep.wait_with_output().unwrap()).json();
    let resumed = steadfast.json(&format!("{line} 1ns"));
    let runs = resumed["total"]["runs"].as_u64().unwrap();
    assert!(runs > 2 && runs >= interrupted["interrupted_of"].as_u64().unwrap());
    steadfast.assert_rejected("merge j --junit j", &["overwrite the journal"]);
    let merged = steadfast.json("merge j --format json");
    assert_eq!(result(&merged), result(&resumed));
}

#[test]
fn fail_fast_stops_at_the_first_failure() {
    let steadfast = Steadfast::new();
    let run = |jobs: u8| {
        let line = "run journal wait_without_limit --seeds 0..1000 --fail-fast --format json";
        steadfast.json(&format!("{line} --shrink 0 --jobs {jobs}"))
    };
    let one = run(1);
    let two = run(2);
    assert_eq!(result(&one), result(&two));
    assert_eq!(one["failures"][0]["count"], 1);
    assert_eq!(one["total"]["stalled"], 1);
    assert_eq!(one["interrupted_of"], 2_000);
}

#[test]
fn time_limited_sweep_equals_a_sweep_of_fewer_seeds() {
    let steadfast = Steadfast::new();
    let line = "run storm_one_for_all journal --format json";
    let timed = steadfast.json(&format!("{line} --for 300ms --date 2026-12-20"));
    let seeds = timed["seeds"].as_str().unwrap();
    let (first, end) = seeds.split_once("..").unwrap();
    assert_eq!(first, "2026122000000000");
    let count = end.parse::<u64>().unwrap() - 2_026_122_000_000_000;
    assert_eq!(timed["total"]["runs"], 2 * count);
    assert_eq!(timed["interrupted_of"], Value::Null);
    let counted = steadfast.json(&format!("{line} --seeds {seeds}"));
    assert_eq!(result(&counted), result(&timed));
}

#[test]
fn time_limited_sweep_with_whole_system_has_rounds_unless_it_has_seeds() {
    let steadfast = Steadfast::new();
    let line = "run journal whole_system --for 1ns --format json --journal";
    // Each shard completes its first round.
    for shard in 1..=2 {
        let part = steadfast.json(&format!("{line} {shard}.j --shard {shard}/2"));
        assert_eq!(part["total"]["runs"], 2);
        assert_eq!(part["interrupted_of"], Value::Null);
    }
    let alone = steadfast.json("run journal --seeds 0..2 --format json");
    let merged = steadfast.json("merge 1.j 2.j --format json");
    assert_eq!(merged["seeds"], "0..2");
    assert_eq!(merged["scenarios"][0], alone["scenarios"][0]);
    steadfast.assert_rejected("merge 1.j", &["shard 2/2 of seeds"]);
    // The highest seed alone does not show that a batch is missing.
    let journal = steadfast.read("1.j");
    let (batches, end) = journal.rsplit_once(r#""runs":2"#).unwrap();
    steadfast.write("short.j", format!(r#"{batches}"runs":3{end}"#));
    steadfast.assert_rejected("merge short.j 2.j", &["had 3 runs, but the journal has 2"]);
    let with_seeds = format!("{line} 1.j --shard 1/2 --seeds 0..100000000");
    steadfast.assert_rejected(&with_seeds, &["the weights", "in this sweep: equal"]);
    steadfast.run(&format!("{line} equal.j --shard 2/2 --seeds 0..100000000"));
    steadfast.assert_rejected("merge 1.j equal.j", &["the weights"]);
}

#[test]
fn sweep_with_rounds_resumes_in_the_same_order() {
    let steadfast = Steadfast::new();
    let line = "run journal shared_intensity whole_system --fail-fast --shrink 0 --format json";
    steadfast.run(&format!("{line} --for 1ns --journal j"));
    // Inflate the work of `whole_system`, so that the next round has many seeds of the others. The
    // specimen then ends the sweep before a second slow run.
    let first = steadfast.read("j");
    let (first, _) = first.rsplit_once(r#"{"round""#).unwrap();
    let (before, after) = first.rsplit_once(r#""records":"#).unwrap();
    steadfast.write("j", format!(r#"{before}"records":100000{after}"#));
    let resume = |jobs: u8| steadfast.json(&format!("{line} --for 1h --journal j --jobs {jobs}"));
    let whole = resume(2);
    let runs = |scenario: usize| whole["scenarios"][scenario]["runs"].as_u64().unwrap();
    assert_eq!((runs(0), runs(2)), (8, 1));
    let journal = steadfast.read("j");
    // Cut the journal before the second round, and within it.
    for end in [journal.rfind(r#"{"round""#).unwrap(), journal.len() - 1] {
        steadfast.write("j", &journal[..end]);
        assert_eq!(result(&resume(1)), result(&whole));
    }
    steadfast.assert_rejected("merge j", &["is not finished"]);
}

#[test]
fn journal_with_the_weight_of_an_earlier_release_is_merged() {
    let steadfast = Steadfast::new();
    // With this weight, both scenarios run seed 0, and only the second one runs seed 1.
    steadfast.run("run journal node_crash --seeds 0 --journal 0.j");
    steadfast.run("run node_crash --seeds 1 --journal 1.j");
    let weight = r#""seeds":"0..2","weight":{"scenario":1,"factor":17}"#;
    let first = steadfast.read("0.j").replace(r#""seeds":"0..1""#, weight);
    let second = steadfast.read("1.j");
    steadfast.write("j", first + second.split_once('\n').unwrap().1);
    assert_eq!(steadfast.json("merge j --format json")["total"]["runs"], 3);
}

#[test]
fn time_limited_shards_are_merged_although_they_end_at_different_seeds() {
    let steadfast = Steadfast::new();
    // Each shard runs only its first seed, and ends before its second.
    for shard in 1..=2 {
        let line = format!("run journal --for 1ns --shard {shard}/2 --journal {shard}.j");
        steadfast.exits(0, &line);
    }
    let merged = steadfast.exits(0, "merge 1.j 2.j --format json");
    merged.assert_stderr_contains("some runs from seed 2 on are missing");
    let whole = steadfast.json("run journal --seeds 0..2 --format json");
    assert_eq!(merged.json()["digest"], whole["digest"]);
    steadfast.assert_rejected("merge 1.j", &["shard 2/2 of seeds"]);
    steadfast.assert_rejected("merge 1.j 2.j 2.j", &["they overlap"]);
}

#[test]
fn assertions_are_required_of_resumed_and_merged_journals() {
    let steadfast = Steadfast::new();
    // The first shard has the run of `lock_model`, and the second that of `journal`.
    let line = "run lock_model journal --seeds 1 --format json";
    let first = format!("{line} --shard 1/2 --journal 1.j");
    let never_held = steadfast.json(&first)["assertions_never_held"].clone();
    assert!(never_held.is_array());
    steadfast.run(&format!("{line} --shard 2/2 --journal 2.j"));
    for line in [&*first, "merge 2.j 1.j --format json"] {
        assert_eq!(steadfast.run(line).code, 0, "{line}");
        let output = steadfast.exits(14, &format!("{line} --require-assertions"));
        assert_eq!(output.json()["assertions_never_held"], never_held);
    }

    // An assertion needs to hold in only one shard.
    let names = never_held.as_array().unwrap().iter();
    let held: Vec<_> = names.map(|name| format!("{name}:true")).collect();
    let batch = format!(r#"{{"runs":{{"assertions":{{{}}},"#, held.join(","));
    let second = steadfast.read("2.j");
    steadfast.write("2.j", second.replace(r#"{"runs":{"#, &batch));
    let merge = "merge 1.j 2.j --require-assertions";
    steadfast.exits(0, merge);

    steadfast.write("2.j", second.replace(r#","has_assertions":true"#, ""));
    steadfast.assert_rejected(merge, &["2.j is from a release that did not record"]);
    steadfast.exits(0, "merge 1.j 2.j");
}

#[test]
fn slurm_script_runs_one_shard_per_task() {
    let steadfast = Steadfast::new();
    let programs = Path::new(PROGRAM).parent().unwrap();
    let path = std::env::join_paths([programs, "/usr/bin".as_ref(), "/bin".as_ref()]).unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/slurm.sh");
    steadfast.write("steadfast.toml", "scenarios = ['journal']");
    for task in ["1", "2"] {
        let mut command = Command::new("bash");
        command.arg(&script).arg("0..5").env("PATH", &path);
        command
            .env("SLURM_ARRAY_TASK_ID", task)
            .env("SLURM_ARRAY_TASK_COUNT", "2")
            .env("SLURM_CPUS_PER_TASK", "1");
        capture(command.current_dir(steadfast.path())).assert_result(0, &[]);
    }
    let merged = steadfast.json("merge journals/1.journal journals/2.journal --format json");
    let whole = steadfast.json("run --seeds 0..5 --format json");
    assert_eq!(result(&merged), result(&whole));
}
