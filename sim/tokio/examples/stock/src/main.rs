//! An inventory service: an axum API and a store that replicates to a backup on another
//! machine. It is ordinary tokio code with no knowledge of the simulator.
//!
//! It has two real bugs, whose fixes are toggled by [`api::Fixes`]. `tests.rs` finds them
//! in simulation:
//!
//! ```text
//! cargo test -p stock
//! ```
//!
//! `cargo run -p stock` runs the service locally.

mod api;
mod connection;
mod store;
#[cfg(test)]
mod tests;

use std::io;

#[tokio::main]
async fn main() -> io::Result<()> {
    let backup = "127.0.0.1:7001";
    let store = "127.0.0.1:7000";
    let api = "127.0.0.1:8080";
    tokio::spawn(store::backup(backup));
    tokio::spawn(store::primary(store, backup));
    let fixes = api::Fixes {
        retries: true,
        cache: true,
    };
    let mut out = io::stdout();
    io::Write::write_all(
        &mut out,
        format!("curl -X POST {api}/stock/apples/3\n").as_bytes(),
    )?;
    api::serve(api, store, fixes).await
}
