//! `steadfast replay`: identical and diverging replays.

use std::fs;

use serde_json::{Value, json};

use crate::harness::{Steadfast, is_packaged};

/// Returns the capsule of a failed seed.
fn capsule(steadfast: &Steadfast) -> Value {
    steadfast.run("run unsupervised_spawn --seeds 0..3");
    serde_json::from_str(&steadfast.read(&steadfast.first_capsule())).unwrap()
}

#[test]
fn passing_seed_replays_with_the_same_digest() {
    let steadfast = Steadfast::new();
    let output = steadfast.exits(0, "replay node_crash --seed 5");
    output.assert_stdout_starts_with("same digest in two processes: ");
    output.assert_stdout_ends_with("node_crash seed 5: passed\n");
    let again = steadfast.run("replay node_crash --seed 5");
    assert_eq!(again.stdout, output.stdout);
}

#[test]
fn capsule_replays_with_its_recorded_digest() {
    let steadfast = Steadfast::new();
    let capsule = capsule(&steadfast);
    steadfast.write("same.json", capsule.to_string());
    let output = steadfast.exits(10, "replay same.json");
    let digest = capsule["digest"].as_str().unwrap();
    output.assert_stdout_starts_with(&format!("same digest in two processes: {digest}"));
}

#[test]
fn capsule_of_a_timeout_does_not_diverge_if_its_run_ends_in_time() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["outcome"] = json!("stalled");
    capsule["digest"] = Value::Null;
    steadfast.write("killed.json", capsule.to_string());
    let output = steadfast.exits(10, "replay killed.json");
    output.assert_stdout_contains("the watchdog killed the capsule's run");
}

#[test]
fn diverging_replay_reports_the_first_different_event() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["digest"] = json!("0".repeat(32));
    steadfast.write("other.json", capsule.to_string());
    let output = steadfast.exits(12, "replay other.json");
    output.assert_stdout_contains("diverged");
    output.assert_stdout_contains("two runs diverged at record ");
    assert!(!output.stdout.contains("same digest"), "{output:?}");
}

#[test]
fn capsule_of_another_build_runs_without_a_digest_check() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["build"]["executable"] = json!("0".repeat(32));
    capsule["digest"] = json!("1".repeat(32));
    steadfast.write("foreign.json", capsule.to_string());
    let output = steadfast.exits(10, "replay foreign.json");
    let outcome = capsule["outcome"].as_str().unwrap();
    let build = "foreign.json: build.executable is 0000";
    output.assert_stderr_has_all(&[build, "digest may differ", outcome]);
    let quiet = steadfast.run("replay --any-build --watchdog 70 foreign.json");
    assert_eq!((quiet.code, quiet.stderr.as_str()), (10, ""), "{quiet:?}");
    // The suggested command works as printed.
    let again = " replay foreign.json --any-build --watchdog 70\n";
    quiet.assert_stdout_ends_with(again);
    // A plan that this build cannot read is reported with the build that wrote it.
    capsule["plan"]["weather"] = json!("fine");
    steadfast.write("later.json", capsule.to_string());
    let output = steadfast.exits(2, "replay later.json");
    output.assert_stderr_has_all(&["build.executable is 0000", "weather", "hint: "]);
}

#[test]
fn bare_plan_is_replayed() {
    if is_packaged() {
        return;
    }
    let steadfast = Steadfast::new();
    let plan = repository("capsules/boot-71.json");
    let output = steadfast.run(&format!("replay {plan}"));
    assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{output:?}");
    output.assert_stdout_ends_with("boot seed 71: passed\n");
    let mut plan = capsule(&steadfast)["plan"].clone();
    steadfast.write("plan.json", plan.to_string());
    steadfast.exits(10, "replay plan.json");
    plan["topology"]["nodes"] = json!(0);
    steadfast.write("empty.json", plan.to_string());
    let output = steadfast.exits(2, "trace empty.json");
    output.assert_stderr_contains("empty.json: plan: a plan needs");
}

/// Files of commit 23b4237, which every later build reads.
#[test]
fn released_files_are_still_readable() {
    if is_packaged() {
        return;
    }
    let steadfast = Steadfast::new();
    let capsule = repository("released/capsule.json");
    let replayed = steadfast.exits(10, &format!("replay {capsule}"));
    replayed.assert_stdout_contains("double_grant seed 0: violated");
    let trace = repository("released/trace.jsonl");
    let shown = steadfast.run(&format!("trace {trace}"));
    assert_eq!((shown.code, shown.stderr.as_str()), (0, ""), "{shown:?}");
    assert_eq!(shown.stdout.lines().count(), 1_051);
    let again = steadfast.run(&format!("trace {trace} --format json"));
    assert_eq!(again.stdout, fs::read_to_string(&trace).unwrap());
}

#[test]
fn capsule_of_each_earlier_format_finds_its_bug_but_is_no_exact_replay() {
    if is_packaged() {
        return;
    }
    let replay = |commit: &str| {
        let capsule = repository(&format!("released/{commit}/capsule.json"));
        let output = Steadfast::new().exits(10, &format!("replay {capsule}"));
        output.assert_stdout_contains("double_grant seed 0: violated");
        output
    };
    for (commit, format) in [
        ("fa4f1cb", 1),
        ("6771922a", 2),
        ("fe92937e", 3),
        ("38e21f36", 4),
        ("698daaa1", 5),
    ] {
        let parts = ["not an exact replay", &format!("of format {format}.")];
        replay(commit).assert_stderr_has_all(&parts);
    }
}

#[test]
fn earlier_format_disables_the_digest_check_even_for_this_build() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["format_version"] = json!(4);
    capsule["digest"] = json!("1".repeat(32));
    steadfast.write("earlier.json", capsule.to_string());
    for line in ["replay earlier.json", "replay earlier.json --any-build"] {
        let output = steadfast.exits(10, line);
        output.assert_stderr_contains("earlier.json: not an exact replay");
    }
}

#[test]
fn plain_file_that_is_named_gz_is_rejected_with_the_cause() {
    let steadfast = Steadfast::with_file("trace.gz", "this text is not compressed");
    steadfast.assert_rejected("trace trace.gz", &["cannot decompress trace.gz"]);
}

#[test]
fn files_are_read_in_any_supported_encoding() {
    if is_packaged() {
        return;
    }
    let steadfast = Steadfast::new();
    let saved = |name: &str, text: &str| {
        let units = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let bytes: Vec<u8> = units.encode_utf16().flat_map(u16::to_le_bytes).collect();
        steadfast.write(name, bytes);
    };
    let text = |file: &str| fs::read_to_string(repository(file)).unwrap();
    saved("capsule.json", &text("released/capsule.json"));
    saved("trace.jsonl", &text("released/trace.jsonl"));
    saved("plan.json", &text("capsules/boot-71.json"));
    steadfast.exits(10, "replay capsule.json");
    steadfast.exits(0, "replay plan.json");
    let plain = steadfast.run(&format!("trace {}", repository("released/trace.jsonl")));
    assert_eq!(steadfast.run("trace trace.jsonl").stdout, plain.stdout);
}

/// Returns the path of a file in the repository's tests.
fn repository(file: &str) -> String {
    format!("{}/../tests/{file}", env!("CARGO_MANIFEST_DIR"))
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn capsule_of_a_test_file_passes_only_if_its_neighbours_do() {
    let file = "[workload]\nclients = 'sh client.sh'\n[faults]\nkinds = []\n";
    let steadfast = Steadfast::with_file("t.toml", file);
    // Each seed fails with exactly one of the first two scripts.
    let script = |comparison| format!("test $(od -An -N1 -tu1 /dev/urandom) {comparison}");
    steadfast.write("client.sh", script("-lt 128"));
    let found = steadfast.run("test t.toml --fail-fast");
    let mut lines = found.stdout.lines();
    let (_, command) = lines.find_map(|line| line.split_once(" replay ")).unwrap();
    for (comparison, code, text) in [
        ("-ge 128", 10, "but a nearby run"),
        ("-ge 0", 0, "nearby runs"),
    ] {
        steadfast.write("client.sh", script(comparison));
        let output = steadfast.exits(code, &format!("replay {command}"));
        output.assert_stdout_has_all(&[text, "client.sh"]);
    }
}
