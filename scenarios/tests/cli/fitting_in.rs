//! Integration with other programs: CI systems, shells, `man`, `steadfast.toml`.

use std::fs;
use std::process::Command;

use crate::steadfast::{Steadfast, said};

#[test]
fn junit_and_annotations_report_each_distinct_failure() {
    let steadfast = Steadfast::new();
    fs::write(steadfast.path().join("result.xml"), "an old one").unwrap();
    let mut command =
        steadfast.command("run journal unsupervised_spawn --seeds 0..3 --junit result.xml");
    let said = said(&command.env("GITHUB_ACTIONS", "true").output().unwrap());
    assert_eq!(said.code, 10, "{said:?}");
    let annotations: Vec<_> = said.stderr.lines().collect();
    assert_eq!(annotations.len(), 1, "{said:?}");
    let start = "::error title=unsupervised_spawn%3A violated/orphans/no_task_outlives_its_owner \
        in 3 runs::";
    assert!(annotations[0].starts_with(start), "{said:?}");
    assert!(annotations[0].contains("%0Areproduce with:%0A"), "{said:?}");
    let xml = fs::read_to_string(steadfast.path().join("result.xml")).unwrap();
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
    assert_eq!(steadfast.say(line).code, 10);
    let xml = fs::read_to_string(steadfast.path().join("result.xml")).unwrap();
    assert!(
        xml.contains("<error message=\"stopped after 1 of 9 runs\">"),
        "{xml}"
    );
}

#[test]
fn arguments_override_the_config_file_which_overrides_defaults() {
    let steadfast = Steadfast::new();
    let config = "scenarios = ['journal', 'unsupervised_spawn']\nseeds = '0..3'\nshrink = \
        '0'\nout = 'found'\n";
    fs::write(steadfast.path().join("steadfast.toml"), config).unwrap();
    let below = steadfast.path().join("below/deep");
    fs::create_dir_all(&below).unwrap();
    let run = |line: &str| {
        let output = steadfast.command(line).current_dir(&below).output();
        let said = said(&output.unwrap());
        let summary: serde_json::Value = serde_json::from_str(&said.stdout).unwrap();
        (summary["total"]["runs"].clone(), summary["seeds"].clone())
    };
    assert_eq!(run("run --format json"), (6.into(), "0..3".into()));
    assert!(
        steadfast
            .path()
            .join("found/unsupervised_spawn-0.json")
            .exists()
    );
    assert_eq!(
        run("run journal --seeds 5 --format json"),
        (1.into(), "5..6".into())
    );
    assert_eq!(
        run("run journal --no-config --format json"),
        (100.into(), "0..100".into())
    );
    fs::write(steadfast.path().join("steadfast.toml"), "\nsedes = '0..3'").unwrap();
    let said = steadfast.say("run");
    assert_eq!((said.code, &*said.stdout), (2, ""), "{said:?}");
    for part in [
        "steadfast.toml: ",
        "line 2, column 1",
        "unknown field `sedes`",
    ] {
        assert!(said.stderr.contains(part), "{part}: {said:?}");
    }
}

#[test]
fn generates_completions_and_man_pages() {
    let steadfast = Steadfast::new();
    let script = steadfast.say("completions bash");
    fs::write(steadfast.path().join("script"), &script.stdout).unwrap();
    let complete = "source ./script; COMP_WORDS=(steadfast run storm_one_for_a); COMP_CWORD=2; \
                    _steadfast steadfast storm_one_for_a run; echo ${COMPREPLY[@]}";
    let mut bash = Command::new("bash");
    let completed = bash.args(["-c", complete]).current_dir(steadfast.path());
    let completed = said(&completed.output().unwrap());
    assert_eq!(completed.stdout, "storm_one_for_all\n", "{completed:?}");
    assert!(
        steadfast
            .say("completions zsh")
            .stdout
            .starts_with("#compdef steadfast")
    );
    assert!(
        steadfast
            .say("completions fish")
            .stdout
            .contains("complete -c steadfast")
    );
    let page = steadfast.say("man run");
    assert!(page.stdout.contains(".TH steadfast-run 1"), "{page:?}");
    assert!(steadfast.say("man").stdout.contains(".TH steadfast 1"));
    let unknown = steadfast.say("man rnu");
    assert_eq!(unknown.code, 2, "{unknown:?}");
    assert!(unknown.stderr.contains("completions"), "{unknown:?}");
}

#[test]
fn tables_fit_eighty_columns() {
    let steadfast = Steadfast::new();
    let list = steadfast.json("list --format json");
    let scenarios = list["scenarios"].as_array().unwrap().iter();
    let names = scenarios.map(|scenario| scenario["name"].as_str().unwrap());
    let longest = names.max_by_key(|name| name.len()).unwrap();
    let said = steadfast.say(&format!(
        "run {longest} unsupervised_spawn --seeds 0..1 --shrink 0"
    ));
    let (_, tables) = said.stdout.split_once("\nSCENARIO").unwrap();
    for line in tables
        .lines()
        .filter(|line| !line.starts_with("replay one with: "))
    {
        assert!(line.chars().count() <= 80, "{line}");
    }
}

#[test]
fn certificates_reuse_the_authority_and_are_never_overwritten() {
    let steadfast = Steadfast::new();
    let said = steadfast.say("certificates --cluster shop --nodes 1,2 --out tls");
    assert_eq!(said.code, 0, "{said:?}");
    assert!(said.stdout.contains("tls/n2.pem: n2.shop"), "{said:?}");
    assert!(
        said.stdout.contains("authority = \"tls/authority.pem\""),
        "{said:?}"
    );
    let authority = fs::read(steadfast.path().join("tls/authority.pem")).unwrap();
    let refused = steadfast.say("certificates --cluster shop --nodes 3,2 --out tls");
    assert_eq!(refused.code, 2, "{refused:?}");
    assert!(
        refused.stderr.contains("tls/n2.pem already exists"),
        "{refused:?}"
    );
    assert_eq!(steadfast.say("certificates --nodes 3 --out tls").code, 0);
    let refused = steadfast.say("certificates --cluster a_b --nodes 4");
    assert!(refused.stderr.contains("letters, digits"), "{refused:?}");
    let same = fs::read(steadfast.path().join("tls/authority.pem")).unwrap();
    assert_eq!(same, authority);
    let names = ["authority", "n1", "n2", "n3"];
    let files = names
        .iter()
        .flat_map(|name| ["key", "pem"].map(|end| format!("tls/{name}.{end}")));
    assert_eq!(
        steadfast.files(),
        ["tls".to_owned()]
            .into_iter()
            .chain(files)
            .collect::<Vec<_>>()
    );
}
