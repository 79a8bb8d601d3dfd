//! `steadfast replay`: identical and diverging replays.

use std::fs;

use serde_json::{Value, json};

use crate::steadfast::Steadfast;

/// A capsule of a failed seed.
fn capsule(steadfast: &Steadfast) -> Value {
    steadfast.say("run unsupervised_spawn --seeds 0..3");
    let capsules = steadfast.files();
    let first = capsules
        .iter()
        .find(|name| name.ends_with(".json"))
        .unwrap();
    serde_json::from_str(&fs::read_to_string(steadfast.path().join(first)).unwrap()).unwrap()
}

fn write(steadfast: &Steadfast, name: &str, capsule: &Value) {
    fs::write(steadfast.path().join(name), capsule.to_string()).unwrap();
}

#[test]
fn a_seed_that_passes_replays_with_the_same_digest() {
    let steadfast = Steadfast::new();
    let said = steadfast.say("replay node_crash --seed 5");
    assert_eq!(said.code, 0, "{said:?}");
    assert!(
        said.stdout.starts_with("same digest in two processes: "),
        "{said:?}"
    );
    assert!(
        said.stdout.ends_with("node_crash seed 5: passed\n"),
        "{said:?}"
    );
    assert_eq!(
        steadfast.say("replay node_crash --seed 5").stdout,
        said.stdout
    );
}

#[test]
fn a_capsule_replays_with_the_digest_that_it_holds() {
    let steadfast = Steadfast::new();
    let capsule = capsule(&steadfast);
    write(&steadfast, "same.json", &capsule);
    let said = steadfast.say("replay same.json");
    assert_eq!(said.code, 10, "{said:?}");
    let digest = capsule["digest"].as_str().unwrap();
    assert!(
        said.stdout
            .starts_with(&format!("same digest in two processes: {digest}")),
        "{said:?}"
    );
}

#[test]
fn diverging_replay_reports_the_first_different_event() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["digest"] = json!("0".repeat(32));
    write(&steadfast, "other.json", &capsule);
    let said = steadfast.say("replay other.json");
    assert_eq!(said.code, 12, "{said:?}");
    assert!(said.stdout.contains("diverged"), "{said:?}");
    assert!(
        said.stdout.contains("two runs diverged at record "),
        "{said:?}"
    );
    assert!(!said.stdout.contains("same digest"), "{said:?}");
}

#[test]
fn edited_plan_diverges_from_its_capsule() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["plan"]["scheduler_seed"] = json!(987_654);
    write(&steadfast, "other.json", &capsule);
    assert_eq!(steadfast.say("replay other.json").code, 12);
}

#[test]
fn a_capsule_of_another_build_is_run_and_its_digest_not_compared() {
    let steadfast = Steadfast::new();
    let mut capsule = capsule(&steadfast);
    capsule["build"]["executable"] = json!("0".repeat(32));
    capsule["digest"] = json!("1".repeat(32));
    write(&steadfast, "foreign.json", &capsule);
    let said = steadfast.say("replay foreign.json");
    assert_eq!(said.code, 10, "{said:?}");
    let outcome = capsule["outcome"].as_str().unwrap();
    for word in [
        "foreign.json: build.executable is 0000",
        "digest may differ",
        outcome,
    ] {
        assert!(said.stderr.contains(word), "{word}: {said:?}");
    }
    let quiet = steadfast.say("replay --any-build --watchdog 70 foreign.json");
    assert_eq!((quiet.code, quiet.stderr.as_str()), (10, ""), "{quiet:?}");
    // The suggested command works as printed.
    let again = " replay foreign.json --any-build --watchdog 70\n";
    assert!(quiet.stdout.ends_with(again), "{quiet:?}");
    // A plan that this build cannot read is reported with the build that wrote it.
    capsule["plan"]["weather"] = json!("fine");
    write(&steadfast, "later.json", &capsule);
    let said = steadfast.say("replay later.json");
    assert_eq!(said.code, 2, "{said:?}");
    for word in ["build.executable is 0000", "weather", "hint: "] {
        assert!(said.stderr.contains(word), "{word}: {said:?}");
    }
}

#[test]
fn a_plan_without_a_capsule_is_replayed() {
    let steadfast = Steadfast::new();
    let plan = repository("capsules/boot-71.json");
    let said = steadfast.say(&format!("replay {plan}"));
    assert_eq!((said.code, said.stderr.as_str()), (0, ""), "{said:?}");
    assert!(said.stdout.ends_with("boot seed 71: passed\n"), "{said:?}");
    let mut plan = capsule(&steadfast)["plan"].clone();
    write(&steadfast, "plan.json", &plan);
    assert_eq!(steadfast.say("replay plan.json").code, 10);
    plan["topology"]["nodes"] = json!(0);
    write(&steadfast, "empty.json", &plan);
    let said = steadfast.say("trace empty.json");
    assert_eq!(said.code, 2, "{said:?}");
    assert!(
        said.stderr.contains("empty.json: plan: a plan needs"),
        "{said:?}"
    );
}

/// Files of commit 23b4237, which every later build reads.
#[test]
fn released_files_are_still_readable() {
    let steadfast = Steadfast::new();
    let replayed = steadfast.say(&format!("replay {}", repository("released/capsule.json")));
    assert_eq!(replayed.code, 10, "{replayed:?}");
    assert!(
        replayed.stdout.contains("double_grant seed 0: violated"),
        "{replayed:?}"
    );
    let trace = repository("released/trace.jsonl");
    let shown = steadfast.say(&format!("trace {trace}"));
    assert_eq!((shown.code, shown.stderr.as_str()), (0, ""), "{shown:?}");
    assert_eq!(shown.stdout.lines().count(), 1_051);
    let again = steadfast.say(&format!("trace {trace} --format json"));
    assert_eq!(again.stdout, fs::read_to_string(&trace).unwrap());
}

#[test]
fn files_are_read_in_any_supported_encoding() {
    let steadfast = Steadfast::new();
    let saved = |name: &str, text: &str| {
        let units = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let bytes: Vec<u8> = units.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(steadfast.path().join(name), bytes).unwrap();
    };
    let text = |file: &str| fs::read_to_string(repository(file)).unwrap();
    saved("capsule.json", &text("released/capsule.json"));
    saved("trace.jsonl", &text("released/trace.jsonl"));
    saved("plan.json", &text("capsules/boot-71.json"));
    assert_eq!(steadfast.say("replay capsule.json").code, 10);
    assert_eq!(steadfast.say("replay plan.json").code, 0);
    let plain = steadfast.say(&format!("trace {}", repository("released/trace.jsonl")));
    assert_eq!(steadfast.say("trace trace.jsonl").stdout, plain.stdout);
}

/// Returns the path of a file in the repository's tests.
fn repository(file: &str) -> String {
    format!("{}/../tests/{file}", env!("CARGO_MANIFEST_DIR"))
}
