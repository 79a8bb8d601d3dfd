//! A worker that fails periodically and is restarted. Ctrl-C shuts it down gracefully.
//!
//! `cargo run -p steadfast --example supervised_worker`

#![allow(clippy::print_stdout, reason = "examples print what happens")]

use std::time::Duration;

use steadfast::{Context, System, SystemError};

async fn count(context: Context) {
    for number in 1.. {
        println!("{number}");
        assert!(number < 4, "this worker cannot count further");
        context.sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::main]
async fn main() -> Result<(), SystemError> {
    System::builder().worker("counter", count).run().await
}
