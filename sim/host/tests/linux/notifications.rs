//! The calls of a test file's programs arrive as seccomp notifications, with the same effects.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;
use std::{fs, hint, thread};

use nix::libc;
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::__private::isolation::relay;

use super::calls::raw::{forbid, forbid_with, hidden_inputs};
use super::spinning::measure_own_speed;
use super::{
    Checked, MILLISECOND, SECOND, as_client, has_random_addresses, of_test_file, seeds, test,
};

/// Alternates between notifications and each kind of ptrace stop.
fn mixed_stops() {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    thread::spawn(|| {
        measure_own_speed();
        // The shell's handler interrupts its wait.
        let script = "trap 'echo caught' USR1; (sleep 0.1; kill -USR1 $$; sleep 1) & wait";
        let shell = std::process::Command::new("/bin/sh")
            .args(["-c", script])
            .status();
        assert_eq!(shell.unwrap().code(), Some(128 + libc::SIGUSR1));
        IS_DONE.store(true, SeqCst);
    });
    while !IS_DONE.load(SeqCst) {
        hint::spin_loop();
    }
    println!("finished at {:?}, {:?}", Instant::now(), hidden_inputs());
}

#[test]
fn trace_equals_that_of_ptrace_stops() {
    if has_random_addresses() {
        return;
    }
    let with = |process| as_client(process).seeds(seeds(2));
    let digests = |process| {
        with(process).digests(|world| async move {
            world.sleep(5 * SECOND).await;
            Ok(())
        })
    };
    let process = || Process::new(mixed_stops);
    // Two runs that fail in the same way would also have equal digests.
    with(of_test_file(process())).run_programs();
    assert_eq!(digests(of_test_file(process())), digests(process()));
}

/// Runs a process, and checks the number of listeners that the simulator has meanwhile.
fn assert_listeners(process: Process, expected: usize) {
    let count = move || async move {
        steadfast_tokio::time::sleep(100 * MILLISECOND).await;
        let descriptors = fs::read_dir("/proc/self/fd")?.flatten();
        let files = descriptors.flat_map(|entry| entry.path().read_link());
        let listeners = files.filter(|file| file.as_os_str() == "anon_inode:seccomp notify");
        assert_eq!(listeners.count(), expected);
        Checked::Ok(())
    };
    let test = test().process_client("sleeper", process);
    test.client("counter", count).run_programs();
}

/// Returns whether the kernel is recent enough, and no container restricts the system calls.
fn can_certainly_listen() -> bool {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let version = release
        .split('.')
        .map_while(|part| part.parse::<u32>().ok());
    let status = fs::read_to_string("/proc/self/status").unwrap();
    version.ge([5, 6]) && status.contains("Seccomp:\t0")
}

#[test]
fn only_a_test_file_listens_and_only_where_that_is_permitted() {
    let sleeper = || Process::new(|| thread::sleep(SECOND));
    let checked = relay(|_| {
        assert_listeners(sleeper(), 0);
        if can_certainly_listen() {
            assert_listeners(of_test_file(sleeper()), 1);
        }
        forbid(libc::SYS_pidfd_getfd);
        assert_listeners(of_test_file(sleeper()), 0);
    });
    checked.unwrap();
}

#[test]
fn calls_that_a_container_refuses_do_not_change_the_trace() {
    if has_random_addresses() {
        return;
    }
    let digests = || {
        let main = || {
            let printer = thread::spawn(|| println!("{:?}", Instant::now()));
            printer.join().unwrap();
        };
        let test = as_client(Process::new(main)).seeds(seeds(2));
        test.digests(|world| async move {
            world.sleep(SECOND).await;
            Ok(())
        })
    };
    let checked = relay(|_| {
        let outside = digests();
        forbid_with(libc::SYS_clone3, libc::ENOSYS);
        assert_eq!(digests(), outside);
    });
    checked.unwrap();
}
