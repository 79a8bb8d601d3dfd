//! Untidy real-world histories parse like clean ones.

use super::fixture::{error_of, registers};
use crate::check::linearizability::{
    Bounds, Counter, ExactKv, Kv, Register, RegisterAnswer, RegisterCall, Verdict, check,
};
use crate::history::{Format, HistoryFile, HistoryLimits, Moment, Operation, Outcome, Value, read};

type RegisterOperation = Operation<RegisterCall, RegisterAnswer>;

/// A write, and a read that began before its end.
const CLEAN: &str = "\
{:process 0, :type :invoke, :f :write, :value 3}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :write, :value 3}
{:process 1, :type :ok, :f :read, :value 3}
";

/// The same history in JSON, with some extra fields.
const CLEAN_JSON: &str = r#"{"process":0,"type":"invoke","op":"write","value":3,"index":0}
{"process":1,"type":"invoke","op":"read","node":{"a":[0.5]}}
{"process":0,"type":"ok","latency":1.5}
{"process":1,"type":"ok","op":"read","value":3,"time":-1}"#;

/// Returns a successful operation without its timing.
fn succeeded(process: &str, call: RegisterCall, answer: RegisterAnswer) -> RegisterOperation {
    Operation {
        process: process.into(),
        key: "".into(),
        call,
        outcome: Outcome::Ok(answer),
        invoked: Moment::at(0),
        completed: None,
    }
}

/// Returns the operations of [`CLEAN`], without their timing.
fn clean_operations() -> Vec<RegisterOperation> {
    let three = Value::Int(3);
    let write = RegisterCall::Write(three.clone());
    vec![
        succeeded("0", write, RegisterAnswer::Done),
        succeeded("1", RegisterCall::Read, RegisterAnswer::Value(three)),
    ]
}

/// Returns the operations of a file without their timing, and its format.
fn parse(text: &str) -> (Vec<RegisterOperation>, Format) {
    let (history, format) = registers(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    let operations = history.operations().iter().map(|operation| Operation {
        invoked: Moment::at(0),
        completed: None,
        ..operation.clone()
    });
    (operations.collect(), format)
}

fn place(text: &str) -> &'static str {
    let limits = HistoryLimits::default();
    HistoryFile::read(text.as_bytes(), None, &Register, limits)
        .unwrap_or_else(|error| panic!("{error}"))
        .place
}

#[test]
fn edn_maps_may_be_enclosed_or_span_lines() {
    let one_line = CLEAN.replace('\n', " ");
    let pretty = CLEAN
        .replace(", :f", ",\n  :f")
        .replace(", :value", "\n , :value");
    let with_nemesis = format!(
        "{{:type :info, :process :nemesis,\n :f :start, :value [:isolated {{\"n1\" #{{\"n2\"}}}}]}}\n{pretty}"
    );
    for text in [
        CLEAN.to_owned(),
        format!("[{}]", CLEAN.trim_end()),
        format!("({one_line})"),
        format!("[\n {one_line}\n]\n"),
        pretty.clone(),
        format!("; a comment with [\n[{pretty}]"),
        with_nemesis,
        format!("#_{{:process 7, :type :ok}}\n{CLEAN}"),
        CLEAN.replace("{:process", "#jepsen.history.Op{:index 7, :process"),
    ] {
        assert_eq!(parse(&text), (clean_operations(), Format::Edn), "{text}");
    }
    assert_eq!(place(CLEAN), "line");
    assert_eq!(place(&format!("[{one_line}]")), "event");
}

#[test]
fn json_objects_may_be_enclosed_or_have_jepsen_and_extra_fields() {
    let lines = CLEAN_JSON;
    let array = format!("[{}]", lines.replace('\n', ","));
    let pretty = format!(
        "[\n{}\n]",
        lines.replace("}\n", "},\n").replace(",\"", ",\n    \"")
    );
    let nemesis = r#"{"process":"nemesis","type":"info","op":"cut","value":{"n1":[2]}}"#;
    let version = r#"{"history_version":1}"#;
    for text in [
        lines.to_owned(),
        array.clone(),
        pretty,
        lines.replace(r#""op":"#, r#""f":"#),
        format!("{nemesis}\n{lines}"),
        format!("{version}\n{lines}"),
        lines.replace("}\n", "},\n"),
        // From a spreadsheet.
        lines
            .replace(":3,", ":3.0,")
            .replace(":0,", ":0.0,")
            .replace("invoke", "INVOKE"),
    ] {
        assert_eq!(parse(&text), (clean_operations(), Format::Json), "{text}");
    }
    assert_eq!((place(lines), place(&array)), ("line", "event"));
}

#[test]
fn event_in_a_damaged_log_line_is_not_skipped() {
    let event = "INFO jepsen.util - 1 :ok :read 22 ";
    let (pairs, _) = event.as_bytes().as_chunks();
    let units = Vec::from_iter(pairs.iter().copied().map(u16::from_le_bytes));
    let skipped = "this event would be skipped";
    for (damaged, cause) in [
        (format!("\u{feff}{event}"), skipped),
        (event.replace("INFO", "\x1b[34mINFO\x1b[0m"), skipped),
        (event.replace(":ok", "\x1b[01;31m\x1b[K:ok\x1b[m"), skipped),
        (event.replace("util", "other"), skipped),
        (event.replace(" :", "#011:"), skipped),
        (event.replace(" :", "\\t:"), skipped),
        (format!(":nemesis :info :start nil{event}"), skipped),
        (format!("1 :info :read nil{event}"), skipped),
        (format!("INFO jepsen.util - Waiting{event}"), skipped),
        ("\0\0\0\0".to_owned(), "the line has NUL bytes"),
        (String::from_utf16(&units).unwrap(), "UTF-8 follows UTF-16"),
    ] {
        let text = format!("INFO jepsen.util - 1 :invoke :read nil\n{damaged}\n");
        let error = error_of(&text);
        let is_named = error.starts_with("line 2: ") && error.contains(cause);
        assert!(is_named, "{damaged:?}: {error}");
    }
}

#[test]
fn value_whose_characters_were_lost_in_a_conversion_is_rejected() {
    let text = "0 :invoke :read nil\n0 :ok :read \"\u{fffd}\"\n";
    let error = error_of(text);
    assert!(
        error.starts_with("line 2: ") && error.contains("U+FFFD"),
        "{error}"
    );
}

#[test]
fn full_log_with_continuation_lines_is_parsed() {
    let text = "\
Picked up JAVA_TOOL_OPTIONS: -Xmx1g
2022-07-28 07:52:55,480{GMT}\tINFO\t[jepsen test runner] jepsen.core: Command line:
lein run test --time-limit 180
2022-07-28 07:52:55,481{GMT}\tINFO\t[jepsen test runner] jepsen.util: Waiting for the database
2022-07-28 07:53:02,859{GMT}\tINFO\t[jepsen worker 0] jepsen.util: [ 1350 ] 0\t:invoke\t:write\t3
2022-07-28 07:53:02,859{GMT}\tINFO\t[jepsen worker 1] jepsen.util: [ 1360 ] 1\t:invoke\t:read\tnil
2022-07-28 07:53:03,104{GMT}\tINFO\t[jepsen worker 0] jepsen.util: [ 1595 ] 0\t:ok\t:write\t3
{:valid? true,
 :process 1}
2022-07-28 07:53:03,618{GMT}\tINFO\t[jepsen worker 1] jepsen.util: [ 2109 ] 1\t:ok\t:read\t3
";
    assert_eq!(parse(text), (clean_operations(), Format::Jepsen));
    let (history, _) = registers(text).unwrap();
    assert_eq!(history.operations()[0].invoked.time, Some(1_350));
    let nemesis = "\
:nemesis\t:info\t:kill\t(\"n5\" \"n4\")
0 :invoke :write 3
1 :invoke :read nil
0 :ok :write 3
1 :ok :read 3";
    assert_eq!(parse(nemesis).0, clean_operations());
    // A truncated operation is not skipped as unrelated text.
    let cut = text.replace("1\t:ok\t:read\t3", "1\t:o");
    assert_eq!(
        error_of(&cut),
        "line 10: column 77: a type is :invoke, :ok, :fail or :info, not \":o\""
    );
}

#[test]
fn timestamps_may_be_late_or_missing_but_must_not_restart() {
    let timed = |times: [i64; 4]| {
        let lines = CLEAN
            .lines()
            .zip(times)
            .map(|(line, time)| line.replace('}', &format!(", :time {time}}}\n")));
        lines.collect::<String>()
    };
    // The second client read its clock slightly late.
    for times in [
        [584_353, 584_300, 585_436, 585_478],
        [-1, -1, 5, -1],
        [5, 4, 7, 6],
    ] {
        assert_eq!(parse(&timed(times)).0, clean_operations());
    }
    let logs = [
        r#"{"process":0,"type":"invoke","op":"write","value":3,"time":100}"#,
        r#"{"process":0,"type":"ok","time":900}"#,
        r#"{"process":1,"type":"invoke","op":"read","time":110}"#,
        r#"{"process":1,"type":"ok","time":880}"#,
    ];
    let message = error_of(&logs.join("\n"));
    let start = "line 3: time 110 is long before 900";
    assert!(message.starts_with(start), "{message}");
    assert!(message.contains("sort the lines by time"), "{message}");
}

#[test]
fn read_invocation_may_contain_only_its_result() {
    let read = |answer: &str| {
        format!(
            "{{:process 4, :type :invoke, :f :read, :value 4}}\n{{:process 4, :type :ok, :f :read, :value {answer}}}"
        )
    };
    let four = RegisterAnswer::Value(Value::Int(4));
    let expected = succeeded("4", RegisterCall::Read, four);
    assert_eq!(parse(&read("4")).0, [expected]);
    assert_eq!(
        error_of(&read("5")),
        "line 2: a read takes no value, not 4, and the result is 5"
    );
}

#[test]
fn truncated_input_is_reported_at_its_start() {
    let vector = format!("[{CLEAN}");
    assert!(error_of(&vector).starts_with("line 1: the file ends before the ']'"));
    // The next event is not parsed as part of the truncated one.
    let cut = CLEAN.replacen(", :value 3}", "", 1);
    assert_eq!(
        error_of(&cut),
        "line 1: column 38: expected a value, found end of input"
    );
    let cut = CLEAN_JSON.replacen(r#","index":0}"#, "", 1);
    let message = error_of(&cut);
    assert!(message.starts_with("line 1: column "), "{message}");
    assert!(message.contains("EOF"), "{message}");
}

fn counter_is_linearizable(lines: &[&str]) -> bool {
    let text = lines.join("\n");
    let (history, _) = read(text.as_bytes(), None, &Counter, HistoryLimits::default()).unwrap();
    match check(&Counter, &history, Bounds::default()).verdict {
        Verdict::Linearizable => true,
        Verdict::Illegal(_) => false,
        Verdict::Unknown(reason) => panic!("{reason}: {text}"),
    }
}

/// A Jepsen client completes an `add` with either its amount or the counter's new value. The
/// results are parsed as amounts only if every one of them equals its amount.
#[test]
fn jepsen_add_results_are_amounts_unless_one_differs_from_its_amount() {
    for (second_result, read_result, is_linearizable) in [
        // Both results are amounts, so only the read constrains the counter.
        (1, 2, true),
        (1, 3, false),
        // Both results are new values, so the second one must be 2.
        (2, 2, true),
        (3, 2, false),
    ] {
        let lines = [
            "{:process 0, :type :invoke, :f :add, :value 1}",
            "{:process 0, :type :ok, :value 1}",
            "{:process 0, :type :invoke, :f :add, :value 1}",
            &format!("{{:process 0, :type :ok, :value {second_result}}}"),
            "{:process 0, :type :invoke, :f :read}",
            &format!("{{:process 0, :type :ok, :value {read_result}}}"),
        ];
        let verdict = counter_is_linearizable(&lines);
        assert_eq!(verdict, is_linearizable, "{lines:?}");
    }
}

#[test]
fn json_add_results_are_amounts_only_with_jepsen_field_names() {
    assert!(counter_is_linearizable(&[
        r#"{"process":0,"type":"invoke","f":"add","value":1}"#,
        r#"{"process":0,"type":"ok","f":"add","value":1}"#,
        r#"{"process":0,"type":"invoke","f":"add","value":1}"#,
        r#"{"process":0,"type":"ok","f":"add","value":1}"#,
        r#"{"process":0,"type":"invoke","f":"read"}"#,
        r#"{"process":0,"type":"ok","value":2}"#,
    ]));
    assert!(!counter_is_linearizable(&[
        r#"{"process":0,"type":"invoke","op":"add","value":1}"#,
        r#"{"process":0,"type":"ok","value":1}"#,
        r#"{"process":0,"type":"invoke","op":"add","value":1}"#,
        r#"{"process":0,"type":"ok","value":1}"#,
        r#"{"process":0,"type":"invoke","op":"read"}"#,
        r#"{"process":0,"type":"ok","value":2}"#,
    ]));
}

#[test]
fn empty_string_means_missing_in_kv_but_not_in_exact_kv() {
    let history = |lines: &[&str]| {
        let text = lines.join("\n");
        read(text.as_bytes(), None, &Kv, HistoryLimits::default())
            .unwrap()
            .0
    };
    let deleted = history(&[
        "0 :invoke :put [k a]",
        "0 :ok :put [k a]",
        "0 :invoke :delete [k nil]",
        "0 :ok :delete [k nil]",
        "0 :invoke :get [k nil]",
        r#"0 :ok :get [k ""]"#,
    ]);
    assert!(ExactKv::is_meant(&deleted));
    let verdict = check(&ExactKv, &deleted, Bounds::default()).verdict;
    assert!(matches!(verdict, Verdict::Illegal(_)));
    let verdict = check(&Kv, &deleted, Bounds::default()).verdict;
    assert_eq!(verdict, Verdict::Linearizable);
    let never_written = history(&["0 :invoke :get [k nil]", r#"0 :ok :get [k ""]"#]);
    assert!(!ExactKv::is_meant(&never_written));
}
