//! `steadfast check`: verdicts, witnesses, limits and invalid files.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::harness::{CommandOutput, Steadfast, capture, decode, is_packaged};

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
fn models_without_a_search_have_an_exit_code_for_each_verdict() {
    let steadfast = Steadfast::new();
    let queue = |options: &str, rest: &str| {
        let text = format!("0 :invoke :enqueue 1\n0 :ok :enqueue 1\n{rest}");
        let options = format!("--model queue --delivery exactly-once {options}");
        check_text(&options, &text)
    };
    let twice = "0 :invoke :drain nil\n0 :ok :drain [1 1]";
    let once = "0 :invoke :drain nil\n0 :ok :drain [1]";
    let duplicated = "invalid\nduplicated messages: 1 (1 of 1)\noperations, by line";
    for (rest, code, start) in [
        (once, 0, "valid\n2 operations"),
        (twice, 10, duplicated),
        ("", 14, "unknown\nno final `drain`"),
        ("0 :invoke :enqueue 1", 2, ""),
    ] {
        let output = queue("", rest);
        output.assert_result(code, &[]);
        output.assert_stdout_starts_with(start);
    }
    let report = queue("--format json", twice).json();
    assert_eq!(report["model"], "queue");
    assert_eq!(report["verdict"], "invalid");
    assert_eq!(report["findings"][0]["invariant"], "duplicate-message");
    steadfast.assert_rejected("check --model queue h", &["--delivery", "at-least-once"]);
    let line = "check --model kv --isolation serializable h";
    steadfast.assert_rejected(line, &["list-append"]);
    steadfast.assert_rejected("check --model set --initial 0 h", &["--initial"]);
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
fn reads_standard_input_and_the_native_format() {
    let text = "\
{\"history_version\":1}
{\"process\":\"a\",\"type\":\"invoke\",\"op\":\"acquire\",\"key\":\"l\",\"time\":1}
{\"process\":\"a\",\"type\":\"ok\",\"value\":1,\"time\":2}
{\"process\":\"b\",\"type\":\"invoke\",\"op\":\"acquire\",\"key\":\"l\",\"time\":3}
";
    let lock = |text: &str| check_text("--model lock", text);
    lock(text).assert_result(0, &[]);
    let granted = r#"{"process":"b","type":"ok","value":2}"#;
    lock(&format!("{text}{granted}")).assert_result(10, &["held by a (token 1)"]);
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
fn invalid_history_error_has_file_line_and_reason() {
    let cut = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok\t:re";
    let steadfast = Steadfast::with_file("cut.log", cut);
    steadfast.write("empty.log", "");
    steadfast.write("kv.json", r#"{"process":1,"type":"invoke","op":"get"}"#);
    steadfast.write("binary", "\u{0}\u{1}");
    let rejects = |model: &str, rest: &str, parts: [&str; 2]| {
        steadfast.assert_rejected(&format!("check --model {model} {rest}"), &parts);
    };
    rejects("register", "none.log", ["none.log", "hint: "]);
    rejects("register", ".", ["history .", "hint: "]);
    rejects("register", "cut.log", ["cut.log: line 2: ", "\"re\""]);
    let no_operations = ["empty.log: no operations", "--input"];
    rejects("register", "empty.log", no_operations);
    rejects("kv", "kv.json", ["kv.json: line 1: ", "get requires a key"]);
    rejects("kv", "binary", ["binary: line 1: ", "Jepsen"]);
    let not_edn = ["cut.log: line 1: ", "a map"];
    rejects("register", "--input edn cut.log", not_edn);
    rejects("stack", "cut.log", ["'stack'", "register"]);
    rejects("register", "--memory 0 cut.log", ["--memory", "1.."]);
    steadfast.assert_rejected("check cut.log", &["--model", "register|counter|kv|lock"]);
}

#[test]
fn initial_value_is_applied_and_suggested_if_it_changes_the_verdict() {
    let text = "4 :invoke :read nil\n4 :ok :read 0\n1 :invoke :write 3\n1 :ok :write 3\n";
    let wrong = check_text("--model register", text);
    wrong.assert_result(10, &["if the registers start as 0: pass --initial 0\n"]);
    assert_eq!(check_text("--model register --initial 0", text).code, 0);
    // With a second violation, the initial value does not change the verdict.
    let stale = format!("{text}1 :invoke :read nil\n1 :ok :read 0\n");
    let stale = check_text("--model register", &stale);
    assert_eq!(stale.code, 10, "{stale:?}");
    assert!(!stale.stdout.contains("hint: "), "{stale:?}");
    for (model, initial, read) in [
        ("counter", "7", "0 :invoke :read nil\n0 :ok :read 7"),
        ("kv", "abc", "0 :invoke :get [k nil]\n0 :ok :get [k abc]"),
    ] {
        let initial = format!("--model {model} --initial {initial}");
        assert_eq!(check_text(&initial, read).code, 0, "{initial}");
        check_text(&format!("--model {model}"), read).assert_result(10, &[]);
    }
    for options in [
        "--model lock --initial 0",
        "--model counter --initial x",
        "--model register --initial {",
    ] {
        let rejected = check_text(options, text);
        assert_eq!(rejected.code, 2, "{options}: {rejected:?}");
        rejected.assert_stderr_contains("--initial");
    }
}

#[test]
fn empty_string_after_delete_fails_unless_empty_is_missing() {
    let event = |fields: &str| format!("{{\"process\":0,{fields}}}\n");
    let mut text = String::new();
    for (op, value) in [("put", ",\"value\":\"a\""), ("delete", ""), ("get", "")] {
        text += &event(&format!(r#""type":"invoke","op":"{op}","key":"k"{value}"#));
        let result = if op == "get" { ",\"value\":\"\"" } else { "" };
        text += &event(&format!("\"type\":\"ok\"{result}"));
    }
    let wrong = check_text("--model kv", &text);
    wrong.assert_result(10, &["pass --empty-is-missing\n"]);
    assert_eq!(check_text("--model kv --empty-is-missing", &text).code, 0);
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
fn add_that_returns_its_operand_gets_a_hint() {
    let text = "{\"process\":0,\"type\":\"invoke\",\"op\":\"add\",\"value\":1}\n{\"process\":0,\"type\":\"ok\",\"value\":1}\n".repeat(2);
    let output = check_text("--model counter", &text);
    output.assert_result(10, &["hint: every successful add"]);
    // The same, in the form in which Jepsen writes it.
    let text = text.replace("\"op\"", "\"f\"");
    let text = text.replace("\"ok\"", "\"ok\",\"f\":\"add\"");
    check_text("--model counter", &text).assert_result(0, &[]);
}

#[test]
fn positions_count_events_if_a_line_has_several() {
    let text = "[{\"process\":0,\"type\":\"invoke\",\"op\":\"read\"},{\"process\":0,\"type\":\"ok\",\"value\":[1,2]}]";
    let output = check_text("--model register --initial 5", text);
    output.assert_result(10, &["up to event 2,"]);
}

#[test]
fn help_describes_the_history_formats() {
    let output = Steadfast::new().run("check --help");
    output.assert_result(0, &["jepsen", "edn", "history_version", "  14  ", "info"]);
    output.assert_stdout_has_all(&["register", "kv", "lock"]);
}
