//! A ractor actor for each connection, with calls, timers and draining.
#![cfg(steadfast)]

mod common;
mod echo_server;
mod writes;

use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

struct Session;

impl Actor for Session {
    type Msg = (i64, RpcReplyPort<i64>);
    type State = TcpStream;
    type Arguments = ();

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        (): (),
    ) -> Result<TcpStream, ActorProcessingErr> {
        myself.kill_after(Duration::from_secs(3));
        Ok(TcpStream::connect("server:7000").await?)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        (number, reply): Self::Msg,
        stream: &mut TcpStream,
    ) -> Result<(), ActorProcessingErr> {
        stream.write_i64(number).await?;
        Ok(reply.send(stream.read_i64().await?)?)
    }
}

async fn request(number: i64) -> Result<i64, ActorProcessingErr> {
    let (session, _) = Actor::spawn(None, Session, ()).await?;
    let response = session
        .call(|reply| (number, reply), Some(Duration::from_secs(1)))
        .await?;
    session.drain_and_wait(None).await?;
    Ok(response.success_or("no response")?)
}

#[test]
fn calls_return_responses_and_actors_stop() {
    common::test(20)
        .host("server", echo_server::run)
        .client("client", || writes::check(request))
        .run_programs();
}
