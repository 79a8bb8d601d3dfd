//! h2, used directly.

use bytes::Bytes;
use http::{Request, Response};
use steadfast_sim::TestError;
use tokio::net::TcpStream;

use crate::{accept_loop, on_tokio_and_simulated};

async fn connection(stream: TcpStream) -> Result<(), h2::Error> {
    let mut connection = h2::server::handshake(stream).await?;
    while let Some(accepted) = connection.accept().await {
        let (request, mut responder) = accepted?;
        let mut body = responder.send_response(Response::new(()), false)?;
        body.send_data(Bytes::from(request.uri().path().to_owned()), true)?;
    }
    Ok(())
}

async fn call_server(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let (mut client, connection) = h2::client::handshake(stream).await?;
    tokio::spawn(connection);
    for path in ["/a", "/b"] {
        client = client.ready().await?;
        let request = Request::get(format!("http://{address}{path}")).body(())?;
        let (response, _) = client.send_request(request, true)?;
        let mut body = response.await?.into_body();
        let data = body.data().await.ok_or("no body")??;
        assert_eq!(data, path);
    }
    Ok(())
}

#[test]
fn h2_carries_streams() {
    let serve = |listener| accept_loop(listener, connection);
    on_tokio_and_simulated("h2_carries_streams", serve, call_server);
}
