//! sqlx's pool and transactions against a real PostgreSQL.
#![cfg(steadfast)]

mod common;
mod writes;

use sqlx::{PgPool, query, query_scalar};
use steadfast_host::{ProcessHosts, servers};

async fn write(pool: &PgPool, key: i64) -> sqlx::Result<i64> {
    let mut transaction = pool.begin().await?;
    let insert = query("INSERT INTO keys VALUES ($1)").bind(key);
    insert.execute(&mut *transaction).await?;
    transaction.commit().await?;
    let count = query_scalar("SELECT count(DISTINCT key) FROM keys WHERE key <= $1");
    count.bind(key).fetch_one(pool).await
}

async fn client() -> sqlx::Result<()> {
    let pool = PgPool::connect_lazy("postgres://postgres@db")?;
    writes::retry(|| query("CREATE TABLE IF NOT EXISTS keys (key bigint)").execute(&pool)).await;
    writes::check(|key| write(&pool, key)).await;
    Ok(())
}

#[test]
fn committed_transactions_survive_faults() {
    common::test(3)
        // sqlx looks for a local Unix socket and for `~/.pgpass`.
        .allow_real_io("/")
        .process_host("db", servers::postgres())
        .client("client", client)
        .run_programs();
}
