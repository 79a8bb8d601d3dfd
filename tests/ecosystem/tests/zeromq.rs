//! zeromq's REQ and REP sockets.
#![cfg(steadfast)]

mod common;
mod writes;

use zeromq::{RepSocket, ReqSocket, Socket, SocketRecv, SocketSend, ZmqResult};

async fn server() -> ZmqResult<()> {
    let mut socket = RepSocket::new();
    socket.bind("tcp://0.0.0.0:5555").await?;
    loop {
        // Both calls fail if a client has disconnected.
        if let Ok(request) = socket.recv().await {
            socket.send(request).await.ok();
        }
    }
}

async fn request(number: i64) -> ZmqResult<i64> {
    let mut socket = ReqSocket::new();
    socket.connect("tcp://server:5555").await?;
    socket.send(number.to_string().into()).await?;
    let response = String::try_from(socket.recv().await?);
    Ok(response.unwrap().parse().unwrap())
}

#[test]
fn responses_match_requests() {
    common::test(20)
        .host("server", server)
        .client("client", || writes::check(request))
        .run_programs();
}
