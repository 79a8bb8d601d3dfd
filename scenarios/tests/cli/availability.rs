//! The check of `steadfast test` that a system serves again after the faults.
//!
//! No server is needed: each client prints the results that a correct or a broken one would give.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::harness::CommandOutput;
use crate::history_models::{QUEUE, SERIALIZABLE, assert_result, prepare, sweep};

const SET: &str = "model = 'set'";
const REGISTER: &str = "model = 'register'";
const CUSTOM: &str = "checker = 'echo true'";

const READ_1: &str = "op ok read null [1]";
const ADD_2_UNFINISHED: &str = r#"echo '{"type":"invoke","op":"add","value":2}'"#;

/// Runs a client that does `first` at its first start, and `again` at each later one.
fn test(first: &str, again: &str, check: &str, more: &str) -> CommandOutput {
    // The linearizable models need time to pass within an operation.
    let slow = r#"at() {
        echo "{\"type\":\"invoke\",\"key\":\"$1\",\"op\":\"$3\",\"value\":${4:-null}}"
        sleep 0.01; echo "{\"type\":\"$2\",\"value\":${5:-null}}"; }"#;
    let client =
        format!("{slow}; if [ $STEADFAST_INCARNATION = 1 ]; then {first}; else {again}; fi");
    sweep(&prepare(&client, &format!("{slow}; {check}"), more))
}

#[test]
fn only_a_new_value_ends_an_outage() {
    let retried = "[ $STEADFAST_INCARNATION = 2 ] && op info add 2; op fail add 2";
    for (again, code, part) in [
        ("op info add 2", 10, "stopped serving \"add\" operations"),
        ("op ok add 1; op fail add 2", 10, "none had an effect"),
        ("op ok add 1; op info add 2; op ok add 3", 0, "passed"),
        ("op fail add 1; op ok add 2", 0, "passed"),
        // The client never sends the value that has failed.
        ("op ok add 1", 0, "passed"),
        ("op info add 1; false", 14, "seed 0: inconclusive"),
        ("false", 14, "$STEADFAST_INCARNATION"),
        (ADD_2_UNFINISHED, 10, "the last result: the client exited"),
        // The first attempt may have had an effect.
        (retried, 14, "INCONCLUSIVE"),
    ] {
        let output = test("op ok add 1; op info add 2", again, READ_1, SET);
        assert_result(&output, code, part);
    }
}

#[test]
fn outage_is_allowed_on_request_and_never_hides_a_loss() {
    let first = "op ok add 1; op info add 2";
    let allowed = format!("{SET}\nallow_unavailability = true");
    assert_result(&test(first, first, READ_1, &allowed), 0, "passed");
    let lost = test(first, "false", "op ok read null []", SET);
    assert_result(&lost, 10, "the final read lacks");
}

#[test]
fn transient_failure_in_the_repetition_is_no_outage() {
    let again = "[ $STEADFAST_INCARNATION = 2 ] && op info add 2; op ok add 1";
    let output = test("op ok add 1; op info add 2", again, READ_1, SET);
    assert_result(&output, 0, "passed");
}

#[test]
fn refusal_of_a_value_that_the_system_has_is_no_outage() {
    for (model, write, check) in [
        (SET, "op $2 add $1", "op ok read null [1,2]"),
        (SERIALIZABLE, "append $1 $2; list 1", "list 1,2"),
        (QUEUE, "op $2 enqueue $1", "op ok drain null [1,2]"),
    ] {
        let write = format!("w() {{ {write}; }}");
        let first = format!("{write}; w 1 ok; w 2 info");
        let again = format!("{write}; w 1 info; w 2 fail");
        assert_result(&test(&first, &again, check, model), 0, "passed");
    }
}

#[test]
fn success_of_another_kind_does_not_end_an_outage() {
    let cas = "at x ok cas [7,8] false";
    for (model, check, first, then, part) in [
        (
            SERIALIZABLE,
            "list 1",
            "append 1",
            "append 2 fail; list 1",
            "\"txn\" operations",
        ),
        (
            REGISTER,
            "at x ok read null 1",
            "at x ok write 1",
            &*format!("at x fail write 2; {cas}"),
            "\"write\" operations",
        ),
        (
            REGISTER,
            "at x ok read null 1",
            "at x ok cas [null,1] true",
            &*format!("{cas}; at x fail cas [1,2]; {cas}"),
            "\"cas\" operations",
        ),
        (
            REGISTER,
            "at y ok read null 1",
            "at x ok write 1; at y ok write 1; at x fail write 2",
            "at y ok write 1; at x fail write 2; at y ok write 1",
            "\"write\" operations on the key \"x\"",
        ),
        (
            QUEUE,
            "op ok drain null [1]",
            "op ok enqueue 1; op ok enqueue 2; op ok dequeue 2",
            "op ok dequeue null 1; op fail dequeue 1",
            "acknowledgements",
        ),
        (
            CUSTOM,
            "true",
            "op ok transfer 1; op ok transfer 1",
            "op fail transfer 1; op ok balance null 9",
            "\"transfer\" operations",
        ),
    ] {
        let output = test(&format!("{first}; {then}"), then, check, model);
        assert_result(&output, 10, &format!("stopped serving {part}"));
    }
}

#[test]
fn failed_receive_is_an_outage_only_while_a_message_waits() {
    let received = "op ok enqueue 1; op ok dequeue null 1";
    for receive in ["op fail dequeue", "op ok dequeue"] {
        let first = format!("{received}; op ok enqueue 2; {receive}");
        for (again, code, part) in [
            (&*format!("op ok enqueue 3; {receive}"), 10, "\"dequeue\""),
            (receive, 14, "INCONCLUSIVE"),
            ("op ok enqueue 3; op ok dequeue null 3", 0, "passed"),
        ] {
            let output = test(&first, again, "op ok drain null [2]", QUEUE);
            assert_result(&output, code, part);
        }
        let empty = format!("{received}; {receive}");
        let output = test(&empty, receive, "op ok drain null []", QUEUE);
        assert_result(&output, 0, "passed");
    }
}

/// A host that is killed after the clients have ended. It exits while they run again.
const LATE_KILL: &str = r#"model = 'set'
[hosts.db]
command = "if mkdir /data/a; then sleep 99; else sleep 1; fi"
[faults]
schedule = [{ kind = "kill", host = "db", at = "500ms", for = "100ms" }]
"#;

/// Returns [`LATE_KILL`] with another model, and a host that keeps running.
fn late_kill(model: &str) -> String {
    let file = LATE_KILL.replace("sleep 1;", "sleep 99;");
    file.replace(SET, model)
}

#[test]
fn outage_that_begins_after_the_last_operation_is_found() {
    let late = late_kill(SET);
    let note = "every kind of operation succeeds after the last fault";
    let hang = r#"echo '{"type":"invoke","op":"add","value":1}'; sleep 99"#;
    for (again, code, part) in [
        ("op fail add 2", 10, "stopped serving"),
        (hang, 10, "the last result: no response"),
        ("op fail add 1", 0, note),
        ("false", 0, note),
    ] {
        assert_result(&test("op ok add 1", again, READ_1, &late), code, part);
    }
    let output = test("op ok add 1", "op ok add 2", READ_1, &late);
    output.assert_result(0, &[]);
    assert!(!output.stdout.contains(note), "{output:?}");
}

#[test]
fn denied_share_is_an_outage_only_if_the_first_operations_all_succeeded() {
    let late = late_kill(CUSTOM);
    // `ops COUNT N` fails every Nth operation, with values that are new at each start.
    let ops = "ops() { i=0; while [ $i -lt $1 ]; do i=$((i + 1)); r=ok
        [ $((i % $2)) = 0 ] && r=fail; op $r put $((STEADFAST_INCARNATION * 1000 + i)); done; }";
    let recovers = "ops 41 $((STEADFAST_INCARNATION > 2 ? 99 : 3))";
    for (first, again, code, part) in [
        ("ops 90 99", "ops 41 3", 10, "a part of the \"put\""),
        ("ops 91 3", "ops 41 3", 0, "passed"),
        ("ops 90 99", "ops 41 40", 0, "passed"),
        ("ops 90 99", recovers, 0, "passed"),
    ] {
        let [first, again] = [first, again].map(|client| format!("{ops}; {client}"));
        assert_result(&test(&first, &again, "true", &late), code, part);
    }
}

#[test]
fn refusal_in_a_register_shows_neither_a_recovery_nor_an_outage() {
    let late = late_kill(REGISTER);
    let first = "at x ok write 1; at x ok cas [1,1] true";
    let run = |again| test(first, again, "at x ok read null 1", &late);
    assert_result(&run("at x fail write 1"), 0, "passed");
    let refused = run("at x ok cas [7,8] false; at x fail cas [1,2]");
    assert_result(&refused, 10, "\"cas\"");
}

#[test]
fn host_must_survive_a_new_value_but_not_a_repeated_one() {
    for (value, code, part) in [(1, 0, "passed"), (2, 10, "the clients had begun again")] {
        let again = format!(r#"echo '{{"type":"invoke","op":"add","value":{value}}}'; sleep 1"#);
        assert_result(&test("op ok add 1", &again, READ_1, LATE_KILL), code, part);
    }
}

#[test]
fn kind_that_never_succeeds_leaves_the_sweep_without_a_verdict() {
    let transfers = "op info transfer 2; op ok balance null 9";
    let receives = "op ok enqueue 1; op fail dequeue; op ok dequeue";
    for (client, check, model) in [
        (transfers, "true", CUSTOM),
        (receives, "op ok drain null [1]", QUEUE),
    ] {
        let output = test(client, client, check, model);
        assert_result(&output, 14, "succeeded in no run");
    }
}
