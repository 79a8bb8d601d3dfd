//! The position of a watch advances while its range does not change, and never past a change.

use std::time::Duration;

use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::{KeyRange, Read, ReadError, WatchError};

use super::server::{Server, connect, wait_until_serving, with_server, with_serving};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Starts a server with etcd's default interval of progress notifications.
fn default_server() -> Server {
    Server::cluster(1, &["--experimental-watch-progress-notify-interval", "10m"]).remove(0)
}

#[test]
fn quiet_watch_survives_a_compaction_and_a_restart() {
    with_server(default_server, async |mut server, node, _| {
        let status = server.client().await.status().await.unwrap();
        let version = status.version().split('.').flat_map(str::parse);
        let version: Vec<u32> = version.collect();
        if matches!(version[..], [3, 4, ..31] | [3, 5, ..13]) {
            // These releases need the short interval that the manual recommends.
            server = Server::start();
        }
        let store = connect(&node, [&server]);
        wait_until_serving(&node, &store).await;
        let mut watch = store.watch(KeyRange::key("quiet")).await.unwrap();
        // The second round needs a further progress notification.
        for _ in 0..2 {
            let earlier = store.put("other", "").await.unwrap();
            let revision = store.put("other", "").await.unwrap();
            server.compact(revision).await;
            let past = store.read(Read::new(KeyRange::all()).at(earlier)).await;
            assert!(matches!(past, Err(ReadError::Compacted { .. })), "{past:?}");
            let advanced = async {
                while watch.position() <= revision {
                    let next = timeout(node.runtime(), Duration::from_millis(50), watch.next());
                    next.await.unwrap_err();
                }
            };
            let advanced = timeout(node.runtime(), TIMEOUT, advanced).await;
            advanced.expect("the position did not advance");
        }
        server.kill();
        server.run();
        wait_until_serving(&node, &store).await;
        let revision = store.put("quiet", "").await.unwrap();
        let changes = timeout(node.runtime(), TIMEOUT, watch.next()).await;
        assert_eq!(changes.unwrap().unwrap().revision, revision);
    });
}

#[test]
fn slow_watch_skips_no_change_that_the_member_has_queued() {
    with_server(default_server, async |_server, node, store| {
        let mut watch = store.watch(KeyRange::all()).await.unwrap();
        let progress_is_due = node.runtime().sleep(Duration::from_secs(2));
        // These exceed the stream's flow control window, so most of them wait in the member.
        let mut revisions = Vec::new();
        for number in 0..100 {
            let put = store.put(format!("{number}"), vec![0; 100_000]);
            revisions.push(put.await.unwrap());
        }
        progress_is_due.await;
        for revision in revisions {
            let changes = timeout(node.runtime(), TIMEOUT, watch.next()).await;
            assert_eq!(changes.unwrap().unwrap().revision, revision);
            node.runtime().sleep(Duration::from_millis(10)).await;
        }
    });
}

#[test]
fn watch_whose_backlog_exceeds_a_response_fails_as_compacted() {
    with_serving(async |_server, node, store| {
        let first = store.put("a", "").await.unwrap();
        // Each change also has the previous value.
        for _ in 0..520 {
            store.put("a", vec![0; 1 << 18]).await.unwrap();
        }
        let mut watch = store.watch_from(KeyRange::all(), first).await.unwrap();
        let next = timeout(node.runtime(), TIMEOUT, watch.next()).await;
        let next = next.unwrap().map(|changes| changes.revision);
        assert!(
            matches!(next, Err(WatchError::Compacted { .. })),
            "{next:?}"
        );
    });
}
