//! A service that people operate: founded, joined, looked at, backed up and restored.

use std::net::TcpListener;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use steadfast::status::{MemberState, Status};
use steadfast::store::{Backup, RaftOptions};
use steadfast::{
    StartMode, System, SystemBuilder, SystemConfig, SystemError, TlsFiles, TlsSettings,
};

fn free_addresses() -> [String; 2] {
    let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    ports.map(|port| port.local_addr().expect("it is bound").to_string())
}

async fn until_up(system: &System, node: u32) -> Status {
    for _ in 0..3_000 {
        let status = system.status().await;
        let mut members = status.members.iter();
        if members.any(|it| it.node == NodeId(node) && it.state == MemberState::Up) {
            return status;
        }
        system.sleep(Duration::from_millis(10)).await;
    }
    panic!("node {node} is never up");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_founded_looked_at_and_restored() -> Result<(), SystemError> {
    let files = tempfile::tempdir().expect("there is room");
    let addresses = free_addresses();
    let node = |id: u32, folder: &str| -> SystemBuilder {
        let peers = (1..).zip(addresses.clone());
        let builder = System::builder()
            .id(id)
            .peers(peers)
            .without_tls()
            .names("shops");
        builder.data(files.path().join(folder)).join().http("0")
    };
    let cluster = node(1, "1").bootstrap().await?;
    let first = node(1, "1").start().await?;
    let second = node(2, "2").start().await?;
    let status = until_up(&first, 2).await;
    assert_eq!(status.node, NodeId(1));
    assert!(status.store.is_some() && status.alive.ok);
    assert!(first.alive().await.ok && first.ready().await.reasons.is_empty());
    assert!(first.http_address().is_some());

    first
        .store()?
        .put("shop", "tea")
        .await
        .expect("it has a leader");
    let file = files.path().join("backup");
    first.backup(&file).await?;
    first.remove_node(2).await?;
    second.stop().await?;
    first.stop().await?;
    let bytes = std::fs::read(&file).expect("it was written");
    let backup = Backup::from_bytes(&bytes).expect("it is one");
    assert_eq!(backup.cluster(), Some(cluster));
    assert_eq!(backup.to_bytes(), bytes);
    assert_ne!(node(1, "3").restore(&file).await?, cluster);
    Ok(())
}

#[test]
fn settings_of_a_cluster_are_a_section_of_a_file() {
    let text = r#"
        start = "join"
        http = "8080"
        [tls]
        authority = "authority.pem"
        certificate = "n1.pem"
        key = "n1.key"
    "#;
    let config: SystemConfig = toml::from_str(text).expect("it can be read");
    assert_eq!(config.start, StartMode::Join);
    let files = TlsFiles::new("authority.pem", "n1.pem", "n1.key");
    assert_eq!(config.tls, Some(TlsSettings::Files(files)));
    let off: SystemConfig = toml::from_str("tls = \"off\"").expect("it can be read");
    assert_eq!(off.tls, Some(TlsSettings::Off));
    assert_eq!(RaftOptions::join([NodeId(1)]).seeds, [NodeId(1)].into());
}

#[tokio::test]
async fn certificates_that_are_missing_are_named() {
    let address = "127.0.0.1:0".parse().expect("it is an address");
    let network = TcpNetwork::bind(address).await.expect("a port is free");
    let files = TlsFiles::new("none/a.pem", "none/c.pem", "none/k.pem");
    let network = network.cluster("shop").tls(files);
    let refused = TokioRuntime::builder(NodeId(1))
        .tcp_network(network)
        .build();
    let refused = refused.map(|_| ()).expect_err("there are none");
    assert!(refused.to_string().contains("none"), "{refused}");
}
