//! Requests and responses between two async-nats clients, through a real NATS server.
#![cfg(steadfast)]

mod common;
#[expect(dead_code)]
mod writes;

use async_nats::{Client, ConnectError, ConnectOptions};
use futures::StreamExt;
use steadfast_host::{Process, ProcessHosts};

async fn connect() -> Result<Client, ConnectError> {
    ConnectOptions::new()
        .retry_on_initial_connect()
        .ping_interval(std::time::Duration::from_secs(2))
        .connect("nats:4222")
        .await
}

async fn responder() -> anyhow::Result<()> {
    let client = connect().await?;
    let mut requests = client.subscribe("echo").await?;
    while let Some(request) = requests.next().await {
        let subject = request.reply.unwrap();
        client.publish(subject, request.payload).await?;
    }
    panic!("the subscription has ended");
}

async fn requester() -> anyhow::Result<()> {
    let client = connect().await?;
    for number in 0..30 {
        let response = writes::retry(|| client.request("echo", number.to_string().into())).await;
        assert_eq!(response.payload, number.to_string());
    }
    Ok(())
}

#[test]
fn subscriptions_resume_after_faults() {
    common::test(3)
        .process_host("nats", Process::command("/usr/sbin/nats-server"))
        // The server exits with 1 after `SIGTERM`.
        .allow_failure("nats")
        .host("responder", responder)
        .client("requester", requester)
        .run_programs();
}
