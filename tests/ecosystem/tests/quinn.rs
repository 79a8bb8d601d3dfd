//! quinn, with one bidirectional stream for each request.
#![cfg(steadfast)]

mod common;
mod echo;
mod tls;

use std::{sync::Arc, time::Duration};

use quinn::{ClientConfig, Endpoint, Incoming, ServerConfig, rustls::RootCertStore};
use tokio::{net::lookup_host, time::timeout};

async fn serve(incoming: Incoming) -> anyhow::Result<()> {
    let connection = incoming.await?;
    loop {
        let (mut sender, mut receiver) = connection.accept_bi().await?;
        let message = receiver.read_to_end(1 << 20).await?;
        sender.write_all(&message).await?;
        sender.finish()?;
    }
}

async fn server() -> anyhow::Result<()> {
    let config = ServerConfig::with_single_cert(vec![tls::certificate()], tls::key())?;
    let endpoint = Endpoint::server(config, "0.0.0.0:443".parse()?)?;
    while let Some(incoming) = endpoint.accept().await {
        tokio::spawn(async { _ = serve(incoming).await });
    }
    Ok(())
}

async fn client() -> anyhow::Result<()> {
    let mut roots = RootCertStore::empty();
    roots.add(tls::certificate())?;
    let mut endpoint = Endpoint::client("0.0.0.0:0".parse()?)?;
    endpoint.set_default_client_config(ClientConfig::with_root_certificates(Arc::new(roots))?);
    let address = lookup_host("server:443").await?.next().unwrap();
    let mut idle = None;
    echo::check(async |message| {
        let exchange = async {
            let connection = match idle.take() {
                Some(connection) => connection,
                None => endpoint.connect(address, "server")?.await?,
            };
            let (mut sender, mut receiver) = connection.open_bi().await?;
            sender.write_all(message.as_bytes()).await?;
            sender.finish()?;
            let response = receiver.read_to_end(1 << 20).await?;
            idle = Some(connection);
            Ok(String::from_utf8(response)?)
        };
        timeout(Duration::from_secs(2), exchange).await?
    })
    .await;
    drop(idle);
    endpoint.wait_idle().await;
    Ok(())
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
