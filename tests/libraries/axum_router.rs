//! Unmodified `axum::serve` with a graceful shutdown.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use steadfast_sim::TestError;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use crate::on_tokio_and_simulated;

async fn double(Path(number): Path<u64>) -> Json<u64> {
    Json(number * 2)
}

async fn stop(State(stopped): State<Arc<Notify>>) {
    stopped.notify_one();
}

/// Serves until it receives a stop request.
async fn serve(listener: TcpListener) -> Result<(), TestError> {
    let stopped = Arc::new(Notify::new());
    let app = Router::new()
        .route("/double/{number}", get(double))
        .route("/stop", post(stop))
        .with_state(stopped.clone());
    let shutdown = async move { stopped.notified().await };
    axum::serve(listener, app)
        .with_graceful_shutdown(shutdown)
        .await?;
    Ok(())
}

async fn call_server(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let (mut client, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let connection = tokio::spawn(connection);
    let request = |method, path| {
        let request = Request::builder().method(method).uri(path);
        request.header("host", "server").body(Empty::<Bytes>::new())
    };
    let response = client.send_request(request("GET", "/double/21")?).await?;
    assert_eq!(response.into_body().collect().await?.to_bytes(), "42");
    let response = client.send_request(request("GET", "/double/x")?).await?;
    assert_eq!(response.status(), StatusCode::BAD_REQUEST);
    response.into_body().collect().await?;
    let response = client.send_request(request("POST", "/stop")?).await?;
    assert_eq!(response.status(), StatusCode::OK);
    // The server closes the connection and accepts no new ones.
    connection.await??;
    assert!(TcpStream::connect(&address).await.is_err());
    Ok(())
}

#[test]
fn axum_serves_and_shuts_down() {
    on_tokio_and_simulated("axum_serves_and_shuts_down", serve, call_server);
}
