//! A durable list of charges. A repeated idempotency key is charged once.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};

struct Ledger {
    log: File,
    /// The lines of the log, each an order and an idempotency key.
    charges: BTreeSet<String>,
}

type Shared = State<Arc<Mutex<Ledger>>>;

pub(crate) fn app() -> io::Result<Router> {
    let log = File::options()
        .read(true)
        .append(true)
        .create(true)
        .open("charges.log")?;
    File::open(".")?.sync_all()?;
    let charges = io::read_to_string(&log)?
        .lines()
        .map(str::to_owned)
        .collect();
    Ok(Router::new()
        .route("/charges/{order}/{key}", post(charge))
        .route("/charges/{order}", get(count))
        .with_state(Arc::new(Mutex::new(Ledger { log, charges }))))
}

async fn charge(State(ledger): Shared, Path((order, key)): Path<(u64, u64)>) {
    let (mut ledger, line) = (
        ledger.lock().expect("no handler panics"),
        format!("{order} {key}"),
    );
    if !ledger.charges.contains(&line) {
        let written = ledger.log.write_all(format!("{line}\n").as_bytes());
        written
            .and_then(|()| ledger.log.sync_data())
            .expect("the disk works");
        println!("charged order {order}");
        ledger.charges.insert(line);
    }
}

async fn count(State(ledger): Shared, Path(order): Path<u64>) -> String {
    let (ledger, prefix) = (
        ledger.lock().expect("no handler panics"),
        format!("{order} "),
    );
    ledger
        .charges
        .iter()
        .filter(|line| line.starts_with(&prefix))
        .count()
        .to_string()
}
