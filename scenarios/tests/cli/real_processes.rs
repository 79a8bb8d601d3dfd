//! `steadfast run --world real`: the same scenarios on processes of this machine.

use crate::harness::Steadfast;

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

#[test]
fn failing_real_run_writes_a_readable_trace() {
    let steadfast = Steadfast::new();
    let output = steadfast.run("run --world real commit_without_quorum --for 5s --out here");
    output.assert_result(10, &["Raft log"]);
    let files = steadfast.files();
    let trace = files.iter().find(|name| name.ends_with(".trace")).unwrap();
    let shown = steadfast.run(&format!("trace {trace}"));
    shown.assert_result(0, &["node started, incarnation 1"]);
}

#[test]
fn unsupported_real_run_is_rejected_before_it_starts() {
    let steadfast = Steadfast::new();
    for (rest, reason) in [
        ("store_members", "its driver queries all nodes"),
        ("journal --nodes 3", "a fixed number of nodes"),
        ("locks --nodes 10", "1..=9"),
        ("locks --nodes 2", "needs 3 to 9 nodes"),
        ("locks --guided", "--guided"),
    ] {
        steadfast.assert_rejected(&format!("run --world real {rest}"), &[reason]);
    }
    steadfast.assert_rejected("run --nodes 3 locks", &["--world"]);
    steadfast.assert_rejected("run --world elsewhere locks", &["simulated, real"]);
    assert!(steadfast.files().is_empty());
}
