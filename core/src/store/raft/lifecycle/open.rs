//! Opening a store's files at the start of a run.

use crate::failure::Severity;
use crate::process::Node;
use crate::runtime::audit::Concern;
use crate::runtime::{Entropy, Identity as _, StorageError};
use crate::store::machine::Machine;
use crate::store::raft::adapter::Membership;
use crate::store::raft::client::RaftEngine;
use crate::store::raft::identity::Identity;
use crate::store::raft::log_events::LogEvents;
use crate::store::raft::replica::{Health, Incoming, Problem, StateMachine};
use crate::store::raft::state::Halt;
use crate::store::raft::storage::{
    Files, LoadError, LogContext, LogStore, MarkWriter, Recovered, RecoveredData, SharedLog,
    SnapshotFiles, recovery,
};

/// The store cannot start on its files.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OpenError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    Damaged(Problem),
}

/// The opened files of a store.
pub(crate) struct Opened {
    pub(crate) files: Files,
    pub(crate) health: Health,
    pub(crate) machine: StateMachine,
    pub(crate) log: SharedLog,
}

/// Loads the files into the engine's state. A node that has lost synced data starts empty, and
/// leaves its files untouched until it receives a snapshot.
pub(crate) async fn open(node: &Node, engine: &RaftEngine) -> Result<Opened, OpenError> {
    let runtime = node.runtime();
    let options = &engine.options;
    let shared = &engine.shared;
    let files = Files::new(runtime.clone(), options.files.clone());
    let run = runtime.stream("store: run").next_u64();
    let identity = Identity::new(runtime.clone(), files.name("cluster")?, run);
    let durable = &engine.durable_writes;
    let mark = files.name("mark")?;
    let marks = MarkWriter::new(runtime.clone(), mark, identity.clone(), durable.clone());
    let machine = StateMachine {
        runtime: runtime.clone(),
        shared: shared.clone(),
        files: SnapshotFiles::new(files.clone(), options.piece_len()),
        incoming: Incoming::default(),
        marks,
        identity: identity.clone(),
        events: LogEvents::of(node, options.files.clone()),
    };
    let context = LogContext {
        runtime: runtime.clone(),
        snapshots: machine.files.progress(),
        marks: machine.marks.clone(),
        events: machine.events.clone(),
        segment_len: options.segment_len(),
    };
    // Release the state of an earlier run before loading another.
    let empty = Machine::new(options.limits.clone());
    shared.install(empty, None, Membership::default());
    if let Some(halt) = Halt::read(&files).await? {
        shared.halt(halt);
    }
    let health = Health::default();
    let log = match recovery::load(&files, &identity, &machine.files, durable.get()).await? {
        Recovered::Data(data) => resume(node, &files, &machine, context, *data).await?,
        Recovered::Waiting(segments) => {
            identity.abandon(run);
            LogStore::blank(context, segments)
        }
        Recovered::Lost {
            loss,
            cluster,
            has_peers,
            segments,
        } => {
            let own = runtime.node();
            let mut configured = options.voters.iter().chain(&options.seeds);
            // Without another member, no snapshot can arrive, and the node would wait forever.
            if !has_peers && configured.all(|other| *other == own) {
                return Err(OpenError::Damaged(Problem::Unrepairable {
                    node: own,
                    loss,
                }));
            }
            identity.abandon(run);
            health.damaged(loss.clone(), cluster);
            report(node, Problem::Damaged { node: own, loss }, Severity::Error);
            LogStore::blank(context, segments)
        }
    };
    let snapshot = shared.lock().applied;
    log.emit_opened(snapshot);
    Ok(Opened {
        files,
        health,
        machine,
        log: SharedLog::new(log),
    })
}

/// Reports a problem of this node's own files.
fn report(node: &Node, problem: Problem, severity: Severity) {
    let own = Concern::Node(node.runtime().node());
    node.failure(problem).about([own]).report(severity);
}

/// Continues with the data that was found.
async fn resume(
    node: &Node,
    files: &Files,
    machine: &StateMachine,
    context: LogContext,
    mut data: RecoveredData,
) -> Result<LogStore, StorageError> {
    let identity = &machine.identity;
    let own = node.runtime().node();
    let content = &mut data.log.content;
    let mut entropy = node.runtime().stream("store: cluster");
    identity
        .open(data.affiliation, content.vote.is_some(), &mut entropy)
        .await?;
    if data.is_affiliation_restored {
        identity.persist().await?;
        let file = files.name("cluster")?;
        report(
            node,
            Problem::Rewritten { node: own, file },
            Severity::Warning,
        );
    } else if data.affiliation.is_some() {
        // If an earlier run failed to sync the file, it may be readable but not durable.
        identity.sync().await?;
        node.runtime()
            .reached("steadfast.store.recovered_cluster_id_is_synced");
    }
    for file in std::mem::take(&mut data.log.damaged) {
        report(
            node,
            Problem::Obsolete { node: own, file },
            Severity::Warning,
        );
    }
    if content.suspect.is_some() {
        report(node, Problem::Suspect { node: own }, Severity::Warning);
    }
    // A leader must be elected again. If it resumed its term after losing entries that it has
    // replicated, it would write different ones with the same IDs.
    if let Some(vote) = &mut content.vote
        && vote.leader_id.node_id == own.0
    {
        vote.committed = false;
    }
    // The snapshot is adopted first, because opening the log may purge up to it, and marks it.
    if let Some(loaded) = data.snapshot {
        machine.files.adopt(&loaded).await?;
        let last = loaded.meta.last_log_id;
        let members = loaded.meta.last_membership;
        machine.shared.install(loaded.machine, last, members);
    }
    let log = LogStore::open(context, data.log).await?;
    if data.is_mark_damaged {
        let file = files.name("mark")?;
        report(
            node,
            Problem::Rewritten { node: own, file },
            Severity::Warning,
        );
    }
    Ok(log)
}
