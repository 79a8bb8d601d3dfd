//! The loopback benchmark for `ractor_cluster`, between two operating-system processes.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark uses real time and threads, and prints its results"
)]

mod report;

use std::net::Ipv4Addr;
use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use ractor_cluster::{NodeServer, NodeServerMessage, RactorClusterMessage};

const GROUP: &str = "counters";

#[derive(RactorClusterMessage)]
enum Request {
    Add(u64),
    #[rpc]
    Get(RpcReplyPort<u64>),
}

struct Counter;

impl Actor for Counter {
    type Msg = Request;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, own: ActorRef<Request>, (): ()) -> Result<u64, ActorProcessingErr> {
        ractor::pg::join(GROUP.to_owned(), vec![own.get_cell()]);
        Ok(0)
    }

    async fn handle(
        &self,
        _: ActorRef<Request>,
        request: Request,
        count: &mut u64,
    ) -> Result<(), ActorProcessingErr> {
        match request {
            Request::Add(_) => *count += 1,
            Request::Get(reply) => reply.send(*count)?,
        }
        Ok(())
    }
}

async fn node(name: &str, port: u16) -> ActorRef<NodeServerMessage> {
    let server = NodeServer::new(
        port,
        "x".into(),
        name.into(),
        "localhost".into(),
        None,
        None,
    );
    let server = server.with_listen_addr(Ipv4Addr::LOCALHOST.into());
    Actor::spawn(None, server, ()).await.unwrap().0
}

async fn client() {
    let [own, other] = report::free_ports();
    let _server = report::Program::start(&[&other.to_string()]);
    let node = node("client", own).await;
    let pause = || tokio::time::sleep(Duration::from_millis(100));
    while ractor_cluster::client_connect(&node, (Ipv4Addr::LOCALHOST, other))
        .await
        .is_err()
    {
        pause().await;
    }
    let counter: ActorRef<Request> = loop {
        match ractor::pg::get_members(&GROUP.to_owned()).pop() {
            Some(member) => break member.into(),
            None => pause().await,
        }
    };
    let cast = async |number| counter.cast(Request::Add(number)).unwrap();
    let call = async || counter.call(Request::Get, None).await.unwrap().unwrap();
    report::measure("ractor_cluster", cast, call).await;
}

fn main() {
    report::runtime().block_on(async {
        let Some(port) = std::env::args().nth(1) else {
            return report::in_task(client()).await;
        };
        let _counter = Actor::spawn(None, Counter, ()).await.unwrap();
        let _node = node("server", port.parse().unwrap()).await;
        report::parent_done().await;
    });
}
