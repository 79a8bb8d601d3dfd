//! A `CheckpointStore` for PostgreSQL, to copy into a project. `docs/actor-states.md` has its table.

use steadfast::actor::{ActorResult, Checkpoint, CheckpointStore};
use steadfast::coordination::FencingToken;
use steadfast::store::Revision;
use tokio::sync::{Mutex, Semaphore};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, NoTls, Row};

const LOAD: &str = "
    INSERT INTO {table} AS stored (key, token, sequence) VALUES ($1, $2, 0)
    ON CONFLICT (key) DO UPDATE SET
        sequence = CASE WHEN excluded.token > stored.token THEN 0 ELSE stored.sequence END,
        token = excluded.token
    WHERE stored.token <= excluded.token
    RETURNING state";

const SAVE: &str = "
    UPDATE {table} AS stored SET token = new.token, sequence = new.sequence, state = new.state
    FROM unnest($1::text[], $2::bigint[], $3::bigint[], $4::bytea[])
        AS new (key, token, sequence, state)
    WHERE stored.key = new.key AND (stored.token, stored.sequence) <= (new.token, new.sequence)
    RETURNING stored.key";

const LIST: &str = "
    SELECT key, token, sequence, state FROM {table} WHERE key > $1 ORDER BY key LIMIT $2";

/// The states of one type of actors, behind a pool of connections.
pub(crate) struct Postgres {
    config: Config,
    table: &'static str,
    permits: Semaphore,
    idle: Mutex<Vec<Client>>,
}

impl Postgres {
    pub(crate) fn new(mut config: Config, table: &'static str) -> Self {
        // A locked row must not hold up the rest of its batch. The URL's own options come last,
        // so they take precedence.
        let own = config.get_options().unwrap_or_default();
        let options = format!("-c lock_timeout=3s -c statement_timeout=8s {own}");
        config.options(options);
        Self {
            config,
            table,
            permits: Semaphore::new(16),
            idle: Mutex::default(),
        }
    }

    /// Runs one statement. Its connection is discarded if it fails or is cancelled.
    async fn query(&self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> ActorResult<Vec<Row>> {
        let _permit = self.permits.acquire().await?;
        let idle = self.idle.lock().await.pop();
        let client = match idle.filter(|client| !client.is_closed()) {
            Some(client) => client,
            None => {
                let (client, connection) = self.config.connect(NoTls).await?;
                // The task ends with the client, which also reports its errors.
                tokio::spawn(connection);
                client
            }
        };
        let sql = sql.replace("{table}", self.table);
        let rows = client.query(&sql, values).await?;
        self.idle.lock().await.push(client);
        Ok(rows)
    }
}

impl CheckpointStore for Postgres {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        let token = i64::try_from(token.0.0)?;
        let rows = self.query(LOAD, &[&key, &token]).await?;
        let row = rows.first().ok_or("a later instance has loaded the key")?;
        Ok(row.try_get("state")?)
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let mut keys = Vec::new();
        let mut tokens = Vec::new();
        let mut sequences = Vec::new();
        let mut states = Vec::new();
        for checkpoint in checkpoints {
            keys.push(&*checkpoint.key);
            tokens.push(i64::try_from(checkpoint.token.0.0)?);
            sequences.push(i64::try_from(checkpoint.sequence)?);
            states.push(checkpoint.state.as_deref());
        }
        let columns: [&(dyn ToSql + Sync); 4] = [&keys, &tokens, &sequences, &states];
        if self.query(SAVE, &columns).await?.len() < checkpoints.len() {
            return Err("a later checkpoint or instance has superseded a checkpoint".into());
        }
        Ok(())
    }

    async fn list(&self, after: &str, limit: usize) -> ActorResult<Vec<Checkpoint>> {
        let limit = i64::try_from(limit)?;
        let mut checkpoints = Vec::new();
        for row in self.query(LIST, &[&after, &limit]).await? {
            let key: String = row.try_get("key")?;
            let token = u64::try_from(row.try_get::<_, i64>("token")?)?;
            let token = FencingToken(Revision(token));
            let sequence = u64::try_from(row.try_get::<_, i64>("sequence")?)?;
            checkpoints.push(Checkpoint::new(key, token, sequence, row.try_get("state")?));
        }
        Ok(checkpoints)
    }
}
