//! Tests of the nodes that are admitted without a certificate.

use super::*;
use crate::runtime::tokio::BuildError;
use crate::testing::assert_matches;

const THREE: NodeId = NodeId(3);

#[tokio::test]
async fn network_needs_credentials_or_the_choice_of_plaintext() {
    let network = TcpNetwork::bind(LOOPBACK).await.unwrap();
    let built = TokioRuntime::builder(ONE).tcp_network(network).build();
    assert_matches!(built, Err(BuildError::NoCredentials));
}

async fn advertised() -> (TcpNetwork, SocketAddr) {
    let network = listen().await;
    let address = network.local_address();
    (network.advertise(&address.to_string()).unwrap(), address)
}

#[test]
fn node_is_rejected_until_an_admitted_node_lists_it() {
    logged(async |log| {
        let [one, two, three] = [advertised().await, advertised().await, advertised().await];
        let first = build_without_members(ONE, one.0.peer(TWO, two.1));
        let second = build_without_members(TWO, two.0.peer(ONE, one.1));
        let third = build_without_members(THREE, three.0.peer(ONE, one.1).peer(TWO, two.1));
        let mut at_first = first.bind(PORT, 64).unwrap();
        let mut at_second = second.bind(PORT, 64).unwrap();

        while log.count(&["link.unusable", "n3 has no credentials"]) == 0 {
            third.send(ONE, PORT, Vec::new()).unwrap_or_default();
            third.sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(at_first.try_receive(), None);
        assert!(!first.peers().unwrap().list().contains_key(&THREE));

        let address = three.1.to_string();
        second.peers().unwrap().set(THREE, &address).unwrap();
        send_until_received(&third, TWO, &mut at_second).await;
        send_until_received(&second, ONE, &mut at_first).await;
        while send_until_received(&third, ONE, &mut at_first).await.from != THREE {}
    });
}
