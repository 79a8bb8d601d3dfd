//! The output of programs, however they split their writes.

use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::sync::mpsc::sync_channel;
use std::thread;

use steadfast_host::{Host, Process, Workload};
use steadfast_sim::Test;

use super::{CRASH, SECOND, as_client, assert_contains, assert_fails, shell, test, test_with};

const READ: &str = r#"echo '{"type":"invoke","op":"read"}'; echo '{"type":"ok","value":[1,2]}'"#;

/// The writes that complete the history after the invocations of the processes 1 and 2.
const COMPLETIONS: &str = "1{\"process\":1,\"type\":\"ok\"}\n{\"process\":2,\"type\":\"ok\"}\n";

/// Makes one write for each argument, whose first character selects one of three threads.
fn write_arguments() {
    let (done, finished) = sync_channel(1);
    let threads = [(); 3].map(|()| {
        let (sender, texts) = sync_channel::<String>(1);
        let done = done.clone();
        let mut output = File::from(std::io::stdout().as_fd().try_clone_to_owned().unwrap());
        thread::spawn(move || {
            for text in texts {
                output.write_all(text.as_bytes()).unwrap();
                done.send(()).unwrap();
            }
        });
        sender
    });
    for argument in std::env::args().skip(1) {
        let (thread, text) = argument.split_at(1);
        let index: usize = thread.parse().unwrap();
        threads[index].send(text.into()).unwrap();
        finished.recv().unwrap();
    }
}

/// Returns a test whose client makes the `writes`, which `|` separates. `A` and `B` stand for two
/// invocations, `<a` and `<b` for their starts, and `>` for their end.
fn history(writes: &str) -> Test {
    let text = writes
        .replace('A', "<a>")
        .replace('B', "<b>")
        .replace("<a", r#"{"process":1,"value":1,"#)
        .replace("<b", r#"{"process":2,"value":2,"#)
        .replace('>', r#""type":"invoke","op":"add"}"#);
    let client = Process::new(write_arguments).args(text.split('|').chain([COMPLETIONS]));
    let workload = Workload::new().client("client", client).check(shell(READ));
    let workload = workload.set_model().duration(SECOND);
    workload.add_to(test()).unwrap()
}

#[test]
fn events_are_recognized_however_threads_split_and_interleave_them() {
    for writes in [
        "0A|1B|0\n|1\n",
        "0AB\n\n",
        "1log|0\n|0A|1{\"size\":1}|0\n|1\n|0B\n",
        "0<a|1<b|0>|0\n|1>\n",
        "0<a|1>|2\n|0<b|2>\n",
        "0A|1log|2B|2\n|1\n|0\n",
        "1log|0A\n|1 {\"size\":1}\n|0B\n",
        "0{\"process\":1,\"value\":1|17|0,>\n|1\n|0B\n",
        "0A\nB\nresponse: |1{\"size\":1}\n",
    ] {
        history(writes).run_programs();
    }
    assert_fails(history("0<a|1B\n|0None>\n"), &["it is not one JSON object"]);
}

#[test]
fn child_of_a_shell_can_write_a_part_of_a_value() {
    let add = r#"printf '{"type":"invoke","op":"add","value":"'; /bin/echo -n a; echo '"}'"#;
    let client = shell(&format!(r#"{add}; echo '{{"type":"ok"}}'"#));
    let check = shell(&READ.replace("[1,2]", r#"["a"]"#));
    let workload = Workload::new().client("client", client).check(check);
    workload.set_model().duration(SECOND).run(test());
}

#[test]
fn rest_of_a_long_line_is_not_an_event() {
    history(&format!("0A\nB\n{}{{\"size\":1}}\n", "x".repeat(1_000))).run_programs();
}

fn assertion(condition: &str) -> String {
    format!(
        r#"{{"antithesis_assert":{{"assert_type":"always","message":"balanced","hit":true,
        "must_hit":true,"details":"\ud800 \ud83d\ude00","condition":{condition}}}}}"#
    )
    .replace('\n', "")
}

fn with_host(test: Test, host: Process) -> Test {
    let workload = Workload::new()
        .host(Host::new("db", host))
        .check(shell("true"));
    workload.duration(3 * SECOND).add_to(test).unwrap()
}

/// Returns a host that writes an assertion with `command`.
fn asserting(command: &str, condition: &str) -> Process {
    let script = format!(r#"exec >$ANTITHESIS_SDK_LOCAL_OUTPUT; {command}; exec sleep 100"#);
    shell(&script).args([assertion(condition)])
}

#[test]
fn condition_may_be_any_value_but_a_quoted_false() {
    let test = |condition| with_host(test(), asserting(r#"printf '%s\n' "$0""#, condition));
    test("[0]").run_programs();
    assert_fails(test("0"), &["balanced", "\\ud800 \u{1f600}"]);
    assert_fails(test("\"False\""), &["`condition` must be true or false"]);
}

#[test]
fn violation_without_a_flush_or_a_newline_fails_the_run() {
    // `cut` writes through the C library's buffer, and waits for more input.
    let buffered = asserting(r#"{ printf '%s\n' "$0"; sleep 100; } | cut -b1-"#, "false");
    assert_fails(with_host(test(), buffered), &["assertion: balanced"]);
    let once = r#"test $(date +%S) != 00 || printf %s "$0""#;
    let crashed = with_host(test_with(CRASH), asserting(once, "false"));
    assert_fails(crashed, &["assertion: balanced"]);
}

#[test]
fn endless_output_is_refused_and_only_its_start_is_recorded() {
    let endless = as_client(Process::command("yes").args([""]));
    assert_fails(endless, &["a run may print at most 2000000 lines"]);
    let burst = shell("seq 20002; sleep 1; echo later");
    let log = as_client(burst).event_log(0);
    assert_contains(&log, &["] 20000\n", "the rest are omitted", "] later\n"]);
    assert!(!log.contains("] 20002"));
}
