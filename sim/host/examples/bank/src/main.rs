//! A bank account in PostgreSQL. Nothing here refers to the simulator.
//!
//! It has a bug: unless it runs with `--idempotent`, it repeats a deposit whose commit may have
//! succeeded.

use std::error::Error;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

const ATTEMPTS: u32 = 20;
const TIMEOUT: Duration = Duration::from_millis(500);
const BACKOFF: Duration = Duration::from_millis(100);

const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS account (id int PRIMARY KEY, balance bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS deposits (id bigint PRIMARY KEY);
    INSERT INTO account VALUES (1, 0) ON CONFLICT DO NOTHING";

#[derive(Clone)]
struct Bank {
    pool: PgPool,
    is_idempotent: bool,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let bank = Bank {
        pool: PgPoolOptions::new().connect_lazy(&std::env::var("DATABASE_URL")?)?,
        is_idempotent: std::env::args().any(|argument| argument == "--idempotent"),
    };
    let schema = retry(|| sqlx::raw_sql(SCHEMA).execute(&bank.pool)).await;
    schema.map_err(|_| "the database is unavailable")?;
    let app = Router::new()
        .route("/deposits/{id}", post(deposit))
        .route("/balance", get(balance))
        .with_state(bank);
    Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, app).await?)
}

async fn retry<T, F>(attempt: impl Fn() -> F) -> Result<T, StatusCode>
where
    F: Future<Output = sqlx::Result<T>>,
{
    for _ in 0..ATTEMPTS {
        match timeout(TIMEOUT, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => eprintln!("retrying after an error: {error}"),
            Err(_) => eprintln!("retrying after a timeout"),
        }
        sleep(BACKOFF).await;
    }
    Err(StatusCode::SERVICE_UNAVAILABLE)
}

async fn deposit(State(bank): State<Bank>, Path(id): Path<i64>) -> Result<(), StatusCode> {
    retry(|| try_deposit(&bank, id)).await
}

async fn try_deposit(bank: &Bank, id: i64) -> sqlx::Result<()> {
    let mut transaction = bank.pool.begin().await?;
    let record = sqlx::query("INSERT INTO deposits VALUES ($1) ON CONFLICT DO NOTHING").bind(id);
    let is_new = record.execute(&mut *transaction).await?.rows_affected() == 1;
    if is_new || !bank.is_idempotent {
        let update = sqlx::query("UPDATE account SET balance = balance + 1");
        update.execute(&mut *transaction).await?;
    }
    transaction.commit().await
}

async fn balance(State(bank): State<Bank>) -> Result<String, StatusCode> {
    let query = || sqlx::query_scalar("SELECT balance FROM account").fetch_one(&bank.pool);
    retry(query).await.map(|balance: i64| balance.to_string())
}
