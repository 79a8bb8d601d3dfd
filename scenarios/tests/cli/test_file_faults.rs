//! The targets and strengths of a test file's faults, and hosts that join, leave or are upgraded.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::harness::{CommandOutput, Steadfast};
use crate::test_files::{HOST, OPERATIONS, assert_in_order, replay_command, test, test_in};

const REPLICAS: &str = "hosts.r = { command = 'sleep 1000', replicas = 3 }";

const NEVER_HELD: &str = "held in no run";

/// Runs a file that passes, with all of its assertions, and whose trace has `parts` in this order.
#[track_caller]
fn assert_trace(file: &str, parts: &[&str]) -> String {
    let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
    let output = test_in(&steadfast, file);
    output.assert_result(0, &[]);
    assert!(!output.stdout.contains(NEVER_HELD), "{}", output.stdout);
    let trace = steadfast.run("trace t.toml --seed 0").stdout;
    assert_in_order(&trace, parts);
    trace
}

/// Shrinks the first failure of a file, and checks that its capsule replays it.
#[track_caller]
fn shrink(file: &str) -> CommandOutput {
    let steadfast = Steadfast::with_file("t.toml", file);
    let sweep = steadfast.run("test t.toml --fail-fast --shrink 1h");
    sweep.assert_result(10, &["(shrunk run)"]);
    let replay = steadfast.run(&replay_command(&sweep));
    replay.assert_result(10, &["same digest in two processes"]);
    sweep
}

#[test]
fn partition_between_peers_spares_other_links_and_the_selected_host_itself() {
    // A connection to a closed port is refused, unless its packets are lost.
    let probe = r#"sleep 2; for to in r1 r2 r3; do timeout 0.2 bash -c ": </dev/tcp/$to/1" 2>/dev/null || printf "$? "; done; echo"#;
    for (host, select) in [
        ("'r2'", ""),
        ("'chosen'", "select.chosen = 'echo 10.0.0.2'"),
    ] {
        let file = format!(
            "hosts.r = {{ command = '{probe}; exec sleep 1000', replicas = 3 }}\n\
             workload = {{ clients = '{probe}', duration = '4s' }}\n[faults]\n{select}\n\
             schedule = [{{ kind = 'partition', host = {host}, peers = ['r1', 'r2'], at = '1s' }}]"
        );
        let trace = assert_trace(&file, &[]);
        for line in [
            "[r1] 1 124 1",
            "[r2] 124 1 1",
            "[r3] 1 1 1",
            "[client1] 1 1 1",
        ] {
            assert!(trace.contains(line), "{line}: {trace}");
        }
    }
}

#[test]
fn clock_steps_backwards_by_its_strength() {
    let file = r#"
hosts.db.command = "a=$(date +%s); sleep 2; echo $((($(date +%s) - a) / 100)) hundred; exec sleep 1000"
workload.check = "true"
faults.schedule = [{ kind = "clock_offset", host = "db", strength = "-750s", at = "1s" }]
"#;
    assert_trace(file, &["[db] -7 hundred"]);
}

#[test]
fn corruption_damages_synced_data() {
    let file = r#"
hosts.db.command = "echo a >/data/a; sync; sleep 2; cat /data/a; exec sleep 1000"
workload.check = "true"
faults.schedule = [{ kind = "corrupt", host = "db", strength = "remove_file", at = "1s" }]
"#;
    test(file).assert_result(10, &["/data/a: No such file"]);
}

#[test]
fn scheduled_fault_without_an_effect_is_listed_although_its_kind_had_one() {
    let file = format!(
        "{REPLICAS}\nworkload.check = 'true'\nfaults.schedule = [\
         {{ kind = 'kill', host = 'r1', at = '1s', for = '3s' }},\
         {{ kind = 'kill', host = ['r1', 'r2'], at = '2s', for = '1s' }}]"
    );
    let listed = "held in no run:\n  entry 2 of `schedule` (kill of r1) has an effect";
    test(&file).assert_result(0, &[listed]);
}

/// Returns a file that kills the host of a selector at 1 s and 5 s.
fn selecting(command: &str) -> String {
    let kill = |at| format!("{{ kind = 'kill', host = 'leader', at = '{at}s', for = '1s' }}");
    format!(
        "{REPLICAS}\nworkload.check = 'true'\nfaults.select.leader = '{command}'\n\
         faults.schedule = [{}, {}]",
        kill(1),
        kill(5)
    )
}

#[test]
fn selector_runs_for_each_fault_and_is_repeated_until_it_names_a_host() {
    let command =
        "echo >>/tmp/n; case $(wc -l </tmp/n) in 1) false;; 2) ;; 3) printf r3;; *) echo r1;; esac";
    let parts = [
        "leader selects no host: exit code 1",
        "leader selects no host: it printed nothing",
        "leader selects r3",
        "(kill) fired on n3",
        "leader selects r1",
        "(kill) fired on n1",
    ];
    assert_trace(&selecting(command), &parts);
}

#[test]
fn selector_that_names_no_host_does_not_pass() {
    let failing = "echo r1; echo no >&2; false";
    for (command, code, part) in [
        ("echo r1 r9", 10, "printed \"r9\", which is not the name"),
        (failing, 10, "attempt: exit code 1; no"),
        ("true", 10, "the selector leader named no host"),
        ("sleep 1000", 14, "by the selector `leader`"),
    ] {
        test(&selecting(command)).assert_result(code, &[part]);
    }
    let masked = test(&selecting("false").replacen("'leader'", "'r1'", 1));
    masked.assert_result(14, &[]);
    masked.assert_stderr_contains("a selector named no host in any run");
}

#[test]
fn random_fault_on_a_selected_host_is_shrunk_and_replayed() {
    let file = r#"
hosts.r = { command = "[ {name} != r2 ] || mkdir /data/once; exec sleep 1000", replicas = 2 }
workload = { check = "true", duration = "1s" }
faults = { kinds = ["kill"], hosts = ["leader"], select.leader = "echo r2" }
"#;
    let parts = ["faults: 1 planned", "kill on the selected host at "];
    shrink(file).assert_result(10, &parts);
}

#[test]
fn interrupted_client_leaves_indeterminate_operations_and_starts_again() {
    let invoke = |fields: &str| format!(r#"printf %s '{{"type":"invoke","op":"add",{fields}}}'"#);
    let first = format!("{}; echo", invoke(r#""value":1"#));
    // The last event has no newline yet, or is incomplete.
    for (kind, last, info) in [
        ("kill", invoke(r#""value":3,"process":7"#), 2),
        ("crash", "printf {".to_owned(), 1),
        ("stop", "printf {".to_owned(), 1),
    ] {
        let file = format!(
            "[workload]\nmodel = 'set'\ncheck = '. ./set.sh; list 1,2'\nclients.own_machine = true\n\
             clients.command = \"\"\"\n. ./set.sh\n\
             if [ $STEADFAST_INCARNATION = 1 ]; then {first}; {last}; sleep 1000; fi\n\
             add $STEADFAST_INCARNATION ok\"\"\"\n[faults]\nschedule = [\
             {{ kind = '{kind}', host = 'clients', at = '1s', for = '1s' }}]"
        );
        let trace = assert_trace(&file, &["a fault ended the client", r#""value":2}"#]);
        let interruptions = trace.matches("a fault ended the client");
        assert_eq!(interruptions.count(), info, "{trace}");
    }
}

#[test]
fn paused_client_gets_its_time_back_and_a_finished_one_does_not_restart() {
    let file = r#"
[workload]
timeout = "1s"
clients = [
  { command = "for i in 1 2 3 4 5 6 7 8 9; do sleep 1; done", own_machine = true },
  { command = "mkdir /tmp/once", own_machine = true },
]
[faults]
schedule = [{ kind = "pause", host = "client1", at = "1500ms" }, { kind = "crash", host = "client2", at = "1s", for = "1s" }]
"#;
    test(file).assert_result(0, &[]);
    let failing = test(&file.replace("done", "done; exit 3"));
    failing.assert_result(10, &["client1 failed: exit code 3"]);
}

#[test]
fn client_is_repeated_on_its_own_machine() {
    let file = r#"
[workload]
model = "set"
timeout = "3s"
check = ". ./set.sh; list 1"
clients.own_machine = true
clients.command = '''. ./set.sh
if [ $STEADFAST_INCARNATION = 1 ]; then : >/tmp/id; add 1 ok; add 2 info
elif [ -e /tmp/id ]; then add 3 ok; else add 3 fail; fi'''
[faults]
kinds = []
"#;
    assert_trace(file, &["the clients run again"]);
}

#[test]
fn random_faults_before_the_start_of_a_late_host_have_no_effect() {
    let file = format!(
        "workload.clients = 'sleep 10'\nfaults = {{ kinds = ['kill'], hosts = ['late'] }}\n\
         hosts.late = {{ command = 'sleep 1000', start_at = '9990ms' }}\n{HOST}"
    );
    let steadfast = Steadfast::with_file("t.toml", file);
    let trace = steadfast.run("trace t.toml --seed 0").stdout;
    let (before, _) = trace.split_once("late joins").unwrap();
    assert!(!before.contains("healed after"), "{trace}");
}

#[test]
fn load_needs_no_operations_and_adds_none_to_the_history() {
    let file = r#"
[workload]
model = "set"
clients = [{ command = "true", history = false }, { command = ". ./set.sh; add 9 ok", history = false }, ". ./set.sh; add {number} ok"]
check = ". ./set.sh; list 3"
"#;
    assert_trace(file, &[r#""client3","type":"invoke","value":3"#]);
}

#[test]
fn late_host_starts_at_its_time_once_its_dependencies_are_ready() {
    let file = format!(
        "workload = {{ clients = 'sleep 2; echo early; sleep 2; echo late', timeout = '2s' }}\n\
         faults.schedule = [{{ kind = 'kill', host = 'db', at = '1s', for = '4s' }}]\n{HOST}\
         [hosts.a]\ncommand = 'echo up; exec sleep 1000'\nstart_at = '3s'\nready.log = 'up'\n\
         [hosts.b]\ncommand = 'echo up; exec sleep 1000'\nstart_at = '3s'\nafter = ['db']"
    );
    assert_trace(&file, &["] early", "[a] up", "] late", "[db] up", "[b] up"]);
    let silent = test(&file.replacen("'echo up; ", "'", 1));
    silent.assert_result(10, &["a was not ready"]);
}

#[test]
fn host_may_exit_only_with_its_codes_and_then_stays_down() {
    let file = |command: &str| {
        format!(
            "workload.check = 'true'\nfaults.schedule = [\
             {{ kind = 'crash_wiped', host = 'db', at = '3s', for = '1s' }}]\n\
             hosts.db = {{ command = '{command}', exit_codes = [0, 1], ready.log = 'up' }}"
        )
    };
    for code in [0, 1] {
        let file = file(&format!("echo up; sleep 1; echo bye >&2; exit {code}"));
        let trace = assert_trace(&file, &["db has exited as expected"]);
        assert_eq!(trace.matches("[db] up").count(), 1, "{trace}");
    }
    let run = |command| test(&file(command));
    run("echo up; sleep 1; exit 10").assert_result(10, &["exit code 10"]);
    run("true").assert_result(10, &["must keep running"]);
    run("echo up; exec sleep 1000").assert_result(0, &["a host exits with one of its"]);
}

#[test]
fn upgrade_rolls_through_the_replicas_and_outlasts_crashes_and_the_duration() {
    let file = r#"
workload = { clients = "sleep 9", check = "echo checking", duration = "6s" }
faults.schedule = [{ kind = "crash", host = "r1", at = "3500ms", for = "100ms" }]
[hosts.r]
replicas = 2
command = "echo old; sleep 1; echo up; exec sleep 1000"
ready.log = "up"
upgrades = [{ at = "5500ms" }, { at = "1s", command = "echo new; sleep 1; echo up; exec sleep 1000" }]
"#;
    let parts = [
        "[r1] new",
        "[r1] up",
        "[r2] new",
        "[r2] up",
        "[r1] new",
        "[r1] old",
        "all faults end",
        "[r1] up",
        "[r2] old",
        "[r2] up",
        "checking",
    ];
    assert_trace(file, &parts);
    let unseen = test(&file.replace("sleep 9", "sleep 5"));
    unseen.assert_result(0, &["held in no run:\n  the rollback of r1 at 5.5s"]);
    let stuck = test(&file.replace("new; sleep 1;", "new; sleep 1000;"));
    stuck.assert_result(10, &["r1 was not ready 60s after its upgrade"]);
}

#[test]
fn exit_code_does_not_excuse_an_upgrade_that_is_never_ready() {
    let file = "workload.clients = 'sleep 2'\nfaults.kinds = []\n[hosts.a]\nready.log = 'up'\n\
                command = 'echo up; exec sleep 1000'\nexit_codes = [0]\n\
                upgrades = [{ at = '1s', command = 'echo help' }]";
    test(file).assert_result(10, &["exited before it was ready"]);
}

#[test]
fn shrinking_keeps_the_scheduled_upgrades() {
    let file = r#"
workload = { check = "true", duration = "1s" }
faults.kinds = []
[hosts.r]
replicas = 2
command = "[ ! -e /data/r2 ]; echo up; exec sleep 1000"
ready.log = "up"
upgrades = [{ at = "0", command = ": >/data/{name}; echo up; exec sleep 1000" }, { at = "0" }]
"#;
    shrink(file).assert_result(10, &["4 operations (2 rollback, 2 upgrade)"]);
}

#[test]
fn mistake_in_a_fault_or_a_change_of_hosts_is_reported_with_its_line() {
    let steadfast = Steadfast::new();
    let rejects = |line: &str, part: &str| {
        let rest = "hosts.late = { command = 'true', start_at = '5s' }\nworkload.clients = 'true'";
        steadfast.write("t.toml", format!("{REPLICAS}\n{line}\n{rest}"));
        steadfast.assert_rejected("test t.toml", &["t.toml, line 2: ", part]);
    };
    for (kind, keys, part) in [
        ("kill", "host = []", "`host` is empty"),
        ("kill", "host = 1", "a list of names"),
        ("kill", "host = 'client1'", "own_machine"),
        ("kill", "host = 'late'", "starts only at 5s"),
        ("kill", "host = 'r1', peers = 'r'", "not a fault of links"),
        ("drop", "host = 'r', peers = 'r1'", "no host outside"),
        ("drop", "host = 'r', peers = 'lat'", "did you mean `late`?"),
        ("drop", "host = 'r', strength = 0.5", "\"100%\""),
        ("pause", "host = 'r', strength = '1s'", "has no `strength`"),
    ] {
        let entry = format!("{{ at = '1s', for = '1s', kind = '{kind}', {keys} }}");
        rejects(&format!("faults.schedule = [{entry}]"), part);
    }
    rejects("faults.select.leader = 'true'", "no fault uses");
    rejects("faults.select.r = 'true'", "already has the name");
    let reserved = "faults = { select.check = 'true', hosts = ['check'] }";
    rejects(reserved, "reserved");
    let upgrade =
        |at: &str, command: &str| format!("upgrades = [{{ at = '{at}', command = '{command}' }}]");
    let early = format!("start_at = '2s', {}", upgrade("1s", "true"));
    for (keys, part) in [
        ("start_at = '10s'", "raise `duration`"),
        (&early, "before its `start_at`"),
        ("after = ['late']", "late host"),
        ("exit_codes = [256]", "256"),
        ("upgrades = [{ at = '1s' }]", "the first upgrade needs"),
        (&upgrade("1m", "true"), "raise `duration`"),
        (&upgrade("1s", "absent"), "cannot find"),
    ] {
        rejects(&format!("hosts.a = {{ command = 'true', {keys} }}"), part);
    }
}

#[test]
fn extension_and_keywords_are_accepted_in_any_letter_case() {
    let file = r#"
hosts.db = { command = "sleep 1000", file_system = "POSIX", fail_call = { SEMGET = "enosys" } }
faults.schedule = [{ kind = "Crash", host = "db", at = "1s", for = "1s" }]
[workload]
clients = ". ./set.sh; sleep 3; add 1 ok"
check = ". ./set.sh; list 1"
model = "SET"
"#;
    let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
    steadfast.write("t.TOML", file);
    let output = steadfast.run("test t.TOML --seeds 0..1");
    output.assert_result(0, &["passed"]);
}
