//! Wire compatibility with earlier releases.
//!
//! `23b4237` sends a hello followed by messages, and closes a connection on which it
//! receives any data. `aa53557` adds heartbeats without control messages, waits for their
//! acknowledgements, and treats any byte as one.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn release_without_heartbeats_is_sent_no_responses() {
    let (_one, two, addresses) = pair().await;
    let mut inbox = two.bind(PORT, 64).unwrap();
    let mut old = TcpStream::connect(addresses[1]).await.unwrap();
    let mut bytes = frame::hello(ONE);
    for _ in 0..3 {
        frame::write(&mut bytes, PORT, b"from an older release");
        old.write_all(&bytes).await.unwrap();
        bytes.clear();
        assert_eq!(inbox.receive().await.unwrap().from, ONE);
    }
    two.close().await;
    // EOF, with no data before it.
    assert_eq!(old.read(&mut [0]).await.unwrap_or(0), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn release_without_heartbeats_keeps_one_connection() {
    let old = TcpListener::bind(LOOPBACK).await.unwrap();
    let one = listen().await.silence_limit(SILENCE);
    let (one, mut inbox, address) = receiver(ONE, one.peer(TWO, old.local_addr().unwrap()));
    // The peer's first message identifies its release.
    let _there = write_to(address, &hello_with(TWO, b"from an older release")).await;
    assert_eq!(inbox.receive().await.unwrap().from, TWO);

    one.send(TWO, PORT, vec![0]).unwrap();
    let (mut here, _) = old.accept().await.unwrap();
    assert_eq!(frame::read_hello(&mut here).await.unwrap(), ONE);
    let mut expected = 0;
    while expected < 5 {
        let header = frame::read_header(&mut here, 64).await.unwrap();
        let (port, len) = header.unwrap();
        let payload = frame::read_payload(&mut here, len).await.unwrap();
        // Messages to an unbound port are dropped.
        if port != PORT {
            continue;
        }
        assert_eq!(payload, [expected]);
        expected += 1;
        one.sleep(SILENCE / 2).await;
        one.send(TWO, PORT, vec![expected]).unwrap();
    }
}

/// A heartbeat as `aa53557` writes it, to port 65535.
const HEARTBEAT: &[u8] = b"\x00\x00\x00\x0c\xff\xffstdfst alive";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn release_with_plain_heartbeats_gets_one_byte_per_heartbeat() {
    let (one, two, addresses) = pair().await;
    let mut inbox = two.bind(PORT, 64).unwrap();
    let mut old = write_to(addresses[1], b"stdfst\x00\x01\x00\x00\x00\x09").await;
    for _ in 0..3 {
        old.write_all(HEARTBEAT).await.unwrap();
        let mut response = [0; 2];
        assert_eq!(old.read(&mut response).await.unwrap(), 1);
        assert_eq!(response[0], 1);
        old.write_all(b"\x00\x00\x00\x03\x00\x07old").await.unwrap();
        let message = inbox.receive().await.unwrap();
        assert_eq!(message.from, NodeId(9));
        assert_eq!(message.payload, b"old");
    }
    drop(one);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn release_with_plain_heartbeats_accepts_control_messages() {
    let old = TcpListener::bind(LOOPBACK).await.unwrap();
    let one = listen().await.cluster("shop");
    let one = one.advertise("n1.example:7100").unwrap();
    let one = build(ONE, one.peer(TWO, old.local_addr().unwrap()));
    one.send(TWO, PORT, b"new".to_vec()).unwrap();
    let (mut here, _) = old.accept().await.unwrap();
    let mut hello = [0; 12];
    here.read_exact(&mut hello).await.unwrap();
    assert_eq!(&hello, b"stdfst\x00\x01\x00\x00\x00\x01");
    let mut messages = 0;
    for number in 0..5 {
        let len = here.read_u32().await.unwrap();
        let port = here.read_u16().await.unwrap();
        let mut payload = vec![0; len as usize];
        here.read_exact(&mut payload).await.unwrap();
        // Like that release, acknowledge any payload with this prefix with one byte.
        if port == u16::MAX {
            assert!(payload.starts_with(b"stdfst alive"));
            here.write_all(&[1]).await.unwrap();
        } else {
            assert_eq!(payload, b"new");
            messages += 1;
        }
        assert!(port == u16::MAX || number > 0, "a heartbeat comes first");
    }
    assert_eq!(messages, 1);
    assert!(one.peers().unwrap().list()[&TWO].connected);
}
