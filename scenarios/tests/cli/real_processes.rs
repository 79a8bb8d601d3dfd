//! `steadfast run --world real`: the same scenarios on processes of this machine.

use crate::harness::Steadfast;
use crate::transcript::transcripts;

transcripts! {
    failing_real_run_writes_a_readable_trace,
    unsupported_real_run_is_rejected_before_it_starts,
}

#[test]
fn real_run_passes_and_leaves_no_processes() {
    let steadfast = Steadfast::new();
    // A seed in whose plan nodes are killed.
    let summary = steadfast.json("run --world real outages --seeds 1 --for 5s --format json");
    let run = &summary["runs"][0];
    assert_eq!(run["outcome"], "passed", "{summary:#}");
    assert_eq!(run["left"], 0, "{summary:#}");
    assert!(run["processes"].as_u64().unwrap() >= 3, "{summary:#}");
    let acknowledged = run["operations"]["acknowledged"].as_u64().unwrap();
    let memory = run["resources"][0]["memory"].as_u64().unwrap();
    assert!(acknowledged > 0 && memory > 0, "{summary:#}");
    assert!(steadfast.files().is_empty(), "{:?}", steadfast.files());
}

#[test]
fn real_run_without_a_history_prints_no_operation_counts() {
    let output = Steadfast::new().run("run --world real locks --seeds 0 --for 1s");
    output.assert_stdout_contains("passed     -      -         -        -");
}

#[test]
fn partitions_drop_packets_in_a_network_namespace() {
    let steadfast = Steadfast::new();
    // A seed in whose plan a link is cut.
    let line = "run --world real outages --seeds 5 --for 8s --namespace --format json";
    let output = steadfast.run(line);
    if output.code == 2 {
        // A system without `ip` or `nft`, or one that allows no namespaces.
        output.assert_stderr_contains("cannot create a network namespace");
        return;
    }
    let summary = output.json();
    let run = &summary["runs"][0];
    assert_eq!(run["outcome"], "passed", "{summary:#}");
    assert_eq!(run["faults"]["kinds"]["cut"], 1, "{summary:#}");
    assert_eq!(run["left"], 0, "{summary:#}");
}
