//! Behaviours that the oldest supported tokio lacks, so that `on_tokio.rs` cannot include them.

use std::io;
use std::time::Duration;

use steadfast_sim::test;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

crate::behaviours! {
    Real:
    interval_deadline_is_its_next_tick
    new_listener_has_no_error
}

async fn interval_deadline_is_its_next_tick() -> Duration {
    let mut ticks = tokio::time::interval(Duration::from_secs(3));
    let first = ticks.tick().await;
    ticks.deadline() - first
}

async fn new_listener_has_no_error() -> io::Result<Option<io::Error>> {
    TcpListener::bind("127.0.0.1:0").await?.take_error()
}

#[test]
fn metadata_and_set_permissions_complete_the_last_write() {
    let client = || async {
        let mut file = File::create("file").await?;
        for round in 0..10 {
            file.write_all(b"a").await?;
            let metadata = file.metadata().await?;
            assert_eq!(metadata.len(), 2 * round + 1);
            file.write_all(b"b").await?;
            file.set_permissions(metadata.permissions()).await?;
            assert_eq!(fs::metadata("file").await?.len(), 2 * round + 2);
        }
        file.flush().await
    };
    let test = test("last_write").seeds(0..2).client("client", client);
    test.run_programs();
}
