//! Tests that were not written for the simulator.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

#[tokio::test]
async fn an_hour_passes_at_once() {
    tokio::time::pause();
    let (sender, _receiver) = tokio::sync::mpsc::channel(1);
    sender.send(1).await.unwrap();
    let hour = Duration::from_secs(3_600);
    assert!(sender.send_timeout(2, hour).await.is_err());
}

#[tokio::test]
async fn lost_error_is_allowed_by_the_manifest() {
    tokio::spawn(async { "tea".parse::<u8>() });
    tokio::task::yield_now().await;
}

#[tokio::test]
async fn worker_blocks_its_thread() {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
    let worker = tokio::task::spawn_blocking(move || receiver.blocking_recv());
    tokio::task::yield_now().await;
    sender.send(7).await.unwrap();
    assert_eq!(worker.await.unwrap(), Some(7));
}

#[test]
fn files_of_the_project_are_no_links() {
    for folder in [".", env!("CARGO_MANIFEST_DIR")] {
        assert!(!Path::new(folder).join("src").is_symlink());
    }
    let tracked = Command::new("git").arg("ls-files").output().unwrap();
    assert!(String::from_utf8_lossy(&tracked.stdout).contains("src/lib.rs"));
}

/// This does not compile if a dependency of the simulator lets a number be compared with a further type.
#[test]
fn type_of_an_empty_vector_is_inferred() {
    let even = Vec::from_iter([1_u64, 3].into_iter().filter(|number| number % 2 == 0));
    assert_eq!(even, vec![]);
}
