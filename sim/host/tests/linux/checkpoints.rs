//! The manual's `CheckpointStore`, on an installed PostgreSQL.

use std::path::Path;

use steadfast::actor::{Checkpoint, CheckpointStore as _};
use steadfast::coordination::FencingToken;
use steadfast::store::Revision;
use steadfast_host::{Process, ProcessHosts as _, servers};
use tokio_postgres::{Client, Config, NoTls};

use super::checkpoints_manual::Postgres;
use super::{Checked, MILLISECOND, SECOND, is_missing, test};

const TABLE: &str = r#"CREATE TABLE accounts (
    key TEXT COLLATE "C" PRIMARY KEY,
    token BIGINT NOT NULL,
    sequence BIGINT NOT NULL,
    state BYTEA
);
"#;

const fn token(number: u64) -> FencingToken {
    FencingToken(Revision(number))
}

fn row(key: &str, number: u64, sequence: u64, state: Option<&str>) -> Checkpoint {
    Checkpoint::new(key, token(number), sequence, state.map(Into::into))
}

async fn load(store: &Postgres, key: &str, number: u64) -> Option<String> {
    let state = store.load(key, token(number)).await.unwrap();
    state.map(|state| String::from_utf8(state).unwrap())
}

async fn stale_tokens_are_rejected(store: &Postgres) {
    assert_eq!(load(store, "a", 5).await, None);
    store.save(&[row("a", 5, 7, Some("old"))]).await.unwrap();
    assert_eq!(load(store, "a", 6).await.unwrap(), "old");
    let stale = [row("a", 5, 8, Some("stale"))];
    store.save(&stale).await.unwrap_err();
    store.load("a", token(5)).await.unwrap_err();
    assert_eq!(load(store, "a", 6).await.unwrap(), "old");
    // The sequence numbers of the new instance start again.
    store.save(&[row("a", 6, 1, Some("new"))]).await.unwrap();
}

async fn late_writes_are_rejected_and_retries_succeed(store: &Postgres) {
    load(store, "b", 1).await;
    for _attempt in 0..2 {
        store.save(&[row("b", 1, 2, Some("second"))]).await.unwrap();
    }
    // A repeated load must not reset the sequence number.
    load(store, "b", 1).await;
    let late = [row("b", 1, 1, Some("first"))];
    store.save(&late).await.unwrap_err();
    assert_eq!(load(store, "b", 1).await.unwrap(), "second");
}

async fn deleted_state_is_not_revived(store: &Postgres) {
    load(store, "B", 1).await;
    let alive = [row("B", 1, 1, Some("alive"))];
    store.save(&alive).await.unwrap();
    store.save(&[row("B", 1, 2, None)]).await.unwrap();
    store.save(&alive).await.unwrap_err();
    assert_eq!(load(store, "B", 2).await, None);
}

async fn batch_fails_if_one_row_is_stale(store: &Postgres) {
    load(store, "é", 1).await;
    let batch = [row("é", 1, 1, Some("")), row("a", 5, 9, Some("stale"))];
    store.save(&batch).await.unwrap_err();
    store.save(&batch[..1]).await.unwrap();
    let batch = [row("é", 1, 2, Some("")), row("b", 1, 3, Some("third"))];
    store.save(&batch).await.unwrap();
}

/// Expects the rows that the earlier steps have left.
async fn rows_are_listed_in_pages_by_key(store: &Postgres) {
    let rows = [
        row("B", 2, 0, None),
        row("a", 6, 1, Some("new")),
        row("b", 1, 3, Some("third")),
        row("é", 1, 2, Some("")),
    ];
    assert_eq!(store.list("", 3).await.unwrap(), rows[..3]);
    assert_eq!(store.list("b", 3).await.unwrap(), rows[3..]);
    assert_eq!(store.list("é", 3).await.unwrap(), []);
}

async fn locked_row_and_lost_connection_fail_only_temporarily(store: &Postgres, admin: &Client) {
    let lock = "BEGIN; SELECT FROM accounts WHERE key = 'a' FOR UPDATE";
    admin.batch_execute(lock).await.unwrap();
    let save = [row("a", 6, 2, Some("later"))];
    let error = store.save(&save).await.unwrap_err();
    assert!(format!("{error:?}").contains("lock timeout"), "{error:?}");
    admin.batch_execute("ROLLBACK").await.unwrap();
    store.save(&save).await.unwrap();

    let disconnect = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
                      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
    assert!(admin.execute(disconnect, &[]).await.unwrap() > 0);
    tokio::time::sleep(SECOND).await;
    assert_eq!(load(store, "a", 7).await.unwrap(), "later");
}

async fn options_of_the_url_are_kept(admin: &Client) -> Checked {
    let schema = format!("CREATE SCHEMA shop; SET search_path = shop; {TABLE}");
    admin.batch_execute(&schema).await?;
    let url = "postgresql://postgres@server?options=-c%20search_path%3Dshop";
    let store = Postgres::new(url.parse()?, "accounts");
    // The table in the default schema has rows.
    assert_eq!(store.list("", 1).await.unwrap(), []);
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn client() -> Checked {
    let config: Config = "host=server user=postgres".parse()?;
    let (admin, connection) = loop {
        match config.connect(NoTls).await {
            Ok(connected) => break connected,
            Err(_) => tokio::time::sleep(50 * MILLISECOND).await,
        }
    };
    tokio::spawn(connection);
    admin.batch_execute(TABLE).await?;
    let store = Postgres::new(config, "accounts");
    stale_tokens_are_rejected(&store).await;
    late_writes_are_rejected_and_retries_succeed(&store).await;
    deleted_state_is_not_revived(&store).await;
    batch_fails_if_one_row_is_stale(&store).await;
    rows_are_listed_in_pages_by_key(&store).await;
    locked_row_and_lost_connection_fail_only_temporarily(&store, &admin).await;
    options_of_the_url_are_kept(&admin).await
}

#[test]
fn checkpoint_store_of_the_manual_keeps_its_contract() {
    let server = servers::postgres();
    if !is_missing(&server, "install PostgreSQL") {
        test()
            .duration(60 * SECOND)
            .process_host("server", server)
            .process_client("client", Process::new(client))
            .run_programs();
    }
}

#[test]
fn manual_has_the_tested_table() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    // The published package does not contain the manual.
    if package.join("Cargo.toml.orig").exists() {
        return;
    }
    let manual = std::fs::read_to_string(package.join("../../docs/actor-states.md")).unwrap();
    let fenced = format!("\n{TABLE}```\n");
    assert!(manual.contains(&fenced), "the manual lacks:\n{TABLE}");
}
