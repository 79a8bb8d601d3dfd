//! The HTTP API. It forwards requests to the store and caches the responses.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::connection::{Connection, PATIENCE};
use crate::store::{Count, Request};

/// Selects which bugs are fixed.
#[derive(Debug, Clone, Copy)]
pub struct Mended {
    /// Retries reuse the request ID. Otherwise the store may apply a request twice.
    pub retries: bool,
    /// The cache is cleared on reconnect, because changes may have been missed.
    pub cache: bool,
}

struct Api {
    store: String,
    mended: Mended,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    counts: BTreeMap<String, Count>,
    /// Number of times the cache has been cleared.
    forgotten: u64,
}

impl Known {
    fn learn(&mut self, count: Count) {
        let known = self.counts.get(&count.item);
        if known.is_none_or(|known| known.version < count.version) {
            self.counts.insert(count.item.clone(), count);
        }
    }
}

pub async fn serve(address: &str, store: &str, mended: Mended) -> io::Result<()> {
    let api = Arc::new(Api {
        store: store.to_owned(),
        mended,
        known: Mutex::default(),
    });
    tokio::spawn(api.clone().watch());
    let app = Router::new()
        .route("/stock/{item}", get(count))
        .route("/stock/{item}/{count}", post(add))
        .with_state(api);
    axum::serve(TcpListener::bind(address).await?, app).await
}

type Answer = Result<Json<i64>, StatusCode>;

async fn count(State(api): State<Arc<Api>>, Path(item): Path<String>) -> Answer {
    let forgotten = {
        let known = api.known.lock().await;
        if let Some(count) = known.counts.get(&item) {
            return Ok(Json(count.count));
        }
        known.forgotten
    };
    let count = api.ask(&Request::Get { item }).await;
    let count = count.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let mut known = api.known.lock().await;
    if known.forgotten == forgotten {
        known.learn(count.clone());
    }
    Ok(Json(count.count))
}

async fn add(State(api): State<Arc<Api>>, Path((item, count)): Path<(String, i64)>) -> Answer {
    let first = fastrand::u64(..);
    for _ in 0..3 {
        let id = if api.mended.retries {
            first
        } else {
            fastrand::u64(..)
        };
        let item = item.clone();
        if let Ok(count) = api.ask(&Request::Add { id, item, count }).await {
            return Ok(Json(count.count));
        }
        sleep(Duration::from_millis(50)).await;
    }
    Err(StatusCode::SERVICE_UNAVAILABLE)
}

impl Api {
    async fn ask(&self, request: &Request) -> io::Result<Count> {
        Connection::open(&self.store).await?.ask(request).await
    }

    async fn watch(self: Arc<Self>) {
        loop {
            // Returns only on error.
            drop(self.follow_changes().await);
            sleep(Duration::from_millis(100)).await;
        }
    }

    async fn follow_changes(&self) -> io::Result<()> {
        let mut store = Connection::open(&self.store).await?;
        let mut change: Option<Count> = store.ask(&Request::Watch).await?;
        if self.mended.cache {
            let mut known = self.known.lock().await;
            known.counts.clear();
            known.forgotten += 1;
        }
        loop {
            if let Some(count) = change {
                self.known.lock().await.learn(count);
            }
            change = timeout(PATIENCE, store.receive()).await??;
        }
    }
}
