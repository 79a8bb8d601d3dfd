//! The reports of processes that fail.

use std::hint::black_box;
use std::net::TcpListener;
use std::process::Termination;
use std::thread;

use nix::sys::resource::{Resource, setrlimit};
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::Test;

use super::{
    CRASH, Checked, MILLISECOND, as_client, as_server, assert_fails, shell, test, test_with,
};

/// Returns a test whose host fails before a crash restarts it, which must not hide the failure.
fn host<T: Termination>(main: fn() -> T) -> Test {
    test_with(CRASH).process_host("server", Process::new(main).spin_limit(50 * MILLISECOND))
}

#[test]
fn error_of_main_is_reported_with_the_error_output() {
    let main = || -> Checked { Err("no such table".into()) };
    let parts = ["server on n1: exit code 1; Error: \"no such table\""];
    assert_fails(as_server(Process::new(main)), &parts);
}

#[test]
fn abort_ends_only_the_process() {
    let process = Process::new::<()>(|| std::process::abort());
    let parts = ["client: killed by SIGABRT"];
    assert_fails(as_client(process), &parts);
}

#[test]
fn panic_on_any_thread_fails_the_run_unless_its_site_is_allowed() {
    let on_thread = || drop(thread::spawn(|| panic!("lost")).join());
    let parts = ["panicked", "lost", "in server", "failures.rs:"];
    assert_fails(host(on_thread), &parts);
    let allowing = host(on_thread).allow_site("panic at failures.rs");
    // The host has exited before its crash.
    allowing.allow_site("idle faults").run_programs();
    let on_main = host::<()>(|| panic!("fatal")).allow_site("panic at failures.rs");
    assert_fails(on_main, &["fatal", "failures.rs:"]);
}

#[test]
fn unsupported_call_is_named_with_its_caller() {
    fn suspend_itself() {
        nix::sys::signal::raise(nix::sys::signal::SIGSTOP).unwrap();
    }
    let parts = ["server called `tgkill`", "job control", "suspend_itself"];
    assert_fails(host(suspend_itself), &parts);
}

#[test]
fn report_lists_refused_calls_and_hidden_paths_of_a_running_host() {
    const MANIFEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    fn main() {
        nix::sys::memfd::memfd_create("name", nix::sys::memfd::MFdFlags::empty()).unwrap_err();
        for path in [MANIFEST, "/no/such/file", "/var", "/proc/self/smaps"] {
            std::fs::metadata(path).unwrap_err();
        }
        std::fs::create_dir("/var").unwrap();
        thread::park();
    }
    let test = as_server(Process::new(main));
    let parts = [
        "do not simulate: `memfd_create` (ENOSYS), /proc/self/smaps; ",
        &format!("hint: server could not see paths that exist on this machine: {MANIFEST}; "),
    ];
    let client = Process::new(thread::park);
    assert_fails(test.process_client("client", client), &parts);
}

#[test]
fn replicas_give_a_hint_once() {
    let host = || Process::command("sh").args(["-c", "cat /proc/self/smaps; sleep 9"]);
    let test = test().process_host("a", host()).process_host("b", host());
    let client = Process::command("sh").args(["-c", "sleep 1; exit 1"]);
    let report = assert_fails(test.process_client("client", client), &[]);
    let hints = report.matches("simulate: /proc/self/smaps").count();
    assert_eq!(hints, 1, "{report}");
}

#[test]
fn files_beyond_a_quarter_of_the_memory_limit_are_refused() {
    let checked = steadfast_sim::__private::isolation::relay(|_| {
        setrlimit(Resource::RLIMIT_AS, 4_000 << 20, 4_000 << 20).unwrap();
        let test = || test().process_host("a", shell("truncate -s 33M /a; sleep 9"));
        let client = shell("sleep 1; truncate -s 990M /b");
        let parts = ["more than 1000 MiB of files on all disks"];
        assert_fails(test().process_client("b", client), &parts);
    });
    checked.unwrap();
}

#[test]
fn signal_frame_that_exceeds_the_alternate_stack_is_a_fault() {
    let main = super::calls::raw::overflow_the_alternate_stack;
    assert_fails(host(main), &["server was killed by SIGSEGV"]);
}

#[test]
fn spinning_thread_is_located() {
    fn wait_for_flag() {
        while black_box(true) {}
    }
    let parts = ["without a system call", "wait_for_flag"];
    assert_fails(host(wait_for_flag), &parts);
}

#[test]
fn stack_overflow_is_reported_for_its_host() {
    fn recurse(depth: u64) -> u64 {
        if black_box(true) {
            black_box(recurse(depth + 1))
        } else {
            depth
        }
    }
    let main = || drop(thread::spawn(|| recurse(0)).join());
    assert_fails(host(main), &["server was killed by SIGSEGV", "recurse"]);
}

#[test]
fn crash_handler_does_not_hide_a_fault() {
    let parts = ["server was killed by SIGSEGV", "crash_with_a_handler"];
    assert_fails(host(super::calls::raw::crash_with_a_handler), &parts);
}

#[test]
fn stalled_threads_are_listed_without_a_location_in_the_simulator() {
    let main = || thread::spawn(thread::park).join().unwrap();
    let parts = [
        "client \"client\" is waiting for another thread or process",
        "client thread 1 is waiting for another thread or process",
    ];
    assert_fails(as_client(Process::new(main)), &parts);
}

#[test]
fn stalled_client_is_listed_with_its_socket() {
    let main = || drop(TcpListener::bind("0.0.0.0:81").unwrap().accept());
    let parts = [
        "stalled",
        "client \"client\" is waiting for a connection on port 81",
    ];
    assert_fails(as_client(Process::new(main)), &parts);
}

#[test]
fn invalid_file_or_argument_is_reported_at_the_start() {
    let file = Process::new(|| ()).file("a", "").file("a/b", "");
    let parts = ["cannot create \"a/b\""];
    assert_fails(as_server(file), &parts);
    let argument = Process::new(|| ()).args(["a\0b"]);
    assert_fails(as_server(argument), &["nul byte"]);
}
