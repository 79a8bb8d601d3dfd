//! `steadfast check`: verdicts, witnesses, limits and invalid files.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::harness::{CommandOutput, Steadfast, capture, decode, is_packaged};
use crate::transcript::transcripts;

transcripts! {
    models_without_a_search_have_an_exit_code_for_each_verdict,
    reads_standard_input_and_the_native_format,
    invalid_history_error_has_file_line_and_reason,
    initial_value_is_applied_and_suggested_if_it_changes_the_verdict,
    empty_string_after_delete_fails_unless_empty_is_missing,
    add_that_returns_its_operand_gets_a_hint,
    positions_count_events_if_a_line_has_several,
}

/// Returns the directory of the recorded histories.
fn histories() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/histories")
}

fn check(options: &str, file: &Path) -> CommandOutput {
    let steadfast = Steadfast::new();
    capture(steadfast.command(&format!("check {options}")).arg(file))
}

fn check_text(options: &str, text: &str) -> CommandOutput {
    let steadfast = Steadfast::new();
    let mut command = steadfast.command(&format!("check {options} -"));
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut stdin = process.stdin.take().unwrap();
    stdin.write_all(text.as_bytes()).unwrap();
    drop(stdin);
    decode(&process.wait_with_output().unwrap())
}

#[test]
fn recorded_histories_get_the_expected_verdict() {
    if is_packaged() {
        return;
    }
    assert_eq!(check_verdicts(&histories()), 6);
    if let Some(directory) = std::env::var_os("STEADFAST_HISTORIES") {
        assert_ne!(check_verdicts(Path::new(&directory)), 0);
    }
}

/// Checks the histories that `verdicts.txt` in `directory` lists, and returns their number.
fn check_verdicts(directory: &Path) -> usize {
    let verdicts = fs::read_to_string(directory.join("verdicts.txt")).unwrap();
    let mut count = 0;
    for line in verdicts.lines() {
        let (name, verdict) = line.split_once(' ').unwrap();
        let (model, extension) = if name.starts_with("kv") {
            ("kv", "txt")
        } else {
            ("register", "log")
        };
        let file = directory.join(format!("{name}.{extension}"));
        let output = check(&format!("--model {model}"), &file);
        let word = verdict.replace("not-", "not ");
        let code = if verdict == "linearizable" { 0 } else { 10 };
        assert_eq!((output.code, output.stderr.as_str()), (code, ""), "{name}");
        assert_eq!(output.stdout.lines().next(), Some(&*word), "{name}");
        assert!(output.stdout.lines().count() <= 42, "{name}: {output:?}");
        count += 1;
    }
    count
}

#[test]
fn public_histories_of_transactions_and_sets_get_the_expected_verdict() {
    let directory =
        std::env::var_os("STEADFAST_HISTORIES").map(|root| Path::new(&root).join("elle"));
    let Some(directory) = directory.filter(|directory| directory.exists()) else {
        // Output of `eprintln!` would be shown only for failed tests.
        let notice = "\nskipped: the histories of elle-cli are not in $STEADFAST_HISTORIES/elle\n";
        std::io::stderr().write_all(notice.as_bytes()).unwrap();
        return;
    };
    let run = |name: &str, model: &str| check(&format!("--model {model}"), &directory.join(name));
    let at = |name, level: &str| run(name, &format!("list-append --isolation {level}"));
    at("paper-example.edn", "strict-serializable").assert_result(10, &["(G-single)"]);
    at("paper-example.json", "snapshot-isolation").assert_result(10, &["(G-single)"]);
    at("paper-example.json", "read-committed").assert_result(0, &["valid"]);
    at("list-append-gh-30.edn", "serializable").assert_result(10, &["(G2-item)"]);
    run("set.edn", "set").assert_result(0, &["valid"]);
    // Its additions have keys, and its read has all their values. elle-cli takes each pair of a key
    // and a value for one element, and so does not find it valid.
    run("set_full.edn", "set").assert_result(0, &["valid"]);
}

#[test]
fn json_verdict_of_a_queue_names_the_invariant() {
    let line = "check --model queue --delivery exactly-once --format json duplicated.log";
    let report = Steadfast::with_fixtures("check").json(line);
    assert_eq!(report["model"], "queue");
    assert_eq!(report["verdict"], "invalid");
    assert_eq!(report["findings"][0]["invariant"], "duplicate-message");
}

#[test]
fn json_verdict_includes_the_witness() {
    if is_packaged() {
        return;
    }
    let file = histories().join("kv_stale.txt");
    let output = check("--model kv --format json", &file);
    assert_eq!(output.code, 10);
    let report = output.json();
    assert_eq!(report["verdict"], "not linearizable");
    assert_eq!(report["model"], "kv");
    assert_eq!(report["input"], "edn");
    assert_eq!(report["witness"]["key"], "a");
    assert_eq!(report["witness"]["culprit"]["call"], "get");
    assert_eq!(report["witness"]["minimal"], true);
    let file = histories().join("kv_concurrent.txt");
    let good = check("--model kv --format json", &file);
    let report = good.json();
    assert_eq!((good.code, &report["verdict"]), (0, &"linearizable".into()));
    assert_eq!(report["operations"], 45);
    assert!(report.get("witness").is_none());
}

#[test]
fn reached_limit_is_reported_and_does_not_pass() {
    if is_packaged() {
        return;
    }
    let file = histories().join("register_timeouts.log");
    let few = check("--model register --steps 20", &file);
    few.assert_result(14, &["--steps"]);
    few.assert_stdout_starts_with("unknown: the bound of 20 steps was hit");
    // Rejecting the last read requires trying every order of the strings.
    let mut lines = String::new();
    let mut seen = String::new();
    for writer in 0..20 {
        lines += &format!("{writer} :invoke :append [k t{writer}]\n");
        seen += &format!("t{writer}");
    }
    for writer in 0..20 {
        lines += &format!("{writer} :ok :append [k t{writer}]\n");
    }
    lines += &format!("99 :invoke :get [k nil]\n99 :ok :get [k {seen}x]\n");
    let small = check_text("--model kv --memory 1 --format json", &lines);
    assert_eq!(small.code, 14, "{small:?}");
    let report = small.json();
    assert_eq!(report["verdict"], "unknown");
    let reason = "the bound of 1024 KiB of memory was hit with key \"k\"";
    assert_eq!(report["reason"], reason);
}

#[test]
fn every_non_linearizable_key_is_reported() {
    let lines = |keys: std::ops::Range<u8>| -> String {
        keys.map(|key| {
            format!(
                "0 :invoke :write [{key} 1]\n0 :ok :write [{key} 1]\n0 :invoke \
            :read [{key} nil]\n0 :ok :read [{key} 2]\n"
            )
        })
        .collect()
    };
    let two = check_text("--model register", &lines(1..3));
    two.assert_result(10, &["key \"1\": no order", "key \"2\": no order"]);
    let many = check_text("--model register", &lines(1..9));
    many.assert_stdout_contains("and 3 more non-linearizable keys, starting with \"6\"");
    let json = check_text("--model register --format json", &lines(1..9));
    let json = json.json();
    assert_eq!(json["witness"]["key"], "1");
    assert_eq!(json["more_witnesses"].as_array().unwrap().len(), 4);
    assert_eq!(json["unexplained_keys"].as_array().unwrap().len(), 3);
}

#[test]
fn help_describes_the_history_formats() {
    let output = Steadfast::new().run("check --help");
    output.assert_result(0, &["jepsen", "edn", "history_version", "  14  ", "info"]);
    output.assert_stdout_has_all(&["register", "kv", "lock"]);
}
