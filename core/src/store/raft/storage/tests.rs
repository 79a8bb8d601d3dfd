//! Tests of the log and snapshot files across restarts.

use openraft::{CommittedLeaderId, EntryPayload};

use super::files::Files;
use super::log_store::{AddError, LogContext, LogStore};
use super::mark::{DurableWrites, MarkWriter};
use super::record::{Record, SegmentKind};
use super::recovery::{Recovered, load};
use super::snapshot_file::SnapshotFiles;
use crate::process::Node;
use crate::runtime::{Entropy as _, Spawner as _, Storage as _};
use crate::store::Limits;
use crate::store::machine::Machine;
use crate::store::raft::adapter::{Entry, LogId, Meta, Vote};
use crate::store::raft::identity::Identity;
use crate::store::raft::log_events::LogEvents;
use crate::testing::run;

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 1), index)
}

fn entry(term: u64, index: u64) -> Entry {
    Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Blank,
    }
}

async fn save(snapshots: &SnapshotFiles, last: LogId) {
    let meta = Meta {
        last_log_id: Some(last),
        ..Meta::default()
    };
    let machine = Machine::new(Limits::default());
    snapshots.save(meta, machine).await.unwrap();
}

fn files(node: &Node) -> Files {
    Files::new(node.runtime().clone(), "store".into())
}

async fn recover(node: &Node) -> (Recovered, Identity, SnapshotFiles) {
    recover_with(node, None).await
}

async fn recover_with(node: &Node, durable: Option<u64>) -> (Recovered, Identity, SnapshotFiles) {
    let files = files(node);
    let identity = Identity::new(files.storage.clone(), files.name("cluster").unwrap(), 0);
    let snapshots = SnapshotFiles::new(files.clone(), 20);
    let found = load(&files, &identity, &snapshots, durable).await.unwrap();
    (found, identity, snapshots)
}

/// Opens the log and snapshots from disk, as on startup.
async fn start(node: &Node) -> (LogStore, SnapshotFiles) {
    start_run(node, &DurableWrites::default()).await
}

/// Like [`start`], for one of the runs of the incarnation that owns `durable`.
async fn start_run(node: &Node, durable: &DurableWrites) -> (LogStore, SnapshotFiles) {
    let (found, identity, snapshots) = recover_with(node, durable.get()).await;
    let data = match found {
        Recovered::Data(data) => data,
        Recovered::Lost { loss, .. } => panic!("{loss:?}"),
        Recovered::Waiting(_) => panic!("the node has an affiliation"),
    };
    let runtime = node.runtime().clone();
    let mut entropy = node.runtime().stream("id");
    let opened = identity.open(data.affiliation, true, &mut entropy).await;
    opened.unwrap();
    if let Some(loaded) = &data.snapshot {
        snapshots.adopt(loaded).await.unwrap();
    }
    let mark = files(node).name("mark").unwrap();
    let context = LogContext {
        marks: MarkWriter::new(runtime.clone(), mark, identity, durable.clone()),
        runtime,
        snapshots: snapshots.progress(),
        events: LogEvents::of(node, "store".into()),
        segment_len: 200,
    };
    let mut log = LogStore::open(context, data.log).await.unwrap();
    log.vote(Vote::new(9, 1)).await.unwrap();
    (log, snapshots)
}

/// Runs a test on a node whose log and snapshots have just been opened.
fn with_log(seed: u64, body: impl AsyncFnOnce(Node, LogStore, SnapshotFiles)) {
    run(seed, async |node| {
        let (log, snapshots) = start(&node).await;
        body(node, log, snapshots).await;
    });
}

/// Returns the last entry and the indexes of the unpurged ones.
fn content(log: &LogStore) -> (Option<LogId>, Vec<u64>) {
    let entries = log.reader().entries(.., usize::MAX);
    let indexes = entries.iter().map(|entry| entry.log_id.index).collect();
    (log.reader().last(), indexes)
}

#[test]
fn purge_for_a_snapshot_that_is_never_saved_loses_no_entry() {
    with_log(0, async |node, mut log, _snapshots| {
        log.add((0..6).map(|index| entry(1, index))).await.unwrap();
        log.remove(log_id(1, 4)).await.unwrap();
        assert_eq!(content(&log).1, [5]);
        // An unrelated write must not persist the purge.
        log.vote(Vote::new(10, 1)).await.unwrap();
        let (log, _snapshots) = start(&node).await;
        assert_eq!(content(&log).1, [0, 1, 2, 3, 4, 5]);
    });
}

#[test]
fn entries_after_a_purge_wait_until_the_snapshot_is_saved() {
    for seed in 0..20 {
        with_log(seed, async |node, mut log, snapshots| {
            log.add([entry(1, 0)]).await.unwrap();
            log.remove(log_id(2, 7)).await.unwrap();
            let saves = snapshots.clone();
            let saving = async move { save(&saves, log_id(2, 7)).await };
            let _saving = node.runtime().spawn("save".into(), saving);
            log.add([entry(2, 8)]).await.unwrap();
            assert!(snapshots.current().is_some());
            let (log, _snapshots) = start(&node).await;
            assert_eq!(content(&log).1, [8]);
        });
    }
}

#[test]
fn entries_after_a_purge_are_rejected_once_no_snapshot_can_be_saved() {
    with_log(0, async |node, mut log, snapshots| {
        log.remove(log_id(2, 7)).await.unwrap();
        drop(snapshots);
        let rejected = log.add([entry(2, 8)]).await;
        assert_eq!(rejected, Err(AddError::MissingSnapshot { purged: 7 }));
        let (log, _snapshots) = start(&node).await;
        assert_eq!(content(&log), (None, Vec::new()));
    });
}

#[test]
fn log_that_ends_before_the_snapshot_is_purged_at_the_start() {
    with_log(0, async |node, mut log, snapshots| {
        // An uncommitted entry with a later term than the snapshot.
        log.add([entry(1, 0), entry(5, 1)]).await.unwrap();
        log.remove(log_id(4, 3)).await.unwrap();
        save(&snapshots, log_id(4, 3)).await;
        for _ in 0..2 {
            let (log, _snapshots) = start(&node).await;
            assert_eq!(content(&log), (Some(log_id(4, 3)), Vec::new()));
        }
    });
}

#[test]
fn any_damage_to_one_file_is_detected_or_loses_nothing() {
    with_log(0, async |node, mut log, snapshots| {
        for index in 0..9 {
            log.add([entry(1, index)]).await.unwrap();
        }
        save(&snapshots, log_id(1, 3)).await;
        log.remove(log_id(1, 3)).await.unwrap();
        log.obsolete().remove(&files(&node)).await.unwrap();
        let storage = node.runtime();
        let mut detected = 0;
        let names = files(&node).list("").await.unwrap();
        assert!(names.len() >= 6, "segments and parts: {names:?}");
        for file in names {
            let whole = storage.read(&file).await.unwrap();
            let mut variants = vec![None];
            for offset in 0..whole.len() {
                let mut flipped = whole.clone();
                flipped[offset] ^= 1;
                variants.extend([Some(flipped), Some(whole[..offset].to_vec())]);
            }
            for damaged in variants {
                match &damaged {
                    Some(bytes) => storage.replace(&file, bytes).await.unwrap(),
                    None => storage.remove(&file).await.unwrap(),
                }
                let Recovered::Data(data) = recover(&node).await.0 else {
                    detected += 1;
                    continue;
                };
                let log = &data.log.content;
                let is_whole = log.entries.keys().copied().eq(4..9)
                    && log.vote == Some(Vote::new(9, 1))
                    && data.snapshot.is_some()
                    && data.affiliation.is_some();
                assert!(is_whole, "{file}: {damaged:?}");
            }
            storage.replace(&file, &whole).await.unwrap();
        }
        assert!(detected > 0);
    });
}

#[test]
fn damaged_segment_is_dropped_only_if_the_snapshot_includes_its_entries() {
    for snapshot in [2, 3, 4] {
        with_log(0, async |node, mut log, snapshots| {
            log.add((0..6).map(|index| entry(1, index))).await.unwrap();
            log.rotate(SegmentKind::Continuation).await.unwrap();
            // The damaged segment records a truncation and a vote.
            log.truncate(4).await.unwrap();
            log.vote(Vote::new(10, 1)).await.unwrap();
            let file = files(&node).list("log").await.unwrap().pop().unwrap();
            log.rotate(SegmentKind::Continuation).await.unwrap();
            log.add([entry(2, 4)]).await.unwrap();
            save(&snapshots, log.reader().entries(snapshot.., 0)[0].log_id).await;
            let storage = node.runtime();
            // The vote must not depend on its copy in the mark.
            let mark = files(&node).name("mark").unwrap();
            storage.remove(&mark).await.unwrap();
            let whole = storage.read(&file).await.unwrap();
            for offset in 0..whole.len() {
                let mut flipped = whole.clone();
                flipped[offset] ^= 1;
                storage.replace(&file, &flipped).await.unwrap();
                let Recovered::Data(data) = recover(&node).await.0 else {
                    assert_eq!(snapshot, 2, "{offset}");
                    continue;
                };
                let log = &data.log.content;
                assert!(snapshot > 2, "{offset}");
                assert!(log.entries.keys().copied().eq(snapshot + 1..5));
                assert_eq!(log.last(), Some(log_id(2, 4)));
                assert_eq!(log.vote, Some(Vote::new(10, 1)));
            }
        });
    }
}

#[test]
fn unsynced_write_with_a_missing_page_is_dropped_without_suspicion() {
    with_log(0, async |node, mut log, _snapshots| {
        log.add([entry(1, 0)]).await.unwrap();
        let file = files(&node).list("log").await.unwrap().pop().unwrap();
        let mut torn = vec![0; 30];
        Record::Entry(entry(1, 2)).encode(&mut torn);
        node.runtime().append(&file, &torn).await.unwrap();
        let (log, _snapshots) = start(&node).await;
        assert_eq!(content(&log).1, [0]);
        assert!(!log.reader().is_suspect());
    });
}

/// Runs a store until a write is torn while the mark lags.
async fn tear_busy_log(node: &Node, durable: &DurableWrites) {
    let (mut log, _snapshots) = start_run(node, durable).await;
    // So many writes make the log busy.
    for index in 0..300 {
        log.add([entry(1, index)]).await.unwrap();
    }
    let file = files(node).list("log").await.unwrap().pop().unwrap();
    node.runtime().append(&file, &[1; 5]).await.unwrap();
}

#[test]
fn torn_end_is_trusted_by_the_next_run_and_stays_trusted_after_a_crash() {
    run(0, async |node| {
        let durable = DurableWrites::default();
        tear_busy_log(&node, &durable).await;
        let after_crash = DurableWrites::default();
        for incarnation in [&durable, &after_crash] {
            let (log, _snapshots) = start_run(&node, incarnation).await;
            assert!(!log.reader().is_suspect());
            assert_eq!(log.reader().last(), Some(log_id(1, 299)));
        }
    });
}

#[test]
fn crash_between_a_torn_write_and_the_next_run_makes_all_later_runs_suspect() {
    run(0, async |node| {
        tear_busy_log(&node, &DurableWrites::default()).await;
        let after_crash = DurableWrites::default();
        // The second run has an exact mark, which covers only the writes since the crash.
        for _ in 0..2 {
            let (log, _snapshots) = start_run(&node, &after_crash).await;
            assert!(log.reader().is_suspect());
        }
    });
}

#[test]
fn parts_of_interrupted_snapshots_are_removed_before_the_next_is_written() {
    run(0, async |node| {
        let (_, snapshots) = start(&node).await;
        save(&snapshots, log_id(1, 1)).await;
        let saved = files(&node).list("part-").await.unwrap();
        assert!(!saved.is_empty());
        // Each of these runs only reads its files, like a node that waits for a repair.
        for _ in 0..2 {
            let (_, _, snapshots) = recover(&node).await;
            for _ in 0..2 {
                snapshots.writer().add(b"piece").await.unwrap();
                let parts = files(&node).list("part-").await.unwrap();
                assert_eq!(parts.split_last().unwrap().1, saved);
            }
        }
    });
}
