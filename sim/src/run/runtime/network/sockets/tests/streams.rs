//! Tests of streams between simulated nodes, including under faults.

use std::future::poll_fn;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::process::Context;
use steadfast::runtime::{Clock, Identity, NodeId};

use crate::Simulated as _;
use crate::fault::{Delay, Episode, Fault, Target};
use crate::plan::Plan;
use crate::record::{Outcome, Run};
use crate::run::runtime::SimRuntime;
use crate::run::script::script;
use crate::sockets::{TcpListener, TcpStream, address, lookup};
use crate::trace::Record;
use crate::trace::fixture::{CRASH, note, on_node};

const SECOND: Duration = Duration::from_secs(1);
const PORT: u16 = 80;

fn at(node: u32) -> SocketAddr {
    SocketAddr::new(address(NodeId(node)), PORT)
}

async fn connect(to: SocketAddr) -> std::io::Result<TcpStream> {
    let runtime = SimRuntime::current().expect("it runs on a node");
    let stream = TcpStream::connect(&runtime, None, to)?;
    poll_fn(|context| stream.poll_connected(context)).await?;
    Ok(stream)
}

async fn accept(listener: &TcpListener) -> TcpStream {
    let accepted = poll_fn(|context| listener.poll_accept(context)).await;
    accepted.unwrap().0
}

async fn error_of(to: SocketAddr) -> Option<ErrorKind> {
    connect(to).await.err().map(|error| error.kind())
}

async fn read(stream: &TcpStream) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let max = 1 << 20;
    poll_fn(|context| stream.poll_read(context, max, |part| bytes.extend(part))).await?;
    Ok(bytes)
}

async fn read_exact(stream: &TcpStream, len: usize) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while bytes.len() < len {
        let part = read(stream).await?;
        if part.is_empty() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        bytes.extend(part);
    }
    Ok(bytes)
}

async fn write(stream: &TcpStream, mut bytes: &[u8]) -> std::io::Result<()> {
    while !bytes.is_empty() {
        let len = poll_fn(|context| stream.poll_write(context, &[bytes])).await?;
        bytes = &bytes[len..];
    }
    Ok(())
}

/// Echoes each connection's data, one connection at a time.
async fn echo(context: Context) {
    let runtime = context.simulator();
    let listener = TcpListener::bind(runtime, at(runtime.node().0), 16).unwrap();
    loop {
        let stream = accept(&listener).await;
        while let Ok(bytes) = read(&stream).await
            && !bytes.is_empty()
        {
            if write(&stream, &bytes).await.is_err() {
                break;
            }
        }
    }
}

fn plan(nodes: u32) -> Plan {
    let mut plan = Plan::new("script", 3, nodes);
    plan.limits.safety = 10 * SECOND;
    plan
}

/// Returns a plan with one fault on one node.
fn plan_with(nodes: u32, fault: Fault, node: u32, time: Range<Duration>) -> Plan {
    let mut plan = plan(nodes);
    plan.episodes = vec![on_node(fault, node, time)];
    plan
}

/// Sends a request to node 1 every 100 ms; returns the response times and the final error.
fn responses(plan: &Plan) -> (Vec<Duration>, Option<ErrorKind>, Run) {
    #[derive(Default)]
    struct Responses {
        times: Vec<Duration>,
        error: Option<ErrorKind>,
    }

    let seen: Arc<Mutex<Responses>> = Arc::default();
    let responses = seen.clone();
    let scenario = script().process(echo).drive(move |world| {
        let responses = responses.clone();
        async move {
            world.sleep(SECOND / 10).await;
            let stream = connect(at(1)).await?;
            for _ in 0..50 {
                let round_trip = async {
                    write(&stream, b"hello").await?;
                    read_exact(&stream, 5).await
                };
                match round_trip.await {
                    Ok(bytes) => assert_eq!(bytes, b"hello"),
                    Err(error) => {
                        responses.lock().unwrap().error = Some(error.kind());
                        break;
                    }
                }
                responses.lock().unwrap().times.push(world.time());
                world.sleep(SECOND / 10).await;
            }
            Ok(())
        }
    });
    let run = scenario.run(plan);
    let Responses { times, error } = std::mem::take(&mut *seen.lock().unwrap());
    (times, error, run)
}

#[test]
fn connection_lifecycle_is_recorded_in_the_trace() {
    let (times, error, run) = responses(&plan(1));
    assert_eq!(run.report.outcome, Outcome::Passed);
    assert_eq!((times.len(), error), (50, None));
    assert!(times.windows(2).all(|pair| pair[1] - pair[0] < SECOND / 8));
    let line = |record: &Record| Some(format!("{:?} {}", record.node, record.note()?));
    let notes = Vec::from_iter(run.trace.iter().filter_map(line));
    let expected = [
        "None tcp workload:32768 to n1:80 connected, task workload",
        "Some(NodeId(1)) tcp n1:80 to workload:32768 accepted, task main",
        "None tcp workload:32768 to n1:80 closed after 250 bytes sent and 250 received, task \
         workload",
        "Some(NodeId(1)) tcp n1:80 to workload:32768 closed after 250 bytes sent and 250 \
         received, task main",
    ];
    assert_eq!(notes, expected);
    let (_, _, repeated) = responses(&plan(1));
    assert_eq!(run.report.digest, repeated.report.digest);
}

#[test]
fn stream_stalls_during_a_cut_and_then_resumes() {
    let plan = plan_with(2, Fault::Cut { in_flight: true }, 1, SECOND..4 * SECOND);
    let (times, error, run) = responses(&plan);
    assert_eq!((times.len(), error), (50, None));
    assert!(run.report.episodes[0].effective);
    let is_cut = |time: &&Duration| (SECOND + SECOND / 100..4 * SECOND).contains(*time);
    assert_eq!(times.iter().find(is_cut), None);
    let next = times.iter().find(|time| **time >= 4 * SECOND);
    assert!(next.is_some_and(|time| *time < 8 * SECOND), "{next:?}");
}

#[test]
fn loss_duplication_and_reordering_only_delay_a_stream() {
    let mut plan = plan(1);
    let delay = Delay::Uniform {
        min: Duration::ZERO,
        max: SECOND / 20,
    };
    let window = SECOND / 20;
    for fault in [
        Fault::Drop { probability: 0.1 },
        Fault::Duplicate { probability: 0.3 },
        Fault::Reorder {
            probability: 0.3,
            window,
        },
        Fault::Delay(delay),
    ] {
        let episode = Episode::during(fault, Target::All, Duration::ZERO..9 * SECOND);
        plan.episodes.push(episode);
    }
    let (times, error, run) = responses(&plan);
    assert!(times.len() > 20, "{}", times.len());
    assert_eq!(error, None);
    assert!(run.report.episodes.iter().all(|episode| episode.effective));
}

#[test]
fn crash_ends_a_stream_and_a_pause_does_not() {
    let crashed = plan_with(1, CRASH, 1, SECOND..2 * SECOND);
    let (times, error, _) = responses(&crashed);
    // A killed program closes the stream, and a machine that has lost power resets it later.
    let endings = [
        ErrorKind::UnexpectedEof,
        ErrorKind::BrokenPipe,
        ErrorKind::ConnectionReset,
    ];
    assert!(endings.map(Some).contains(&error), "{error:?}");
    assert!(times.iter().all(|time| *time <= SECOND + SECOND / 100));

    let paused = plan_with(1, Fault::Pause, 1, SECOND..2 * SECOND);
    let (times, error, run) = responses(&paused);
    assert_eq!((times.len(), error), (50, None));
    assert!(run.report.episodes[0].effective);
    let gap = times.windows(2).map(|pair| pair[1] - pair[0]).max();
    assert!(gap > Some(SECOND * 9 / 10), "{gap:?}");
}

#[test]
fn closed_port_refuses_and_crashed_host_refuses_or_is_silent() {
    let mut plan = plan_with(2, CRASH, 2, SECOND / 2..SECOND * 11 / 2);
    let script = script().process(|context| async move {
        context.runtime().sleep(20 * SECOND).await;
    });
    let script = script.drive(|world| async move {
        for to in [at(1), "127.0.0.1:80".parse()?, "10.255.0.1:80".parse()?] {
            assert_eq!(error_of(to).await, Some(ErrorKind::ConnectionRefused));
        }
        assert_eq!(error_of(at(9)).await, Some(ErrorKind::NetworkUnreachable));
        world.sleep_until(SECOND).await;
        assert_eq!(error_of(at(2)).await, Some(ErrorKind::ConnectionRefused));
        // After a power failure, the host responds only once it has restarted.
        let is_silent = world.time() > 5 * SECOND;
        world.note(if is_silent { "silent" } else { "refusing" });
        Ok(())
    });
    let runs = Vec::from_iter((0..8).map(|seed| {
        plan.seed = seed;
        script.run_passing(&plan)
    }));
    for text in ["silent", "refusing"] {
        let mut records = runs.iter().flat_map(|run| &run.trace);
        assert!(records.any(|record| record.event == note(text)), "{text}");
    }
}

#[test]
fn workload_reaches_the_one_node_that_listens_on_a_loopback_port() {
    let everywhere: SocketAddr = "0.0.0.0:80".parse().unwrap();
    let server = move |context: Context| async move {
        let runtime = context.simulator();
        let port = if runtime.node() == NodeId(2) { 81 } else { 80 };
        let address = SocketAddr::new(everywhere.ip(), port);
        let listener = TcpListener::bind(runtime, address, 1).unwrap();
        let taken = TcpListener::bind(runtime, address, 1).err();
        assert_eq!(taken.map(|error| error.kind()), Some(ErrorKind::AddrInUse));
        loop {
            let stream = accept(&listener).await;
            let name = runtime.node().to_string();
            write(&stream, name.as_bytes()).await.unwrap();
        }
    };
    let script = script().process(server).drive(|world| async move {
        world.sleep(SECOND / 10).await;
        let stream = connect("127.0.0.1:81".parse()?).await?;
        assert_eq!(read_exact(&stream, 2).await?, b"n2");
        assert_eq!(read(&stream).await?, b"");
        let several = connect("127.0.0.1:80".parse()?).await.err();
        let text = several.map(|error| error.to_string()).unwrap_or_default();
        assert!(text.contains("n1 and n3 listen on this port"), "{text}");
        let runtime = SimRuntime::current().unwrap();
        assert_eq!(lookup(&runtime, "n3")?, [address(NodeId(3))]);
        assert!(lookup(&runtime, "n4").is_err());
        Ok(())
    });
    script.run_passing(&plan(3));
}

#[test]
fn idle_stream_with_keepalive_detects_every_crash() {
    let script = script().process(echo).drive(|world| async move {
        world.sleep(SECOND / 10).await;
        let stream = connect(at(1)).await?;
        stream.set_keepalive(true);
        let read = world.within(7_300 * SECOND, read_exact(&stream, 1)).await;
        assert!(read.is_some_and(|read| read.is_err()));
        Ok(())
    });
    for seed in 0..4 {
        let mut plan = Plan::new("script", seed, 1);
        plan.limits.safety = 7_400 * SECOND;
        plan.episodes = vec![Episode::during(CRASH, Target::All, SECOND..2 * SECOND)];
        script.run_passing(&plan);
    }
}
