//! The bugs that the default faults of a test file must expose, and the programs that must pass them.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::harness::{CommandOutput, Steadfast};
use crate::test_files::{OPERATIONS, test_in};

/// Runs one seed, and returns its result and its trace.
fn run(file: &str, seed: u64) -> (CommandOutput, CommandOutput) {
    let steadfast = Steadfast::with_file("t.toml", file);
    let output = steadfast.run(&format!("test t.toml --seeds {seed}..={seed} --shrink 0"));
    let trace = steadfast.run(&format!("trace t.toml --seed {seed}"));
    (output, trace)
}

#[test]
fn each_replica_is_separated_from_its_peers_but_not_from_the_clients() {
    // A connection to a closed port is refused, unless its packets are lost.
    let probe = r#"for at in 1.8 4.8 7.8; do (sleep $at; for to in r1 r2 r3; do timeout 1 bash -c ": </dev/tcp/$to/1" 2>/dev/null || printf "$? "; done; echo) & done; wait $!"#;
    let file = format!(
        "hosts.r = {{ command = '{probe}; exec sleep 1000', replicas = 3 }}\nworkload.clients = '{probe}'"
    );
    let (output, trace) = run(&file, 3);
    output.assert_result(0, &["faults left out: crash, ", " slow, reset, "]);
    trace.assert_stdout_has_all(&["[r1] 1 124 124", "[r2] 124 1 124", "[r3] 124 124 1"]);
    let unaffected = trace.stdout.matches("[client1] 1 1 1");
    assert_eq!(unaffected.count(), 3, "{trace:?}");
}

#[test]
fn pass_names_the_planned_faults_that_had_no_effect() {
    let file = r#"
hosts.db.command = "sleep inf"
workload.check = "true"
faults.schedule = [
  { kind = "kill", host = "db", at = "1s", for = "1s" },
  { kind = "partition", host = "db", at = "3s", for = "1s" },
]"#;
    let steadfast = Steadfast::new();
    test_in(&steadfast, file).assert_result(0, &["without effect: partition"]);
    let json = steadfast.run("test t.toml --seeds 0 --format json");
    json.assert_result(0, &["no `partition` fault had an effect", "not checked"]);
}

#[test]
fn host_that_exits_after_a_failed_write_or_sync_crashes_and_starts_again() {
    let file = "hosts.db.command = 'while :; do echo a >>/data/a; sync /data/a; sleep 0.5; done'\nworkload.check = 'true'";
    let (output, trace) = run(file, 9);
    output.assert_result(0, &[]);
    trace.assert_stdout_has_all(&["`write` of", "`fsync` of"]);
    trace.assert_stdout_has_all(&["db has ended with an error", "incarnation 7"]);
}

#[test]
fn host_that_ignores_a_failed_write_fails() {
    let file = "hosts.db.command = '''cd /data; [ ! -e state ] || [ -s state ] || exit 7\n\
                while :; do echo a >new || true; sync new; mv new state; sync .; sleep 0.5; done'''\n\
                workload.check = 'true'";
    let (output, _) = run(file, 9);
    output.assert_result(10, &["exit code 7", "failed_write on db (then a crash)"]);
}

#[test]
fn client_may_exit_with_an_error_only_while_a_disk_fails() {
    for (seconds, code) in [(2, 0), (4, 10)] {
        let steadfast = Steadfast::with_file("set.sh", OPERATIONS);
        let file = format!(
            r#"
hosts.db.command = "while :; do echo a >/data/a; sleep 0.5; done"
faults.schedule = [{{ kind = "failed_write", host = "db", at = "1s", for = "2s" }}]
[workload]
clients = ". ./set.sh; add 1 ok; add 2 ok | sed -n 1p; sleep {seconds}; false"
check = ". ./set.sh; list 1"
model = "set"
allow_unavailability = true
"#
        );
        let output = test_in(&steadfast, &file);
        output.assert_result(code, &[]);
        let has_warning = output.stderr.contains("failed during a disk error");
        assert_eq!(has_warning, code == 0, "{}", output.stderr);
    }
}
