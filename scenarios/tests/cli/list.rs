//! `steadfast list` and the help.

use std::collections::BTreeSet;

use crate::harness::Steadfast;

#[test]
fn list_shows_scenarios_specimens_and_faults() {
    let steadfast = Steadfast::new();
    let list = steadfast.json("list --format json");
    let text = steadfast.run("list");
    assert_eq!(text.code, 0);
    for kind in ["scenarios", "specimens", "faults"] {
        let entries = list[kind].as_array().unwrap();
        assert!(entries.len() >= 6, "{kind}");
        for entry in entries {
            let name = entry["name"].as_str().unwrap();
            let description = entry["story"].as_str().unwrap();
            let mut lines = text.stdout.lines();
            let line = lines.find(|line| line.starts_with(&format!("{name} ")));
            assert!(line.expect(name).ends_with(description), "{name}");
            let is_specimen = entry["caught_by"].is_string();
            assert_eq!(is_specimen, kind == "specimens", "{name}");
        }
    }
}

#[test]
fn invariants_are_listed_with_their_names_and_stored_keys() {
    let steadfast = Steadfast::new();
    let text = steadfast.run("list --invariants");
    text.assert_stdout_contains("\nINVARIANTS: error accounting ");
    text.assert_stdout_contains(" books/every_failure_is_settled\n");
    let list = steadfast.json("list --invariants --format json");
    let checkers = list["checkers"].as_array().unwrap();
    let plan = checkers
        .iter()
        .find(|checker| checker["key"] == "plan")
        .unwrap();
    assert_eq!(plan["invariants"][0]["key"], "the plan can be run");
    assert_eq!(plan["invariants"][0]["name"], "the plan is valid");
}

#[test]
fn list_groups_by_domain_and_prints_standard_checker_names() {
    let text = Steadfast::new().run("list");
    text.assert_stdout_contains("SCENARIOS: supervision\n");
    text.assert_stdout_contains("\nSPECIMENS (known-bad): store ");
    text.assert_stdout_contains(" error accounting ");
    for section in text.stdout.split("\n\n") {
        for heading in ["SCENARIOS", "SPECIMENS (known-bad)"] {
            let rest = section.strip_prefix(heading);
            let has_domain = rest.is_none_or(|rest| rest.starts_with(':'));
            assert!(has_domain, "add these to DOMAINS:\n{section}");
        }
    }
}

#[test]
fn names_are_unique() {
    let list = Steadfast::new().json("list --format json");
    let kinds = ["scenarios", "specimens"].map(|kind| list[kind].as_array().unwrap().clone());
    let mut names = BTreeSet::new();
    for entry in kinds.iter().flatten() {
        assert!(names.insert(entry["name"].as_str().unwrap()), "{entry}");
    }
}

#[test]
fn help_lists_commands_and_exit_codes() {
    let steadfast = Steadfast::new();
    for line in ["--help", "run --help", "replay --help"] {
        let help = steadfast.exits(0, line);
        for code in [0, 1, 2, 10, 11, 12, 13, 14] {
            help.assert_stdout_contains(&format!("  {code:<2} "));
        }
    }
    let help = steadfast.run("--help");
    help.assert_stdout_has_all(&["list", "run", "replay", "trace", "check"]);
}

#[test]
fn redirected_output_has_no_colour() {
    let steadfast = Steadfast::new();
    let sweep = "run storm_one_for_all --seeds 0..2";
    for line in ["--help", "list", sweep, "run --seeds 5..1", "bogus"] {
        let output = steadfast.run(line);
        let text = output.stdout + &output.stderr;
        assert!(!text.contains('\u{1b}'), "{line}");
    }
}
