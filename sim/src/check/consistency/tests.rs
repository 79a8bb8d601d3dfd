//! Tests of queues, sets and Jepsen's conventions, through the verdicts on files.

use super::file::FileVerdict::{Invalid, Unknown, Unusable, Valid};
use super::file::{FileModel, FileReport, FileVerdict, check_file};
use super::{Delivery, Isolation};

/// Checks operations such as `ok enqueue 1 nil`: an outcome, a name, an argument and a result.
fn check(model: FileModel, operations: &str) -> FileReport {
    let mut text = String::new();
    for operation in operations.split("; ") {
        let words: Vec<&str> = operation.splitn(4, ' ').collect();
        let (op, result) = (words[1], words.get(3).unwrap_or(&"nil"));
        for (kind, value) in [("invoke", words[2]), (words[0], *result)] {
            text += &format!("{{:process 0 :type :{kind} :f :{op} :value {value}}}\n");
        }
    }
    check_file(text.as_bytes(), None, model).unwrap()
}

fn first(report: &FileReport) -> (FileVerdict, &'static str) {
    let invariant = report.findings.first().map(|finding| finding.invariant);
    (report.verdict, invariant.unwrap_or_default())
}

const VALID: (FileVerdict, &str) = (Valid, "");

#[test]
fn queue_accounts_for_every_message() {
    let lost = (Invalid, "lost-message");
    let unexpected = (Invalid, "unexpected-message");
    let hidden = (Unknown, "indeterminate-dequeue");
    let undrained = (Unknown, "undrained-queue");
    let reused = (Unusable, "reused-value");
    let expect = |expected, cases: &[&str]| {
        for rest in cases {
            for delivery in [Delivery::AtLeastOnce, Delivery::ExactlyOnce] {
                let operations = format!("ok enqueue 1; ok enqueue 2 2; {rest}");
                let report = check(FileModel::Queue(delivery), &operations);
                assert_eq!(first(&report), expected, "{rest}");
            }
        }
    };
    let valid = [
        "ok drain nil [2 1]",
        "ok dequeue nil 1; ok dequeue 1; ok dequeue 2; ok dequeue nil; ok drain nil []",
        "info enqueue 3; info enqueue 4; ok drain nil [1 2 3]",
        "info dequeue 1; ok drain nil [2]",
        "info dequeue 1; ok drain nil [1 2]",
        "ok dequeue nil 1; fail dequeue 1; ok drain nil [1 2]",
    ];
    expect(VALID, &valid);
    let losses = [
        "ok drain nil [2]",
        "fail dequeue nil; fail dequeue 1; ok drain nil [2]",
        "info dequeue 2; ok drain nil [2]",
        "ok dequeue nil 1; fail dequeue 1; ok drain nil [2]",
        "ok dequeue 1; info dequeue nil; ok drain nil []",
        "info dequeue nil; ok drain nil []",
    ];
    expect(lost, &losses);
    let inventions = [
        "ok dequeue 1; ok dequeue nil 3; ok drain nil [2]",
        "ok drain nil [1 2 3]",
        "fail enqueue 3; ok drain nil [1 2 3]",
        "ok dequeue nil 3; ok enqueue 3; ok drain nil [1 2]",
    ];
    expect(unexpected, &inventions);
    expect(hidden, &["info dequeue nil; ok drain nil [2]"]);
    expect(hidden, &["info drain nil; ok drain nil []"]);
    expect(undrained, &["ok dequeue nil 1; ok dequeue nil 2"]);
    expect(undrained, &["ok drain nil [1 2]; ok enqueue 3"]);
    expect(undrained, &["ok enqueue [q,1]; ok drain nil [1 2]"]);
    expect(reused, &["fail enqueue 1; ok drain nil []"]);
}

#[test]
fn second_delivery_violates_only_exactly_once() {
    let operations = "ok enqueue 1; info enqueue 2; ok dequeue nil 2; ok drain nil [1 2]";
    let verdict = |delivery| first(&check(FileModel::Queue(delivery), operations));
    assert_eq!(verdict(Delivery::AtLeastOnce), VALID);
    let duplicated = (Invalid, "duplicate-message");
    assert_eq!(verdict(Delivery::ExactlyOnce), duplicated);
}

#[test]
fn last_read_of_a_set_is_final_in_each_notation_of_jepsen() {
    let valid = [
        "ok add 1; ok add 2; ok read nil []; ok read nil [1 2]",
        "ok add a; ok add b; ok read nil #{b a}",
        "ok add [7,1]; ok add [7,2]; ok read [7,nil] [7 #{1 2}]",
        "ok add [7,1]; ok add [7,2]; ok read [7,nil] [1 2]",
    ];
    let others = [
        ("ok add 1; ok read nil [1]; ok read nil #{}", Invalid),
        ("ok add 1; ok read nil [1]; ok add 2", Unknown),
        ("ok add 1; ok read nil [1 7]; ok add 2", Invalid),
        ("ok add 1; ok add 1; ok read nil [1]", Unknown),
        ("info add 1; ok read nil []", Unknown),
    ];
    for (operations, expected) in valid.map(|text| (text, Valid)).into_iter().chain(others) {
        let report = check(FileModel::Set, operations);
        assert_eq!(report.verdict, expected, "{operations}");
    }
}

#[test]
fn every_final_read_of_a_set_is_judged_but_no_stale_read_before_them() {
    // `+1` is an addition. `2?` invokes a read by process 2, and `2[1]` completes it.
    let event = |word: &str| match word.split_at(1) {
        ("+", value) => ["invoke", "ok"]
            .map(|kind| format!("{{:process 0 :type :{kind} :f :add :value {value}}}\n"))
            .concat(),
        (process, "?") => format!("{{:process {process} :type :invoke :f :read :value nil}}\n"),
        (process, list) => format!("{{:process {process} :type :ok :f :read :value {list}}}\n"),
    };
    for (events, expected) in [
        ("+1 2? 3? 2[1] 3[1]", Valid),
        ("+1 2? 3? 2[] 3[1]", Invalid),
        ("+1 2? 3? 2[1] 3[]", Invalid),
        ("+1 2? 3? 2[1,1] 3[1]", Invalid),
        ("+1 2? 2[] 3? 3[1]", Invalid),
        ("+1 2? 3? 2[] 3[1] 2? 2[1]", Valid),
        ("+1 2? +2 3? 2[] 3[1,2]", Valid),
        ("2? 2[] +1 2? 2[] 3? 3[1]", Valid),
        ("2? 2[] +1 2? 3? 2[] 3[1]", Invalid),
    ] {
        let text: String = events.split(' ').map(event).collect();
        let report = check_file(text.as_bytes(), None, FileModel::Set).unwrap();
        assert_eq!(report.verdict, expected, "{events}");
    }
}

#[test]
fn transaction_needs_no_name_but_valid_steps_and_a_matching_result() {
    let error = |call: &str, result: &str| {
        let text = format!(
            "{{:process 0 :type :invoke :value {call}}}\n{{:process 0 :type :ok :value {result}}}"
        );
        let model = FileModel::ListAppend(Isolation::Serializable);
        let error = check_file(text.as_bytes(), None, model).err();
        error.map(|error| error.to_string()).unwrap_or_default()
    };
    let reads = "[[:r :x nil] [:r 2 nil]]";
    assert_eq!(error(reads, "[[:r :x nil] [:r 2 []]]"), "");
    assert_eq!(error("[[:append 1 2]]", "nil"), "");
    let mismatch = "must repeat the steps";
    for (call, result, part) in [
        ("[[:w 1 2]]", "nil", "line 1: a step is"),
        ("[[:r 1 nil]]", "[[:r 1 2]]", "line 2: a step is"),
        ("[[:r 1 nil]]", "nil", mismatch),
        ("[[:r 1 nil]]", "[[:r 2 nil]]", mismatch),
        ("[[:append 1 2]]", "[[:append 1 3]]", mismatch),
        ("[[:append 1 2]]", "[]", mismatch),
    ] {
        let error = error(call, result);
        assert!(error.contains(part), "{call} {result}: {error}");
    }
}
