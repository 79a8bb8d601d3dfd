//! `axum::serve`, with a graceful shutdown.
#![cfg(steadfast)]

mod common;
mod echo;
mod http_client;

use std::time::Duration;

use axum::{Router, routing::post};
use tokio::net::TcpListener;

async fn server() -> std::io::Result<()> {
    let router = Router::new().route("/echo", post(async |body: String| body));
    axum::serve(TcpListener::bind("0.0.0.0:80").await?, router)
        .with_graceful_shutdown(async { tokio::signal::ctrl_c().await.unwrap() })
        .await
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", http_client::run)
        .restart("server", Duration::from_secs(3)..Duration::from_secs(4))
        .run_programs();
}
