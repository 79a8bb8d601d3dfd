//! Bugs in tonic 0.14.11.

use std::time::Duration;

use futures::FutureExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::{sleep, timeout};
use tonic::transport::{Endpoint, Server, server::TcpIncoming};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

fn serve(mut server: Server, listener: TcpListener) {
    let router = server.add_service(tonic_health::server::health_reporter().1);
    tokio::spawn(router.serve_with_incoming(TcpIncoming::from(listener)));
}

/// With a grace period, `connection_timeout_future` omits the graceful shutdown. The client receives
/// no GOAWAY, and keeps starting calls on the connection until the server cuts them off.
#[tokio::test]
async fn grace_period_disables_the_graceful_shutdown_of_old_connections() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = Server::builder().max_connection_age(Duration::from_secs(1));
    serve(
        server.max_connection_age_grace(Duration::from_secs(2)),
        listener,
    );
    let mut client = HealthClient::new(Endpoint::new(url).unwrap().connect().await.unwrap());

    // A new connection would last until 5.5 s.
    sleep(Duration::from_millis(2500)).await;
    let watch = client.watch(HealthCheckRequest::default()).await;
    let mut updates = watch.unwrap().into_inner();
    updates.message().await.unwrap();
    let update = timeout(Duration::from_millis(1500), updates.message()).await;
    assert!(update.unwrap().is_err());
}

/// `Reconnect` keeps the connection attempt of a cancelled call, and returns its error to the next
/// call, however late that is.
#[tokio::test]
async fn call_to_a_healthy_server_fails_with_the_error_of_a_cancelled_call() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    let mut client = HealthClient::new(Endpoint::new(url).unwrap().connect_lazy());
    let mut call = Box::pin(client.check(HealthCheckRequest::default()));
    assert!((&mut call).now_or_never().is_none());
    tokio::task::yield_now().await;
    drop(call);

    sleep(Duration::from_millis(100)).await;
    serve(Server::builder(), socket.listen(16).unwrap());
    sleep(Duration::from_secs(1)).await;
    let result = client.check(HealthCheckRequest::default()).await;
    assert!(format!("{result:?}").contains("ConnectionRefused"));
    client.check(HealthCheckRequest::default()).await.unwrap();
}

/// `Reconnect` considers a connection ready after its GOAWAY, and does not resend a call that hyper
/// has rejected without writing it.
#[tokio::test]
async fn first_call_after_a_graceful_goaway_fails_while_a_stream_is_open() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    serve(
        Server::builder().max_connection_age(Duration::from_millis(500)),
        listener,
    );
    let mut client = HealthClient::new(Endpoint::new(url).unwrap().connect_lazy());
    let _stream = client.watch(HealthCheckRequest::default()).await.unwrap();

    sleep(Duration::from_millis(1500)).await;
    let result = client.check(HealthCheckRequest::default()).await;
    assert_eq!(result.unwrap_err().code(), tonic::Code::Cancelled);
    client.check(HealthCheckRequest::default()).await.unwrap();
}
