//! tokio-postgres against a real PostgreSQL, with a connection for each write.
#![cfg(steadfast)]

mod common;
mod writes;

use steadfast_host::{ProcessHosts, servers};
use tokio_postgres::{Error, NoTls};

async fn write(key: i64) -> Result<i64, Error> {
    let (client, connection) = tokio_postgres::connect("host=db user=postgres", NoTls).await?;
    // The client's requests fail too if the connection does.
    tokio::spawn(async { connection.await.ok() });

    let create = "CREATE TABLE IF NOT EXISTS keys (key bigint)";
    client.batch_execute(create).await?;
    let insert = "INSERT INTO keys VALUES ($1)";
    client.execute(insert, &[&key]).await?;
    let count = "SELECT count(DISTINCT key) FROM keys WHERE key <= $1";
    Ok(client.query_one(count, &[&key]).await?.get(0))
}

#[test]
fn acknowledged_writes_survive_faults() {
    common::test(3)
        .process_host("db", servers::postgres())
        .client("client", || writes::check(write))
        .run_programs();
}
