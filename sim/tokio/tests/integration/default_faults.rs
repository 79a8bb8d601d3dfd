//! The bugs that the shapes of a swarm, its choice of links, and resets must expose.

use std::future::pending;
use std::io::{self, ErrorKind};
use std::time::Duration;

use steadfast_sim::fault::{Episode, Fault, FaultKind, Swarm, Target};
use steadfast_sim::{Test, Topology, test};
use tokio::fs::{self, File};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::hosts::assert_fails;
use crate::ownership::SECOND;
use crate::streams::kind;

fn quick(name: &'static str) -> Test {
    test(name)
        .no_faults()
        .seeds(0..20)
        .jobs(1)
        .duration(60 * SECOND)
}

async fn echo() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        while let Ok(byte) = stream.read_u8().await
            && stream.write_u8(byte).await.is_ok()
        {}
    }
}

/// Sends requests on one connection, each with the timeout `limit`.
async fn ping(limit: Duration) -> io::Result<()> {
    sleep(SECOND / 100).await;
    let mut stream = TcpStream::connect("echo:80").await?;
    for byte in 0..80 {
        stream.write_u8(byte).await?;
        timeout(limit, stream.read_u8()).await??;
        sleep(SECOND / 10).await;
    }
    Ok(())
}

#[test]
fn reset_breaks_an_idle_connection_at_both_ends() {
    let client = || async {
        sleep(SECOND / 100).await;
        let mut idle = TcpStream::connect("echo:80").await?;
        assert_eq!(kind(idle.read_u8().await), Some(ErrorKind::ConnectionReset));
        sleep(SECOND).await;
        // The server accepts this connection only after the first has ended.
        ping(SECOND).await
    };
    let test = quick("idle").host("echo", echo).client("client", client);
    test.inject(Fault::Reset, "echo", SECOND..2 * SECOND)
        .run_programs();
}

#[test]
fn swarm_resets_connections_only_on_request() {
    let with = |swarm| {
        quick("resets")
            .host("echo", echo)
            .client("client", || ping(50 * SECOND))
            .swarm(swarm)
    };
    let swarm = Swarm::of(FaultKind::MESSAGES);
    with(swarm.clone()).run_programs();
    let resets = swarm.extended(2.0, &[FaultKind::Reset]);
    assert_fails(with(resets), &["faults: 1 planned", "reset by a fault"]);
}

#[test]
fn message_fault_finds_the_link_of_a_client_among_idle_nodes() {
    let swarm = Swarm::of(&[FaultKind::Hold]).lengths(SECOND, SECOND);
    let test = quick("traffic").nodes(30).host("echo", echo).swarm(swarm);
    let is_on_link = |episode: &Episode| matches!(episode.target, Target::Link { .. });
    let test = test.plan(move |plan| plan.episodes.retain(is_on_link));
    let parts = ["hold on an active node->its receiver", "the clients"];
    assert_fails(test.client("client", || ping(SECOND / 2)), &parts);
}

#[test]
fn snapshot_of_a_seed_with_a_shape_keeps_its_random_mix() {
    let swarm = Swarm::of(&[FaultKind::Cut, FaultKind::Crash]);
    let mix = swarm.draw(3, &Topology::new(3));
    let test = quick("snapshot").swarm(swarm);
    test.trace(3, move |world| {
        assert_eq!(world.plan().episodes, mix);
        async { Ok(()) }
    });
}

/// Appends to a log, and then marks the record as durable with an empty directory.
async fn journal(ignores_errors: bool) -> io::Result<()> {
    let mut options = File::options();
    let mut log = options.create(true).append(true).open("/log").await?;
    let len = log.metadata().await?.len();
    let is_marked = fs::try_exists(format!("/{len}")).await?;
    assert!(!is_marked, "a durable record is lost");
    for record in len..100 {
        let result = async {
            log.write_u8(1).await?;
            log.flush().await?;
            log.sync_all().await
        }
        .await;
        if !ignores_errors {
            result?;
        }
        fs::create_dir(format!("/{record}")).await?;
        File::open("/").await?.sync_all().await?;
        sleep(SECOND / 10).await;
    }
    pending().await
}

#[test]
fn host_may_exit_after_a_disk_failure_but_must_not_ignore_it() {
    let kinds = [FaultKind::FailedWrite, FaultKind::FailedSync];
    let with = |ignores_errors| {
        quick("journal")
            .host("db", move || journal(ignores_errors))
            .swarm(Swarm::of(&[]).extended(2.0, &kinds))
    };
    with(false).run_programs();
    let parts = [
        "a durable record is lost",
        "failed_write on db (then a crash)",
    ];
    assert_fails(with(true), &parts);
}

#[test]
fn default_swarm_freezes_and_crashes_a_peer_within_its_handshake() {
    async fn greeter() {
        loop {
            if let Ok(Ok(mut stream)) = timeout(SECOND / 2, TcpStream::connect("visitor:80")).await
            {
                tokio::spawn(async move {
                    if stream.write_all(b"?").await.is_ok() {
                        // The bug: this has no timeout.
                        drop(stream.read_u8().await);
                    }
                });
            }
            sleep(SECOND / 2).await;
        }
    }
    async fn visitor() -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let visit = async {
                stream.read_u8().await?;
                stream.write_all(b"!").await
            };
            drop(timeout(SECOND / 2, visit).await);
        }
    }
    let test = test("handshake")
        .host("greeter", greeter)
        .host("visitor", visitor);
    let swarm = Swarm::of(FaultKind::MESSAGES).and(FaultKind::NODES);
    let test = test.swarm(swarm).no_census().shrink(Duration::ZERO);
    assert_fails(test, &["orphan", "its peer has vanished"]);
}
