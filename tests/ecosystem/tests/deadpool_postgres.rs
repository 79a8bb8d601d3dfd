//! A deadpool-postgres pool with one connection to a real PostgreSQL.
#![cfg(steadfast)]

mod common;
mod writes;

use deadpool_postgres::{Config, Pool, PoolConfig, PoolError, Runtime};
use steadfast_host::{ProcessHosts, servers};

async fn write(pool: &Pool, key: i64) -> Result<i64, PoolError> {
    let mut client = pool.get().await?;
    let transaction = client.transaction().await?;
    let create = "CREATE TABLE IF NOT EXISTS keys (key bigint)";
    transaction.batch_execute(create).await?;
    let insert = "INSERT INTO keys VALUES ($1)";
    transaction.execute(insert, &[&key]).await?;
    transaction.commit().await?;

    let count = "SELECT count(DISTINCT key) FROM keys WHERE key <= $1";
    let count = client.prepare_cached(count).await?;
    Ok(client.query_one(&count, &[&key]).await?.get(0))
}

async fn client() {
    let config = Config {
        url: Some("postgres://postgres@db/postgres".into()),
        pool: Some(PoolConfig::new(1)),
        ..Config::new()
    };
    let pool = config.create_pool(Some(Runtime::Tokio1), tokio_postgres::NoTls);
    let pool = pool.unwrap();
    writes::check(|key| write(&pool, key)).await;
}

#[test]
fn committed_transactions_survive_faults() {
    common::test(3)
        .process_host("db", servers::postgres())
        .client("client", client)
        .run_programs();
}
