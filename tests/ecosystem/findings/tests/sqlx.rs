//! A bug in sqlx 0.9.1. The test fails once it is fixed.

use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

#[tokio::test]
async fn silent_connection_keeps_its_pool_slot_after_release() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    // Accepts each login, and then stays silent.
    tokio::spawn(async move {
        let mut streams = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            let ready = b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I";
            stream.write_all(ready).await.unwrap();
            streams.push(stream);
        }
    });
    let pool = sqlx::postgres::PgPoolOptions::new()
        .max_connections(1)
        .acquire_timeout(Duration::from_secs(6))
        .connect_lazy(&format!("postgres://user@{address}?sslmode=disable"))
        .unwrap();
    drop(pool.acquire().await.unwrap());
    let error = pool.acquire().await.unwrap_err();
    assert!(matches!(error, sqlx::Error::PoolTimedOut));
    assert_eq!((pool.size(), pool.num_idle()), (1, 0));
}
