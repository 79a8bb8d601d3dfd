//! The process that runs this node's share of the cluster's children, under one lease after
//! another.

use std::error::Error;
use std::future::pending;
use std::sync::Arc;

use super::child::ChildType;
use super::host::Host;
use super::instances::HostSettings;
use super::mode::Cause;
use super::record::{self, HostExtension, HostRecord};
use crate::coordination::{Session, SessionOptions};
use crate::failure::Severity;
use crate::process::{Context, ExitReason};
use crate::runtime::audit::{ClusterEvidence, FailureEvidence};
use crate::runtime::{BoxFuture, Clock as _, Identity as _, NodeId};
use crate::store::{
    Compare, Consistency, EngineKind, KeyRange, LeaseId, Read, Reserve, Revision, Transaction,
};
use crate::sync::{Either, either, first};

/// The number of its earlier leases that a host publishes.
const SURVIVED_MAX: usize = 16;

#[derive(Debug, thiserror::Error)]
#[error("cannot obtain a lease for cluster children; retrying")]
struct JoinFailed(#[source] Box<dyn Error + Send + Sync>);

#[derive(Debug, thiserror::Error)]
#[error(
    "this node runs no cluster children while {0} has a host of a release before 0.1.7: upgrade \
     {0} to 0.1.7 first, or stop it"
)]
struct OutdatedHost(NodeId);

/// The body of the process, which must trap exits.
pub(crate) async fn run_host(context: Context, settings: Arc<HostSettings>) -> ExitReason {
    let directory = &settings.directory;
    let reports = FailureEvidence::ReportsChildren(context.id());
    context.runtime().attest_failure(reports);
    settings.cluster.0.senders.set_host(context.id());
    let types = &settings.cluster.0.child_types;
    let child_types = types.values().map(ChildType::name);
    let without_database = types
        .values()
        .filter(|child_type| child_type.survey.is_some() && !child_type.has_database);
    let mut record = HostRecord {
        node: context.runtime().node(),
        child_types: child_types.cloned().collect(),
        extension: HostExtension {
            without_database: Some(without_database.map(ChildType::name).cloned().collect()),
            reads_compact: true,
            reads_reminders: true,
            reads_backlog: true,
            ..HostExtension::default()
        },
    };
    for child_type in &record.child_types {
        let transport = &settings.hub().transport;
        transport.attest(|_| ClusterEvidence::Hosts {
            process: context.id(),
            child_type: child_type.clone(),
            session_ttl: settings.session_ttl,
        });
    }
    let mut lagged = None;
    loop {
        directory.reopen();
        let joined = Box::pin(join(&settings, &record, lagged));
        let (session, offer) = match either(context.exit_requested(), joined).await {
            Either::Left(reason) => return reason,
            Either::Right(joined) => joined,
        };
        let lease = session.id();
        let lag = || Box::pin(replica_falls_behind(&settings, lease)) as BoxFuture<'_, ()>;
        let left = Host::run(&context, &settings, session, offer, &lag).await;
        if let Some(reason) = left.exit {
            return reason;
        }
        lagged = (left.cause == Some(Cause::Lag)).then_some(lease);
        // Other hosts must not count the end of this lease as a crash that a child has caused.
        let survived = &mut record.extension.survived;
        survived.insert(0, lease);
        survived.truncate(SURVIVED_MAX);
    }
}

/// Opens a session and publishes this node as a host, retrying until both succeed. Returns the
/// revision and the record of its key. If the watch has lagged under a lease, it must first show the
/// end of that lease.
async fn join(
    settings: &HostSettings,
    host: &HostRecord,
    lagged: Option<LeaseId>,
) -> (Session, (Revision, HostRecord)) {
    let directory = &settings.directory;
    let mut is_reported = false;
    loop {
        directory
            .until(|view| {
                let is_lagging = lagged.is_some_and(|lease| view.hosts.is_alive(lease));
                view.followed_at().is_some() && !is_lagging && !view.is_suspended
            })
            .await;
        let outdated = directory.view.lock().hosts.outdated_node();
        if let Some(node) = outdated {
            let failure = settings.hub().node.failure(OutdatedHost(node));
            failure.report(Severity::Warning);
            directory
                .until(|view| view.hosts.outdated_node().is_none())
                .await;
            continue;
        }
        let attempt = async {
            let mut options = SessionOptions::ttl(settings.session_ttl);
            options.uses_reserve = true;
            let session = directory.coordinator.session(options).await?;
            let mut host = host.clone();
            host.extension.is_starting = !directory.view.lock().has_started;
            // A node that is stopping must not be assigned new children under its next lease.
            if directory.view.lock().closing.began_at().is_some() {
                host.child_types.clear();
            }
            // The voter that has written that key may no longer wait for hosts.
            let put = Transaction::when([Compare::missing(record::SUSPENDED)])
                .then([host.publish(session.id())]);
            let done = directory
                .store()
                .transact_with_reserve(Reserve::Records, put)
                .await?;
            Ok(done.succeeded.then_some((session, (done.revision, host))))
        };
        match attempt.await {
            Ok(Some(joined)) => return joined,
            Ok(None) => {}
            Err(_) if is_reported => {}
            Err(error) => {
                let failure = settings.hub().node.failure(JoinFailed(error));
                failure.report(Severity::Warning);
                is_reported = true;
            }
        }
        directory.runtime().sleep(directory.retry_delay()).await;
    }
}

/// Returns when this node's Raft replica sends no more changes or is half a session behind the
/// leader, as after the node was removed or its disk has stalled.
async fn replica_falls_behind(settings: &HostSettings, lease: LeaseId) {
    let directory = &settings.directory;
    if directory.store().engine_kind() != EngineKind::Raft {
        return pending().await;
    }
    let revision = async |consistency| {
        let read = Read::new(KeyRange::key(record::host_key(lease))).consistency(consistency);
        // A node that cannot read at all loses its lease.
        let reading = directory.store().read(read).await.ok()?;
        Some(reading.revision)
    };
    let lags = async {
        let mut latest = None;
        loop {
            directory.runtime().sleep(settings.session_ttl / 2).await;
            let local = revision(Consistency::Local).await;
            if local.is_some() && local < latest {
                return;
            }
            latest = revision(Consistency::Linearizable).await;
        }
    };
    first(directory.until(|view| view.is_cut_off), lags).await;
}
