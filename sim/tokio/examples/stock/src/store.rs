//! The store: a primary that acknowledges a write only after replicating it to its backup.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, broadcast};
use tokio::time::{sleep, timeout};

use crate::connection::Connection;

/// The primary's epoch (number of starts) and the number of changes in that epoch.
pub type Version = (u32, u32);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Stock {
    version: Version,
    counts: BTreeMap<String, i64>,
    /// IDs of applied requests, used to ignore duplicates.
    done: BTreeSet<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Add {
        id: u64,
        item: String,
        count: i64,
    },
    Get {
        item: String,
    },
    /// Subscribes to all subsequent changes.
    Watch,
}

/// The quantity of an item in stock.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Count {
    pub item: String,
    pub count: i64,
    pub version: Version,
}

impl Stock {
    fn count(&self, item: String) -> Count {
        Count {
            count: self.counts.get(&item).copied().unwrap_or_default(),
            version: self.version,
            item,
        }
    }
}

/// Runs the backup, which keeps the newest state it has received and responds with that
/// state.
pub async fn backup(address: &str) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let kept = Arc::new(Mutex::new(Stock::default()));
    loop {
        let mut primary = Connection::new(listener.accept().await?.0);
        let kept = kept.clone();
        tokio::spawn(async move {
            while let Ok(stock) = primary.receive::<Stock>().await {
                let mut kept = kept.lock().await;
                if stock.version > kept.version {
                    *kept = stock;
                }
                if primary.send(&*kept).await.is_err() {
                    break;
                }
            }
        });
    }
}

struct Primary {
    backup: String,
    stock: Mutex<Stock>,
    changes: broadcast::Sender<Count>,
}

pub async fn primary(address: &str, backup: &str) -> io::Result<()> {
    let mut stock = Stock::default();
    // Recover the state that the previous primary acknowledged, then replicate the new
    // epoch.
    while stock.version.0 == 0 || copy(backup, &stock).await.is_err() {
        match copy(backup, &Stock::default()).await {
            Ok(kept) => {
                stock = kept;
                stock.version = (stock.version.0 + 1, 0);
            }
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    }
    let primary = Arc::new(Primary {
        backup: backup.to_owned(),
        stock: Mutex::new(stock),
        changes: broadcast::Sender::new(100),
    });
    let listener = TcpListener::bind(address).await?;
    loop {
        let client = Connection::new(listener.accept().await?.0);
        let serving = primary.clone().serve_client(client);
        // An error closes the connection, so the client sees it. Usually the client has disconnected.
        tokio::spawn(async {
            if let Err(error) = serving.await {
                tracing::warn!(%error, "closing a client's connection");
            }
        });
    }
}

async fn copy(backup: &str, stock: &Stock) -> io::Result<Stock> {
    Connection::open(backup).await?.request(stock).await
}

impl Primary {
    async fn serve_client(self: Arc<Self>, mut client: Connection) -> io::Result<()> {
        loop {
            let count = match client.receive().await? {
                Request::Add { id, item, count } => self.add(id, item, count).await?,
                Request::Get { item } => self.stock.lock().await.count(item),
                Request::Watch => return self.send_changes(client).await,
            };
            client.send(&count).await?;
        }
    }

    async fn add(&self, id: u64, item: String, count: i64) -> io::Result<Count> {
        let mut stock = self.stock.lock().await;
        if !stock.done.contains(&id) {
            // Never reuse a version, even if the outcome of its write is unknown.
            stock.version.1 += 1;
            let mut next = stock.clone();
            *next.counts.entry(item.clone()).or_default() += count;
            next.done.insert(id);
            copy(&self.backup, &next).await?;
            *stock = next;
            // Sending fails only if there are no watchers.
            drop(self.changes.send(stock.count(item.clone())));
        }
        Ok(stock.count(item))
    }

    async fn send_changes(&self, mut client: Connection) -> io::Result<()> {
        let mut changes = self.changes.subscribe();
        loop {
            // Send a heartbeat when idle, so that a dead connection is detected.
            let pause = Duration::from_millis(100);
            client.send(&None::<Count>).await?;
            while let Ok(change) = timeout(pause, changes.recv()).await {
                client
                    .send(&Some(change.map_err(io::Error::other)?))
                    .await?;
            }
        }
    }
}
