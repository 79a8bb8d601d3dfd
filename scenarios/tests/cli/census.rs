//! `steadfast test` finds the leaks and lost errors of hosts in any language.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::harness::{CommandOutput, Steadfast};
use crate::test_files::{HOST, test_in};

/// A server that executes its argument for each connection. Its `kept` objects stay open. The
/// limit in `leak` ends the repetitions early.
const SERVER: &str = "
import os, resource, socket, sys, threading, time
kept, listener = [], socket.create_server(('', 80))
def thread(work): threading.Thread(target=work, daemon=True).start()
def child(work): return os.fork() or os._exit(work() or 0)
def leak(): resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128)); os.pipe()
def store():
    with open('/data/log', 'wb', 0) as log:
        try: log.write(b'x')
        except OSError: leak()
def forget_thread():
    import ctypes; c = ctypes.CDLL(None)
    c.pthread_create(ctypes.byref(ctypes.c_long()), None, c.getpid, None)
def reaches(host):
    with socket.socket() as link: return link.connect_ex((host, 80)) == 0
while True:
    with listener.accept()[0] as link: exec(sys.argv[1])
";

/// Runs that server with `work`, before the lines `more`. Returns `None` without Python.
fn test(steadfast: &Steadfast, work: &str, more: &str) -> Option<CommandOutput> {
    if !std::path::Path::new("/usr/bin/python3").exists() {
        assert!(std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_none());
        return None;
    }
    steadfast.write("server.py", SERVER);
    let file = format!(
        r#"
[hosts.app]
command = '''/usr/bin/python3 -SB server.py "{work}"'''
ready = {{ port = 80 }}
[workload]
clients = "bash -c 'for i in 1 2 3; do sleep 0.3; : >/dev/tcp/app/80; done'"
duration = "1s"
{more}"#
    );
    Some(test_in(steadfast, &file))
}

const CALM: &str = "[faults]\nkinds = []";
const CHECKED: &str = "check_tasks = true\n[faults]\nkinds = []";

#[test]
fn each_kind_of_leak_and_lost_error_is_a_warning() {
    let work = "kept += [link.dup(), open('server.py'), socket.socket(), os.pipe()]; \
                thread(threading.Event().wait); thread(lambda: 1 / 0); child(os.abort); \
                forget_thread(); child(lambda: os.execlp('sleep', 'sleep', 'inf'))";
    let Some(output) = test(&Steadfast::new(), work, CALM) else {
        return;
    };
    output.assert_result(0, &["passed"]);
    output.assert_stderr_has_all(&[
        "python3/threads",
        "unjoined threads of python3 leak",
        "child processes of python3 leak",
        "`sleep inf`, which python3 started",
        "zombie processes of python3 leak",
        "server.py, opened for reading",
        "a TCP socket that never connected",
        "`accept` on port 80",
        "such as a pipe",
        "was killed by SIGABRT",
        "Exception in thread",
        "`check_tasks = true` makes this a failure",
    ]);
}

#[test]
fn pools_timeouts_data_files_and_stopped_children_are_no_findings() {
    let work = "kept = kept[-3:] + [link.dup()]; thread(lambda: time.sleep(600)); \
                id = child(lambda: time.sleep(9)); os.kill(id, 9); os.waitpid(id, 0); \
                os.pread(os.open(f'/data/{id}', os.O_CREAT), 1, 0); \
                os.system('env --default-signal=PIPE yes | true')";
    let Some(output) = test(&Steadfast::new(), work, CHECKED) else {
        return;
    };
    output.assert_result(0, &["passed"]);
    assert!(!output.stderr.contains("warning"), "{}", output.stderr);
    output.assert_stderr_contains("not checked: leaks within a client");
}

#[test]
fn checked_leak_fails_the_sweep_and_its_journal_unless_it_is_allowed() {
    let (steadfast, work) = (Steadfast::new(), "leak()");
    let allow = r#"allow_sites = ["python3/descriptors"]"#;
    let Some(allowed) = test(&steadfast, work, &format!("{allow}\n{CHECKED}")) else {
        return;
    };
    allowed.assert_result(0, &["passed"]);
    steadfast.write("t.toml", steadfast.read("t.toml").replace(allow, ""));
    let output = steadfast.run("test t.toml --seeds 0..1 --journal j");
    output.assert_result(10, &["descriptors of python3 leak", allow]);
    steadfast.run("merge j").assert_result(10, &[]);
    let replayed = steadfast.run("replay t.toml --seed 0");
    replayed.assert_result(10, &["leak"]);
    // The sweep was killed in its census.
    let journal = steadfast.read("j");
    let start = String::from_iter(journal.split_inclusive('\n').take(2));
    steadfast.write("j", start);
    steadfast.run("merge j").assert_result(14, &[]);
    let resumed = steadfast.run("test t.toml --seeds 0..1 --journal j --no-census");
    resumed.assert_result(14, &[]);
    steadfast.write("t.toml", steadfast.read("t.toml").replace(CHECKED, CALM));
    let replayed = steadfast.run(&format!("replay {}", steadfast.first_capsule()));
    replayed.assert_result(10, &["leak"]);
}

#[test]
fn leak_that_needs_a_fault_grows_with_its_repetitions() {
    let more = r#"
[hosts.db]
command = "/usr/bin/python3 -SB server.py pass"
ready = { port = 80 }
[faults]
select.counted = "echo app"
select.other = "echo db"
schedule = [
  { kind = "kill", host = "app", at = "1ms", for = "1ms" },
  { kind = "kill", host = "counted", at = "20ms", for = "1ms" },
  { kind = "kill", host = "other", at = "100ms", for = "600ms" },
]"#;
    if let Some(output) = test(&Steadfast::new(), "reaches(b'db') or leak()", more) {
        output.assert_stderr_contains("descriptors of python3 leak");
    }
}

#[test]
fn leak_at_a_failed_write_is_found_although_a_crash_follows() {
    let more = r#"[faults]
schedule = [{ kind = "failed_write", host = "app", at = "100ms", for = "880ms" }]"#;
    if let Some(output) = test(&Steadfast::new(), "store()", more) {
        output.assert_stderr_contains("descriptors of python3 leak");
    }
}

#[test]
fn checked_test_whose_client_cannot_run_again_is_inconclusive() {
    let file = format!("{HOST}[workload]\nclients = 'mkdir /tmp/once'\n{CHECKED}");
    let (steadfast, warning) = (Steadfast::new(), "leaks were not fully checked");
    steadfast.write("t.toml", file);
    for command in ["test t.toml --seeds 0 --journal j", "merge j"] {
        let output = steadfast.run(&format!("{command} --format json --junit x"));
        output.assert_result(14, &[warning]);
        output.assert_stderr_contains(warning);
        assert!(steadfast.read("x").contains(warning));
    }
}

#[test]
fn wait_ends_when_an_idle_host_becomes_busy() {
    let host = "hosts.db.command = 'sleep 100000; while :; do sleep 0.01; done'";
    let file = format!("{host}\n[workload]\nclients = 'true'\n{CHECKED}");
    test_in(&Steadfast::new(), &file).assert_result(0, &["passed"]);
}
