//! tungstenite over a supplied stream.

use futures_util::{SinkExt, StreamExt};
use steadfast_sim::TestError;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{accept_async, client_async};

use crate::{accept_loop, long_text, on_tokio_and_simulated};

async fn echo(stream: TcpStream) -> Result<(), tungstenite::Error> {
    let mut socket = accept_async(stream).await?;
    while let Some(message) = socket.next().await {
        let message = message?;
        if message.is_text() {
            socket.send(message).await?;
        }
    }
    Ok(())
}

async fn call_server(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let (mut socket, _) = client_async(format!("ws://{address}/"), stream).await?;
    for text in ["short".to_owned(), long_text()] {
        socket.send(Message::text(text.clone())).await?;
        let response = socket.next().await.ok_or("closed")??;
        assert_eq!(response.into_text()?.as_str(), text);
    }
    socket.close(None).await?;
    Ok(())
}

#[test]
fn tungstenite_carries_messages() {
    let serve = |listener| accept_loop(listener, echo);
    on_tokio_and_simulated("tungstenite_carries_messages", serve, call_server);
}
