//! `steadfast shrink`: smaller runs with the same failure.

use serde_json::Value;

use crate::harness::Steadfast;

#[test]
fn failing_seed_shrinks_to_a_capsule_and_a_test() {
    let steadfast = Steadfast::new();
    let output = steadfast.run("shrink swallowed_send_error --seed 0");
    assert_eq!(output.code, 10, "{output:?}");
    for part in [
        "every error is returned, escalated or reported",
        "replay capsules/swallowed_send_error-0-small.json\n",
        " faults became 1 after ",
        "\nregression test: capsules/swallowed_send_error-0-small.rs\n",
    ] {
        output.assert_stdout_contains(part);
    }
    let capsule = "capsules/swallowed_send_error-0-small.json";
    let plan: Value = serde_json::from_str(&steadfast.read(capsule)).unwrap();
    assert_eq!(plan["plan"]["episodes"].as_array().unwrap().len(), 1);
    let replayed = steadfast.run(&format!("replay {capsule}"));
    assert_eq!(replayed.code, 10, "{replayed:?}");
    assert!(replayed.stdout.starts_with("same digest"), "{replayed:?}");
    // Shrinking again changes nothing: the capsule and the test already exist.
    let files = steadfast.files();
    let again = steadfast.run(&format!("shrink {capsule} --time 5s"));
    assert_eq!(again.code, 10, "{again:?}");
    again.assert_stdout_contains("\n1 fault stayed after ");
    assert_eq!(steadfast.files(), files);
}

#[test]
fn passing_seed_cannot_be_shrunk() {
    let steadfast = Steadfast::new();
    let output = steadfast.run("shrink node_crash --seed 5");
    assert_eq!(output.code, 2, "{output:?}");
    let text = "node_crash seed 5 passes, so there is nothing to shrink";
    output.assert_stderr_contains(text);
    assert!(steadfast.files().is_empty());
}
