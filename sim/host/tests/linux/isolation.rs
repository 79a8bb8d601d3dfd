//! A process cannot access the real network or disk, and does not outlive its test.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Instant;

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::{Pid, getpgid};
use steadfast_host::{Process, ProcessHosts as _};

use super::{Checked, MILLISECOND, SECOND, assert_fails, of_test_file, test, this_test_again};

/// The environment variable that is set in the child execution of a test, which is then killed.
const VICTIM: &str = "STEADFAST_HOST_VICTIM";

/// The flags that wait for a process to stop or exit without consuming its status.
const PEEK_AT_EXIT: WaitPidFlag = WaitPidFlag::WEXITED.union(WaitPidFlag::WNOWAIT);

#[test]
fn real_sockets_and_files_are_out_of_reach() {
    fn main() -> Checked {
        let [_, tcp, udp, directory] = &std::env::args().collect::<Vec<_>>()[..] else {
            return Err("three arguments are needed".into());
        };
        let refused = TcpStream::connect(tcp).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        UdpSocket::bind("127.0.0.1:0")?.send_to(b"x", udp)?;
        let directory = Path::new(directory);
        assert!(!directory.join("real").exists());
        fs::create_dir_all(directory)?;
        fs::write(directory.join("real"), "overwritten")?;
        Ok(fs::write(directory.join("new"), "")?)
    }
    // The test is executed again for its simulation, so that execution must do the checking.
    let checked = steadfast_sim::__private::isolation::relay(|_| {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let directory = tempfile::tempdir().unwrap();
        let real = directory.path().join("real");
        fs::write(&real, "intact").unwrap();
        let addresses =
            [tcp.local_addr(), udp.local_addr()].map(|address| address.unwrap().to_string());
        let process = Process::new(main).args(addresses).args([directory.path()]);
        test().process_client("client", process).run_programs();

        tcp.set_nonblocking(true).unwrap();
        udp.set_nonblocking(true).unwrap();
        assert_eq!(tcp.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
        let nothing = udp.recv(&mut [0]).unwrap_err();
        assert_eq!(nothing.kind(), ErrorKind::WouldBlock);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        assert_eq!(fs::read_to_string(real).unwrap(), "intact");
    });
    checked.unwrap();
}

/// Returns a field of `/proc/PID/status`, or `None` if the process is gone.
fn status(process: i32, name: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.map(|value| value.trim().to_owned())
}

/// Returns `true` if `process` is a victim host that has started a second thread.
fn is_running_host(process: i32) -> bool {
    fs::read(format!("/proc/{process}/cmdline")).is_ok_and(|line| line == b"victim\0")
        && status(process, "Threads").is_some_and(|threads| threads != "1")
}

/// Returns `true` if `process` is gone or is a zombie.
fn is_dead(process: i32) -> bool {
    status(process, "State").is_none_or(|state| state.starts_with('Z'))
}

/// Returns the chain of parents from `process` to `ancestor`, inclusive, or `None` if `process`
/// does not descend from `ancestor`.
fn ancestry(mut process: i32, ancestor: i32) -> Option<Vec<i32>> {
    let mut chain = vec![process];
    while process != ancestor {
        process = status(process, "PPid")?.parse().ok()?;
        chain.push(process);
    }
    Some(chain)
}

/// Returns the IDs of the processes or threads in a directory of `/proc`.
fn ids_in(directory: &str) -> impl Iterator<Item = i32> + use<> {
    let entries = fs::read_dir(directory).unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

fn is_in_ptrace_stop(thread: i32) -> bool {
    status(thread, "State").is_some_and(|state| state.starts_with('t'))
}

/// Sends a real signal to a process of a host, and waits until its main thread has withdrawn its
/// notification and stopped. The simulator still receives that stop.
fn interrupt(process: Pid) -> Checked {
    kill(process, Signal::SIGUSR1)?;
    if !is_in_ptrace_stop(process.as_raw()) {
        waitid(Id::Pid(process), PEEK_AT_EXIT)?;
    }
    Ok(())
}

/// Returns the ancestry of the running host that descends from `test`, starting with the host.
fn host_ancestry(test: i32) -> Option<Vec<i32>> {
    ids_in("/proc")
        .filter(|process| is_running_host(*process))
        .find_map(|host| ancestry(host, test))
}

/// Returns the running host that descends from `test`.
fn find_host(test: i32) -> Option<Pid> {
    host_ancestry(test)?.first().copied().map(Pid::from_raw)
}

/// Sleeps for a simulated second, and returns the running host of this simulation.
async fn host_after_a_second() -> Result<Pid, &'static str> {
    steadfast_tokio::time::sleep(SECOND).await;
    find_host(std::process::id() as i32).ok_or("no host")
}

fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = poll() {
            return value;
        }
        let is_in_time = start.elapsed() < 50 * SECOND;
        assert!(is_in_time, "timed out waiting for {what}");
        thread::sleep(10 * MILLISECOND);
    }
}

/// The process that a test kills.
#[derive(Clone, Copy)]
enum Target {
    Host,
    /// The process that runs the seed, which is the parent of the host.
    Seed,
    /// The test executable.
    Test,
}

impl Target {
    /// Returns the position of the target in the result of [`host_ancestry`].
    fn position(self, ancestry: &[i32]) -> usize {
        match self {
            Self::Host => 0,
            Self::Seed => 1,
            Self::Test => ancestry.len() - 1,
        }
    }
}

/// Runs a simulation that lasts until it is killed.
fn run_victim() {
    // The host may be killed while it creates a thread.
    let main = || {
        thread::spawn(thread::park);
        loop {
            thread::spawn(|| {}).join().unwrap();
        }
    };
    test()
        .duration(1_000_000 * SECOND)
        .process_host("victim", Process::new::<()>(main))
        .run_programs();
}

/// Executes the calling test again as the victim and kills `target`. Asserts that the descendants
/// of `target` die and that the victim fails.
fn assert_kill_propagates(target: Target) {
    if std::env::var_os(VICTIM).is_some() {
        run_victim();
        return;
    }
    let mut command = this_test_again();
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut victim = command.env(VICTIM, "1").spawn().unwrap();
    let victim_id = victim.id() as i32;
    let ancestry = wait_for("the host", || host_ancestry(victim_id));
    let position = target.position(&ancestry);
    kill(Pid::from_raw(ancestry[position]), Signal::SIGKILL).unwrap();
    let descendants = &ancestry[..position];
    wait_for("its descendants to die", || {
        descendants.iter().copied().all(is_dead).then_some(())
    });
    // A failed seed is run again, so its host must be killed again.
    let exit = wait_for("the test to end", || {
        if let Some(host) = find_host(victim_id) {
            // The host may have exited in the meantime.
            let _ = kill(host, Signal::SIGKILL);
        }
        victim.try_wait().unwrap()
    });
    assert!(!exit.success());
}

#[test]
fn killing_the_seed_kills_its_hosts() {
    assert_kill_propagates(Target::Seed);
}

#[test]
fn killing_the_test_kills_its_seeds_and_hosts() {
    assert_kill_propagates(Target::Test);
}

#[test]
fn killing_a_host_from_outside_fails_its_run() {
    assert_kill_propagates(Target::Host);
}

#[test]
fn killing_a_host_between_its_turns_fails_its_run() {
    let main = || {
        thread::spawn(|| Command::new("/bin/sleep").arg("1000").status());
        loop {
            thread::sleep(MILLISECOND);
        }
    };
    let killer = || async {
        let host = host_after_a_second().await?;
        // The pending stop of another process of the program must not hide the exit.
        let is_child = |id: &Pid| *id != host && getpgid(Some(*id)) == Ok(host);
        let child = ids_in("/proc").map(Pid::from_raw).find(is_child);
        interrupt(child.ok_or("no child")?)?;
        kill(host, Signal::SIGKILL)?;
        // The main thread stops to announce its exit before the simulator resumes it.
        waitid(Id::Pid(host), PEEK_AT_EXIT)?;
        steadfast_tokio::time::sleep(SECOND).await;
        Checked::Ok(())
    };
    let victim = || Process::new::<()>(main);
    for victim in [victim(), of_test_file(victim())] {
        let test = test()
            .process_host("victim", victim)
            .client("killer", killer);
        assert_fails(test, &["victim", "was killed from outside the simulation"]);
    }
}

/// The freezer of a cgroup needs the same interruptible wait as this signal.
#[test]
fn real_signal_neither_repeats_nor_interrupts_a_notified_call() {
    let main = || {
        thread::spawn(thread::park);
        let start = Instant::now();
        thread::sleep(2 * SECOND);
        assert_eq!(start.elapsed().as_secs(), 2);
    };
    let sender = || async { interrupt(host_after_a_second().await?) };
    let test = test().process_client("victim", of_test_file(Process::new(main)));
    test.client("sender", sender).run_programs();
}

/// Each pending notification would slow down the calls of the busy thread.
#[test]
fn idle_threads_of_a_busy_program_move_into_ptrace_stops() {
    const IDLE: usize = 16;
    let main = || {
        for _ in 0..IDLE {
            thread::spawn(thread::park);
        }
        thread::sleep(100 * MILLISECOND);
        // These calls exceed the parking interval.
        for _ in 0..5_000 {
            std::hint::black_box(Pid::this());
        }
        thread::sleep(2 * SECOND);
    };
    let counter = || async {
        let host = host_after_a_second().await?;
        let idle = ids_in(&format!("/proc/{host}/task")).filter(|id| *id != host.as_raw());
        assert_eq!(idle.filter(|id| is_in_ptrace_stop(*id)).count(), IDLE);
        Checked::Ok(())
    };
    let test = test().process_client("victim", of_test_file(Process::new(main)));
    test.client("counter", counter).run_programs();
}
