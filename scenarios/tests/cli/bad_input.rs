//! Invalid input produces one error message and changes no files.

use std::fs;

use crate::harness::Steadfast;

/// Runs an invalid command line; the message must name all of `names`.
fn assert_rejected(steadfast: &Steadfast, line: &str, names: &[&str]) {
    let before = steadfast.files();
    let output = steadfast.run(line);
    assert_eq!(output.code, 2, "{line}: {output:?}");
    assert!(output.stdout.is_empty(), "{line}: {output:?}");
    assert!(output.stderr.starts_with("error: "), "{line}: {output:?}");
    for name in names {
        assert!(output.stderr.contains(name), "{line}: {name}: {output:?}");
    }
    assert_eq!(steadfast.files(), before, "{line}");
}

#[test]
fn unknown_name_error_suggests_similar_names() {
    let steadfast = Steadfast::new();
    assert_rejected(
        &steadfast,
        "run node_crsh",
        &["\"node_crsh\"", "did you mean node_crash?"],
    );
    assert_rejected(&steadfast, "run node_crash zzzz", &["\"zzzz\"", "hint: "]);
    assert_rejected(
        &steadfast,
        "replay node_crsh --seed 1",
        &["did you mean node_crash?"],
    );
    assert_rejected(
        &steadfast,
        "trace node_crsh --seed 1",
        &["did you mean node_crash?"],
    );
    assert_rejected(
        &steadfast,
        "replay nowhere.json",
        &["\"nowhere.json\"", "no such file"],
    );
    assert_rejected(&steadfast, "replay node_crash", &["node_crash", "--seed"]);
    assert_rejected(
        &steadfast,
        "run --specimens node_crash",
        &["\"node_crash\"", "not a specimen"],
    );
    assert_rejected(&steadfast, "rnu", &["'rnu'"]);
    assert_rejected(&steadfast, "run --sedes 1", &["'--sedes'", "'--seeds'"]);
}

#[test]
fn invalid_range_or_number_error_shows_the_syntax() {
    let steadfast = Steadfast::new();
    assert_rejected(&steadfast, "run --seeds 9..3", &["9..3", "reversed"]);
    assert_rejected(&steadfast, "run --seeds 3..3", &["3..3", "empty"]);
    assert_rejected(&steadfast, "run --seeds 1,2", &["1,2", "A..B"]);
    assert_rejected(
        &steadfast,
        "run --seeds 0..99999999999999999999",
        &["99999999999999999999"],
    );
    assert_rejected(
        &steadfast,
        "run --seeds 18446744073709551615",
        &["too large", "18446744073709551614"],
    );
    assert_rejected(&steadfast, "run --jobs 0", &["--jobs", "from 1 to"]);
    assert_rejected(&steadfast, "run --watchdog 0", &["--watchdog", "1.."]);
    assert_rejected(&steadfast, "replay node_crash --seed x", &["--seed", "'x'"]);
}

#[test]
fn invalid_capsule_error_names_file_and_field() {
    let steadfast = Steadfast::new();
    let write = |name: &str, text: &str| fs::write(steadfast.path().join(name), text).unwrap();
    write("cut.json", "{\"format_version\": 1, \"build\"");
    write("future.json", "{\"format_version\": 9}");
    write("empty.json", "");
    write("else.json", "{\"name\": \"something else\"}");
    assert_rejected(
        &steadfast,
        "replay cut.json",
        &["cut.json", "line 1", "hint: "],
    );
    assert_rejected(
        &steadfast,
        "replay future.json",
        &["future.json", "format_version is 9", "hint: "],
    );
    assert_rejected(&steadfast, "replay empty.json", &["empty.json", "line 1"]);
    assert_rejected(
        &steadfast,
        "replay else.json",
        &["else.json", "format_version", "not a capsule"],
    );
    assert_rejected(
        &steadfast,
        "trace else.json",
        &["else.json", "format_version"],
    );
    assert_rejected(&steadfast, "replay .", &["capsule .", "hint: "]);
    assert_rejected(
        &steadfast,
        "check --model register .",
        &["history .", "directory", "readable file"],
    );
    assert_rejected(
        &steadfast,
        "replay cut.json --seed 4",
        &["cut.json is a file", "omit --seed"],
    );
    let trace = steadfast.run("trace node_crash --seed 5 --numbers");
    write("trace.txt", &trace.stdout);
    assert_rejected(
        &steadfast,
        "trace trace.txt",
        &["trace.txt", "--format json"],
    );
}

#[test]
fn unwritable_path_is_rejected_before_any_run() {
    let steadfast = Steadfast::new();
    fs::write(steadfast.path().join("file"), "mine").unwrap();
    assert_rejected(
        &steadfast,
        "run node_crash --seeds 0..2 --out file",
        &["file", "hint: "],
    );
    assert_rejected(
        &steadfast,
        "run node_crash --seeds 0..2 --out file/in",
        &["file/in"],
    );
    assert_rejected(
        &steadfast,
        "run node_crash --seeds 0..2 --out /proc/nowhere",
        &["/proc/nowhere"],
    );
    assert_rejected(
        &steadfast,
        "trace node_crash --seed 1 --output no/such",
        &["no/such"],
    );
    assert_rejected(
        &steadfast,
        "trace node_crash --seed 1 --story --format json",
        &["--story"],
    );
    assert_eq!(
        fs::read_to_string(steadfast.path().join("file")).unwrap(),
        "mine"
    );
}
