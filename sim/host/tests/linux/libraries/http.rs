//! reqwest and axum, on multi-threaded runtimes.

use std::net::SocketAddr;

use axum::Router;
use axum::routing::post;
use steadfast_host::Process;
use steadfast_sim::Test;
use tokio::signal::unix::{SignalKind, signal};

use super::{ROUNDS, payload, repeat, under_faults};
use crate::linux::{Checked, MILLISECOND, SECOND};

#[tokio::main]
async fn server() -> Checked {
    let echo = |body: String| async move {
        tokio::fs::write("last", &body).await.unwrap();
        body
    };
    let app = Router::new().route("/echo", post(echo));
    let listener = tokio::net::TcpListener::bind(SocketAddr::from(([0; 4], 80))).await?;
    let mut terminate = signal(SignalKind::terminate())?;
    let shutdown = async move { terminate.recv().await.unwrap() };
    // A connection whose client has vanished would delay the shutdown forever.
    let (stopping, stopped) = tokio::sync::oneshot::channel();
    let serving = axum::serve(listener, app).with_graceful_shutdown(async move {
        shutdown.await;
        stopping.send(()).unwrap();
    });
    let serving = tokio::spawn(serving.into_future());
    stopped.await?;
    let served = tokio::time::timeout(SECOND, serving).await;
    Ok(served.unwrap_or(Ok(Ok(())))??)
}

#[tokio::main]
async fn client() -> Checked {
    let client = reqwest::Client::new();
    repeat(async |round| {
        let request = client.post("http://server/echo").body(payload(round));
        let response = request.send().await?;
        assert!(response.text().await? == payload(round));
        Ok(())
    })
    .await
}

pub(in crate::linux) fn service() -> Test {
    under_faults(Process::new(server), Process::new(client))
}

#[test]
fn reqwest_reaches_axum() {
    service().run_programs();
}

#[test]
fn blocking_reqwest_reaches_axum() {
    fn client() -> Checked {
        let client = reqwest::blocking::Client::builder()
            .timeout(SECOND)
            .build()?;
        for round in 0..ROUNDS {
            let echoed = std::iter::repeat_with(|| {
                std::thread::sleep(100 * MILLISECOND);
                let request = client.post("http://server/echo").body(payload(round));
                request.send()?.text()
            });
            assert!(echoed.flatten().next() == Some(payload(round)));
        }
        Ok(())
    }
    under_faults(Process::new(server), Process::new(client)).run_programs();
}
