//! TCP segments that arrive in two parts.

use std::io;
use std::time::Duration;

use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, this_test};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout};

use crate::hosts::assert_fails;
use crate::ownership::SECOND;

const MILLISECOND: Duration = Duration::from_millis(1);
const FRAME_LEN: usize = 100;

/// Loses the start of a frame if its timer cancels `read_exact`.
async fn cancelling_server() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let mut frame = [0; FRAME_LEN];
        loop {
            tokio::select! {
                () = sleep(10 * MILLISECOND) => {}
                read = stream.read_exact(&mut frame) => match read {
                    Ok(_) => assert_eq!(frame[0], 0, "the frame is misaligned"),
                    Err(_) => break,
                }
            }
        }
    }
}

/// Sends frames for 5 s, and tolerates every fault.
async fn send_frames() {
    let send = async {
        sleep(10 * MILLISECOND).await;
        let frame: [u8; FRAME_LEN] = std::array::from_fn(|index| index as u8);
        let mut stream = TcpStream::connect("server:80").await?;
        for _ in 0..200 {
            stream.write_all(&frame).await?;
            sleep(25 * MILLISECOND).await;
        }
        io::Result::Ok(())
    };
    drop(timeout(20 * SECOND, send).await);
}

fn cancelled_reads() -> Test {
    let test = this_test().no_census().host("server", cancelling_server);
    test.client("client", send_frames)
}

/// Splits all segments in the first minute, and adds no other fault.
fn with_splits(test: Test, delay_max: Duration) -> Test {
    let split = Fault::SplitSegments { delay_max };
    let episode = Episode::during(split, Target::All, Duration::ZERO..60 * SECOND);
    let test = test.seeds(0..3).no_census().duration(60 * SECOND);
    test.faults(move |_| vec![episode.clone()])
}

#[test]
fn late_tail_exposes_a_cancelled_read() {
    let test = with_splits(cancelled_reads(), 200 * MILLISECOND);
    assert_fails(test, &["the frame is misaligned", "effective", "ms late"]);
}

#[test]
fn tail_is_late_by_up_to_the_maximum_delay() {
    let client = async || {
        sleep(10 * MILLISECOND).await;
        let mut stream = TcpStream::connect("echo:80").await?;
        let mut longest = Duration::ZERO;
        for _ in 0..200 {
            let start = Instant::now();
            stream.write_u16(0x0102).await?;
            assert_eq!(stream.read_u16().await?, 0x0102);
            longest = longest.max(start.elapsed());
        }
        // Each direction adds up to 2 ms of latency, and up to 20 ms for a tail.
        assert!((15..45).contains(&longest.as_millis()), "{longest:?}");
        io::Result::Ok(())
    };
    let test = this_test().host("echo", echo).client("client", client);
    with_splits(test, 20 * MILLISECOND).run_programs();
}

async fn echo() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut reader, mut writer) = listener.accept().await?.0.into_split();
        tokio::io::copy(&mut reader, &mut writer).await?;
    }
}

#[test]
fn split_stream_arrives_whole_and_in_order() {
    let client = async || {
        sleep(10 * MILLISECOND).await;
        let (mut reader, mut writer) = TcpStream::connect("echo:80").await?.into_split();
        let sent = Vec::from_iter((0..100_000_u32).flat_map(u32::to_be_bytes));
        let send = async {
            writer.write_all(&sent).await?;
            writer.shutdown().await
        };
        let mut received = Vec::new();
        tokio::try_join!(send, reader.read_to_end(&mut received))?;
        assert!(received == sent, "the stream has changed");
        io::Result::Ok(())
    };
    let test = this_test().host("echo", echo).client("client", client);
    with_splits(test, 500 * MILLISECOND)
        .check_determinism()
        .run_programs();
}

#[test]
fn datagrams_and_loopback_streams_are_not_split() {
    let host = async || {
        let socket = UdpSocket::bind("0.0.0.0:9").await?;
        let mut buffer = [0; FRAME_LEN];
        assert_eq!(socket.recv(&mut buffer).await?, FRAME_LEN);
        io::Result::Ok(())
    };
    let client = async || {
        let listener = TcpListener::bind("127.0.0.1:80").await?;
        let mut sender = TcpStream::connect("127.0.0.1:80").await?;
        let (mut receiver, _) = listener.accept().await?;
        sender.write_all(&[0; FRAME_LEN]).await?;
        assert_eq!(receiver.read(&mut [0; FRAME_LEN]).await?, FRAME_LEN);

        // This stream is split, which makes the fault effective.
        let mut stream = TcpStream::connect("echo:80").await?;
        stream.write_u16(1).await?;
        stream.read_u16().await?;
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        socket.send_to(&[0; FRAME_LEN], "host:9").await?;
        sleep(SECOND).await;
        io::Result::Ok(())
    };
    let test = this_test().host("host", host).host("echo", echo);
    with_splits(test.client("client", client), SECOND).run_programs();
}

#[test]
fn recommended_faults_expose_a_cancelled_read_of_a_small_frame() {
    let test = cancelled_reads().recommended_faults();
    assert_fails(test, &["the frame is misaligned", "split_segments"]);
}
