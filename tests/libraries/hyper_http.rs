//! hyper 1, with the executor and the timer of hyper-util.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use steadfast_sim::TestError;
use tokio::net::{TcpListener, TcpStream};

use crate::{long_text, on_tokio_and_simulated};

async fn echo(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let body = request.into_body().collect().await?.to_bytes();
    Ok(Response::new(Full::new(body)))
}

/// Serves one version. The detection of hyper-util 0.1.23 rejects HTTP/2 if the first read has only a
/// part of its preface.
async fn serve(listener: TcpListener, is_http2: bool) -> Result<(), TestError> {
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            let server = auto::Builder::new(TokioExecutor::new());
            let mut server = if is_http2 {
                server.http2_only()
            } else {
                server.http1_only()
            };
            server.http1().timer(TokioTimer::new());
            server.http2().timer(TokioTimer::new());
            let io = TokioIo::new(stream);
            server.serve_connection(io, service_fn(echo)).await
        });
    }
}

fn request(address: &str) -> Result<Request<Full<Bytes>>, TestError> {
    let body = Full::new(Bytes::from(long_text()));
    Ok(Request::post(format!("http://{address}/"))
        .header("host", address)
        .body(body)?)
}

async fn check(response: Response<Incoming>) -> Result<(), TestError> {
    let body = response.into_body().collect().await?.to_bytes();
    assert_eq!(body, long_text());
    Ok(())
}

async fn call_http1(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let (mut client, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    for _ in 0..2 {
        check(client.send_request(request(&address)?).await?).await?;
    }
    Ok(())
}

async fn call_http2(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let mut settings = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
    settings.timer(TokioTimer::new());
    let (mut client, connection) = settings.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let (first, second) = tokio::join!(
        client.clone().send_request(request(&address)?),
        client.send_request(request(&address)?)
    );
    check(first?).await?;
    check(second?).await
}

#[test]
fn hyper_speaks_http1() {
    let serve = |listener| serve(listener, false);
    on_tokio_and_simulated("hyper_speaks_http1", serve, call_http1);
}

#[test]
fn hyper_speaks_http2() {
    let serve = |listener| serve(listener, true);
    on_tokio_and_simulated("hyper_speaks_http2", serve, call_http2);
}
