//! The process that keeps a node's view up to date.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use super::alarms::Alarms;
use super::directory::{Directory, PAGE, RETRY_DELAY};
use super::lost_hosts::LostHost;
use super::placement::Hosts;
use super::record::{self, Phase, StoredRecord};
use super::suspension::{self, SharedVoter};
use super::view::View;
use super::{activation, refresh, waking};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason};
use crate::runtime::audit::{ClusterEvidence, Concern, Evidence};
use crate::runtime::{Clock as _, Identity as _, Observer as _};
use crate::store::{Change, Entry, KeyRange, Read, ReadError, Revision, Unavailable, WatchError};
use crate::sync::{first, join};
use crate::types::{Key, Member};

/// The number of children up to which each state of the view is attested.
const ATTESTED_MAX: usize = 64;

#[derive(Debug, thiserror::Error)]
enum DirectoryError {
    #[error("cannot read the cluster's children")]
    Read(#[from] ReadError),
    #[error("cannot watch the cluster's children")]
    Watch(#[from] WatchError),
    #[error("the cluster child {0} exceeded its restart limit and is given up: {1}")]
    GivenUp(Key, Label),
    #[error("the record of the cluster child {0} has an unknown format; upgrade this node")]
    Unreadable(Key),
}

/// The source of a change of the view.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Load,
    Watch,
}

fn attest_view(directory: &Directory, view: &View, is_loaded: bool) {
    if view.records.watched.len() > ATTESTED_MAX {
        return;
    }
    let runtime = directory.runtime();
    runtime.attest(|| {
        let children = view.records.watched.iter();
        let children = children.map(|(key, stored)| (key.to_string(), stored.modified.0));
        let hosts = view
            .hosts
            .leases()
            .map(|lease| (format!("host {lease}"), 0));
        let contents = children.chain(hosts);
        Evidence::Cluster(ClusterEvidence::View {
            from: Member {
                node: runtime.node(),
                incarnation: runtime.incarnation(),
            },
            revision: view.watched_at().0,
            is_loaded,
            contents: contents.map(|(name, at)| (name.into(), at)).collect(),
        })
    });
}

/// Changes the view atomically, and reports the children that cannot run.
fn update(
    directory: &Directory,
    source: Source,
    change: impl FnOnce(&mut View) -> Vec<(Key, StoredRecord)>,
) {
    let put = directory.change(|view| {
        let was_omitted = view.records.watched.len() > ATTESTED_MAX;
        let put = change(view);
        view.is_cut_off = false;
        // After states that were not attested, this one does not follow from the last that was.
        attest_view(directory, view, source == Source::Load || was_omitted);
        put
    });
    if !directory.view.lock().alarms.is_empty() {
        directory.alarmed.notify_all();
    }
    for (key, stored) in put {
        directory.attest(&key, stored.modified, stored.record.phase == Phase::Active);
        let error = match stored.record.phase {
            Phase::Active | Phase::Stopping => continue,
            // Its host reports each failure, and all nodes report the first give-up.
            Phase::GivenUp(_) if stored.record.extension.retries > 0 => continue,
            Phase::GivenUp(reason) => DirectoryError::GivenUp(key.clone(), reason),
            Phase::Unreadable => DirectoryError::Unreadable(key.clone()),
        };
        let failure = directory.node().failure(error);
        failure.about([Concern::Child(key)]).report(Severity::Error);
    }
}

/// Returns the hosts whose keys these changes delete, if the view still has children on them.
fn lost_with(view: &View, changes: &[Change]) -> Vec<LostHost> {
    let ended = changes.iter().filter_map(|change| match change {
        Change::Deleted { key, .. } => record::parse_host_key(key),
        Change::Put { .. } => None,
    });
    let ended = Vec::from_iter(ended);
    if ended.is_empty() {
        return Vec::new();
    }
    let has_ended = |owner| ended.contains(&owner);
    let children = view.records.watched.iter();
    let children = children.filter(|(_, stored)| stored.record.owner.is_some_and(has_ended));
    LostHost::of(children, |lease| Some(view.hosts.record(lease)?.node))
}

/// Returns the hosts whose end the watch has missed, given the records and hosts before a load.
///
/// It omits the types that this node lacks. Those may never run again, so that each start of each
/// node would report them.
fn lost_before_load(
    directory: &Directory,
    view: &View,
    (records, hosts): (&BTreeMap<Key, StoredRecord>, &Hosts),
) -> Vec<LostHost> {
    let children = view.records.watched.iter().filter(|(key, stored)| {
        let Some(owner) = stored.record.owner else {
            return false;
        };
        let was_owned = |before: &StoredRecord| before.record.owner == Some(owner);
        let is_reported = || !hosts.is_alive(owner) && records.get(*key).is_some_and(was_owned);
        !view.hosts.is_alive(owner) && directory.type_names.contains(&key.scope) && !is_reported()
    });
    LostHost::of(children, |lease| Some(hosts.record(lease)?.node))
}

fn report_lost(directory: &Directory, hosts: Vec<LostHost>) {
    for host in hosts {
        let concern = Concern::Host(host.lease);
        let failure = directory.node().failure(host);
        failure.about([concern]).report(Severity::Warning);
    }
}

/// Reads all of the supervisor's keys at one revision.
async fn read_all(directory: &Directory) -> Result<(Vec<Entry>, Revision), ReadError> {
    let (store, all) = (directory.store(), KeyRange::prefix(record::ROOT));
    let page_len = directory
        .runtime()
        .threshold("cluster.directory.page", PAGE);
    let mut page = store.read(Read::new(all.clone()).limit(page_len)).await?;
    if page.more {
        // Alarms are small, but can be many, and the store counts the remaining ones for each page.
        let is_alarm = |entry: &Entry| entry.key.starts_with(record::ALARMS.as_bytes());
        if page.entries.last().is_some_and(is_alarm) {
            let alarms = KeyRange::prefix(record::ALARMS);
            store.read_rest(&mut page, &alarms, page_len * 8).await?;
        }
        store.read_rest(&mut page, &all, page_len).await?;
    }
    Ok((page.entries, page.revision))
}

/// Replaces the view with the store's current contents, and returns their revision.
async fn load(directory: &Directory) -> Result<Revision, ReadError> {
    let runtime = directory.runtime();
    let (entries, revision) = read_all(directory).await?;
    let mut lost = Vec::new();
    update(directory, Source::Load, |view| {
        let before = std::mem::take(&mut view.records.watched);
        runtime.sometimes("steadfast.cluster.view_is_reloaded", !before.is_empty());
        view.records.mail_len = 0;
        let hosts_before = std::mem::take(&mut view.hosts);
        view.is_suspended = false;
        view.alarms = Alarms::default();
        view.mails.clear();
        if let Some(changed) = &mut view.changed {
            changed.hosts = true;
            // Deleted records are absent from the read, so the host must review every child that it
            // knew.
            changed.children.extend(before.keys().cloned());
            changed.children.extend(view.records.ahead.keys().cloned());
        }
        view.records.advance(revision);
        let put = entries
            .iter()
            .filter_map(|entry| view.apply(&entry.key, Some(entry)));
        let put = Vec::from_iter(put.filter(|(key, child)| before.get(key) != Some(child)));
        lost = lost_before_load(directory, view, (&before, &hosts_before));
        put
    });
    report_lost(directory, lost);
    Ok(revision)
}

/// Clears [`View::is_cut_off`] once a new watch has lasted, because there may be no change that
/// shows its recovery. Never returns.
async fn detect_recovery<T>(directory: &Directory) -> T {
    if directory.view.lock().is_cut_off {
        directory.runtime().sleep(RETRY_DELAY).await;
        directory.view.lock().is_cut_off = false;
        directory.changed.notify_all();
    }
    std::future::pending().await
}

/// Applies the store's changes from `next` on, after loading the view if that is `None`.
async fn watch(
    directory: &Directory,
    next: &mut Option<Revision>,
) -> Result<Infallible, DirectoryError> {
    let from = match *next {
        Some(revision) => revision,
        None => *next.insert(Revision(load(directory).await?.0 + 1)),
    };
    let all = KeyRange::prefix(record::ROOT);
    let mut watch = directory.store().watch_from(all, from).await?;
    loop {
        let changes = first(watch.next(), detect_recovery(directory)).await?;
        *next = Some(Revision(changes.revision.0 + 1));
        let mut lost = Vec::new();
        update(directory, Source::Watch, |view| {
            lost = lost_with(view, &changes.changes);
            view.records.advance(changes.revision);
            let put = changes.changes.iter().filter_map(|change| match change {
                Change::Put { entry, .. } => view.apply(&entry.key, Some(entry)),
                Change::Deleted { key, .. } => view.apply(key, None),
            });
            put.collect()
        });
        report_lost(directory, lost);
    }
}

/// The body of the process that keeps the view up to date. It must trap exits.
pub(crate) async fn run_directory(
    context: Context,
    directory: Arc<Directory>,
    voter: Option<SharedVoter>,
) -> ExitReason {
    let stop = async {
        let reason = context.exit_requested().await;
        if let Some(voter) = &voter {
            suspension::keep_quorum(&directory, &**voter).await;
        }
        reason
    };
    let resume = async {
        if let Some(voter) = &voter {
            suspension::resume_at_start(&directory, &**voter).await;
        }
        refresh::run(&directory).await
    };
    let work = async {
        let requests = join(
            activation::run(&directory),
            join(resume, waking::run(&directory)),
        );
        let (never, _) = join(follow(&directory), requests).await;
        match never {}
    };
    first(Box::pin(stop), Box::pin(work)).await
}

/// Takes the departure of `voter` on a node that stops before its directory has started. Its vote
/// may already have let other nodes start children.
#[cfg(feature = "raft")]
pub(crate) async fn depart_early(directory: &Directory, voter: &dyn suspension::Voter) {
    directory
        .runtime()
        .reached("steadfast.cluster.starting_voter_departs");
    let following = async { match follow(directory).await {} };
    first(suspension::keep_quorum(directory, voter), following).await;
}

async fn follow(directory: &Directory) -> Infallible {
    let mut next = None;
    let mut reported = None;
    loop {
        let Err(error) = watch(directory, &mut next).await;
        if let DirectoryError::Watch(WatchError::Unavailable(Unavailable::Failed { .. })) = error {
            directory.view.lock().is_cut_off = true;
            directory.changed.notify_all();
        }
        if matches!(error, DirectoryError::Watch(WatchError::Compacted { .. })) {
            // The missed changes are gone, so only a reload can make the view complete again.
            next = None;
        } else if reported != Some(next) {
            // An outage is reported once, because the position of the watch stays the same.
            reported = Some(next);
            directory.node().failure(error).report(Severity::Warning);
        }
        directory.runtime().sleep(directory.retry_delay()).await;
    }
}
