//! Simulated tests. Run them with `cargo steadfast test`; `cargo test` skips this file.

#![allow(unexpected_cfgs, missing_docs)]
#![cfg(steadfast)]

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// Replace this with your server. It runs each time that its host starts.
async fn server() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if let Err(error) = stream.write_u8(42).await {
            eprintln!("cannot respond: {}", error);
        }
    }
}

async fn request() -> io::Result<u8> {
    let exchange = async { TcpStream::connect("server:7000").await?.read_u8().await };
    timeout(Duration::from_secs(1), exchange).await?
}

/// Replace this with your client. A request can fail during a fault, but must not return a wrong value.
async fn client() {
    let mut responses = 0;
    while responses < 50 {
        if let Ok(response) = request().await {
            assert_eq!(response, 42);
            responses += 1;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

#[test]
fn requests_succeed_after_faults() {
    steadfast_sim::this_test()
        .seeds(0..20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
