//! `steadfast test`, with shell scripts as the programs, and the examples.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use crate::harness::{CommandOutput, Steadfast, capture, is_packaged};

/// A host that becomes ready one second after each start.
pub(crate) const HOST: &str = r#"
[hosts.db]
command = "sleep 1; echo up; exec sleep 1000"
ready = { log = "up" }
"#;

/// Shell functions that print operations of a set.
pub(crate) const OPERATIONS: &str = r#"
add() { echo "{\"type\":\"invoke\",\"op\":\"add\",\"value\":$1}"; echo "{\"type\":\"$2\"}"; }
list() { echo '{"type":"invoke","op":"read"}'; echo "{\"type\":\"ok\",\"value\":[$1]}"; }
"#;

/// Runs one seed of a test file.
pub(crate) fn test_in(steadfast: &Steadfast, file: &str) -> CommandOutput {
    steadfast.write("t.toml", file);
    steadfast.run("test t.toml --seeds 0..1 --shrink 0")
}

pub(crate) fn test(file: &str) -> CommandOutput {
    test_in(&Steadfast::new(), file)
}

/// Runs a client and a check, unless that is empty, before the lines `more`. Both can use
/// [`OPERATIONS`].
fn test_history(client: &str, check: &str, more: &str) -> CommandOutput {
    let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
    let mut lines = vec![format!("[workload]\nclients = '''. ./set.sh; {client} '''")];
    if !check.is_empty() {
        lines.push(format!("check = '''. ./set.sh; {check} '''"));
    }
    lines.push(more.to_owned());
    test_in(&steadfast, &lines.join("\n"))
}

#[track_caller]
pub(crate) fn assert_in_order(trace: &str, parts: &[&str]) {
    let mut rest = trace;
    for part in parts {
        let split = rest.split_once(part);
        (_, rest) = split.unwrap_or_else(|| panic!("{part}: {trace}"));
    }
}

/// Returns the arguments with which a report says to reproduce its failure.
pub(crate) fn replay_command(sweep: &CommandOutput) -> String {
    let (_, rest) = sweep.stdout.split_once("reproduce with:\n").unwrap();
    let command = rest.lines().next().unwrap();
    format!("replay {}", command.split_once(" replay ").unwrap().1)
}

#[test]
fn phases_wait_for_readiness_and_faults_count_from_the_setup() {
    let steadfast = Steadfast::new();
    let file = r#"
[hosts.api]
replicas = 2
command = "echo {name} is number {number}; exec sleep 1000"
after = ["db"]
ready = { command = "echo probing {name}" }
[workload]
setup = "sleep 5; echo set up"
clients = [{ command = "echo {name} runs", count = 2 }, "sleep 6; echo late"]
check = "echo checking"
duration = "2s"
[faults]
schedule = [{ kind = "crash", host = "db", at = "1s", for = "1s" }]
"#;
    test_in(&steadfast, &format!("{HOST}{file}")).assert_result(0, &["passed"]);
    let trace = steadfast.run("trace t.toml --seed 0").stdout;
    let parts = [
        "[db] up",
        "[api2] api2 is number 2",
        "[setup] set up",
        "[client2] client2 runs",
        "node crashed",
        "[db] up",
        "probing api1",
        "[client3] late",
        "[check] checking",
    ];
    assert_in_order(&trace, &parts);
}

#[test]
fn report_has_the_warnings_of_its_run() {
    let steadfast = Steadfast::with_file("t.toml", "[workload]\nclients = 'kill -ABRT $$'");
    let mut command = steadfast.command("test t.toml --seeds 0..1 --shrink 0");
    let output = capture(command.env("STEADFAST_CORE_DIR", steadfast.path()));
    output.assert_result(10, &["warning: wrote a core file: gdb "]);
}

#[test]
fn failure_of_any_program_fails_the_run() {
    for (step, part) in [
        ("setup = 'exit 3'", "setup failed: exit code 3"),
        (
            "clients = 'echo no >&2; false'",
            "client1 failed: exit code 1; no",
        ),
        ("check = 'false; true'", "check failed: exit code 1"),
        ("clients = 'sleep 1000'", "client1 had not exited 2s after"),
        ("check = 'sleep 1000'", "check had not exited 2s after"),
    ] {
        test(&format!("{HOST}[workload]\ntimeout = '2s'\n{step}")).assert_result(10, &[part]);
    }
    let hidden = "/etc/shells; if it needs one of them, add that to `visible`";
    for (command, part) in [
        ("sleep 1000", "cannot connect to its port 80"),
        ("true", "must keep running in the foreground"),
        ("cat /etc/shells /missing", hidden),
        ("echo 1 >/run/db/pid", "missing directories: /run/db;"),
    ] {
        let file = format!("[hosts.db]\ncommand = '{command}'\nready.port = 80");
        test(&file).assert_result(10, &[part]);
    }
}

#[test]
fn host_that_exits_after_a_crash_fails_the_run_unless_it_is_restarted() {
    let file = r#"
[hosts.db]
command = "echo >>/data/starts; sync; [ $(wc -l </data/starts) != 2 ] && echo up && exec sleep 1000"
ready.log = "up"
[faults]
schedule = [{ kind = "crash", host = "db", at = "1s", for = "1s" }, { kind = "crash", host = "db", at = "5s", for = "1s" }]
"#;
    test(file).assert_result(10, &["set `restart_on_failure`"]);
    test(&format!("{file}restart_on_failure = 1")).assert_result(0, &[]);
}

#[test]
fn host_may_exit_with_any_code_when_it_is_stopped() {
    let file = r#"
[hosts.db]
command = "trap 'exit 143' TERM; echo up; sleep 1000"
ready.log = "up"
[faults]
schedule = [{ kind = "stop", host = "db", at = "1s", for = "1s" }]
"#;
    test(file).assert_result(0, &[]);
}

/// Runs a host with a handler for `SIGTERM` in its first incarnation, after the lines `more`.
fn test_stop(handler: &str, more: &str) -> CommandOutput {
    let start = "[ ! -e /data/a ] || exec sleep 1000; : >/data/a";
    let command = format!("{start}; trap '{handler}' TERM; sleep 1000 & wait");
    test(&format!(
        "workload.check = 'true'\n{more}\nhosts.db.command = \"{command}\""
    ))
}

const STOP: &str = "faults.schedule = [{ kind = 'stop', host = 'db', at = '1s', for = '1s' }]";

#[test]
fn abort_or_hang_in_a_stop_fails_the_run() {
    for faults in [STOP, "faults.kinds = []"] {
        let more = format!("{faults}\nworkload.timeout = '2s'");
        let fails = |handler, part| test_stop(handler, &more).assert_result(10, &[part]);
        let aborted = "db aborted after the signal to stop: killed by SIGABRT";
        fails("kill -ABRT $$", aborted);
        fails("exit 134", "db aborted");
        let hung = "db had not exited 2s after the signal to stop";
        fails("sleep 1000", hung);
    }
    let restarted = format!("{STOP}\nfaults.restart_on_failure = 1");
    test_stop("kill -ABRT $$", &restarted).assert_result(0, &[]);
}

#[test]
fn host_behind_a_shell_is_stopped_as_if_it_were_started_directly() {
    let steadfast = Steadfast::with_file("outer.sh", "sh db.sh\nsleep 1000");
    for command in [
        "cd . && sh db.sh",
        "sh db.sh | cat",
        "sh db.sh & wait",
        "while :; do sh db.sh || :; done",
        "sh outer.sh",
        "A=1 bash outer.sh",
    ] {
        for (handler, code, part) in [
            ("sleep 0.1; echo bye; rm /data/dirty; exit", 0, "passed"),
            ("sleep 0.1; kill -ABRT $$", 10, "db aborted"),
            ("sleep 1000", 10, "db had not exited"),
        ] {
            let start = "set -e; [ ! -e /data/dirty ]; : >/data/dirty";
            let script = format!("{start}; trap '{handler}' TERM; echo up; sleep inf & wait");
            steadfast.write("db.sh", script);
            let host = format!("hosts.db = {{ command = '{command}', ready.log = 'up' }}");
            let file = format!("{host}\n{STOP}\nworkload.timeout = '2s'");
            test_in(&steadfast, &file).assert_result(code, &[part]);
        }
    }
    let trace = steadfast.run("trace t.toml --seed 0");
    trace.assert_stdout_contains("db receives SIGTERM");
}

#[test]
fn host_that_exits_after_the_check_gets_a_hint_for_test_files() {
    let file = r#"
hosts.db.command = "if [ -e /data/a ]; then sleep 0.9; exit 1; fi; : >/data/a; sync; sleep 1000"
workload = { check = "true", duration = "2s" }
faults.schedule = [{ kind = "crash", host = "db", at = "1s", for = "1s" }]
"#;
    for more in ["", "faults.restart_on_failure = 3"] {
        let output = test(&format!("{file}{more}"));
        output.assert_result(10, &["set `restart_on_failure`"]);
    }
}

#[test]
fn check_that_observes_no_write_of_a_client_is_inconclusive() {
    let operation = |name: &str, key: &str, argument: &str, result: &str| {
        let invoke =
            format!(r#"{{"type":"invoke","op":"{name}","key":"{key}","value":{argument}}}"#);
        format!(r#"echo '{invoke}'; echo '{{"type":"ok","value":{result}}}'"#)
    };
    let write = |key: &str| operation("write", key, "1", "null");
    let read = |key: &str| operation("read", key, "null", "1");
    let client = format!("{}; {}", write("a"), read("a"));
    for (check, code) in [
        (String::new(), 0),
        (read("a"), 0),
        (format!("{}; {}", write("b"), read("a")), 0),
        ("true".to_owned(), 14),
        (operation("read", "b", "null", "null"), 14),
        (format!("{}; {}", write("b"), read("b")), 14),
        (format!("{}; {}", write("a"), read("a")), 14),
    ] {
        let output = test_history(&client, &check, "model = 'register'");
        output.assert_result(code, &[]);
    }
}

#[test]
fn socket_options_have_the_values_of_linux() {
    let script = "
from socket import *
for kind, protocol in [((AF_INET, SOCK_STREAM), 6), ((AF_INET, SOCK_DGRAM), 17), ((AF_UNIX,), 0)]:
    assert socket(fileno=socket(*kind).detach()).proto == protocol
state = lambda tcp: tcp.getsockopt(IPPROTO_TCP, TCP_INFO, 104)[0]
server = create_server(('127.0.0.1', 0))
client = create_connection(server.getsockname())
assert [state(socket()), state(server), state(client)] == [7, 10, 1]
server.accept()[0].close()
assert client.recv(1) == b'' and state(client) == 8
client.setsockopt(SOL_SOCKET, SO_OOBINLINE, 1)
assert client.getsockopt(SOL_SOCKET, SO_OOBINLINE) == 1
";
    assert_passes_as_on_linux(script);
}

#[test]
fn default_policy_and_handled_job_signals_need_no_support() {
    assert_passes_as_on_linux(
        "
import os, signal
os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
seen = []
signal.signal(signal.SIGTTOU, lambda number, _: seen.append(number))
signal.signal(signal.SIGTSTP, signal.SIG_IGN)
os.kill(os.getpid(), signal.SIGTSTP)
os.kill(os.getpid(), signal.SIGTTOU)
assert seen == [signal.SIGTTOU]
",
    );
}

/// Runs a Python script on the real kernel and in the simulator.
fn assert_passes_as_on_linux(script: &str) {
    let mut python = Command::new("/usr/bin/python3");
    let Ok(real) = python.args(["-c", script]).status() else {
        assert!(std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_none());
        return;
    };
    assert!(real.success());
    let steadfast = Steadfast::with_file("options.py", script);
    let file = "workload.check = '/usr/bin/python3 -S options.py'";
    test_in(&steadfast, file).assert_result(0, &[]);
}

#[test]
fn stop_may_take_as_long_as_the_timeout() {
    let more = "faults.kinds = []\nworkload.timeout = '3m'";
    test_stop("sleep 125; exit", more).assert_result(0, &[]);
}

#[test]
fn stop_may_interrupt_an_assertion() {
    let output = test_stop("printf { >$ANTITHESIS_SDK_LOCAL_OUTPUT; exit", STOP);
    output.assert_result(0, &[]);
}

#[test]
fn ready_text_needs_no_newline_and_may_span_writes() {
    let command = "printf %995s lis; printf tening; exec sleep 1000";
    let file = format!(
        "faults.kinds = []\nhosts.db = {{ command = '{command}', ready.log = 'listening' }}"
    );
    test(&file).assert_result(0, &[]);
}

#[test]
fn naming_all_hosts_as_targets_equals_the_default() {
    let steadfast = Steadfast::new();
    let digests = ["", "faults.hosts = ['n']"].map(|line| {
        let hosts = "hosts.n = { command = 'sleep 1000', replicas = 2 }";
        let file = format!("{hosts}\nworkload.check = 'true'\nfaults.kinds = ['crash']\n{line}");
        steadfast.write("t.toml", file);
        steadfast.json("test t.toml --seeds 0..3 --format json")["digest"].clone()
    });
    assert_eq!(digests[0], digests[1]);
}

/// The set model for a client whose last `add` always fails, which would be an outage.
const ONLY_SET: &str = "model = 'set'\nallow_unavailability = true";

#[test]
fn set_model_accepts_only_a_complete_final_read() {
    let client = r#"add 1 ok; add 2 ok; echo 'got {"type":"pong"}'; add 3 info; add 4 fail"#;
    let lacks_first = "lacks 1 of 2 acknowledged values: 1";
    for (check, code, part) in [
        ("list 1,2", 0, "passed"),
        ("list 3,2,1", 0, "passed"),
        ("list 1,3", 10, "lacks 1 of 2 acknowledged values: 2"),
        ("list 1,2; list 2", 10, "client1: add 1 -> acknowledged"),
        ("list 2; list 1,2", 10, lacks_first),
        ("list 1,2; add 5 ok; list 1,2,5", 0, "passed"),
        ("list 1,2,2", 10, "repeated, failed or were never added: 2"),
        ("list 1,2,4,5", 10, "never added: 4, 5"),
        ("list 1,2; add 5 ok", 10, "of the set after its last `add`"),
        ("true", 10, "check printed no successful `read`"),
    ] {
        test_history(client, check, ONLY_SET).assert_result(code, &[part]);
    }
}

#[test]
fn read_of_a_client_may_be_stale_but_not_invented() {
    let run = |client: &str| test_history(client, "list 1,2", ONLY_SET);
    run("add 1 ok; add 2 ok; list 1,1").assert_result(0, &[]);
    run("add 1 ok; add 2 ok; list 9").assert_result(10, &["never added: 9"]);
    let early = run("add 1 ok; list 1,2; add 2 ok");
    early.assert_result(10, &["client1 read the value 2 before"]);
    run("add 1 ok; add 2 ok; add 3 info; list 3").assert_result(0, &[]);
}

#[test]
fn check_without_a_successful_operation_fails_the_run() {
    let refused = r#"echo '{"type":"invoke","op":"read"}'; echo '{"type":"info","error":"reset"}'"#;
    for model in ["model = 'set'", "model = 'counter'"] {
        let parts = [
            "the system is unavailable",
            "the last result: reset",
            "no response (reset)",
        ];
        test_history("add 1 ok", refused, model).assert_result(10, &parts);
    }
    let retried = format!("{refused}; list 1; {refused}");
    test_history("add 1 ok", &retried, "model = 'set'").assert_result(0, &[]);
}

#[test]
fn operations_are_counted_once_in_every_format() {
    let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
    let file = "[workload]\nclients = '. ./set.sh; add 1 fail; add 2 info; add 3 ok'\n\
                check = '. ./set.sh; list'\nmodel = 'set'";
    steadfast.write("t.toml", file);
    // Each run fails, and is therefore repeated.
    let line = "test t.toml --seeds 0..2 --shrink 0 --journal t.j --junit t.xml";
    let counts = "operations: 4 ok, 2 fail, 2 info";
    steadfast.run(line).assert_result(10, &[counts]);
    assert!(steadfast.read("t.xml").contains(counts));
    let merged = steadfast.run("merge t.j --format json").json();
    let expected = serde_json::json!({ "ok": 4, "fail": 2, "info": 2 });
    assert_eq!(merged["operations"], expected);
}

#[test]
fn event_of_a_host_is_rejected_and_that_of_a_probe_is_ignored() {
    let host = |keys: &str| {
        let more = format!("model = 'set'\n[faults]\nkinds = []\n[hosts.db]\n{keys}");
        test_history("add 1 ok", "list 1", &more)
    };
    let printing = host("command = '. ./set.sh; list; exec sleep 1000'");
    printing.assert_result(10, &["only `setup`, clients and `check`"]);
    let probed = host("command = 'sleep 1000'\nready.command = '. ./set.sh; list'");
    probed.assert_result(0, &[]);
}

#[test]
fn final_read_may_be_longer_than_a_line_of_output() {
    let client = "for value in $(seq 1000 1400); do add $value ok; done";
    let check = "list $(seq -s, 1000 1400) | sed 's/^/ /'";
    test_history(client, check, "model = 'set'").assert_result(0, &[]);
}

#[test]
fn history_that_proves_nothing_fails_the_run() {
    let invoke = r#"echo '{"type":"invoke","op":"add","value":1}'"#;
    let unfinished = format!("add 1 ok; {invoke}");
    let overlapping = format!("{invoke}; {invoke}");
    let huge = r"printf {; head -c 1100000 /dev/zero | tr '\0' ' '";
    for (client, part) in [
        ("true", "client1 printed no operation"),
        ("add 1 info", "no `add` succeeded"),
        (&unfinished, "exited without printing `ok`"),
        ("add 1 okay", "not \"okay\""),
        ("add 18446744073709551615 ok", "a signed 64-bit integer"),
        ("add None ok", "it is not one JSON object"),
        ("printf 'log: '; add 1 ok", "an event must start its line"),
        ("add 1 ok >&2", "events belong on standard output"),
        (r#"echo '{"level":"info"}'"#, "an event needs a `type`"),
        (&overlapping, "previous operation has no completion"),
        (huge, "exceeds 1 MiB"),
    ] {
        test_history(client, "list", "model = 'set'").assert_result(10, &[part]);
    }
    test_history("add 1 ok", "list", "").assert_result(10, &["no `model` is set"]);
}

#[test]
fn printed_history_is_checked_for_linearizability() {
    let read = |value: u32| {
        format!(r#"echo '{{"type":"invoke","op":"read"}}'; echo '{{"type":"ok","value":{value}}}'"#)
    };
    let model = "model = 'counter'";
    test_history("add 2 ok", &read(2), model).assert_result(0, &[]);
    test_history("add 2 ok", &read(0), model).assert_result(10, &["linearizable"]);
    let sums = r#"for sum in 1 2; do add 1 "ok\",\"value\":$sum,\"node\":\"a"; done"#;
    test_history(sums, "", model).assert_result(0, &[]);
    let buffered = test_history("add 2 ok >/tmp/all; cat /tmp/all", &read(2), model);
    buffered.assert_result(10, &["flush standard output"]);
}

#[track_caller]
fn assert_inconclusive(output: &CommandOutput, reason: &str) {
    output.assert_result(14, &["INCONCLUSIVE"]);
    output.assert_stderr_contains(reason);
}

/// A workload that writes to a counter and never reads it.
const UNREAD: &str = "workload = { clients = '. ./set.sh; add 1 ok', model = 'counter' }";

#[test]
fn sweep_that_exercises_nothing_is_inconclusive() {
    let fault = |kind: &str| {
        let entry = format!("{{ kind = '{kind}', host = 'db', at = '0', for = '1s' }}");
        format!("model = 'set'\n{HOST}[faults]\nschedule = [{entry}]")
    };
    let harmless = test_history("add 1 ok", "list 1", &fault("disk_full"));
    assert_inconclusive(&harmless, "no fault had an effect");
    let idle = test_history("add 1 ok", "list 1", &fault("partition"));
    idle.assert_stderr_contains("no `partition` fault had an effect");
    let refused = test_history("add 1 info", "list", &fault("crash"));
    assert_inconclusive(&refused, "no operation of a client succeeded");

    let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
    steadfast.write("t.toml", UNREAD);
    let unread = steadfast.run("test t.toml --seeds 0..1 --format json --junit report.xml");
    unread.assert_result(14, &["inconclusive"]);
    unread.assert_stderr_contains("no read succeeded");
    assert!(steadfast.read("report.xml").contains("INCONCLUSIVE"));
}

#[test]
fn history_that_could_hide_a_loss_is_inconclusive() {
    let read = r#"echo '{"type":"invoke","op":"read"}'; echo '{"type":"ok","value":0}'"#;
    let counter = "model = 'counter'";
    let setup = |command: &str| format!("{counter}\nsetup = '''. ./set.sh; {command} '''");
    let read_first = format!("{read}; add 1 ok");
    let refused = format!("add 1 fail; {read}");
    let (no_write, no_read) = ("no write succeeded", "no read succeeded");
    let early_read = setup(&format!("add 0 ok; {read}"));
    let twice = "acknowledged a value twice";
    for (client, check, more, part) in [
        (read, "true", counter, no_write),
        (&refused, "true", &setup("add 0 ok"), no_write),
        (&read_first, "", counter, no_read),
        ("add 1 ok", "", &early_read, no_read),
        ("add 1 ok; add 1 ok", "list 1", "model = 'set'", twice),
    ] {
        assert_inconclusive(&test_history(client, check, more), part);
    }
    test_history(read, "", &setup("add 0 ok")).assert_result(0, &[]);
}

#[test]
fn resumed_and_merged_sweeps_have_the_verdict_of_the_whole_sweep() {
    let harmless =
        "hosts.db.command = 'sleep 1000'\nworkload.check = 'true'\nfaults.kinds = ['torn_tail']";
    for (file, code) in [(UNREAD, 14), (harmless, 14), ("workload.check = 'true'", 0)] {
        let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
        steadfast.write("t.toml", file);
        let shard = |number: u32| {
            steadfast.run(&format!(
                "test t.toml --seeds 0..1 --shard {number}/2 --journal {number}.j"
            ))
        };
        shard(1).assert_result(code, &[]);
        shard(1).assert_result(code, &[]);
        let empty = shard(2);
        empty.assert_result(14, &[]);
        empty.assert_stderr_contains("the shard has no runs");
        steadfast.run("merge 2.j 1.j").assert_result(code, &[]);
        steadfast.write("t.toml", "workload.check = 'false'");
        let edited = shard(1);
        assert_eq!(edited.code, 2, "{edited:?}");
        edited.assert_stderr_contains("the test file has changed");
    }
}

#[test]
fn history_that_is_too_hard_to_check_is_inconclusive() {
    let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
    let client = r#". ./set.sh; add 1 "ok\",\"value\":7,\"node\":\"a""#;
    let file = format!("workload = {{ clients = '{client}', model = 'counter' }}");
    steadfast.write("t.toml", file);
    let sweep = "test t.toml --seeds 0..1 --shrink 0 --journal t.j";
    steadfast.run(sweep).assert_result(10, &[]);
    // Reaching the limits of the search would take seconds.
    let journal = steadfast.read("t.j");
    let journal = journal.replace("history/linearizable", "history/judged");
    steadfast.write("t.j", journal);
    for command in [sweep, "merge t.j"] {
        assert_inconclusive(&steadfast.run(command), "use fewer clients");
    }
}

#[test]
fn assertion_counts_in_a_ready_command_and_is_rejected_under_another_key() {
    let assertion = serde_json::json!({
        "hit": true, "must_hit": true, "assert_type": "always", "condition": false,
        "message": "balanced",
    });
    for (key, part) in [
        ("antithesis_assert", "assertion: balanced"),
        (
            "antithesis_asert",
            "must be the value of `antithesis_assert`",
        ),
    ] {
        let command = format!(r#"echo '{{"{key}":{assertion}}}' >$ANTITHESIS_SDK_LOCAL_OUTPUT"#);
        let file = format!("[hosts.db]\ncommand = 'sleep 1000'\nready.command = '''{command}'''");
        test(&file).assert_result(10, &[part]);
    }
}

#[test]
fn assertions_of_antithesis_decide_the_run() {
    for (kind, must_hit, condition, code, part) in [
        ("always", true, true, 0, "passed"),
        ("always", true, false, 10, "assertion: balanced"),
        ("reachability", false, false, 10, "details: {\"sum\":-1}"),
        ("sometimes", true, false, 0, "held in no run:\n  balanced"),
        ("never", true, false, 10, "`assert_type` must be"),
    ] {
        let line = serde_json::json!({"antithesis_assert": {
            "hit": true, "must_hit": must_hit, "assert_type": kind, "condition": condition,
            "message": "balanced", "details": {"sum": -1},
        }});
        let command = format!("echo '{line}' >$ANTITHESIS_SDK_LOCAL_OUTPUT; exec sleep 1000");
        let file = format!(
            "workload.check = 'true'\nfaults.kinds = []\nhosts.db.command = '''{command}'''"
        );
        test(&file).assert_result(code, &[part]);
    }
}

#[test]
fn text_of_an_assertion_cannot_control_a_terminal_or_a_log() {
    let text = "a\u{1b}[2J\u{9b}\r\n::warning::b";
    let line = serde_json::json!({"antithesis_assert": {
        "hit": true, "must_hit": true, "assert_type": "always", "condition": false,
        "message": text, "details": text, "location": {"file": text},
    }});
    let steadfast = Steadfast::with_file("line", format!("{line}\n"));
    steadfast.write("t.toml", "workload.check = 'cat line'");
    for line in [
        "test t.toml --seeds 0..1 --shrink 0",
        "trace t.toml --seed 0",
    ] {
        let output = capture(steadfast.command(line).env("GITHUB_ACTIONS", "true"));
        let all = output.stdout + &output.stderr;
        assert!(all.contains("::warning::b"), "{all}");
        assert!(!all.contains(['\u{1b}', '\u{9b}', '\r']), "{all}");
        let is_command = |line: &str| line.trim_start().starts_with("::warning");
        assert!(!all.lines().any(is_command), "{all}");
    }
}

#[test]
fn summary_names_a_program_that_is_killed_before_it_flushes_its_assertions() {
    let host = "hosts.db.command = 'exec sleep 1000 3>$ANTITHESIS_SDK_LOCAL_OUTPUT'";
    let output = test(&format!(
        "workload.check = 'true'\nfaults.kinds = []\n{host}"
    ));
    output.assert_result(0, &["has flushed its assertions"]);
}

#[test]
fn replay_command_of_a_file_that_looks_like_an_option_has_its_directory() {
    let steadfast = Steadfast::with_file("-n.toml", "workload.check = 'false'");
    let output = steadfast.run("test ./-n.toml --seeds 0..1 --shrink 0");
    output.assert_result(10, &["replay ./-n.toml"]);
}

#[test]
fn preparation_is_cached_until_a_file_that_it_reads_changes() {
    let steadfast = Steadfast::new();
    let file = r#"
faults.kinds = []
[hosts.db]
prepare = "cp seed.txt /data/seed.txt"
command = "cat /data/seed.txt; exec sleep 1000"
ready.log = "first"
"#;
    steadfast.write("seed.txt", "first\n");
    for is_cached in [false, true] {
        let output = test_in(&steadfast, file);
        output.assert_result(0, &[]);
        assert_eq!(output.stderr.contains("running cp to prepare"), !is_cached);
    }
    let failed = test_in(&steadfast, &file.replace("cp seed", "false seed"));
    failed.assert_result(2, &[]);
    failed.assert_stderr_contains("line 3: cannot add db: its preparation failed");
    steadfast.write("seed.txt", "second\n");
    test_in(&steadfast, file).assert_result(10, &["it has not printed \"first\""]);
}

#[test]
fn preparation_is_repeated_when_a_file_appears() {
    for command in ["cat sql/*", "cat sql/2 2>/dev/null || true"] {
        let steadfast = Steadfast::new();
        let file = format!(
            "faults.kinds = []\nworkload.timeout = '1s'\n[hosts.db]\nready.log = 'second'\n\
             prepare = '({command}) >/data/all'\ncommand = 'cat /data/all; exec sleep 1000'"
        );
        std::fs::create_dir(steadfast.path().join("sql")).unwrap();
        steadfast.write("sql/1", "first\n");
        test_in(&steadfast, &file).assert_result(10, &["it has not printed"]);
        steadfast.write("sql/2", "second\n");
        test_in(&steadfast, &file).assert_result(0, &[]);
    }
}

#[test]
fn failure_is_shrunk_and_its_capsule_passes_after_the_fix() {
    let steadfast = Steadfast::new();
    std::fs::create_dir(steadfast.path().join("sub")).unwrap();
    let script = |sync: &str| {
        format!(
            "set -e; [ ! -e /data/a ] || [ -s /data/b ]; : >/data/b; : >/data/a; sync; echo 1 >/data/b; {sync}; echo up; exec sleep 1000"
        )
    };
    steadfast.write("sub/db.sh", script("true"));
    let file = "[hosts.db]\ncommand = 'sh db.sh'\nready.log = 'up'";
    steadfast.write("sub/t.toml", file);
    let sweep = steadfast.run("test sub/t.toml --fail-fast --junit report.xml --shrink 1h");
    sweep.assert_result(10, &["(shrunk run)", "faults: 1 planned"]);
    sweep.assert_stdout_has_all(&["/data/b", "capsules/t-"]);
    assert!(steadfast.read("report.xml").contains("<failure"));
    let replay = || steadfast.run(&replay_command(&sweep));
    replay().assert_result(10, &["same digest in two processes"]);
    steadfast.write("sub/db.sh", script("sync"));
    replay().assert_result(0, &["differs from the capsule's"]);
}

/// Sweeps a host that must always find its state, and runs `save` once in 20 appends to its log.
fn test_rare_save(steadfast: &Steadfast, save: &str, options: &str) -> CommandOutput {
    let script = format!(
        "[ -s /data/state ] || exit 1; echo up; mkfifo /tmp/idle 2>/dev/null; exec 3<>/tmp/idle\n\
         for ((i = 1; ; i++)); do read -t 0.02 -u 3; echo $i >>/data/log; ((i % 20)) || {{ {save}; }}; done"
    );
    steadfast.write("db.sh", script);
    let file = "workload.duration = '2s'\nfaults.kinds = ['kill']\n[hosts.db]\n\
                command = 'bash db.sh'\nready.log = 'up'\nfiles.'/data/state'.text = '0'";
    steadfast.write("t.toml", file);
    steadfast.run(&format!("test t.toml {options}"))
}

#[test]
fn kill_is_aimed_between_a_rare_truncation_and_its_write() {
    let steadfast = Steadfast::new();
    let save = "echo $i >/data/state";
    let sweep = test_rare_save(&steadfast, save, "--fail-fast --shrink 1h");
    let moment = "0 kill on db after truncate of /data/state (number ";
    sweep.assert_result(10, &["faults: 1 planned", moment]);
}

#[test]
fn moments_are_counted_in_text_and_in_a_merged_journal() {
    let steadfast = Steadfast::new();
    let save = "echo $i >/data/new.$i; mv /data/new.$i /data/state";
    let sweep = test_rare_save(&steadfast, save, "--seeds 0..2 --journal t.j --verbose");
    let parts = [
        "moments: crashes and kills hit",
        "db after rename of /data/new.* (",
    ];
    sweep.assert_result(0, &parts);
    let merged = steadfast.json("merge t.j --format json");
    let appends = &merged["moments"]["db after write of /data/log"];
    let [seen, hit] = ["seen", "hit"].map(|key| appends[key].as_u64());
    assert!(seen > hit, "{merged}");
}

/// Returns a line that schedules a crash.
fn crash_at(host: &str, at: &str) -> String {
    format!("faults.schedule = [{{ kind = 'crash', host = '{host}', at = '{at}', for = '1s' }}]")
}

#[test]
fn mistake_is_reported_with_its_line_and_a_suggestion() {
    let steadfast = Steadfast::with_file("plain.sh", "true");
    let host = |keys: &str| format!("hosts.a = {{ command = 'true', {keys} }}");
    let workload = |keys: &str| format!("workload = {{ check = 'true', {keys} }}");
    for (line, part) in [
        ("hosts.a.comand = 'true'", "did you mean `command`?"),
        ("hosts.a.replicas = 2", "either `command` or `server`"),
        ("hosts.a.replicas = 33", "from 1 to 32"),
        ("hosts.A.command = 'true'", "not a valid host name"),
        ("hosts.check.command = 'true'", "reserved"),
        ("hosts.a.server = 'postgress'", "did you mean `postgres`?"),
        (&host("after = ['dbb']"), "did you mean `db`?"),
        (&host("after = ['a']"), "cycle"),
        (&host("ready = {}"), "exactly one condition"),
        ("workload.check = '# false'", "the command is empty"),
        ("workload.check = 'false & wait'", "wait $pid"),
        ("workload.check = 'false & wait # all'", "wait $pid"),
        (
            &workload("env.ANTITHESIS_SDK_LOCAL_OUTPUT = 'a'"),
            "to receive assertions",
        ),
        ("workload.files.id.text = '{number}'", "share this file"),
        (&workload("files.'/'.text = 'a'"), "already a directory"),
        (&host("files.'/data' = 'plain.sh'"), "already a directory"),
        ("workload.check = 'plain.sh'", "write `./plain.sh`"),
        ("workload.check = './plain.sh'", "chmod +x"),
        ("workload.check = 'echo \"'", "open quote"),
        (
            "workload.clients = { command = 'true', cont = 2 }",
            "did you mean `count`?",
        ),
        (&workload("files.a = 'gone'"), "cannot read \"gone\""),
        (&workload("fail_call.lnk = 'EPERM'"), "no system call"),
        ("workload.duration = 10", "\"10s\""),
        ("workload.model = 'set'", "needs a `check`"),
        ("faults.kinds = ['partitions']", "did you mean `partition`?"),
        ("faults.hosts = ['client1']", "choose one of db"),
        (&crash_at("leader", "1s"), "unknown host"),
        (&crash_at("db", "10s"), "raise `duration`"),
    ] {
        let file = format!("hosts.db.command = 'sleep 1000'\n{line}\n");
        steadfast.write("t.toml", file);
        steadfast.assert_rejected("test t.toml", &["t.toml, line 2: ", part]);
    }
}

#[test]
fn files_that_do_not_fit_into_memory_are_rejected() {
    let steadfast = Steadfast::new();
    let half = std::fs::File::create(steadfast.path().join("half")).unwrap();
    half.set_len((128 << 20) + 1).unwrap();
    for (line, part) in [
        (
            "workload = { check = 'true', files = { a = 'half', b = 'half' } }",
            "limited to 256 MiB",
        ),
        (
            "hosts.a = { command = 'true', replicas = 20, files.a = 'half' }",
            "all hosts and replicas exceed 2048 MiB",
        ),
    ] {
        steadfast.write("t.toml", format!("hosts.db.command = 'true'\n{line}\n"));
        steadfast.assert_rejected("test t.toml", &["t.toml, line 2: ", part]);
    }
}

#[test]
fn unusable_file_or_option_is_rejected() {
    let steadfast = Steadfast::with_file("t.toml", "");
    steadfast.assert_rejected("test t.toml", &["nothing would be tested"]);
    steadfast.assert_rejected("test t.toml --guided", &["test --help"]);
    steadfast.assert_rejected("test missing.toml", &["cannot read missing.toml"]);
    let fifo = steadfast.path().join("fifo.toml");
    assert!(Command::new("mkfifo").arg(fifo).status().unwrap().success());
    steadfast.assert_rejected("test fifo.toml", &["not a regular file"]);
}

#[test]
fn file_saved_on_windows_has_the_same_digest() {
    let steadfast = Steadfast::new();
    let text = "[workload]\ncheck = '''\necho a\necho b\n'''\n";
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let digests = [text.as_bytes(), windows.as_bytes(), &wide].map(|bytes| {
        steadfast.write("t.toml", bytes);
        steadfast.json("test t.toml --seeds 0..1 --format json")["digest"].clone()
    });
    assert_eq!(digests[1], digests[0]);
    assert_eq!(digests[2], digests[0]);
}

/// Runs seeds of an example, unless the shell command `requirement` fails.
fn example(file: &str, requirement: &str, seeds: &str) -> Option<CommandOutput> {
    let probe = Command::new("sh").args(["-c", requirement]).output();
    if is_packaged() || !probe.unwrap().status.success() {
        let is_required = std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_some();
        let may_skip = is_packaged() || !is_required;
        assert!(may_skip, "a program is missing: {requirement}");
        // Output of `eprintln!` would be shown only for failed tests.
        let notice = format!("\nskipped: {file}: it needs the repository and `{requirement}`\n");
        std::io::stderr().write_all(notice.as_bytes()).unwrap();
        return None;
    }
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let steadfast = Steadfast::new();
    let line = format!("test --seeds {seeds} --fail-fast --shrink 0 --no-census --watchdog 600");
    Some(capture(steadfast.command(&line).arg(examples.join(file))))
}

#[test]
fn nats_example_loses_acknowledged_messages() {
    let requirement = "PATH=$PATH:/usr/sbin; command -v nats-server && test -x /usr/bin/python3";
    if let Some(output) = example("nats/nats.toml", requirement, "0..2") {
        output.assert_result(10, &["the final read lacks", "-> acknowledged"]);
    }
}

#[test]
fn sentinel_example_loses_acknowledged_writes() {
    // Redis replays only without address randomization, which containers may enforce.
    let requirement = "command -v redis-server && setarch -R /usr/bin/python3 -c 'import redis'";
    if let Some(output) = example("sentinel/sentinel.toml", requirement, "3..4") {
        output.assert_result(10, &["the final read lacks", "-> acknowledged"]);
    }
}

#[test]
fn orders_example_stores_an_order_twice_until_it_is_fixed() {
    // PostgreSQL, too, replays only without address randomization.
    let requirement =
        "test -d /usr/lib/postgresql && setarch -R /usr/bin/python3 -c 'import psycopg2'";
    if let Some(output) = example("orders/orders.toml", requirement, "2..3") {
        output.assert_result(10, &["values that are repeated"]);
    }
    if let Some(output) = example("orders/fixed.toml", requirement, "0..2") {
        output.assert_result(0, &[]);
    }
}
