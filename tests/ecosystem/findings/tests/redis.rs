//! A bug in redis 1.8.6. The test fails once it is fixed.

use std::sync::Arc;
use std::time::Duration;

use redis::aio::{ConnectionManager, ConnectionManagerConfig};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::time::timeout;

#[tokio::test]
async fn idle_subscriber_stops_reconnecting_after_an_outage() {
    let listener = Arc::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
    let first = listener.clone();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        let (reader, mut writer) = first.accept().await.unwrap().0.into_split();
        let mut lines = BufReader::new(reader).lines();
        while let Some(line) = lines.next_line().await.unwrap() {
            let response = match line.as_str() {
                "HELLO" | "CLIENT" => "+OK\r\n",
                "SUBSCRIBE" => ">3\r\n+subscribe\r\n+a\r\n:1\r\n",
                _ => continue,
            };
            writer.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let (sender, _pushes) = tokio::sync::mpsc::unbounded_channel();
    // The default backoff has the same number of retries, over about 10 s.
    let config = ConnectionManagerConfig::new()
        .set_max_delay(Duration::from_millis(20))
        .set_push_sender(sender)
        .set_automatic_resubscription();
    let client = redis::Client::open(format!("redis://{address}?protocol=resp3")).unwrap();
    let mut manager = ConnectionManager::new_with_config(client, config)
        .await
        .unwrap();
    manager.subscribe("a").await.unwrap();

    // Closes the connection and each later one, until the manager makes no more attempts.
    server.abort();
    let mut attempts = 0;
    while attempts < 20
        && timeout(Duration::from_secs(2), listener.accept())
            .await
            .is_ok()
    {
        attempts += 1;
    }
    assert_eq!(attempts, 7);
}
