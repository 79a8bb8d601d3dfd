//! Bursts of connections from another host.

use std::io;

use steadfast_sim::this_test;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::ownership::SECOND;

const CLIENTS: usize = 20;

/// Responds to each connection with one byte, after an initial delay of `seconds`.
async fn server(seconds: u32) -> io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind("0.0.0.0:80".parse().unwrap())?;
    let listener = socket.listen(4)?;
    sleep(seconds * SECOND).await;
    loop {
        listener.accept().await?.0.write_u8(1).await?;
    }
}

/// Connects all clients at once, and returns the seconds after which each has its response.
async fn burst() -> io::Result<Vec<u64>> {
    sleep(SECOND / 100).await;
    let start = Instant::now();
    let request = |_| async move {
        TcpStream::connect("server:80").await?.read_u8().await?;
        Ok(start.elapsed().as_secs())
    };
    let requests = JoinSet::from_iter((0..CLIENTS).map(request));
    requests.join_all().await.into_iter().collect()
}

fn run(accept_delay: u32, check: fn(&[u64])) {
    let test = this_test().seeds(0..3).no_census().no_faults();
    test.duration(60 * SECOND)
        .host("server", move || server(accept_delay))
        .client("client", move || async move {
            burst().await.map(|seconds| check(&seconds))
        })
        .run_programs();
}

#[test]
fn handshakes_in_progress_do_not_fill_the_backlog() {
    run(0, |seconds| assert_eq!(seconds, [0; CLIENTS]));
}

#[test]
fn handshake_that_finds_the_queue_full_completes_at_a_retransmission() {
    run(2, |seconds| {
        assert_eq!(seconds[..5], [1; 5]);
        assert!(
            seconds[5..].iter().all(|late| (2..=7).contains(late)),
            "{seconds:?}"
        );
    });
}
