//! The HTTP API. It forwards requests to the store and caches the responses.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::connection::{Connection, TIMEOUT};
use crate::store::{Count, Request};

/// Selects which bugs are fixed.
#[derive(Debug, Clone, Copy)]
pub struct Fixes {
    /// Retries reuse the request ID. Otherwise the store may apply a request twice.
    pub retries: bool,
    /// The cache is cleared on reconnect, because changes may have been missed.
    pub cache: bool,
}

struct Api {
    store: String,
    fixes: Fixes,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    counts: BTreeMap<String, Count>,
    /// Number of times the cache has been cleared.
    generation: u64,
}

impl Cache {
    fn update(&mut self, count: Count) {
        let cached = self.counts.get(&count.item);
        if cached.is_none_or(|cached| cached.version < count.version) {
            self.counts.insert(count.item.clone(), count);
        }
    }
}

pub async fn serve(address: &str, store: &str, fixes: Fixes) -> io::Result<()> {
    let api = Arc::new(Api {
        store: store.to_owned(),
        fixes,
        cache: Mutex::default(),
    });
    tokio::spawn(api.clone().watch());
    let app = Router::new()
        .route("/stock/{item}", get(count))
        .route("/stock/{item}/{count}", post(add))
        .with_state(api);
    // Beside a renamed tokio, `axum::serve` accepts only a listener of the real one.
    let listener = TcpListener::bind(address).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        let service = TowerToHyperService::new(app.clone());
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

type CountResponse = Result<Json<i64>, StatusCode>;

async fn count(State(api): State<Arc<Api>>, Path(item): Path<String>) -> CountResponse {
    let generation = {
        let cache = api.cache.lock().await;
        if let Some(count) = cache.counts.get(&item) {
            return Ok(Json(count.count));
        }
        cache.generation
    };
    let count = api.request(&Request::Get { item }).await;
    let count = count.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let mut cache = api.cache.lock().await;
    if cache.generation == generation {
        cache.update(count.clone());
    }
    Ok(Json(count.count))
}

async fn add(
    State(api): State<Arc<Api>>,
    Path((item, count)): Path<(String, i64)>,
) -> CountResponse {
    let first = fastrand::u64(..);
    for _ in 0..3 {
        let id = if api.fixes.retries {
            first
        } else {
            fastrand::u64(..)
        };
        let item = item.clone();
        if let Ok(count) = api.request(&Request::Add { id, item, count }).await {
            return Ok(Json(count.count));
        }
        sleep(Duration::from_millis(50)).await;
    }
    Err(StatusCode::SERVICE_UNAVAILABLE)
}

impl Api {
    async fn request(&self, request: &Request) -> io::Result<Count> {
        Connection::open(&self.store).await?.request(request).await
    }

    async fn watch(self: Arc<Self>) {
        loop {
            if let Err(error) = self.follow_changes().await {
                tracing::warn!(%error, "subscribing to the store again");
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    async fn follow_changes(&self) -> io::Result<()> {
        let mut store = Connection::open(&self.store).await?;
        let mut change: Option<Count> = store.request(&Request::Watch).await?;
        if self.fixes.cache {
            let mut cache = self.cache.lock().await;
            cache.counts.clear();
            cache.generation += 1;
        }
        loop {
            if let Some(count) = change {
                self.cache.lock().await.update(count);
            }
            change = timeout(TIMEOUT, store.receive()).await??;
        }
    }
}
