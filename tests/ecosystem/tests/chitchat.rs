//! A chitchat cluster of three hosts, which the client joins as an observer.
#![cfg(steadfast)]

mod common;

use std::time::{Duration, UNIX_EPOCH};

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatHandle, ChitchatId, ProtocolVersion, spawn_chitchat};
use tokio::time::sleep;

async fn join(name: &str) -> anyhow::Result<ChitchatHandle> {
    let probe = tokio::net::UdpSocket::bind("0.0.0.0:0").await?;
    probe.connect("a:7000").await?;
    let address = (probe.local_addr()?.ip(), 7000).into();
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(name, UNIX_EPOCH.elapsed()?.as_millis() as u64, address),
        cluster_id: "test".into(),
        gossip_interval: Duration::from_millis(500),
        listen_addr: address,
        seed_nodes: vec!["a:7000".into(), "b:7000".into()],
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(5),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    spawn_chitchat(config, Vec::new(), &UdpTransport).await
}

/// Replaces each key with the next, until only the key `20` remains.
async fn member(name: &str) -> anyhow::Result<()> {
    let handle = join(name).await?;
    for key in 1..=20 {
        sleep(Duration::from_millis(400)).await;
        let chitchat = handle.chitchat();
        let mut chitchat = chitchat.lock().await;
        chitchat.self_node_state().set(key, name);
        chitchat.self_node_state().delete(&(key - 1).to_string());
    }
    handle.termination_watcher().await
}

async fn observer() -> anyhow::Result<()> {
    let handle = join("observer").await?;
    sleep(Duration::from_secs(60)).await;
    let live = handle.chitchat().lock().await.live_nodes_watcher();
    let live = live.borrow().clone();
    let pairs: Vec<_> = live.values().flat_map(|node| node.key_values()).collect();
    assert_eq!(pairs, [("20", "a"), ("20", "b"), ("20", "c")]);
    handle.shutdown().await
}

#[test]
fn live_nodes_and_their_keys_converge() {
    common::test(10)
        .host("a", || member("a"))
        .host("b", || member("b"))
        .host("c", || member("c"))
        .client("observer", observer)
        .run_programs();
}
