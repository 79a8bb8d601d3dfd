//! A waker is the program's own code, and may use the simulator when it is woken or dropped.

use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

use steadfast::runtime::{Clock, Identity, Inbox, Network, NodeId, Port};
use steadfast_sim::{Test, fault, this_test};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use crate::hosts::node;
use crate::ownership::SECOND;

struct Owner {
    _stream: TcpStream,
}

impl Wake for Owner {
    fn wake(self: Arc<Self>) {
        drop(self);
        tokio::spawn(async {});
    }
}

/// Polls `future` with a waker that owns one end of a connection, and returns the other end.
async fn poll_with_owner(future: Pin<&mut impl Future>) -> io::Result<TcpStream> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let stream = TcpStream::connect(listener.local_addr()?).await?;
    let waker = Waker::from(Arc::new(Owner { _stream: stream }));
    assert!(future.poll(&mut Context::from_waker(&waker)).is_pending());
    Ok(listener.accept().await?.0)
}

fn test() -> Test {
    this_test().no_faults().seeds(0..1).watchdog(10 * SECOND)
}

#[test]
fn waker_of_a_timer_closes_its_socket_when_it_is_woken_or_replaced() {
    let client = async || {
        let node = node();
        let start = Instant::now();
        let mut timer = pin!(node.sleep(SECOND));
        let mut replaced = poll_with_owner(timer.as_mut()).await?;
        let mut woken = poll_with_owner(timer.as_mut()).await?;
        assert_eq!(replaced.read(&mut [0]).await?, 0);
        assert_eq!(start.elapsed().as_secs(), 0);
        assert_eq!(woken.read(&mut [0]).await?, 0);
        assert_eq!(start.elapsed().as_secs(), 1);
        io::Result::Ok(())
    };
    test().client("client", client).run_programs();
}

#[test]
fn waker_of_an_inbox_closes_its_socket() {
    let host = async || {
        let node = node();
        let mut inbox = node.bind(Port(1), 1).unwrap();
        let mut peer = poll_with_owner(pin!(inbox.receive())).await?;
        node.send(node.node(), Port(1), vec![1]).unwrap();
        assert_eq!(tokio::time::timeout(SECOND, peer.read(&mut [0])).await??, 0);
        io::Result::Ok(())
    };
    test().host("host", host).run_programs();
}

#[test]
fn waker_of_a_signal_is_dropped_with_its_incarnation() {
    let host = async || {
        let _peer = poll_with_owner(pin!(tokio::signal::ctrl_c())).await?;
        tokio::signal::ctrl_c().await
    };
    let test = test().host("host", host);
    test.crash("host", SECOND..2 * SECOND).run_programs();
}

struct Drain(Mutex<Inbox>);

impl Wake for Drain {
    fn wake(self: Arc<Self>) {
        self.0.lock().unwrap().try_receive();
    }
}

#[test]
fn waker_of_an_inbox_makes_room_for_a_simultaneous_message() {
    let receiver = async || {
        let inbox = node().bind(Port(1), 1).unwrap();
        let drain = Arc::new(Drain(Mutex::new(inbox)));
        let waker = Waker::from(drain.clone());
        let inbox = || drain.0.lock().unwrap();
        let polled = pin!(inbox().receive()).poll(&mut Context::from_waker(&waker));
        assert!(polled.is_pending());
        tokio::time::sleep(2 * SECOND).await;
        assert_eq!(inbox().try_receive().unwrap().payload, [2]);
    };
    let sender = async || {
        tokio::time::sleep(SECOND).await;
        let node = node();
        fault::hold("n1", "n2");
        node.send(NodeId(1), Port(1), vec![1]).unwrap();
        node.send(NodeId(1), Port(1), vec![2]).unwrap();
        fault::release("n1", "n2");
    };
    let test = test().host("receiver", receiver).host("sender", sender);
    test.run_programs();
}
