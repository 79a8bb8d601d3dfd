//! `steadfast shrink`: smaller runs with the same failure.

use serde_json::Value;

use crate::harness::Steadfast;
use crate::transcript::transcripts;

transcripts! {
    passing_seed_cannot_be_shrunk,
}

#[test]
fn failing_seed_shrinks_to_a_capsule_and_a_test() {
    let steadfast = Steadfast::new();
    let output = steadfast.exits(10, "shrink swallowed_send_error --seed 0");
    output.assert_stdout_has_all(&[
        "every error is returned, escalated or reported",
        "replay capsules/swallowed_send_error-0-small.json\n",
        " faults became 1 after ",
        "\nregression test: capsules/swallowed_send_error-0-small.rs\n",
    ]);
    let capsule = "capsules/swallowed_send_error-0-small.json";
    let plan: Value = serde_json::from_str(&steadfast.read(capsule)).unwrap();
    assert_eq!(plan["plan"]["episodes"].as_array().unwrap().len(), 1);
    let replayed = steadfast.exits(10, &format!("replay {capsule}"));
    replayed.assert_stdout_starts_with("same digest");
    // Shrinking again changes nothing: the capsule and the test already exist.
    let files = steadfast.files();
    let again = steadfast.exits(10, &format!("shrink {capsule} --time 5s"));
    again.assert_stdout_contains("\n1 fault stayed after ");
    assert_eq!(steadfast.files(), files);
}
