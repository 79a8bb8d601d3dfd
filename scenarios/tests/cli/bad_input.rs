//! Invalid input produces one error message and changes no files.

use crate::harness::Steadfast;

#[test]
fn unknown_name_error_suggests_similar_names() {
    let steadfast = Steadfast::new();
    let suggestion = "did you mean node_crash?";
    steadfast.assert_rejected("run node_crsh", &["\"node_crsh\"", suggestion]);
    steadfast.assert_rejected("run node_crash zzzz", &["\"zzzz\"", "hint: "]);
    steadfast.assert_rejected("replay node_crsh --seed 1", &[suggestion]);
    steadfast.assert_rejected("trace node_crsh --seed 1", &[suggestion]);
    steadfast.assert_rejected("replay nowhere.json", &["\"nowhere.json\"", "no such file"]);
    steadfast.assert_rejected("replay node_crash", &["node_crash", "--seed"]);
    let parts = ["\"node_crash\"", "not a specimen"];
    steadfast.assert_rejected("run --specimens node_crash", &parts);
    steadfast.assert_rejected("rnu", &["'rnu'"]);
    steadfast.assert_rejected("run --sedes 1", &["'--sedes'", "'--seeds'"]);
}

#[test]
fn invalid_range_or_number_error_shows_the_syntax() {
    let steadfast = Steadfast::new();
    steadfast.assert_rejected("run --seeds 9..3", &["9..3", "reversed"]);
    steadfast.assert_rejected("run --seeds 3..3", &["3..3", "empty"]);
    steadfast.assert_rejected("run --seeds 1,2", &["1,2", "A..B"]);
    let parts = ["99999999999999999999"];
    steadfast.assert_rejected("run --seeds 0..99999999999999999999", &parts);
    let parts = ["too large", "18446744073709551614"];
    steadfast.assert_rejected("run --seeds 18446744073709551615", &parts);
    steadfast.assert_rejected("run --jobs 0", &["--jobs", "from 1 to"]);
    steadfast.assert_rejected("run --watchdog 0", &["--watchdog", "1 to 86400"]);
    steadfast.assert_rejected("replay node_crash --seed x", &["--seed", "'x'"]);
}

#[test]
fn invalid_capsule_error_names_file_and_field() {
    let steadfast = Steadfast::with_file("cut.json", "{\"format_version\": 1, \"build\"");
    steadfast.write("future.json", "{\"format_version\": 9}");
    steadfast.write("empty.json", "");
    steadfast.write("else.json", "{\"name\": \"something else\"}");
    steadfast.assert_rejected("replay cut.json", &["cut.json", "line 1", "hint: "]);
    let parts = ["future.json", "format_version is 9", "hint: "];
    steadfast.assert_rejected("replay future.json", &parts);
    steadfast.assert_rejected("replay empty.json", &["empty.json", "line 1"]);
    let parts = ["else.json", "format_version", "not a capsule"];
    steadfast.assert_rejected("replay else.json", &parts);
    steadfast.assert_rejected("trace else.json", &["else.json", "format_version"]);
    steadfast.assert_rejected("replay .", &["capsule .", "hint: "]);
    let parts = ["history .", "directory", "readable file"];
    steadfast.assert_rejected("check --model register .", &parts);
    let parts = ["cut.json is a file", "omit --seed"];
    steadfast.assert_rejected("replay cut.json --seed 4", &parts);
    let trace = steadfast.run("trace node_crash --seed 5 --numbers");
    steadfast.write("trace.txt", &trace.stdout);
    steadfast.assert_rejected("trace trace.txt", &["trace.txt", "--format json"]);
}

#[test]
fn unwritable_path_is_rejected_before_any_run() {
    let steadfast = Steadfast::with_file("file", "mine");
    for (out, parts) in [
        ("file", &["file", "hint: "][..]),
        ("file/in", &["file/in"]),
        ("/proc/nowhere", &["/proc/nowhere"]),
    ] {
        steadfast.assert_rejected(&format!("run node_crash --seeds 0..2 --out {out}"), parts);
    }
    steadfast.assert_rejected("trace node_crash --seed 1 --output no/such", &["no/such"]);
    let line = "trace node_crash --seed 1 --story --format json";
    steadfast.assert_rejected(line, &["--story"]);
    assert_eq!(steadfast.read("file"), "mine");
}
