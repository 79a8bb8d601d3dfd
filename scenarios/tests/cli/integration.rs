//! Integration with other programs: CI systems, shells, `man`, `steadfast.toml`.

use std::fs;

use crate::harness::{Steadfast, capture};
use crate::transcript::transcripts;

transcripts! {
    junit_and_annotations_report_each_distinct_failure,
    incomplete_sweep_is_a_junit_error,
    generates_completions_and_man_pages,
    certificates_reuse_the_authority_and_are_never_overwritten,
}

#[test]
fn arguments_override_the_config_file_which_overrides_defaults() {
    let steadfast = Steadfast::new();
    let config = "scenarios = ['journal', 'unsupervised_spawn']\nseeds = '0..3'\nshrink = \
        '0'\nout = 'found'\n";
    steadfast.write("steadfast.toml", config);
    let below = steadfast.path().join("below/deep");
    fs::create_dir_all(&below).unwrap();
    let run = |line: &str| {
        let mut command = steadfast.command(&format!("{line} --format json"));
        let summary = capture(command.current_dir(&below)).json();
        (summary["total"]["runs"].clone(), summary["seeds"].clone())
    };
    assert_eq!(run("run"), (6.into(), "0..3".into()));
    let capsule = steadfast.path().join("found/unsupervised_spawn-0.json");
    assert!(capsule.exists());
    assert_eq!(run("run journal --seeds 5"), (1.into(), "5..6".into()));
    let defaults = run("run journal --no-config");
    assert_eq!(defaults, (100.into(), "0..100".into()));
    steadfast.write("steadfast.toml", "\nsedes = '0..3'");
    let output = steadfast.run("run");
    assert_eq!((output.code, &*output.stdout), (2, ""), "{output:?}");
    output.assert_stderr_has_all(&["steadfast.toml: ", "line 2, column 1"]);
    output.assert_stderr_contains("unknown field `sedes`");
}

#[test]
fn tables_fit_eighty_columns() {
    let steadfast = Steadfast::new();
    let list = steadfast.json("list --format json");
    let scenarios = list["scenarios"].as_array().unwrap().iter();
    let names = scenarios.map(|scenario| scenario["name"].as_str().unwrap());
    let longest = names.max_by_key(|name| name.len()).unwrap();
    let output = steadfast.run(&format!(
        "run {longest} unsupervised_spawn --seeds 0..1 --shrink 0 --verbose"
    ));
    let (_, tables) = output.stdout.split_once("\nSCENARIO").unwrap();
    assert!(tables.contains("\nFAILURE"), "{tables}");
    for line in tables.lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }
}
