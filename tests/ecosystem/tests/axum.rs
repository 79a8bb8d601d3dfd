//! `axum::serve`, with a graceful shutdown.
#![cfg(steadfast)]

mod common;
mod echo;

use std::time::Duration;

use axum::{Router, routing::post};
use tokio::net::TcpListener;

async fn server() -> std::io::Result<()> {
    let router = Router::new().route("/echo", post(async |body: String| body));
    axum::serve(TcpListener::bind("0.0.0.0:80").await?, router)
        .with_graceful_shutdown(async { tokio::signal::ctrl_c().await.unwrap() })
        .await
}

async fn client() {
    let client = reqwest::Client::builder().tls_certs_only([]);
    let client = client.timeout(Duration::from_secs(2)).build().unwrap();
    echo::check(async |message| {
        let response = client.post("http://server/echo").body(message).send();
        Ok(response.await?.error_for_status()?.text().await?)
    })
    .await;
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .restart("server", Duration::from_secs(3)..Duration::from_secs(4))
        .run_programs();
}
