//! hyper's server and pooled client, over HTTP/1 and HTTP/2.
#![cfg(steadfast)]

mod common;
mod echo;

use std::time::Duration;

use http_body_util::BodyExt;
use hyper::{Request, Response, body::Incoming, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::{client::legacy::Client, server::conn::auto};
use tokio::{net::TcpListener, time::timeout};

async fn respond(request: Request<Incoming>) -> hyper::Result<Response<Incoming>> {
    Ok(Response::new(request.into_body()))
}

async fn server() -> std::io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let stream = TokioIo::new(listener.accept().await?.0);
        tokio::spawn(timeout(Duration::from_secs(30), async {
            let builder = auto::Builder::new(TokioExecutor::new());
            _ = builder.serve_connection(stream, service_fn(respond)).await;
        }));
    }
}

async fn client(http2: bool) {
    let mut builder = Client::builder(TokioExecutor::new());
    let client = builder.http2_only(http2).build_http();
    echo::check(async |message| {
        let exchange = async {
            let request = Request::post("http://server").body(message)?;
            let body = client.request(request).await?.collect().await?;
            Ok(String::from_utf8(body.to_bytes().into())?)
        };
        timeout(Duration::from_secs(2), exchange).await?
    })
    .await;
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("http1", || client(false))
        .client("http2", || client(true))
        .run_programs();
}
