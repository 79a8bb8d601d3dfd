//! tokio-tungstenite's `accept_async` and `connect_async`.
#![cfg(steadfast)]

mod common;
mod echo;

use std::time::Duration;

use anyhow::Context;
use futures::{SinkExt, StreamExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_tungstenite::{accept_async, connect_async, tungstenite};

async fn serve(stream: TcpStream) -> tungstenite::Result<()> {
    let (sender, receiver) = accept_async(stream).await?.split();
    receiver.forward(sender).await
}

async fn server() -> std::io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let session = timeout(Duration::from_secs(30), serve(listener.accept().await?.0));
        tokio::spawn(async { _ = session.await });
    }
}

async fn client() {
    let mut idle = None;
    echo::check(async |message| {
        let exchange = async {
            let mut socket = match idle.take() {
                Some(socket) => socket,
                None => connect_async("ws://server").await?.0,
            };
            socket.send(message.into()).await?;
            let response = socket.next().await.context("connection closed")??;
            idle = Some(socket);
            Ok(response.to_text()?.to_owned())
        };
        timeout(Duration::from_secs(2), exchange).await?
    })
    .await;
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
