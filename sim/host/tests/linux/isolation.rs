//! A process reaches nothing real, and does not outlive its test.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Instant;

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use steadfast_host::{Process, ProcessHosts as _};

use super::{Checked, MILLISECOND, SECOND, assert_fails, test};

/// Makes a test run the endless simulation that it kills.
const VICTIM: &str = "STEADFAST_HOST_VICTIM";

#[test]
fn real_sockets_and_files_are_out_of_reach() {
    fn main() -> Checked {
        let [_, tcp, udp, directory] = &std::env::args().collect::<Vec<_>>()[..] else {
            return Err("three arguments are needed".into());
        };
        assert_eq!(
            TcpStream::connect(tcp).unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
        UdpSocket::bind("127.0.0.1:0")?.send_to(b"x", udp)?;
        let directory = Path::new(directory);
        assert!(!directory.join("real").exists());
        fs::create_dir_all(directory)?;
        fs::write(directory.join("real"), "overwritten")?;
        Ok(fs::write(directory.join("new"), "")?)
    }
    // The test is executed again for its simulation, so that execution must do the checking.
    let checked = steadfast_sim::isolation::relay(|_| {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("real"), "intact").unwrap();
        let addresses =
            [tcp.local_addr(), udp.local_addr()].map(|address| address.unwrap().to_string());
        let process = Process::new(main).args(addresses).args([directory.path()]);
        test().process_client("client", process).run_programs();

        tcp.set_nonblocking(true)
            .and(udp.set_nonblocking(true))
            .unwrap();
        assert_eq!(tcp.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
        assert_eq!(
            udp.recv(&mut [0]).unwrap_err().kind(),
            ErrorKind::WouldBlock
        );
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        assert_eq!(
            fs::read_to_string(directory.path().join("real")).unwrap(),
            "intact"
        );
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

/// Returns the host below `test` and its ancestors up to `test`, once it has several threads.
fn family(test: i32) -> Option<Vec<i32>> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let mut hosts = processes.filter(|process| {
        fs::read(format!("/proc/{process}/cmdline")).is_ok_and(|line| line == b"victim\0")
            && status(*process, "Threads").is_some_and(|threads| threads != "1")
    });
    hosts.find_map(|host| {
        let parent = |process: &i32| status(*process, "PPid")?.parse().ok();
        let ancestors: Vec<i32> = std::iter::successors(Some(host), parent).collect();
        Some(ancestors[..=ancestors.iter().position(|ancestor| *ancestor == test)?].to_vec())
    })
}

fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(
            start.elapsed() < 50 * SECOND,
            "timed out waiting for {what}"
        );
        thread::sleep(10 * MILLISECOND);
    }
}

/// Executes the calling test again as the victim, and kills one ancestor of its host.
fn kill_ancestor(choose: fn(&[i32]) -> usize) {
    if std::env::var_os(VICTIM).is_some() {
        // The host may be killed while it creates a thread.
        let main = || {
            thread::spawn(thread::park);
            loop {
                thread::spawn(|| {}).join().unwrap();
            }
        };
        let test = test().duration(1_000_000 * SECOND);
        return test
            .process_host("victim", Process::new::<()>(main))
            .run_programs();
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args([thread::current().name().unwrap(), "--exact"])
        .env(VICTIM, "1");
    let mut victim = command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let family = wait_for("the host", || family(victim.id() as i32));
    let killed = choose(&family);
    kill(Pid::from_raw(family[killed]), Signal::SIGKILL).unwrap();
    let is_dead =
        |process: &i32| status(*process, "State").is_none_or(|state| state.starts_with('Z'));
    wait_for("its descendants to die", || {
        family[..killed].iter().all(is_dead).then_some(())
    });
    // A failed seed is run again, so its host must be killed again.
    let exit = wait_for("the test to end", || {
        if let Some(family) = self::family(victim.id() as i32) {
            kill(Pid::from_raw(family[0]), Signal::SIGKILL).unwrap_or_default();
        }
        victim.try_wait().unwrap()
    });
    assert!(!exit.success());
}

#[test]
fn killing_the_seed_kills_its_hosts() {
    kill_ancestor(|_| 1);
}

#[test]
fn killing_the_test_kills_its_seeds_and_hosts() {
    kill_ancestor(|family| family.len() - 1);
}

#[test]
fn killing_a_host_from_outside_fails_its_run() {
    kill_ancestor(|_| 0);
}

#[test]
fn killing_a_host_between_its_turns_fails_its_run() {
    let main = || {
        thread::spawn(thread::park);
        loop {
            thread::sleep(MILLISECOND);
        }
    };
    let killer = || async {
        steadfast_tokio::time::sleep(SECOND).await;
        let host = Pid::from_raw(family(std::process::id() as i32).ok_or("no host")?[0]);
        kill(host, Signal::SIGKILL)?;
        // The main thread stops to announce its exit before the simulator resumes it.
        waitid(Id::Pid(host), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT)?;
        steadfast_tokio::time::sleep(SECOND).await;
        Checked::Ok(())
    };
    let test = test()
        .process_host("victim", Process::new::<()>(main))
        .client("killer", killer);
    assert_fails(test, &["victim", "was killed from outside the simulation"]);
}
