//! A distributed lock on an existing etcd cluster. Run two instances to see one wait for
//! the other.
//!
//! `cargo run -p steadfast --features etcd --example etcd_lock -- http://127.0.0.1:2379`

#![allow(clippy::print_stdout, reason = "examples print what happens")]

use std::time::Duration;

use steadfast::{System, SystemBuilder, SystemError};

#[tokio::main]
async fn main() -> Result<(), SystemError> {
    let endpoint = std::env::args().nth(1);
    let endpoint = endpoint.unwrap_or_else(|| "http://127.0.0.1:2379".to_owned());
    report(System::builder().cluster("reports").etcd([endpoint])).await
}

/// Runs a critical section under the lock.
pub(crate) async fn report(builder: SystemBuilder) -> Result<(), SystemError> {
    let system = builder.start().await?;
    println!("waiting for the lock");
    let guard = system.lock("report", Duration::from_secs(60)).await?;
    println!("acquired the lock with {}", guard.token());
    system.sleep(Duration::from_secs(2)).await;
    guard.release().await?;
    system.stop().await?;
    Ok(())
}
