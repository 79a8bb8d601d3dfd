//! Integration with other programs: CI systems, shells, `man`, `steadfast.toml`.

use std::fs;
use std::process::Command;

use crate::harness::{Steadfast, capture};

#[test]
fn junit_and_annotations_report_each_distinct_failure() {
    let steadfast = Steadfast::with_file("result.xml", "an old one");
    let mut command =
        steadfast.command("run journal unsupervised_spawn --seeds 0..3 --junit result.xml");
    let output = capture(command.env("GITHUB_ACTIONS", "true"));
    assert_eq!(output.code, 10, "{output:?}");
    let annotations: Vec<_> = output.stderr.lines().collect();
    assert_eq!(annotations.len(), 1, "{output:?}");
    let start = "::error title=unsupervised_spawn%3A violated/orphans/no_task_outlives_its_owner \
        in 3 runs::";
    assert!(annotations[0].starts_with(start), "{output:?}");
    let reproduce = "%0Areproduce with:%0A";
    assert!(annotations[0].contains(reproduce), "{output:?}");
    let xml = steadfast.read("result.xml");
    for part in [
        "tests=\"2\" failures=\"1\" errors=\"0\"",
        "<testcase classname=\"journal\" name=\"seeds\">\n      <system-out>3 of 3 runs \
         passed</system-out>",
        "<testcase classname=\"unsupervised_spawn\" \
         name=\"violated/orphans/no_task_outlives_its_owner\">\n      \
         <failure type=\"violated\" message=\"unsupervised_spawn: ",
        "reproduce with:",
    ] {
        assert!(xml.contains(part), "{part}: {xml}");
    }
}

#[test]
fn incomplete_sweep_is_a_junit_error() {
    let steadfast = Steadfast::new();
    let line = "run unsupervised_spawn --seeds 0..9 --fail-fast --shrink 0 --junit result.xml";
    steadfast.exits(10, line);
    let xml = steadfast.read("result.xml");
    let error = "<error message=\"stopped after 1 of 9 runs\">";
    assert!(xml.contains(error), "{xml}");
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
fn generates_completions_and_man_pages() {
    let steadfast = Steadfast::new();
    let script = steadfast.run("completions bash");
    steadfast.write("script", &script.stdout);
    let complete = "source ./script; COMP_WORDS=(steadfast run storm_one_for_a); COMP_CWORD=2; \
                    _steadfast steadfast storm_one_for_a run; echo ${COMPREPLY[@]}";
    let mut bash = Command::new("bash");
    let completed = capture(bash.args(["-c", complete]).current_dir(steadfast.path()));
    assert_eq!(completed.stdout, "storm_one_for_all\n", "{completed:?}");
    let zsh = steadfast.run("completions zsh");
    zsh.assert_stdout_starts_with("#compdef steadfast");
    let fish = steadfast.run("completions fish");
    fish.assert_stdout_contains("complete -c steadfast");
    let page = steadfast.run("man run");
    page.assert_stdout_contains(".TH steadfast-run 1");
    let overview = steadfast.run("man");
    overview.assert_stdout_contains(".TH steadfast 1");
    let unknown = steadfast.exits(2, "man rnu");
    unknown.assert_stderr_contains("completions");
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

#[test]
fn certificates_reuse_the_authority_and_are_never_overwritten() {
    let steadfast = Steadfast::new();
    let output = steadfast.exits(0, "certificates --cluster shop --nodes 1,2 --out tls");
    output.assert_stdout_contains("tls/n2.pem: n2.shop");
    output.assert_stdout_contains("authority = \"tls/authority.pem\"");
    let authority = fs::read(steadfast.path().join("tls/authority.pem")).unwrap();
    let rejected = steadfast.exits(2, "certificates --cluster shop --nodes 3,2 --out tls");
    rejected.assert_stderr_contains("tls/n2.pem already exists");
    steadfast.exits(0, "certificates --nodes 3 --out tls");
    let rejected = steadfast.run("certificates --cluster a_b --nodes 4");
    rejected.assert_stderr_contains("letters, digits");
    let same = fs::read(steadfast.path().join("tls/authority.pem")).unwrap();
    assert_eq!(same, authority);
    let mut files = vec!["tls".to_owned()];
    for name in ["authority", "n1", "n2", "n3"] {
        files.extend(["key", "pem"].map(|end| format!("tls/{name}.{end}")));
    }
    assert_eq!(steadfast.files(), files);
}
