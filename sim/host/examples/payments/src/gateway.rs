//! The public API, which charges an order at the ledger and retries if that fails.
//!
//! It has a bug: unless it runs with `--stable-keys`, each retry has a new idempotency key.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;

const ATTEMPTS: u32 = 3;
const TIMEOUT: Duration = Duration::from_millis(200);

#[derive(Clone)]
struct Gateway {
    client: reqwest::Client,
    ledger: String,
    has_stable_keys: bool,
}

pub(crate) fn app(has_stable_keys: bool) -> io::Result<Router> {
    let gateway = Gateway {
        client: reqwest::Client::new(),
        ledger: std::env::var("LEDGER_URL").map_err(io::Error::other)?,
        has_stable_keys,
    };
    Ok(Router::new()
        .route("/pay/{order}", post(pay))
        .with_state(gateway))
}

async fn pay(State(gateway): State<Gateway>, Path(order): Path<u64>) -> StatusCode {
    let new_key = || RandomState::new().hash_one(order);
    let first_key = new_key();
    for _ in 0..ATTEMPTS {
        let key = if gateway.has_stable_keys {
            first_key
        } else {
            new_key()
        };
        let request = gateway
            .client
            .post(format!("{}/charges/{order}/{key}", gateway.ledger));
        match request.timeout(TIMEOUT).send().await {
            Ok(response) => return response.status(),
            Err(_) => eprintln!("no response for order {order}"),
        }
    }
    StatusCode::BAD_GATEWAY
}
