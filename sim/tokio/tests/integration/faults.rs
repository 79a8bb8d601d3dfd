//! Socket and clock behaviour that needs several hosts or a fault, and so runs only in the
//! simulator. Each wrong program must fail, and its corrected version must pass.

use std::future::pending;
use std::io::{self, ErrorKind};
use std::time::Duration;

use steadfast_sim::fault::{Episode, Fault, FaultKind, Swarm, Target};
use steadfast_sim::{Test, TestError, test};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout};

use crate::hosts::{assert_contains, report};
use crate::ownership::SECOND;
use crate::streams::kind;

type Done = Result<(), TestError>;

const CRASH: Fault = Fault::Crash { wipe_disk: false };

fn quick(name: &'static str) -> Test {
    test(name)
        .no_faults()
        .seeds(steadfast::__private::seeds_or(0..12))
        .jobs(1)
        .shrink(Duration::ZERO)
}

#[track_caller]
fn assert_fails(test: Test, expected: &str) {
    assert_contains(&report(test.seeds(0..100)), &[expected]);
}

/// Returns a test whose server sends half of a response and crashes from second 2 to 3.
fn crashing(name: &'static str) -> Test {
    let server = || async {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let (mut stream, _) = listener.accept().await?;
        stream.write_all(b"half").await?;
        pending::<Done>().await
    };
    let crash = |_| vec![Episode::during(CRASH, Target::All, 2 * SECOND..3 * SECOND)];
    quick(name).host("server", server).faults(crash)
}

async fn connect() -> io::Result<TcpStream> {
    sleep(SECOND / 10).await;
    TcpStream::connect("server:80").await
}

#[test]
fn killed_process_truncates_response_without_error() {
    let client = || async {
        let mut stream = connect().await?;
        let mut response = Vec::new();
        if let Ok(Ok(len)) = timeout(5 * SECOND, stream.read_to_end(&mut response)).await {
            assert_eq!(len, 8, "truncated response");
        }
        Done::Ok(())
    };
    let test = crashing("truncated").client("client", client);
    assert_fails(test, "truncated response");
}

#[test]
fn read_without_timeout_hangs_after_power_failure() {
    let client = || async {
        drop(connect().await?.read_exact(&mut [0; 8]).await);
        Done::Ok(())
    };
    assert_fails(crashing("no_timeout").client("client", client), "stalled");
}

#[test]
fn client_with_timeout_and_length_detects_every_crash() {
    let client = || async {
        let mut stream = connect().await?;
        let read = timeout(5 * SECOND, stream.read_exact(&mut [0; 8])).await;
        if let Ok(read) = read {
            assert_eq!(read.unwrap_err().kind(), ErrorKind::UnexpectedEof);
        } else {
            // The restarted host responds to data with a reset.
            stream.write_u8(1).await?;
            let error = stream.read_u8().await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ConnectionReset);
        }
        Done::Ok(())
    };
    crashing("detects").client("client", client).run_programs();
}

/// Returns a test whose server responds to each byte with `len` bytes.
fn responding(name: &'static str, len: usize) -> Test {
    quick(name).host("server", move || async move {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let (mut stream, _) = listener.accept().await?;
        while stream.read_u8().await.is_ok() {
            stream.write_all(&vec![1; len]).await?;
        }
        pending::<Done>().await
    })
}

#[test]
fn one_read_is_not_one_message() {
    for len in [10, 16_000] {
        let client = move || async move {
            let mut stream = connect().await?;
            for _ in 0..10 {
                stream.write_u8(1).await?;
                assert_eq!(stream.read(&mut vec![0; len]).await?, len, "short read");
            }
            Done::Ok(())
        };
        let test = responding("one_read", len).client("client", client);
        assert_fails(test, "short read");
    }
}

#[test]
fn large_write_arrives_in_several_segments() {
    let client = || async {
        let mut stream = connect().await?;
        stream.write_u8(1).await?;
        // Unlike a read, a peek returns everything that has arrived.
        assert_eq!(stream.peek(&mut vec![0; 9_000]).await?, 9_000, "partial");
        Done::Ok(())
    };
    let test = responding("segments", 9_000).client("client", client);
    assert_fails(test, "partial");
}

#[test]
fn framed_messages_survive_splitting_and_message_faults() {
    let client = || async {
        let mut stream = connect().await?;
        let mut response = vec![0; 16_000];
        for _ in 0..10 {
            stream.write_u8(1).await?;
            let peeked = stream.peek(&mut response[..100]).await?;
            assert_eq!(stream.read(&mut response[..peeked]).await?, peeked);
            stream.read_exact(&mut response[peeked..]).await?;
            assert!(response == [1; 16_000]);
            sleep(SECOND / 2).await;
        }
        Done::Ok(())
    };
    // A swarm may include a fault that never heals.
    let client = move || async move { timeout(30 * SECOND, client()).await.unwrap_or(Ok(())) };
    responding("framed", 16_000)
        .duration(60 * SECOND)
        .swarm(Swarm::of(FaultKind::MESSAGES))
        .client("client", client)
        .run_programs();
}

#[test]
fn stream_resumes_with_backoff_after_long_partition() {
    let resuming_within = |seconds: u32| {
        let client = move || async move {
            let start = Instant::now();
            let mut stream = connect().await?;
            sleep(SECOND).await;
            stream.write_u8(1).await?;
            stream.read_u8().await?;
            assert!(start.elapsed() < seconds * SECOND, "resumed late");
            Done::Ok(())
        };
        let cut = Fault::Cut { in_flight: true };
        responding("long_partition", 1)
            .duration(200 * SECOND)
            .faults(move |_| vec![Episode::during(cut, Target::All, SECOND..61 * SECOND)])
            .client("client", client)
    };
    assert_fails(resuming_within(63), "resumed late");
    // Linux retransmits after 0.2, 0.6, 1.4, ... 51 and 102.2 seconds.
    resuming_within(104).run_programs();
}

#[test]
#[cfg(target_os = "linux")]
fn clock_jump_fails_program_that_times_with_the_wall_clock() {
    #[expect(clippy::disallowed_methods, reason = "the program under test")]
    let timing = |uses_wall_clock: bool| {
        let host = move || async move {
            for _ in 0..40 {
                let wall_start = std::time::SystemTime::now();
                let monotonic_start = std::time::Instant::now();
                sleep(SECOND / 4).await;
                let elapsed = if uses_wall_clock {
                    wall_start.elapsed().unwrap_or(Duration::MAX)
                } else {
                    monotonic_start.elapsed()
                };
                assert!((250..=251).contains(&elapsed.as_millis()), "wrong duration");
            }
        };
        let swarm = Swarm::of(&[FaultKind::ClockOffset, FaultKind::ClockDrift]);
        let test = quick("clock_jump").host("host", host).swarm(swarm);
        test.client("client", || sleep(9 * SECOND))
    };
    assert_fails(timing(true), "wrong duration");
    timing(false).run_programs();
}

#[test]
fn address_families_are_separate_except_for_the_ipv6_wildcard() {
    let client = || async {
        let _four = TcpListener::bind("0.0.0.0:1").await?;
        let refused = TcpStream::connect("[::1]:1").await;
        assert_eq!(kind(refused), Some(ErrorKind::ConnectionRefused));
        let _six = TcpListener::bind("[::1]:1").await?;
        let _private = TcpListener::bind("127.0.0.1:2").await?;
        TcpStream::connect("0.0.0.0:2").await?;
        let taken = TcpListener::bind("[::]:2").await;
        assert_eq!(kind(taken), Some(ErrorKind::AddrInUse));

        let both = TcpListener::bind("[::]:3").await?;
        let _stream = TcpStream::connect("127.0.0.1:3").await?;
        assert_eq!(both.accept().await?.1.ip().to_string(), "::ffff:127.0.0.1");

        let four = UdpSocket::bind("0.0.0.0:4").await?;
        let both = UdpSocket::bind("[::]:5").await?;
        assert!(four.send_to(b"?", "[::1]:5").await.is_err());
        four.send_to(b"?", "127.0.0.1:5").await?;
        let (_, from) = both.recv_from(&mut [0]).await?;
        assert_eq!(from.to_string(), "[::ffff:127.0.0.1]:4");
        both.send_to(b"!", from).await?;
        assert_eq!(four.recv_from(&mut [0]).await?.1.to_string(), "127.0.0.1:5");
        Done::Ok(())
    };
    let test = quick("families").seeds(0..1).client("client", client);
    test.run_programs();
}
