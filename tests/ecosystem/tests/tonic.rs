//! tonic's server and reconnecting channel, with the health service.
#![cfg(steadfast)]

mod common;

use std::time::Duration;

use tokio::time::sleep;
use tonic::transport::{Endpoint, Server};
use tonic_health::ServingStatus::{NotServing, Serving};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

const SERVICES: [(&str, tonic_health::ServingStatus); 2] = [("up", Serving), ("down", NotServing)];

async fn server() -> anyhow::Result<()> {
    let (reporter, service) = tonic_health::server::health_reporter();
    for (name, status) in SERVICES {
        reporter.set_service_status(name, status).await;
    }
    let mut server = Server::builder().http2_keepalive_interval(Some(Duration::from_secs(5)));
    let router = server.add_service(service);
    Ok(router.serve("0.0.0.0:50051".parse()?).await?)
}

async fn client() {
    let endpoint = Endpoint::from_static("http://server:50051")
        .connect_timeout(Duration::from_secs(2))
        .timeout(Duration::from_secs(2));
    let mut client = loop {
        match endpoint.connect().await {
            Ok(channel) => break HealthClient::new(channel),
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    };
    let mut successes = 0;
    while successes < 40 {
        let (name, status) = SERVICES[successes % 2];
        let service = name.to_owned();
        if let Ok(response) = client.check(HealthCheckRequest { service }).await {
            assert_eq!(response.get_ref().status(), status.into());
            successes += 1;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

#[test]
fn channel_reconnects_after_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
