//! redis's `ConnectionManager` against a real Redis.
#![cfg(steadfast)]

mod common;
mod writes;

use redis::aio::{ConnectionManager, ConnectionManagerConfig};
use redis::{AsyncCommands, Client, RedisResult};
use steadfast_host::{ProcessHosts, servers};

async fn write(mut connection: ConnectionManager, key: i64) -> RedisResult<i64> {
    let _: i64 = connection.zadd("keys", key, key).await?;
    connection.zcount("keys", 1, key).await
}

async fn client() -> RedisResult<()> {
    let client = Client::open("redis://db")?;
    let manager = ConnectionManager::new_lazy_with_config(client, ConnectionManagerConfig::new())?;
    writes::check(|key| write(manager.clone(), key)).await;
    Ok(())
}

#[test]
fn acknowledged_writes_survive_faults() {
    common::test(3)
        .process_host("db", servers::redis())
        .client("client", client)
        .run_programs();
}
