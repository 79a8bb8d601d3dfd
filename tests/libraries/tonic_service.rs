//! A generated service and its generated client over tonic.

use std::time::Duration;

use steadfast_sim::TestError;
use tokio::net::TcpListener;
use tonic::Code;
use tonic::transport::{Endpoint, Server};
use tonic_health::ServingStatus;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::on_tokio_and_simulated;

async fn serve(listener: TcpListener) -> Result<(), TestError> {
    let (reporter, service) = tonic_health::server::health_reporter();
    reporter
        .set_service_status("shop", ServingStatus::Serving)
        .await;
    let server = Server::builder()
        .timeout(Duration::from_secs(5))
        .add_service(service);
    server
        .serve_with_incoming(tokio::tonic::TcpIncoming::from(listener))
        .await?;
    Ok(())
}

async fn call_server(address: String) -> Result<(), TestError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(Duration::from_secs(5))
        .timeout(Duration::from_secs(5));
    let mut client = HealthClient::new(tokio::tonic::connect(&endpoint).await?);
    let request = |service: &str| HealthCheckRequest {
        service: service.to_owned(),
    };
    let response = client.check(request("shop")).await?.into_inner();
    assert_eq!(
        response.status(),
        tonic_health::pb::health_check_response::ServingStatus::Serving
    );
    let error = client
        .check(request("pub"))
        .await
        .expect_err("no such service");
    assert_eq!(error.code(), Code::NotFound);
    let mut changes = client.watch(request("shop")).await?.into_inner();
    assert!(changes.message().await?.is_some());
    Ok(())
}

#[test]
fn tonic_serves_generated_clients() {
    on_tokio_and_simulated("tonic_serves_generated_clients", serve, call_server);
}
