//! Loading a store's files, and distinguishing a crash from damage.
//!
//! | finding | verdict |
//! |---|---|
//! | The log ends in a torn write after an exact mark. An earlier run in the same incarnation leaves one in memory. | The write was never acknowledged. |
//! | The log ends in a torn write after a lagging mark. | The node is *suspect*; see `replication/ballot.rs`. |
//! | A segment other than the last is unreadable, and the snapshot includes its entries. | The log is purged up to the snapshot. |
//! | A file has less than the mark records, or a snapshot or any other segment is unreadable. | The data is *lost*; see `membership/repair.rs`. |
//! | The `cluster` file or the mark is unreadable, and the rest is intact. | The file is written again. |
//!
//! Replay resumes after damage only at the start of a file. Elsewhere, a value inside an entry
//! could pass for a record.

use openraft::entry::RaftPayload as _;

use super::files::Files;
use super::mark::{self, Mark, last_mark};
use super::record::{LogContent, Tail};
use super::segments::{self, RecoveredLog, Segments};
use super::snapshot_file::{LoadedSnapshot, SnapshotFileError, SnapshotFiles};
use crate::runtime::{FileName, StorageError};
use crate::store::raft::adapter::{LogId, Vote};
use crate::store::raft::identity::{Affiliation, ClusterId, Identity, IdentityError};

/// Evidence that synced data was lost.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Loss {
    #[error("{} is damaged or missing", .0.on_disk())]
    File(FileName),
    #[error("the snapshot up to entry {0} is missing")]
    Snapshot(u64),
    #[error("the log is damaged or missing at or before entry {0}")]
    Entries(u64),
    #[error("the log is damaged or cut short after write {found} of {expected}")]
    Writes { found: u64, expected: u64 },
    #[error("the log is damaged or missing")]
    Log,
    #[error("the log lacks entry {0}, which this node has acknowledged")]
    Acknowledged(u64),
}

/// The files could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LoadError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotFileError),
}

/// The usable data of a node.
pub(crate) struct RecoveredData {
    pub(crate) affiliation: Option<Affiliation>,
    /// Whether `affiliation` is the copy in the mark, because its own file is unusable.
    pub(crate) is_affiliation_restored: bool,
    pub(crate) is_mark_damaged: bool,
    pub(crate) snapshot: Option<LoadedSnapshot>,
    pub(crate) log: RecoveredLog,
}

/// The outcome of loading a node's files.
pub(crate) enum Recovered {
    Data(Box<RecoveredData>),
    /// The node was waiting for a snapshot. Any other files are remnants.
    Waiting(Segments),
    /// The node must not use its data.
    Lost {
        loss: Loss,
        cluster: Option<ClusterId>,
        /// Whether the readable data names other members.
        has_peers: bool,
        segments: Segments,
    },
}

/// Checks a log against its mark. Returns the value of [`LogContent::suspect`] if its end is in
/// doubt. `mark` is the result of [`last_mark`].
///
/// `durable_writes` is an exact mark that an earlier run has left in memory. It applies only if the
/// log ends there, because the files may have been replaced since, as by a restore.
fn check_log(
    log: &LogContent,
    tail: Tail,
    mark: Option<(Mark, bool)>,
    durable_writes: Option<u64>,
    snapshot: Option<LogId>,
) -> Result<Option<Vote>, Loss> {
    let index = |log_id: Option<LogId>| log_id.map(|log_id| log_id.index);
    // Purged entries exist only in a snapshot, so an older snapshot would leave a gap in the state.
    let needed = index(log.purged).max(mark.and_then(|(mark, _)| mark.snapshot));
    if needed > index(snapshot)
        && let Some(needed) = needed
    {
        return Err(Loss::Snapshot(needed));
    }
    if log.missing > index(log.purged)
        && let Some(missing) = log.missing
    {
        return Err(Loss::Entries(missing));
    }
    let vote = Some(log.vote.unwrap_or_default());
    match (mark, tail) {
        // A write is marked only once it is durable, so a crash cannot put the mark ahead of the
        // log.
        (Some((mark, _)), _) if mark.writes > log.writes => Err(Loss::Writes {
            found: log.writes,
            expected: mark.writes,
        }),
        (_, Tail::Intact) => Ok(None),
        // The log has every write up to an exact mark, so its torn end was not acknowledged.
        (Some(_), _) if durable_writes == Some(log.writes) => Ok(None),
        (Some((mark, true)), _) if mark.is_exact => Ok(None),
        (Some((_, true)), _) => Ok(vote),
        // Both files may have lost a vote, so no later leader is known to be complete.
        (Some((_, false)), _) => Ok(Some(Vote::new(u64::MAX, 0))),
        // Format 1 has no mark.
        (None, Tail::Torn) if log.writes == 0 => Ok(vote),
        (None, Tail::Torn | Tail::Interrupted) => Err(Loss::Log),
    }
}

/// Reads the files of a store without modifying them. `durable_writes` is the value of
/// [`DurableWrites`](mark::DurableWrites).
pub(crate) async fn load(
    files: &Files,
    identity: &Identity,
    snapshots: &SnapshotFiles,
    durable_writes: Option<u64>,
) -> Result<Recovered, LoadError> {
    let marks = files.read(&files.name("mark")?).await?;
    let mark = marks.as_deref().and_then(last_mark);
    let (stored, damaged_identity) = match identity.read().await {
        Ok(stored) => (stored, None),
        Err(IdentityError::Damaged { file }) => (None, Some(Loss::File(file))),
        Err(error) => return Err(error.into()),
    };
    let affiliation = stored.or(mark.map(|(mark, _)| mark.affiliation));
    let mut log = segments::read(files).await?;
    let marked_writes = mark.map_or(0, |(mark, _)| mark.writes);
    log.segments.recovered_writes = log.segments.recovered_writes.max(marked_writes);
    if matches!(affiliation, Some(Affiliation::New { .. })) {
        return Ok(Recovered::Waiting(log.segments));
    }
    let (snapshot, damaged_snapshot) = match snapshots.load().await {
        Ok(snapshot) => (snapshot, None),
        Err(SnapshotFileError::Damaged { file }) => (None, Some(Loss::File(file))),
        Err(error) => return Err(error.into()),
    };
    let content = &mut log.content;
    // A node that lost its latest vote could vote for two leaders, so the mark's copy counts too.
    if let Some(vote) = mark.and_then(|(mark, _)| mark.vote)
        && content.vote.is_none_or(|own| own < vote)
    {
        content.vote = Some(vote);
    }
    let last = snapshot
        .as_ref()
        .and_then(|snapshot| snapshot.meta.last_log_id);
    if let Some(last) = last {
        content.purge_missing(last);
    }
    // Without a mark, only the other files show that there should be a vote.
    let is_member = affiliation.map_or(last.is_some(), Affiliation::is_established);
    let has_voted = is_member && mark.is_none();
    let verdict = match (damaged_snapshot, damaged_identity) {
        (Some(loss), _) => Err(loss),
        (None, Some(loss)) if mark.is_none() => Err(loss),
        (None, _) => check_log(content, log.tail, mark, durable_writes, last),
    };
    let loss = match verdict {
        Ok(_) if has_voted && content.vote.is_none() => Loss::Log,
        Ok(suspect) => {
            // An earlier suspicion stays: that run removed the torn end, but the entries may still
            // be missing.
            if suspect > content.suspect {
                content.suspect = suspect;
            }
            return Ok(Recovered::Data(Box::new(RecoveredData {
                affiliation,
                is_affiliation_restored: stored != affiliation,
                is_mark_damaged: mark::is_damaged(marks.as_deref(), content.writes),
                snapshot,
                log,
            })));
        }
        Err(loss) => loss,
    };
    let established =
        affiliation.filter(|affiliation| matches!(affiliation, Affiliation::Member(_)));
    Ok(Recovered::Lost {
        loss,
        cluster: established.and_then(Affiliation::cluster),
        has_peers: has_peers(snapshot.as_ref(), content),
        segments: log.segments,
    })
}

/// Returns `true` if any membership in the data has more than one member.
fn has_peers(snapshot: Option<&LoadedSnapshot>, log: &LogContent) -> bool {
    let logged = log.entries.values();
    let logged = logged.filter_map(|stored| stored.entry.get_membership());
    let saved = snapshot.map(|snapshot| snapshot.meta.last_membership.membership());
    logged
        .chain(saved)
        .any(|membership| membership.nodes().nth(1).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torn_end_is_harmless_only_after_an_exact_mark() {
        let vote = Vote::new(3, 1);
        let log = |writes| LogContent {
            vote: Some(vote),
            writes,
            ..LogContent::default()
        };
        let mark = |writes, is_exact| Mark {
            writes,
            is_exact,
            vote: Some(vote),
            snapshot: None,
            affiliation: Affiliation::Member(ClusterId(1)),
        };
        let cut = Err(Loss::Writes {
            found: 7,
            expected: 8,
        });
        let unbounded = Ok(Some(Vote::new(u64::MAX, 0)));
        for (writes, tail, mark, expected) in [
            (7, Tail::Interrupted, Some((mark(7, true), true)), Ok(None)),
            (7, Tail::Torn, Some((mark(5, false), true)), Ok(Some(vote))),
            (7, Tail::Torn, Some((mark(7, true), false)), unbounded),
            (7, Tail::Intact, Some((mark(8, true), true)), cut),
            (7, Tail::Intact, None, Ok(None)),
            (7, Tail::Torn, None, Err(Loss::Log)),
            (0, Tail::Torn, None, Ok(Some(vote))),
            (0, Tail::Interrupted, None, Err(Loss::Log)),
        ] {
            let verdict = check_log(&log(writes), tail, mark, None, None);
            assert_eq!(verdict, expected, "{tail:?} {mark:?}");
        }

        // A mark in memory counts only for a log that ends there.
        let lagging = Some((mark(5, false), true));
        for (tail, durable, expected) in [
            (Tail::Torn, 7, None),
            (Tail::Torn, 8, Some(vote)),
            (Tail::Intact, 8, None),
        ] {
            let verdict = check_log(&log(7), tail, lagging, Some(durable), None);
            assert_eq!(verdict, Ok(expected), "{tail:?} {durable}");
        }
    }
}
