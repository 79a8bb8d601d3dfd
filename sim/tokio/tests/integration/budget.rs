//! The operations that consume tokio's cooperative budget.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::Handle;
use tokio::task::{coop, spawn_blocking};
use tokio::time::{Instant, interval_at, sleep, sleep_until, timeout_at};

crate::behaviours! {
    Real:
    stream_operations_consume_the_budget
    datagram_operations_consume_the_budget
    elapsed_timers_consume_the_budget
    readiness_and_try_operations_need_no_budget
    pending_operations_keep_the_budget
    block_on_outlasts_the_budget
}

const LOCAL: &str = "127.0.0.1:0";
const MILLISECOND: Duration = Duration::from_millis(1);

/// More operations than the budget of 128 allows.
const ROUNDS: usize = 150;

/// Returns whether repeating an operation that never has to wait exhausts the task's budget.
async fn exhausts<T>(mut operation: impl AsyncFnMut() -> io::Result<T>) -> bool {
    // This delivers the packets in flight, and renews the budget.
    sleep(20 * MILLISECOND).await;
    let mut is_exhausted = false;
    for _ in 0..ROUNDS {
        operation().await.unwrap();
        is_exhausted |= !coop::has_budget_remaining();
    }
    is_exhausted
}

async fn streams() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind(LOCAL).await?;
    let client = TcpStream::connect(listener.local_addr()?).await?;
    Ok((client, listener.accept().await?.0))
}

async fn stream_operations_consume_the_budget() -> io::Result<[bool; 6]> {
    let (mut client, mut server) = streams().await?;
    let write = async || client.write_all(&[0; 2]).await;
    Ok([
        exhausts(write).await,
        exhausts(async || server.peek(&mut [0]).await).await,
        exhausts(async || poll_fn(|context| server.poll_read_ready(context)).await).await,
        exhausts(async || poll_fn(|context| server.poll_write_ready(context)).await).await,
        exhausts(async || server.async_io(Interest::WRITABLE, || Ok(())).await).await,
        exhausts(async || server.read_u8().await).await,
    ])
}

async fn datagram_operations_consume_the_budget() -> io::Result<[bool; 4]> {
    let socket = UdpSocket::bind(LOCAL).await?;
    let address = socket.local_addr()?;
    socket.connect(address).await?;
    Ok([
        exhausts(async || socket.send(&[]).await).await,
        exhausts(async || socket.peek_from(&mut []).await).await,
        exhausts(async || socket.recv(&mut []).await).await,
        exhausts(async || socket.send_to(&[], address).await).await,
    ])
}

async fn elapsed_timers_consume_the_budget() -> [bool; 3] {
    let start = Instant::now();
    let mut ticks = interval_at(start, MILLISECOND / 100);
    [
        exhausts(async || {
            sleep_until(start).await;
            Ok(())
        })
        .await,
        exhausts(async || Ok(ticks.tick().await)).await,
        exhausts(async || Ok(timeout_at(start, pending::<()>()).await)).await,
    ]
}

async fn readiness_and_try_operations_need_no_budget() -> io::Result<[bool; 3]> {
    let (client, server) = streams().await?;
    Ok([
        exhausts(async || client.writable().await).await,
        exhausts(async || client.try_write(&[0; 2])).await,
        exhausts(async || server.try_read(&mut [0])).await,
    ])
}

async fn pending_operations_keep_the_budget() -> io::Result<bool> {
    let (_client, mut server) = streams().await?;
    let poll_once = async || {
        let mut context = Context::from_waker(Waker::noop());
        assert!(pin!(server.read_u8()).poll(&mut context).is_pending());
        assert!(
            pin!(sleep(MILLISECOND * 500))
                .poll(&mut context)
                .is_pending()
        );
        Ok(())
    };
    Ok(exhausts(poll_once).await)
}

async fn block_on_outlasts_the_budget() -> bool {
    let start = Instant::now();
    sleep(20 * MILLISECOND).await;
    let timers = async move {
        for _ in 0..ROUNDS {
            sleep_until(start).await;
        }
    };
    let runtime = Handle::current();
    spawn_blocking(move || runtime.block_on(timers))
        .await
        .is_ok()
}
