//! A leader that announces its term to a follower, and then proposes a value for it.
//!
//! [`plain`] starts both requests with `tokio::spawn`, and has two bugs. [`supervised`] starts them
//! under a task supervisor.

#![allow(
    clippy::disallowed_macros,
    reason = "the simulator seeds the branch order of `select!`"
)]

pub mod plain;
pub mod supervised;
#[cfg(test)]
mod tests;

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;
use tracing::{info, warn};

const FOLLOWER: &str = "follower:7000";
const INTERVAL: Duration = Duration::from_millis(200);
const LIMIT: Duration = Duration::from_millis(500);
const TERMS: u8 = 20;

/// Receives announcements over TCP, and votes for proposals over UDP.
pub async fn follower() -> io::Result<()> {
    let announcements = TcpListener::bind("0.0.0.0:7000").await?;
    let proposals = UdpSocket::bind("0.0.0.0:7000").await?;
    let mut value = [0];

    loop {
        tokio::select! {
            accepted = announcements.accept() => {
                let (mut stream, _) = accepted?;
                match timeout(LIMIT, stream.read_u8()).await {
                    Ok(Ok(term)) => info!(term, "following"),
                    result => warn!(?result, "incomplete announcement"),
                }
            }
            received = proposals.recv_from(&mut value) => {
                let (_, leader) = received?;
                proposals.send_to(&value, leader).await?;
            }
        }
    }
}

async fn announce(term: u8) -> io::Result<()> {
    let mut stream = timeout(LIMIT, TcpStream::connect(FOLLOWER)).await??;
    stream.write_u8(term).await
}

/// Sends a proposal, and waits for the vote.
async fn propose(value: u8) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    socket.send_to(&[value], FOLLOWER).await?;
    socket.recv_from(&mut [0]).await?;
    Ok(())
}
