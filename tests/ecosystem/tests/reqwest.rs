//! reqwest over HTTPS, with its default TLS provider and its connection pool.
#![cfg(steadfast)]

mod common;
mod echo;
mod tls;

use std::{sync::Arc, time::Duration};

use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpListener, time::timeout};
use tokio_rustls::{TlsAcceptor, rustls};

async fn respond(request: Request<Incoming>) -> hyper::Result<Response<Incoming>> {
    Ok(Response::new(request.into_body()))
}

async fn server() -> anyhow::Result<()> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![tls::certificate()], tls::key())?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("0.0.0.0:443").await?;
    loop {
        let handshake = acceptor.accept(listener.accept().await?.0);
        tokio::spawn(timeout(Duration::from_secs(30), async {
            if let Ok(stream) = handshake.await {
                let (stream, service) = (TokioIo::new(stream), service_fn(respond));
                _ = http1::Builder::new()
                    .serve_connection(stream, service)
                    .await;
            }
        }));
    }
}

async fn client() -> reqwest::Result<()> {
    let client = reqwest::Client::builder()
        .tls_certs_only([reqwest::Certificate::from_der(&tls::certificate())?])
        .timeout(Duration::from_secs(2))
        .build()?;
    echo::check(async |message| {
        let response = client.post("https://server").body(message).send().await?;
        Ok(response.text().await?)
    })
    .await;
    Ok(())
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
