//! Tests of history formats and of invalid input.

use super::fixture::{describe, error_of, registers};
use crate::check::linearizability::Register;
use crate::history::{Format, HistoryLimits, read};

fn read_as(text: &str) -> (Vec<String>, Format) {
    let (history, format) = registers(text).unwrap();
    (history.operations().iter().map(describe).collect(), format)
}

#[test]
fn jepsen_log_is_parsed() {
    let text = "\
INFO  jepsen.core - Worker 0 starting
INFO  jepsen.util - 0\t:invoke\t:read\tnil
INFO  jepsen.util - :nemesis\t:info\t:start\tnil

INFO  jepsen.util - 1\t:invoke\t:cas\t[1 4]
INFO  jepsen.util - 0\t:ok\t:read\tnil
INFO  jepsen.util - 1\t:info\t:cas\t:timed-out
2 :invoke :write 3
2 :fail :write 3 :timeout
3 :invoke :read [k nil]
3 :ok :read [k \"v\"]
4 :invoke :write 5
";
    let (operations, format) = read_as(text);
    assert_eq!(format, Format::Jepsen);
    assert_eq!(
        operations,
        [
            "2-6 0 : read null",
            "5-7 1 : cas 1 to 4 unknown",
            "8-9 2 : write 3 failed",
            "10-11 3 k: read \"v\"",
            "12- 4 : write 5 unknown",
        ]
    );
}

#[test]
fn all_jepsen_log_layouts_are_parsed() {
    let text = "\
INFO [2017-03-30 15:28:17,423] jepsen worker 0 - jepsen.util 0\t:invoke\t:read\tnil
2021-02-26 23:39:01,300{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:write\t3
2021-02-26 23:39:01,300{GMT}\tINFO\t[main] jepsen.core: Worker 1 :invoke
INFO [2017-03-30 15:28:17,424] jepsen nemesis - jepsen.util :nemesis\t:info\t:start\tnil
WARN  jepsen.core - at jepsen.util$real_pmap.invoke(util.clj:44)
INFO [2017-03-30 15:28:17,425] jepsen worker 0 - jepsen.util 0\t:ok\t:read\tnil
2021-02-26 23:39:01,300{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:ok\t:write\t3
";
    let (operations, format) = read_as(text);
    assert_eq!(format, Format::Jepsen);
    assert_eq!(operations, ["1-6 0 : read null", "2-7 1 : write 3 done"]);
}

#[test]
fn edn_is_parsed() {
    let text = "\
; a comment
{:process :nemesis, :type :info, :f :kill, :value {:n1 #{1 2}}}
{:process 0, :type :invoke, :f :write, :key \"x\", :value -3}
{:type :ok :f :write :value -3 :process 0 :key \"x\" :time 17 :index 4}
#jepsen.history.Op{:process 1, :type :invoke, :f :cas, :value [y [nil \"a\\\"b\"]]}
{:process 1, :type :fail, :f :cas, :value [y [nil \"ab\"]], :error [:a 1.5 {:b \"}\"}]}
";
    let (operations, format) = read_as(text);
    assert_eq!(format, Format::Edn);
    assert_eq!(
        operations,
        [
            "3-4 0 x: write -3 done",
            "5-6 1 y: cas null to \"a\\\"b\" failed"
        ]
    );
}

#[test]
fn json_is_parsed() {
    let text = "\u{feff}{\"history_version\":1}\r
{\"process\":1,\"type\":\"invoke\",\"op\":\"write\",\"key\":7,\"value\":\"a\",\"time\":5}\r
{\"process\":\"b\",\"type\":\"invoke\",\"op\":\"cas\",\"value\":[null,true]}
{\"process\":1,\"type\":\"ok\",\"op\":\"write\",\"key\":7,\"time\":9}
{\"process\":\"b\",\"type\":\"info\",\"error\":\"time is up\"}";
    let (operations, format) = read_as(text);
    assert_eq!(format, Format::Json);
    assert_eq!(
        operations,
        [
            "2-4 1 7: write \"a\" done",
            "3-5 b : cas null to true unknown"
        ]
    );
}

/// Asserts that each input is rejected with the error on the line after it. In an input, `|` stands
/// for a line break.
fn assert_errors(cases: &str) {
    let lines = Vec::from_iter(cases.trim().lines().map(str::trim));
    for case in lines.chunks(2) {
        assert_eq!(error_of(&case[0].replace('|', "\n")), case[1], "{case:?}");
    }
}

#[test]
fn invalid_jepsen_line_is_rejected_with_its_cause() {
    assert_eq!(error_of(""), "no operations in 0 lines");
    assert_eq!(error_of("\n\n"), "no operations in 2 lines");
    let cases = r#"
        INFO  jepsen.core - hello|
            no operations in 1 lines
        hello|
            line 1: unknown format: expected a Jepsen log, EDN or JSON
        0 :invoke :dance nil
            line 1: unknown register operation "dance": expected read, write or cas
        0 :invoke :cas 4
            line 1: a cas takes [old new], not 4
        x :invoke :read nil
            line 1: column 1: a process must be an integer, not "x"
        0 :invoke :write 99999999999999999999
            line 1: column 18: "99999999999999999999" is not a valid operation value
        0 :invoke :read nil|0 :invoke :read nil
            line 2: process 0 invokes again, but its operation at 1 is still pending
        0 :invoke :read nil|1 :ok :read nil
            line 2: process 1 has no pending operation to complete
        0 :invoke :read nil|0 :done :read nil
            line 2: column 3: a type is :invoke, :ok, :fail or :info, not ":done"
        0 :invoke :read nil|0 :ok :read 1 2
            line 2: column 15: "2" comes after the value
        0 :invoke :read nil|0 :ok :read [1
            line 2: column 15: expected a value, found end of input
        0 :invoke :read nil|0 :ok :read ]
            line 2: column 13: expected a value, found ']'
        0 :invoke :read nil|0 :ok :write 3
            line 2: process 0 completes operation "write", but invoked "read"
        0 :invoke :write 3|0 :ok :write 4
            line 2: 4 is not a valid result of write 3"#;
    assert_errors(cases);
}

#[test]
fn invalid_edn_is_rejected_with_its_cause() {
    let cases = r#"
        {:process 0, :type :invoke, :f :read
            line 1: column 37: expected a value, found end of input
        {:process 0, :type :invoke}
            line 1: :f is missing
        {:process 0, :type :jump, :f :read}
            line 1: :type is :invoke, :ok, :fail or :info, not "jump"
        {:process 0, :process 1}
            line 1: :process appears twice
        {:process [1], :type :ok}
            line 1: :process must be a string or an integer, not [1]
        {:process 0, :type :invoke, :f :read} x
            line 1: column 39: an event is a map, not "x"
        {}
            line 1: :process is missing"#;
    assert_errors(cases);
}

#[test]
fn invalid_json_is_rejected_with_its_cause() {
    let cases = r#"
        {"process":0}
            line 1: type is missing
        {"type":"ok"}
            line 1: process is missing
        {"process":0,"type":"invoke"}
            line 1: op is missing
        {"process":0,"type":"begin"}
            line 1: type is invoke, ok, fail or info, not "begin"
        {"history_version":2}
            line 1: history_version is 2, and only 1 can be read
        {"history_version":1}
            no operations in 1 lines
        {"history_version":1}|{"history_version":1}
            line 2: history_version must be on the first line
        {"process":0,"type":"invoke","op":"write","vaule":5}
            line 1: unknown field vaule; did you mean value?
        {"process":0.5,"type":"ok"}
            line 1: process must be a string or an integer, not a fraction or a map
        {"process":0,"type":"invoke","op":"read","key":"a"}|{"process":0,"type":"ok","key":"b"}
            line 2: process 0 completes key "b", but invoked "a""#;
    assert_errors(cases);
    // The message comes from the JSON parser; only the location is ours.
    for text in ["{\"process\":0,\"process\":1}", "{\"process\":", "[]{"] {
        let error_of = error_of(&format!("{{\"history_version\":1}}\n{text}"));
        assert!(error_of.starts_with("line 2: column "), "{error_of}");
        assert!(!error_of.contains(" at line "), "{error_of}");
    }
}

#[test]
fn exceeded_limit_is_reported_with_its_line() {
    let limits = HistoryLimits {
        file_bytes: 60,
        line_bytes: 25,
        operations: 2,
    };
    let error_of = |text: &str| {
        let read = read(text.as_bytes(), None, &Register, limits);
        read.map(|_| ()).unwrap_err().to_string()
    };
    let line = |process: u8| format!("{process} :invoke :read nil\n");
    let long = format!("0 :invoke :read nil{}\n", " ".repeat(7));
    assert_eq!(
        error_of(&long),
        "line 1: longer than the line limit of 25 bytes"
    );
    assert_eq!(
        error_of(&"\n".repeat(61)),
        "line 61: the file is larger than the limit of 60 bytes"
    );
    let three = line(0) + &line(1) + &line(2);
    assert_eq!(error_of(&three), "line 3: more than 2 operations");
    assert!(registers(&three).is_ok());
    assert!(
        read(&b"\xff\n"[..], None, &Register, limits)
            .is_err_and(|error| error.to_string().starts_with("line 1: neither UTF-8 nor"))
    );
}
