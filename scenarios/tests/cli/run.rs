//! `steadfast run`: verdicts, digests, capsules, specimens.

use std::io::{BufRead, BufReader, Read as _};
use std::process::{Command, Stdio};

use crate::harness::{CommandOutput, PROGRAM, Steadfast, capture, decode, send_signal};
use crate::transcript::transcripts;

transcripts! {
    guarantees_are_claimed_after_a_sweep_and_its_merge,
    most_severe_outcome_determines_the_exit_code,
}

/// Maximum number of lines in a report.
const LINES_MAX: usize = 40;

#[test]
fn passing_sweep_prints_at_most_six_lines_and_writes_no_files() {
    let steadfast = Steadfast::new();
    let output = steadfast.exits(0, "run storm_one_for_all journal --seeds 0..4");
    output.assert_stdout_contains("\npassed\n");
    assert!(output.stdout.lines().count() <= 6, "{output:?}");
    assert!(output.stderr.is_empty(), "{output:?}");
    assert!(steadfast.files().is_empty(), "{:?}", steadfast.files());
}

/// Asserts that `stdout` fits in 24 lines of 80 columns when the command is run from a
/// checkout. Returns the first word of each line in its first table.
fn rows_on_one_screen(stdout: &str) -> Vec<&str> {
    let shown = stdout.replace(PROGRAM, "target/release/steadfast");
    assert!(shown.lines().count() <= 24, "{shown}");
    assert!(shown.lines().all(|line| line.len() <= 80), "{shown}");
    let table = stdout.lines().take_while(|line| !line.is_empty());
    table.filter_map(|line| line.split(' ').next()).collect()
}

#[test]
fn quick_sweep_shows_faults_in_each_domain_on_one_screen() {
    let steadfast =
        Steadfast::with_file("steadfast.toml", "scenarios = ['journal']\nseeds = '0..1'");
    let short = steadfast.run("run --quick --journal j");
    short.assert_result(
        0,
        &["no swallowed error: checked in 36 of 36 runs\npassed\n"],
    );
    assert!(short.stdout.lines().count() <= 6, "{short:?}");
    // Only a sweep that does not pass is summarized by domain.
    let summary = steadfast
        .exits(14, "merge j --require-assertions=no")
        .stdout;
    let (summary, _assertions) = summary.split_once("\n\n").unwrap();
    let domains = "DOMAIN supervision cluster membership registry store coordination runtime all";
    assert_eq!(rows_on_one_screen(summary).join(" "), domains);
    let rows = summary.lines().skip(1).take(7);
    let rows: Vec<Vec<_>> = rows.map(|row| row.split_whitespace().collect()).collect();
    assert_eq!(rows[0][..3], ["supervision", "2", "6"]);
    assert!(rows.iter().all(|row| row[3] != "0"), "{summary}");
    let verbose = steadfast.run("run --quick --verbose --seeds 0").stdout;
    for row in ["\njournal ", "\nFAULT ", "\ncrash ", "held in no run"] {
        assert!(
            verbose.contains(row) && !short.stdout.contains(row),
            "{verbose}"
        );
    }
}

#[test]
fn guarantees_are_claimed_only_for_runs_with_both_checkers() {
    let steadfast = Steadfast::new();
    // This model loses failures on purpose, and so has no error accounting.
    let few = steadfast.run("run journal failure_model --seeds 0..1");
    few.assert_stdout_contains("checked in 1 of 2 runs");
    let failed = steadfast.exits(10, "run journal unsupervised_spawn --seeds 0..3 --shrink 0");
    assert!(!failed.stdout.contains("checked in"), "{failed:?}");
}

#[test]
fn suggested_command_prints_a_failure_report() {
    let steadfast = Steadfast::new();
    for line in [
        "run journal --quick --seeds 0..1",
        "run --specimens unsupervised_spawn",
    ] {
        let stdout = steadfast.run(line).stdout;
        rows_on_one_screen(&stdout);
        let (_, suggested) = stdout.split_once(PROGRAM).unwrap();
        let failed = steadfast.exits(10, suggested.lines().next().unwrap());
        failed.assert_stdout_contains("reproduce with:");
    }
}

#[test]
fn sweep_digest_is_independent_of_the_number_of_jobs() {
    let steadfast = Steadfast::new();
    // A few fast scenarios; `tests/suite/determinism.rs` compares all.
    let run = |how: &str| {
        let scenarios = "storm_one_for_all journal registry_race registry_split";
        steadfast.json(&format!("run {scenarios} --format json {how}"))
    };
    let one = run("--seeds 0..10 --jobs 1");
    let other = run("--seeds 0..10 --jobs 3");
    assert_eq!(one["digest"], other["digest"]);
    assert_eq!(one["scenarios"], other["scenarios"]);
    assert_eq!(one["faults"], other["faults"]);
    let further = run("--seeds 0..11 --jobs 3");
    assert_ne!(one["digest"], further["digest"]);
    let runs = one["scenarios"].as_array().unwrap().len() as u64 * 10;
    assert_eq!(one["total"]["runs"], runs);
    assert_eq!(one["total"]["passed"], runs);
}

#[test]
fn failure_report_is_short_and_ends_with_the_replay_command() {
    let steadfast = Steadfast::new();
    let output = steadfast.run("run unsupervised_spawn --seeds 0..3");
    let parts: Vec<_> = output.stdout.split("\n\n").collect();
    let notice = parts[0];
    output.assert_stdout_starts_with("found: unsupervised_spawn seed ");
    assert_eq!(notice.lines().count(), 1, "{notice}");
    let report = parts[1];
    let heading = report.lines().next().unwrap();
    assert!(heading.starts_with("unsupervised_spawn seed "), "{report}");
    assert!(heading.ends_with(": violated (shrunk run)"), "{report}");
    assert!(report.lines().count() <= LINES_MAX, "{report}");
    let test = "regression test: capsules/unsupervised_spawn-";
    for part in ["orphans", "shrunk: ", test] {
        assert!(report.contains(part), "{report}");
    }
    assert_eq!(output.stdout.matches(" replay ").count(), 1, "{output:?}");
    assert!(!output.stdout.contains("\nFAILURE"), "{output:?}");
    let command = report.lines().last().unwrap();
    let line = command.strip_prefix(PROGRAM).unwrap();
    let again = steadfast.exits(10, line);
    again.assert_stdout_starts_with("same digest in two processes: ");
    assert_eq!(again.stdout.lines().last(), Some(command));
}

#[test]
fn every_failed_seed_writes_a_capsule_to_the_output_directory() {
    let steadfast = Steadfast::new();
    let line = "run unsupervised_spawn --seeds 0..3 --out here/deep";
    steadfast.exits(10, line);
    let capsules = steadfast.files();
    let failed: Vec<_> = capsules
        .iter()
        .filter(|name| name.ends_with(".json") && !name.ends_with("-small.json"))
        .collect();
    assert!(!failed.is_empty());
    let small = capsules.iter().filter(|name| name.contains("-small."));
    // A capsule and a test.
    assert_eq!(small.count(), 2, "{capsules:?}");
    let prefix = "here/deep/unsupervised_spawn-";
    assert!(failed.iter().all(|name| name.starts_with(prefix)));
    // The same sweep writes the same files, and no others.
    steadfast.run(line);
    assert_eq!(steadfast.files(), capsules);
    let summary = steadfast.json(&format!("{line} --format json"));
    let failure = &summary["failures"][0];
    assert_eq!(failure["capsule"].as_str(), Some(failed[0].as_str()));
    assert_eq!(failure["count"], failed.len() as u64);
}

#[test]
fn specimen_search_passes_only_if_every_search_catches() {
    let steadfast = Steadfast::new();
    let caught =
        steadfast.json("run --specimens unsupervised_spawn swallowed_send_error --format json");
    for specimen in caught.as_array().unwrap() {
        assert_eq!(specimen["caught"], specimen["hunts"], "{specimen}");
        assert!(specimen["median"].as_u64().unwrap() >= 1, "{specimen}");
    }
    let once = steadfast.json("run --specimens unsupervised_spawn --searches 1 --format json");
    assert_eq!(once[0]["hunts"], 1, "{once}");
    steadfast.exits(0, "run --specimens unsupervised_spawn");
    // Some searches need more than one seed to catch this specimen.
    let output = steadfast.exits(10, "run --specimens swallowed_send_error --seeds 0..1");
    output.assert_stdout_contains("not caught");
    assert!(steadfast.files().is_empty());
}

#[test]
fn interrupted_sweep_prints_partial_results() {
    let steadfast = Steadfast::new();
    let line = "run unsupervised_spawn --seeds 0..1000000 --jobs 1";
    let mut command = steadfast.command(line);
    let mut sweep = command.stdout(Stdio::piped()).spawn().unwrap();
    // The first seed fails, and is reported immediately.
    let mut stdout = BufReader::new(sweep.stdout.take().unwrap());
    let mut text = String::new();
    stdout.read_line(&mut text).unwrap();
    send_signal(&sweep, "-INT");
    stdout.read_to_string(&mut text).unwrap();
    assert_eq!(sweep.wait().unwrap().code(), Some(10), "{text}");
    assert!(text.contains("INTERRUPTED after "), "{text}");
    assert!(text.contains(" of 1,000,000 runs"), "{text}");
}

/// GNU `timeout` signals the process and then its process group.
#[test]
fn two_signals_in_quick_succession_still_print_the_summary() {
    let line = "run journal --seeds 0..1000000 --jobs 1";
    // A stopped process receives both signals together when it resumes. They must differ,
    // because pending signals of the same kind are merged.
    let signals = ["-STOP", "-INT", "-TERM", "-CONT"];
    let output = interrupt(&Steadfast::new(), line, &signals);
    output.assert_stdout_contains("INTERRUPTED after ");
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn sweep_without_a_completed_run_does_not_pass() {
    let steadfast = Steadfast::new();
    // The run cannot end before the signal.
    let file = "[workload]\nclients = 'while :; do test -e /; done'\nduration = '1h'";
    steadfast.write("t.toml", file);
    let output = interrupt(&steadfast, "test t.toml --seeds 0..1", &["-INT"]);
    let end = "INTERRUPTED after 0 of 1 runs\nno run has completed\n";
    output.assert_stdout_ends_with(end);
}

/// Starts the command, sends it `signals` once it handles them, and asserts that it exits with 130.
#[track_caller]
fn interrupt(steadfast: &Steadfast, line: &str, signals: &[&str]) -> CommandOutput {
    let process = steadfast.spawn(line);
    // SIGTERM is the last handler to be installed.
    wait_for_handler(process.id(), 15);
    for signal in signals {
        send_signal(&process, signal);
    }
    let output = decode(&process.wait_with_output().unwrap());
    assert_eq!(output.code, 130, "{output:?}");
    output
}

/// Waits until the process has a handler for the signal.
#[cfg(target_os = "linux")]
fn wait_for_handler(process: u32, signal: u32) {
    let status = format!("/proc/{process}/status");
    loop {
        let status = std::fs::read_to_string(&status).unwrap();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        let caught = u64::from_str_radix(caught.unwrap().trim(), 16).unwrap();
        if caught & (1 << (signal - 1)) != 0 {
            return;
        }
        std::thread::yield_now();
    }
}

#[cfg(target_os = "linux")]
#[test]
fn interrupted_specimen_search_prints_partial_results() {
    let output = interrupt(&Steadfast::new(), "run --specimens --jobs 1", &["-INT"]);
    output.assert_stdout_contains("INTERRUPTED after ");
    output.assert_stdout_ends_with(" searches\n");
}

#[test]
fn unwritable_capsule_does_not_hide_a_failure() {
    let steadfast = Steadfast::new();
    // No file can grow, as on a full disk. Pipes can.
    let limited = "trap '' XFSZ; ulimit -f 0; exec \"$0\" \"$@\"";
    let line = "run unsupervised_spawn --seeds 0..5";
    let mut shell = Command::new("sh");
    shell.args(["-c", limited, PROGRAM]).args(line.split(' '));
    let full = capture(shell.current_dir(steadfast.path()));
    assert_eq!(full.code, 10, "{full:?}");
    let capsule = "capsules/unsupervised_spawn-";
    full.assert_stderr_has_all(&[capsule, "cannot be written", "hint: "]);
    let free = steadfast.run(line);
    let failed = |stdout: &str| stdout.lines().last().map(str::to_owned);
    assert_eq!(failed(&full.stdout), failed(&free.stdout));
    full.assert_stdout_contains("orphans: ");
}

#[cfg(target_os = "linux")]
#[test]
fn unwritable_output_does_not_hide_a_failure() {
    let steadfast = Steadfast::new();
    let into_full = |line: &str| {
        let full = std::fs::File::options().write(true).open("/dev/full");
        capture(steadfast.command(line).stdout(full.unwrap()))
    };
    let found = into_full("run unsupervised_spawn --seeds 0..5");
    let passed = into_full("run node_crash --seeds 0..2");
    assert_eq!((found.code, passed.code), (10, 1), "{found:?} {passed:?}");
    for output in [found, passed, into_full("list")] {
        let errors = output.stderr.matches("standard output cannot be written");
        assert_eq!(errors.count(), 1, "{output:?}");
    }
}
