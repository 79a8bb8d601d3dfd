//! `steadfast trace`: text, files, and closed pipes.

use std::io::{BufRead, BufReader};

use crate::harness::{Steadfast, decode};
use crate::transcript::transcripts;

transcripts! {
    trace_file_renders_like_its_run,
    no_file_is_overwritten,
    failed_export_leaves_no_file,
    trace_exports_in_every_diagram_format,
}

#[test]
fn trace_is_deterministic_and_story_filter_shortens_it() {
    let steadfast = Steadfast::new();
    let full = steadfast.exits(0, "trace node_crash --seed 5");
    let again = steadfast.run("trace node_crash --seed 5");
    assert_eq!(again.stdout, full.stdout);
    assert!(full.stdout.ends_with("run finished\n"));
    let story = steadfast.run("trace node_crash --seed 5 --story");
    assert!(story.stdout.lines().count() < full.stdout.lines().count());
    let other = steadfast.run("trace node_crash --seed 6");
    assert_ne!(other.stdout, full.stdout);
}

#[test]
fn failed_trace_ends_with_the_violation_and_its_record() {
    let steadfast = Steadfast::new();
    let failed = steadfast.run("replay unsupervised_spawn --seed 0");
    let (_, record) = failed.stdout.split_once(", record ").unwrap();
    let (record, _) = record.split_once(' ').unwrap();
    let trace = steadfast.run("trace unsupervised_spawn --seed 0 --numbers");
    let numbered = format!("{record:>7} +");
    assert!(trace.stdout.lines().any(|line| line.starts_with(&numbered)));
    let end = trace.stdout.lines().last().unwrap();
    assert!(end.starts_with("violated: orphans: "), "{end}");
    assert!(end.ends_with(&format!("(record {record})")), "{end}");
}

#[test]
fn closed_pipe_exits_quietly() {
    let steadfast = Steadfast::new();
    for line in [
        "trace node_crash --seed 5",
        "trace node_crash --seed 5 --format json",
        "list",
    ] {
        let mut process = steadfast.spawn(line);
        let mut first = String::new();
        let mut stdout = BufReader::with_capacity(1, process.stdout.take().unwrap());
        stdout.read_line(&mut first).unwrap();
        drop(stdout);
        let output = decode(&process.wait_with_output().unwrap());
        assert!(!first.is_empty());
        assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{line}");
    }
}

#[test]
fn filters_select_events_and_errors_list_valid_values() {
    let steadfast = Steadfast::new();
    steadfast.run("trace node_crash --seed 5 --format json --output run.json");
    let shown = |filter: &str| {
        let line = format!("trace run.json --numbers {filter}");
        steadfast.exits(0, &line).stdout
    };
    let all = shown("");
    let of_node = shown("--node n2 --domain node,process --time ..3s");
    assert!(of_node.lines().count() > 2, "{of_node}");
    for line in of_node.lines() {
        assert!(all.contains(line) && line.contains(" n2"), "{line}");
        let is_selected = line.contains(" node ") || line.contains(" process ");
        assert!(is_selected, "{line}");
    }
    let around = shown("--around 40 --context 2");
    let numbers = around
        .lines()
        .map(|line| line.trim_start().split(' ').next().unwrap());
    assert_eq!(numbers.collect::<Vec<_>>(), ["38", "39", ">", "41", "42"]);
    assert!(around.contains("\n>    40 "), "{around}");
    let implied = steadfast.run("trace run.json --around 40 --context 2");
    assert_eq!(implied.stdout, around);

    let no_subject = "no events for subject \"nobody\"; available: ";
    let no_record = "no record 99999999; the trace has records 0 to ";
    for (filter, what) in [
        ("--node n9", "no events on n9; available: world, n1, n2, n3"),
        ("--node nine", "a node name such as n1"),
        ("--domain disks", "valid domains are process, supervision"),
        ("--subject nobody", no_subject),
        ("--around 99999999", no_record),
        ("--time 5", "a range such as 1.2s..3s"),
        ("--context 3", "--around"),
        ("--format stable --time ..3s", "does not support"),
        ("--format stable --node world", "does not support"),
        ("--format json --node n1", "a trace file must be complete"),
    ] {
        steadfast.assert_rejected(&format!("trace run.json {filter}"), &[what]);
    }
}

#[test]
fn stable_format_omits_times_and_applies_each_filter() {
    let steadfast = Steadfast::new();
    steadfast.run("trace registry_split --seed 0 --format json --output run.json");
    let stable = |filter: &str| {
        let line = format!("trace run.json --format stable {filter}");
        steadfast.exits(0, &line).stdout
    };
    let all = stable("");
    assert!(all.contains("\n  on ") && !all.contains("+0."), "{all}");
    for filter in ["--node n1", "--domain supervision", "--subject top"] {
        let length = stable(filter).len();
        assert!(0 < length && length < all.len(), "{filter}");
    }
}
