//! HTTP round trips per CPU second between two process hosts, and over real loopback.
//!
//! Both variants run the same two programs, each a single-threaded tokio runtime in its own
//! process. The CPU time includes every process, and the kernel's share.

#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
fn main() {}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn main() {
    linux::main();
}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod linux {
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike as _;
    use nix::unistd::Pid;
    use steadfast_host::{Process, ProcessHosts as _};
    use steadfast_sim::TestError;

    const ROUND_TRIPS: u32 = 10_000;
    const REPETITIONS: usize = 5;

    fn address() -> String {
        std::env::args().nth(2).expect("the address is an argument")
    }

    #[tokio::main(flavor = "current_thread")]
    async fn server() -> Result<(), TestError> {
        let app = axum::Router::new().route("/", axum::routing::get(async || "hello"));
        let listener = tokio::net::TcpListener::bind(address()).await?;
        println!("{}", listener.local_addr()?);
        Ok(axum::serve(listener, app).await?)
    }

    #[tokio::main(flavor = "current_thread")]
    async fn client() -> Result<(), TestError> {
        let client = reqwest::Client::builder().no_proxy().build()?;
        let url = format!("http://{}/", address());
        tokio::time::sleep(Duration::from_millis(10)).await;
        for _ in 0..ROUND_TRIPS {
            assert_eq!(client.get(&url).send().await?.text().await?, "hello");
        }
        Ok(())
    }

    fn simulated() -> Result<(), TestError> {
        steadfast_sim::test("round_trips")
            .no_faults()
            .seeds(0..1)
            .duration(Duration::from_secs(3_600))
            .process_host(
                "server",
                Process::new(server).args(["server", "0.0.0.0:80"]),
            )
            .process_client("client", Process::new(client).args(["client", "server:80"]))
            .run_programs();
        Ok(())
    }

    fn real() -> Result<(), TestError> {
        let this = std::env::current_exe()?;
        let mut server = Command::new(&this);
        let mut server = server
            .args(["server", "127.0.0.1:0"])
            .stdout(Stdio::piped())
            .spawn()?;
        let mut address = String::new();
        BufReader::new(server.stdout.take().expect("it is piped")).read_line(&mut address)?;
        let status = Command::new(&this)
            .args(["client", address.trim()])
            .status();
        server.kill()?;
        server.wait()?;
        assert!(status?.success());
        Ok(())
    }

    /// Runs over loopback with both processes on one CPU, as process hosts are.
    fn real_on_one_cpu() -> Result<(), TestError> {
        let this = Pid::from_raw(0);
        let mut one = CpuSet::new();
        let all = sched_getaffinity(this)?;
        one.set(sched_getcpu()?)?;
        sched_setaffinity(this, &one)?;
        real()?;
        Ok(sched_setaffinity(this, &all)?)
    }

    /// Returns the round trips per CPU second of the processes that `run` starts.
    fn rate(run: fn() -> Result<(), TestError>) -> i64 {
        let micros = || {
            let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("the argument is valid");
            (usage.user_time() + usage.system_time()).num_microseconds()
        };
        let before = micros();
        run().expect("the requests succeed");
        i64::from(ROUND_TRIPS) * 1_000_000 / (micros() - before)
    }

    pub(super) fn main() {
        match std::env::args().nth(1).as_deref() {
            Some("server") => return server().expect("the server runs"),
            Some("client") => return client().expect("the requests succeed"),
            _ => {}
        }
        let rounds = [(); REPETITIONS].map(|()| [simulated, real, real_on_one_cpu].map(rate));
        for (index, name) in ["process hosts", "loopback", "loopback, one CPU"]
            .iter()
            .enumerate()
        {
            let mut rates = rounds.map(|round| round[index]);
            rates.sort_unstable();
            println!(
                "{name}: {} round trips per CPU second, of {rates:?}",
                rates[REPETITIONS / 2]
            );
        }
    }
}
