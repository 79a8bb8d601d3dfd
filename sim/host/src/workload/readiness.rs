//! Starts the hosts in the order of their dependencies, and waits until they are ready.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::sockets::{TcpStream, lookup};
use steadfast_sim::{__host, SimRuntime};

use super::progress::{Progress, Violation, incarnation};
use crate::{Process, invariants, platform};

/// The name under which a readiness command runs.
pub(super) const PROBE: &str = "ready";

/// The timeout of one attempt.
const PROBE_TIME_MAX: Duration = Duration::from_secs(10);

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
}

/// Lets each host start once its dependencies are ready, and waits until all are. `when` completes
/// the error after a timeout.
pub(super) async fn await_hosts(
    runtime: &SimRuntime,
    hosts: &[Startup],
    timeout: Duration,
    when: &str,
) -> Result<(), Violation> {
    let world = __host::world(runtime);
    let start = world.time();
    // The incarnation in which each host was found ready.
    let mut ready = BTreeMap::<&str, u32>::new();
    loop {
        ready.retain(|name, known| incarnation(runtime, name) == Some(*known));
        if ready.len() == hosts.len() {
            return Ok(());
        }
        let is_last_round = world.time() - start >= timeout;
        for host in hosts {
            let is_blocked = host.after.iter().any(|name| !ready.contains_key(name));
            if is_blocked || ready.contains_key(host.name) {
                continue;
            }
            Progress::with(runtime, |progress| progress.released.insert(host.name));
            let attempt = world.within(PROBE_TIME_MAX, probe(runtime, host)).await;
            let timed_out = || Err(format!("an attempt timed out after {PROBE_TIME_MAX:?}"));
            match attempt.unwrap_or_else(timed_out) {
                Ok(incarnation) => {
                    ready.insert(host.name, incarnation);
                    runtime.note(format!("{} is ready", host.name));
                }
                Err(reason) if is_last_round => {
                    let name = host.name;
                    return Err(Violation {
                        invariant: invariants::HOST_READY,
                        detail: format!(
                            "{name} was not ready {timeout:?} after {when}\n{reason}\n\
                             if it is only slow, raise `timeout`"
                        ),
                    });
                }
                Err(_) => {}
            }
        }
        let pause = (world.time() - start) / 4;
        world.sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

/// Returns the incarnation of a host that is ready, or the reason why it is not.
async fn probe(runtime: &SimRuntime, host: &Startup) -> Result<u32, String> {
    let running = incarnation(runtime, host.name).ok_or("it is not running")?;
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
    let address = addresses.first().ok_or(io::ErrorKind::NotFound)?;
    let stream = TcpStream::connect(runtime, None, SocketAddr::new(*address, port))?;
    poll_fn(|context| stream.poll_connected(context)).await
}
