//! Starts the hosts in the order of their dependencies, and waits until they are ready.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::__private::host;
use steadfast_sim::SimRuntime;
use steadfast_sim::sockets::{TcpStream, lookup};

use super::progress::{Progress, Violation, incarnation};
use crate::{Process, invariants, platform};

/// The name under which a readiness command runs.
pub(super) const PROBE: &str = "ready";

/// The timeout of one attempt.
pub(super) const PROBE_TIME_MAX: Duration = Duration::from_secs(10);

/// The bounds of the pause between attempts, which grows with the time waited.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The condition under which a running host is ready.
#[derive(Debug, Clone)]
pub(super) enum Ready {
    Started,
    Port(u16),
    Log(String),
    Command(Arc<Process>),
}

/// A host, as far as its start is concerned.
pub(super) struct Startup {
    pub(super) name: &'static str,
    pub(super) ready: Ready,
    pub(super) after: Vec<&'static str>,
    pub(super) start_at: Option<Duration>,
}

/// Lets each host start once its dependencies are ready, and waits until all are, or have exited as
/// expected. `when` completes the error after a timeout.
pub(super) async fn await_hosts(
    runtime: &SimRuntime,
    hosts: &[&Startup],
    timeout: Duration,
    when: &str,
) -> Result<(), Violation> {
    let world = host::world(runtime);
    let start = world.time();
    // The incarnation in which each host was found ready.
    let mut ready = BTreeMap::<&str, u32>::new();
    loop {
        ready.retain(|name, known| incarnation(runtime, name) == Some(*known));
        let is_awaited =
            |ready: &BTreeMap<_, _>, name| !ready.contains_key(name) && !has_exited(runtime, name);
        if !hosts.iter().any(|host| is_awaited(&ready, host.name)) {
            return Ok(());
        }
        let is_last_round = world.time() - start >= timeout;
        for host in hosts {
            let is_blocked = host.after.iter().any(|name| is_awaited(&ready, name));
            if is_blocked || !is_awaited(&ready, host.name) {
                continue;
            }
            Progress::with(runtime, |progress| progress.released.insert(host.name));
            match attempt(runtime, host).await {
                Ok(incarnation) => {
                    ready.insert(host.name, incarnation);
                }
                Err(reason) if is_last_round => {
                    return Err(not_ready(host, timeout, when, &reason));
                }
                Err(_) => {}
            }
        }
        pause(runtime, start).await;
    }
}

/// Waits until one host is ready, or has exited as expected. Faults can prevent that, so the timeout
/// counts only while there are none. Returns whether it has been ready.
pub(super) async fn await_host(
    runtime: &SimRuntime,
    host: &Startup,
    timeout: Duration,
    when: &str,
) -> Result<bool, Violation> {
    let world = host::world(runtime);
    let start = world.time();
    let mut deadline = None;
    while !has_exited(runtime, host.name) {
        if Progress::with(runtime, |progress| progress.have_faults_ended) {
            deadline.get_or_insert(world.time() + timeout);
        }
        let is_last_round = deadline.is_some_and(|deadline| world.time() >= deadline);
        match attempt(runtime, host).await {
            Ok(_) => return Ok(true),
            Err(reason) if is_last_round => return Err(not_ready(host, timeout, when, &reason)),
            Err(_) => pause(runtime, start).await,
        }
    }
    Ok(false)
}

fn has_exited(runtime: &SimRuntime, name: &str) -> bool {
    Progress::with(runtime, |progress| progress.exited.contains(name))
}

/// Waits between two attempts of a wait that began at `start`.
async fn pause(runtime: &SimRuntime, start: Duration) {
    let world = host::world(runtime);
    let pause = (world.time() - start) / 4;
    world.sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
}

fn not_ready(host: &Startup, timeout: Duration, when: &str, reason: &str) -> Violation {
    Violation {
        invariant: invariants::HOST_READY,
        detail: format!(
            "{} was not ready {timeout:?} after {when}\n{reason}\n\
             if it is only slow, raise `timeout`",
            host.name
        ),
    }
}

/// Probes a host once, with a timeout, and notes in the trace if it is ready.
async fn attempt(runtime: &SimRuntime, host: &Startup) -> Result<u32, String> {
    let world = host::world(runtime);
    let attempt = world.within(PROBE_TIME_MAX, probe(runtime, host)).await;
    let incarnation =
        attempt.ok_or_else(|| format!("an attempt timed out after {PROBE_TIME_MAX:?}"))??;
    runtime.note(format!("{} is ready", host.name));
    Ok(incarnation)
}

/// Returns the incarnation of a host that is ready, or the reason why it is not.
async fn probe(runtime: &SimRuntime, host: &Startup) -> Result<u32, String> {
    let is_released = Progress::with(runtime, |progress| progress.released.contains(host.name));
    let running = incarnation(runtime, host.name).filter(|_| is_released);
    let running = running.ok_or("it is not running")?;
    match &host.ready {
        Ready::Started => {}
        Ready::Port(port) => connect(runtime, host.name, *port).await.map_err(|error| {
            format!("cannot connect to its port {port}, which must be open on 0.0.0.0: {error}")
        })?,
        Ready::Log(text) => {
            let announced = |progress: &mut Progress| progress.announced.get(host.name).copied();
            if Progress::with(runtime, announced) != Some(running) {
                return Err(format!("it has not printed {text:?} since its start"));
            }
        }
        Ready::Command(process) => platform::run(PROBE, process.clone())
            .await
            .map_err(|error| format!("its readiness command failed: {error}"))?,
    }
    Ok(running)
}

async fn connect(runtime: &SimRuntime, host: &str, port: u16) -> io::Result<()> {
    let addresses = lookup(runtime, host)?;
    // The IPv4 address comes last.
    let address = addresses.last().ok_or(io::ErrorKind::NotFound)?;
    let stream = TcpStream::connect(runtime, None, SocketAddr::new(*address, port))?;
    poll_fn(|context| stream.poll_connected(context)).await
}
