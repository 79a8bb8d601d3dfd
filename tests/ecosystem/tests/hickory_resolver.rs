//! hickory-resolver over UDP, with its cache and retries.
#![cfg(steadfast)]

mod common;

use std::{net::IpAddr, time::Duration};

use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::proto::op::Message;
use hickory_resolver::proto::rr::{RData, Record, RecordType, rdata::A};
use hickory_resolver::{Resolver, net::runtime::TokioRuntimeProvider};
use tokio::net::{UdpSocket, lookup_host};

/// Resolves `N.test.` to `192.0.2.N`, with a TTL of one second.
async fn server() -> anyhow::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:53").await?;
    let mut buffer = [0; 512];
    loop {
        let (length, peer) = socket.recv_from(&mut buffer).await?;
        let mut message = Message::from_vec(&buffer[..length])?.into_response();
        let query = message.queries[0].clone();
        if query.query_type == RecordType::A {
            let number = query.name.to_string().replace(".test.", "").parse()?;
            let address = RData::A(A::new(192, 0, 2, number));
            message.add_answer(Record::from_rdata(query.name, 1, address));
        }
        socket.send_to(&message.to_vec()?, peer).await?;
    }
}

async fn client() -> anyhow::Result<()> {
    let server = lookup_host("server:53").await?.next().unwrap().ip();
    let config = ResolverConfig::from_name_servers(vec![NameServerConfig::udp(server)]);
    let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
    builder.options_mut().use_hosts_file = ResolveHosts::Never;
    let resolver = builder.build()?;
    let mut successes = 0;
    while successes < 40 {
        let number = successes % 3;
        if let Ok(addresses) = resolver.lookup_ip(format!("{number}.test.")).await {
            assert!(addresses.iter().eq([IpAddr::from([192, 0, 2, number])]));
            successes += 1;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

#[test]
fn lookups_return_correct_addresses_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
