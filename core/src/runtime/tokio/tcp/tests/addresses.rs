//! Tests of peer address discovery.

use super::*;

async fn advertised() -> TcpNetwork {
    let network = listen().await;
    let address = network.local_address().to_string();
    network.advertise(&address).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_resolved_address_of_a_host_name_is_tried() {
    let (_two, mut inbox, address) = receiver(TWO, listen().await);
    // `localhost` may also resolve to `::1`, which has no listener.
    let address = format!("localhost:{}", address.port());
    let one = build(ONE, listen().await.peer_at(TWO, &address).unwrap());
    send_until_received(&one, TWO, &mut inbox).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_are_added_moved_and_removed_while_a_node_runs() {
    let start = async || {
        let (node, inbox, address) = receiver(TWO, listen().await);
        (node, inbox, address.to_string())
    };
    let one = build(ONE, listen().await);
    let peers = one.peers().unwrap();
    let unreachable = Err(SendError::Unreachable { peer: TWO });
    assert_eq!(one.send(TWO, PORT, Vec::new()), unreachable);
    // The first node keeps running, so only the address change can redirect to the
    // second.
    let (_first, mut first_inbox, address) = start().await;
    peers.set(TWO, &address).unwrap();
    send_until_received(&one, TWO, &mut first_inbox).await;
    assert!(peers.list()[&TWO].connected);
    let (_second, mut second_inbox, address) = start().await;
    peers.set(TWO, &address).unwrap();
    send_until_received(&one, TWO, &mut second_inbox).await;
    assert_eq!(peers.list()[&TWO].address, address);

    assert!(peers.remove(TWO));
    assert_eq!(one.send(TWO, PORT, Vec::new()), unreachable);
    assert!(peers.set(TWO, "nowhere").is_err());
    peers.set(TWO, &address).unwrap();
    send_until_received(&one, TWO, &mut second_inbox).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_discover_each_other_through_a_seed() {
    let (seed, mut at_seed, address) = receiver(ONE, advertised().await);
    let two = advertised().await;
    let three = advertised().await;
    let two = build(TWO, two.peer(ONE, address));
    let (three, mut at_three, _) = receiver(NodeId(3), three.peer(ONE, address));
    for node in [&two, &three] {
        send_until_received(node, ONE, &mut at_seed).await;
    }
    // The seed's response includes the peer addresses that it has discovered.
    while !two.peers().unwrap().list().contains_key(&NodeId(3)) {
        seed.send(TWO, PORT, Vec::new()).unwrap();
        seed.sleep(Duration::from_millis(5)).await;
    }
    let message = send_until_received(&two, NodeId(3), &mut at_three).await;
    assert_eq!(message.from, TWO);
}
