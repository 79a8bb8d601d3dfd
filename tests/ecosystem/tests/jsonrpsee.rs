//! jsonrpsee's server and WebSocket client.
#![cfg(steadfast)]

mod common;
mod echo;

use std::time::Duration;

use jsonrpsee::server::{PingConfig, Server, ServerConfig};
use jsonrpsee::{RpcModule, core::client::ClientT, ws_client::WsClientBuilder};
use steadfast_host::{Process, ProcessHosts};

async fn server() -> anyhow::Result<()> {
    let mut module = RpcModule::new(());
    module.register_method("echo", |params, _, _| params.one::<String>())?;
    let config = ServerConfig::builder().enable_ws_ping(PingConfig::new());
    let server = Server::builder().set_config(config.build());
    let handle = server.build("0.0.0.0:80").await?.start(module);
    handle.stopped().await;
    Ok(())
}

/// Runs as a process, because the request timeout uses the thread of `futures-timer`.
#[tokio::main(flavor = "current_thread")]
async fn client() {
    let builder = WsClientBuilder::new().request_timeout(Duration::from_secs(2));
    let mut idle = None;
    echo::check(async |message| {
        let client = match idle.take() {
            Some(client) => client,
            None => builder.clone().build("ws://server").await?,
        };
        let response = client.request("echo", [message]).await?;
        idle = Some(client);
        Ok(response)
    })
    .await;
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(10)
        .host("server", server)
        .process_client("client", Process::new(client))
        .run_programs();
}
