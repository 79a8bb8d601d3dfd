//! A payment gateway and its ledger. Nothing here refers to the simulator.

mod gateway;
mod ledger;

use std::io;

use tokio::net::TcpListener;

/// Runs the service that the command line names.
///
/// # Errors
///
/// Returns an error if the command line is invalid or the service cannot start.
#[tokio::main]
pub async fn run() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let app = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["ledger"] => ledger::app()?,
        ["gateway"] => gateway::app(false)?,
        ["gateway", "--stable-keys"] => gateway::app(true)?,
        _ => {
            return Err(io::Error::other(
                "usage: payments ledger | gateway [--stable-keys]",
            ));
        }
    };
    axum::serve(TcpListener::bind("0.0.0.0:8080").await?, app).await
}
