//! tonic, with its own listener and connector.

use steadfast_host::Process;
use tonic::transport::{Endpoint, Server};
use tonic_health::ServingStatus;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use super::{repeat, under_faults};
use crate::linux::Checked;

#[tokio::main]
async fn server() -> Checked {
    let (reporter, service) = tonic_health::server::health_reporter();
    let status = ServingStatus::Serving;
    reporter.set_service_status("shop", status).await;
    let router = Server::builder().add_service(service);
    Ok(router.serve("0.0.0.0:50051".parse()?).await?)
}

#[tokio::main]
async fn client() -> Checked {
    let mut client = HealthClient::new(Endpoint::from_static("http://server:50051").connect_lazy());
    let request = || HealthCheckRequest {
        service: "shop".to_owned(),
    };
    repeat(async |_| {
        let checked = client.check(request()).await?.into_inner();
        assert_eq!(checked.status, ServingStatus::Serving as i32);
        let mut updates = client.watch(request()).await?.into_inner();
        let watched = updates.message().await?;
        assert_eq!(watched.ok_or("the stream has ended")?, checked);
        Ok(())
    })
    .await
}

#[test]
fn tonic_channel_reconnects_to_its_server() {
    under_faults(Process::new(server), Process::new(client)).run_programs();
}
