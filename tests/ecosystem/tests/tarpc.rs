//! tarpc over TCP, with its default deadline.
#![cfg(steadfast)]

mod common;
mod echo;

use futures::StreamExt;
use tarpc::context::{self, Context};
use tarpc::server::{BaseChannel, Channel};
use tarpc::{serde_transport::tcp, tokio_serde::formats::Json};

#[tarpc::service]
trait Echo {
    async fn echo(message: String) -> String;
}

impl Echo for () {
    async fn echo(self, _: Context, message: String) -> String {
        message
    }
}

async fn server() -> std::io::Result<()> {
    let mut listener = tcp::listen("0.0.0.0:7000", Json::default).await?;
    while let Some(transport) = listener.next().await {
        let requests = BaseChannel::with_defaults(transport?).execute(().serve());
        tokio::spawn(requests.for_each(async |response| drop(tokio::spawn(response))));
    }
    Ok(())
}

async fn client() {
    let mut idle = None;
    echo::check(async |message| {
        let client = match idle.take() {
            Some(client) => client,
            None => {
                let transport = tcp::connect("server:7000", Json::default).await?;
                EchoClient::new(Default::default(), transport).spawn()
            }
        };
        let response = client.echo(context::current(), message).await?;
        idle = Some(client);
        Ok(response)
    })
    .await;
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(20)
        .host("server", server)
        .client("client", client)
        .run_programs();
}
