//! The start, faults and shutdown of a process.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use nix::sys::timerfd::{self, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::time::{ClockId, ClockNanosleepFlags, clock_gettime, clock_nanosleep};
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::Test;
use steadfast_sim::fault::Fault;
use tokio::signal::unix::{SignalKind, signal};

use super::{
    CRASH, Checked, SECOND, as_client, as_server, assert_contains, assert_fails, server_log, test,
};

/// Returns a test of the host `server` and the client `client`.
fn pair(server: fn() -> Checked, client: fn() -> Checked) -> Test {
    as_server(Process::new(server)).process_client("client", Process::new(client))
}

#[test]
fn process_has_exactly_its_arguments_variables_and_files() {
    fn main() -> Checked {
        let arguments = Vec::from_iter(std::env::args());
        assert_eq!(arguments, ["client", "--port", "80"]);
        let variables = Vec::from_iter(std::env::vars());
        assert_eq!(variables, [("MODE".into(), "fast".into())]);
        assert_eq!(nix::unistd::gethostname()?, "client");
        assert_eq!(thread::available_parallelism()?.get(), 2);
        std::env::set_current_dir("/etc/shop")?;
        assert_eq!(fs::read_to_string("shop.toml")?, "port = 80");
        assert_eq!(std::env::current_dir()?.to_str(), Some("/etc/shop"));
        assert_eq!(fs::read_dir("/data")?.count(), 0);
        Ok(())
    }
    let process = Process::new(main)
        .args(["--port", "80"])
        .env("MODE", "fast")
        .file("/etc/shop/shop.toml", "port = 80")
        .directory("data");
    as_client(process).run_programs();
}

#[test]
fn crash_resets_statics_and_locks_and_keeps_only_synced_data() {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            println!("a destructor ran");
        }
    }
    fn main() -> Checked {
        let _guard = Guard;
        let has_run = HAS_RUN.swap(true, Ordering::Relaxed);
        let text = fs::read_to_string("log")?;
        let has_other = fs::exists("other")?;
        println!("static {has_run}, log {text:?}, other {has_other}");
        let mut log = File::options().append(true).open("log")?;
        log.try_lock()?;
        log.write_all(b" synced")?;
        log.sync_data()?;
        log.write_all(b" unsynced")?;
        File::create("other")?.sync_all()?;
        loop {
            thread::park();
        }
    }
    let process = Process::new(main).file("log", "given");
    let kept = server_log(CRASH, process.clone());
    let parts = ["[server] static false, log \"given synced\", other false"];
    assert_contains(&kept, &parts);
    assert!(!kept.contains("destructor"), "{kept}");
    let wiped = server_log(Fault::Crash { wipe_disk: true }, process);
    assert_eq!(wiped.matches("log \"given\"").count(), 2, "{wiped}");
}

#[test]
fn clock_faults_and_pauses_reach_the_standard_clocks() {
    fn main() {
        let wall = SystemTime::now();
        let monotonic = Instant::now();
        thread::sleep(Duration::from_millis(1_500));
        let wall = wall.elapsed().unwrap().as_secs_f64();
        let monotonic = monotonic.elapsed().as_secs_f64();
        println!("wall {wall:.1}, monotonic {monotonic:.1}");
    }
    let offset = Fault::ClockOffset { offset_ms: 60_000 };
    let drift = Fault::ClockDrift { rate_ppm: 250_000 };
    let cases = [
        (offset, "+1.50", "wall 61.5, monotonic 1.5"),
        (drift, "+1.40", "wall 1.5, monotonic 1.5"),
        (Fault::Pause, "+2.00", "wall 2.0, monotonic 2.0"),
    ];
    for (fault, time, readings) in cases {
        let log = server_log(fault, Process::new(main));
        let is_expected = |line: &str| line.contains(time) && line.contains(readings);
        assert!(log.lines().any(is_expected), "{log}");
    }
}

#[test]
fn deadlines_of_the_wall_clock_follow_its_jumps() {
    fn main() -> Checked {
        let start = Instant::now();
        let deadline = clock_gettime(CLOCK_REALTIME)? + (30 * SECOND).into();
        let timer = TimerFd::new(timerfd::ClockId::CLOCK_REALTIME, TimerFlags::empty())?;
        let expiration = Expiration::OneShot(deadline);
        timer.set(expiration, TimerSetTimeFlags::TFD_TIMER_ABSTIME)?;
        let waiter = thread::spawn(move || timer.wait());
        let absolute = ClockNanosleepFlags::TIMER_ABSTIME;
        clock_nanosleep(CLOCK_REALTIME, absolute, &deadline)?;
        waiter.join().unwrap()?;
        println!("woke after {}s", start.elapsed().as_secs());
        Ok(())
    }
    const CLOCK_REALTIME: ClockId = ClockId::CLOCK_REALTIME;
    let jump = Fault::ClockOffset { offset_ms: 60_000 };
    assert_contains(&server_log(jump, Process::new(main)), &["woke after 1s"]);
}

#[test]
fn sigterm_ends_the_run_gracefully_and_must_be_obeyed() {
    #[tokio::main]
    async fn main() -> Checked {
        signal(SignalKind::terminate())?.recv().await;
        if std::env::args().len() > 1 {
            std::future::pending::<()>().await;
        }
        print!("\x1b[32mshutting\tdown\x1b[0m");
        Ok(())
    }
    let log = as_server(Process::new(main)).event_log(0);
    assert_contains(&log, &["[server] shutting down\n", "server has ended"]);
    let stubborn = Process::new(main).args(["--stubborn"]);
    assert_fails(as_server(stubborn), &["stop"]);
}

#[test]
fn failed_process_is_restarted_by_the_policy_with_its_files() {
    fn main() -> Checked {
        if !fs::exists("started")? {
            File::create("started")?;
            std::process::exit(3);
        }
        Ok(())
    }
    let test = as_server(Process::new(main)).restart_on_failure(1, SECOND);
    let log = test.event_log(0);
    let parts = [
        "server has ended with an error: exit code 3",
        "server has ended\n",
    ];
    assert_contains(&log, &parts);
}

#[test]
fn names_resolve_to_hosts_that_exchange_datagrams() {
    fn server() -> Checked {
        let socket = UdpSocket::bind("[::]:7")?;
        let mut buffer = [0; 8];
        let (len, from) = socket.recv_from(&mut buffer)?;
        assert_eq!(from.ip().to_string(), "::ffff:10.255.0.1");
        socket.send_to(&buffer[..len], from)?;
        Ok(())
    }
    fn client() -> Checked {
        assert!("nowhere.invalid:7".to_socket_addrs().is_err());
        assert!("client:7".to_socket_addrs()?.eq(["10.255.0.1:7".parse()?]));
        let refused = UdpSocket::bind("127.0.0.1:0")?.send_to(b"x", "server:7");
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::InvalidInput);
        let socket = UdpSocket::bind("0.0.0.0:0")?;
        thread::sleep(SECOND);
        socket.send_to(b"echo", "server:7")?;
        assert_eq!(socket.recv_from(&mut [0; 8])?, (4, "10.0.0.1:7".parse()?));
        Ok(())
    }
    pair(server, client).run_programs();
}

#[test]
fn clients_share_a_disk_and_an_exit_releases_their_locks() {
    fn holder() -> Checked {
        let file = File::create("lock")?;
        file.lock()?;
        thread::sleep(2 * SECOND);
        std::process::exit(0)
    }
    fn waiter() -> Checked {
        thread::sleep(SECOND);
        let file = File::open("lock")?;
        assert!(file.try_lock().is_err());
        Ok(file.lock()?)
    }
    let test = test().process_client("holder", Process::new(holder));
    test.process_client("waiter", Process::new(waiter))
        .run_programs();
}

/// The simulated network cuts reads short, which tokio takes for an empty socket.
#[test]
fn rest_of_a_short_read_wakes_tokio_again() {
    #[tokio::main(flavor = "current_thread")]
    async fn server() -> Checked {
        let listener = tokio::net::TcpListener::bind("0.0.0.0:7").await?;
        let (mut reader, mut writer) = listener.accept().await?.0.into_split();
        tokio::io::copy(&mut reader, &mut writer).await?;
        Ok(())
    }
    fn client() -> Checked {
        thread::sleep(SECOND);
        let mut stream = TcpStream::connect("server:7")?;
        for _ in 0..20 {
            stream.write_all(&[0; 100])?;
            stream.read_exact(&mut [0; 100])?;
        }
        Ok(())
    }
    pair(server, client).seeds(0..8).run_programs();
}
