//! A node's knowledge of the supervisor's keys, and the requests that wait for it. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

use super::alarms::{Alarm, Alarms};
use super::closing::Closing;
use super::listing::{ChildLocation, ClusterChild};
use super::mail::Mail;
use super::placement::{Hosts, StoredHost};
use super::record::{self, HostRecord, Phase, Record, StoredRecord};
use super::records::Records;
use super::removals::Removals;
use crate::cluster::error::Rejection;
use crate::label::Label;
use crate::runtime::Timestamp;
use crate::store::{Entry, LeaseId, Reading, Revision};
use crate::types::Key;

/// The number of children to activate or to fetch beyond which senders must retry.
pub(super) const REQUESTS_MAX: usize = 4_096;

/// The changes that this node's host has yet to consider.
#[derive(Default)]
pub(super) struct PendingChanges {
    pub(super) children: BTreeSet<Key>,
    /// Whether the hosts changed, which affects every child.
    pub(super) hosts: bool,
    pub(super) waker: Option<Waker>,
}

/// The newest knowledge about one child, at one instant.
pub(super) struct Snapshot {
    /// The record, with its mail in place of a reference if the view has that.
    pub(super) stored: Option<StoredRecord>,
    /// The reference that the record has in the store.
    pub(super) reference: Option<Box<Mail>>,
    /// Whether the mail's key may exist. Release 0.1.6 leaves it behind when it drops a reference.
    pub(super) has_mail_key: bool,
    /// Whether the record refers to mail whose key the watch has yet to deliver.
    pub(super) awaits_mail: bool,
    pub(super) hosts: Arc<Hosts>,
    /// The revision as of which `hosts` holds.
    pub(super) hosts_at: Revision,
    /// The number of children in the cluster.
    pub(super) children: usize,
    /// Whether a sender on this closing node waits for it.
    pub(super) is_wanted: bool,
}

/// Mail that has its own key in the store.
pub(super) struct StoredMail {
    /// The placeholder for it in the actor's record.
    reference: Box<Mail>,
    resolved: Box<Mail>,
}

/// The actors that senders or reminders wait for, and that have had no record since. A request that
/// outlived a record would start its actor again after it has stopped.
#[derive(Default)]
pub(super) struct Activations {
    requests: BTreeMap<Key, Option<Waker>>,
    /// The senders whose requests have ended, to be woken once the view is unlocked.
    settled: Vec<Waker>,
}

impl Activations {
    pub(super) const fn requests(&self) -> &BTreeMap<Key, Option<Waker>> {
        &self.requests
    }

    /// Ends a request, and schedules the wakeup of its senders.
    pub(super) fn settle(&mut self, key: &Key) {
        self.settled.extend(self.requests.remove(key).flatten());
    }

    /// Ends requests without waking their senders, which repeat them after their backoff.
    pub(super) fn withdraw(&mut self, keys: &[Key]) {
        for key in keys {
            self.requests.remove(key);
        }
    }

    pub(super) fn take_settled(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.settled)
    }
}

#[derive(Default)]
pub(super) struct View {
    pub(super) records: Records,
    pub(super) alarms: Alarms,
    pub(super) mails: BTreeMap<Key, StoredMail>,
    /// The hosts at the watch's revision. A conclusion about all children needs these.
    pub(super) hosts: Arc<Hosts>,
    /// The hosts that a transaction has shown. They are void once the watch reaches its revision.
    fetched_hosts: Option<(Revision, Arc<Hosts>)>,
    /// The actor types that have states in a `CheckpointStore`.
    pub(super) external: BTreeSet<Label>,
    /// Whether all hosts must hand over their children; see `suspension.rs`.
    pub(super) is_suspended: bool,
    /// Whether the watch has failed for a lasting reason since the last change.
    pub(super) is_cut_off: bool,
    /// The time since which the watch has failed to deliver a known change; see `refresh.rs`.
    pub(super) behind_since: Option<Timestamp>,
    /// The children that senders have looked up since then, and whose records are yet to be fetched.
    pub(super) to_fetch: BTreeSet<Key>,
    pub(super) activations: Activations,
    pub(super) removals: Removals,
    /// `None` while this node is not a host.
    pub(super) changed: Option<PendingChanges>,
    /// The latest lease of this node's host.
    pub(super) own_lease: Option<LeaseId>,
    pub(super) closing: Closing,
    /// Whether this node's application has started.
    pub(super) has_started: bool,
}

impl View {
    pub(super) fn watched_at(&self) -> Revision {
        self.records.watched_at()
    }

    /// Returns the revision of the watch, unless that is known to be behind.
    pub(super) fn followed_at(&self) -> Option<Revision> {
        let is_behind = self.is_cut_off || self.behind_since.is_some();
        self.records.revision.filter(|_| !is_behind)
    }

    /// Returns the newest known hosts, and the revision as of which they hold.
    pub(super) fn newest_hosts(&self) -> (Revision, &Arc<Hosts>) {
        match &self.fetched_hosts {
            Some((at, hosts)) if *at > self.watched_at() => (*at, hosts),
            _ => (self.watched_at(), &self.hosts),
        }
    }

    pub(super) fn snapshot(&self, key: &Key) -> Snapshot {
        let (hosts_at, hosts) = self.newest_hosts();
        let mut stored = self.records.get(key).cloned();
        let (mut reference, mut awaits_mail) = (None, false);
        if let Some(StoredRecord {
            record, modified, ..
        }) = &mut stored
            && let Some(mail) = &mut record.extension.mail
            && mail.is_reference()
        {
            reference = Some(mail.clone());
            match self.mails.get(key) {
                Some(known) if known.reference == *mail => mail.clone_from(&known.resolved),
                _ if self.watched_at() < *modified => awaits_mail = true,
                // The key is lost, which the next instance reports.
                _ => {}
            }
        }
        Snapshot {
            stored,
            has_mail_key: reference.is_some() || self.mails.contains_key(key),
            reference,
            awaits_mail,
            hosts: hosts.clone(),
            hosts_at,
            children: self.records.watched.len(),
            is_wanted: self.closing.is_wanted(key),
        }
    }

    /// Makes this node's host consider a child again.
    pub(super) fn review(&mut self, key: &Key) {
        if let Some(changed) = &mut self.changed {
            changed.children.insert(key.clone());
        }
    }

    /// See [`Records::merge`].
    pub(super) fn merge_record(
        &mut self,
        key: &Key,
        at: Revision,
        stored: Option<StoredRecord>,
    ) -> bool {
        let is_news = self.records.merge(key, at, stored);
        if is_news {
            self.review(key);
            self.settle_if_created(key);
        }
        is_news
    }

    /// Requests an actor's activation unless it has a record. The waker of an earlier request stays,
    /// unless `sender` replaces it.
    pub(super) fn request_activation(&mut self, key: &Key, sender: Option<&Waker>) {
        if self.records.get(key).is_none() {
            let waker = self.activations.requests.entry(key.clone()).or_default();
            *waker = sender.cloned().or_else(|| waker.take());
        }
    }

    fn settle_if_created(&mut self, key: &Key) {
        if self.activations.requests.contains_key(key) && self.records.get(key).is_some() {
            self.activations.settle(key);
        }
    }

    /// Adds the keys other than children, as a transaction has shown them.
    pub(super) fn merge_hosts(&mut self, at: Revision, reading: &Reading) {
        let (known_at, known) = self.newest_hosts();
        if at <= known_at {
            return;
        }
        let known = known.clone();
        let mut hosts = Hosts::default();
        hosts.is_truncated = reading.more;
        for entry in &reading.entries {
            apply_to_hosts(&mut hosts, &entry.key, Some(entry));
            self.external.extend(record::parse_external_key(&entry.key));
        }
        if let Some(changed) = &mut self.changed {
            changed.hosts |= !hosts.places_like(&known);
            // The host does not take on a child whose record is newer than the hosts.
            let waiting = self
                .records
                .ahead
                .iter()
                .filter(|(_, (at, _))| *at > known_at);
            changed.children.extend(waiting.map(|(key, _)| key.clone()));
        }
        self.fetched_hosts = Some((at, Arc::new(hosts)));
    }

    /// Records that a sender needs a child. Returns `true` if the record must be fetched.
    pub(super) fn request_fetch(&mut self, key: &Key) -> bool {
        // A watch that keeps up delivers the record by itself.
        if self.behind_since.is_none() || self.to_fetch.len() >= REQUESTS_MAX {
            return false;
        }
        self.to_fetch.insert(key.clone())
    }

    /// Makes the host of a stopping node start a child if no other node can. Returns `true` if so.
    pub(super) fn request_local_start(&mut self, key: &Key) -> bool {
        let stored = self.records.get(key);
        let refused = stored.map_or(&[][..], |stored| &stored.record.extension.refused);
        let (_, hosts) = self.newest_hosts();
        let is_wanted =
            self.closing.takes_requests() && hosts.candidates(&key.scope, refused).is_empty();
        if is_wanted {
            self.closing.want(key.clone());
            self.review(key);
        }
        is_wanted
    }

    /// Returns the location of a child whose record is from the watch.
    pub(super) fn watched_location(&self, record: &Record) -> ChildLocation {
        location(record, &self.hosts)
    }

    /// Returns the newest known location of a child, if it exists.
    pub(super) fn newest_location(&self, key: &Key) -> Option<ChildLocation> {
        Some(location(
            &self.records.get(key)?.record,
            self.newest_hosts().1,
        ))
    }

    pub(super) fn describe(&self, key: &Key, record: &Record) -> ClusterChild {
        ClusterChild {
            child_type: key.scope.clone(),
            name: key.name.clone(),
            location: self.watched_location(record),
            restarts: record.restarts,
            problem: self.problem(key, record),
        }
    }

    /// Returns the reason why a child cannot start, unless it may have started since.
    fn problem(&self, key: &Key, record: &Record) -> Option<Label> {
        let problem = record.extension.problem.as_ref()?;
        let refused = &record.extension.refused;
        let is_refused = refused.iter().any(|host| self.hosts.is_alive(*host))
            && self.hosts.candidates(&key.scope, refused).is_empty();
        (is_refused || record.restarts > 0).then(|| problem.clone())
    }

    /// Returns `true` if a child's rejection is a consequence of the cluster's suspension.
    pub(super) const fn is_due_to_suspension(&self, cause: &Rejection) -> bool {
        self.is_suspended && matches!(cause, Rejection::NotFound(_) | Rejection::NoReceiver)
    }

    /// Returns the reason why an actor has no instance, if `cause` is a consequence of that.
    /// `has_type` is `true` if this node can run the actor.
    pub(super) fn explain(&self, key: &Key, cause: Rejection, has_type: bool) -> Rejection {
        if self.is_due_to_suspension(&cause) {
            return Rejection::Suspended;
        }
        let stored = self.records.get(key);
        let problem = stored.and_then(|stored| self.problem(key, &stored.record));
        let has_no_host = !has_type
            && self.records.revision.is_some()
            && self.newest_hosts().1.candidates(&key.scope, &[]).is_empty();
        match (cause, problem) {
            (Rejection::NotFound(_), _) if has_no_host => Rejection::NoHost(key.scope.clone()),
            (Rejection::NotFound(_) | Rejection::NoReceiver | Rejection::Full, Some(problem)) => {
                Rejection::CannotStart(key.clone(), problem)
            }
            (Rejection::NotFound(_), None) => Rejection::NotAssigned(key.clone()),
            (cause, _) => cause,
        }
    }

    /// Applies a put of the watch, or a deletion if there is no entry. Returns the child that was put.
    pub(super) fn apply(
        &mut self,
        key: &[u8],
        entry: Option<&Entry>,
    ) -> Option<(Key, StoredRecord)> {
        if let Some(key) = record::parse_child_key(key) {
            let stored = entry.map(StoredRecord::read);
            self.review(&key);
            if let (None, Some(last)) = (&stored, self.records.watched.get(&key)) {
                self.removals.record(&key, last, &self.hosts);
            }
            self.records.apply(&key, stored.clone());
            self.settle_if_created(&key);
            match &stored {
                None => self.alarms.on_passivation(&key),
                Some(stored) if stored.record.extension.problem.is_some() => {
                    self.alarms.on_failed_start(&key);
                }
                Some(_) => {}
            }
            return Some(key).zip(stored);
        }
        if let Some(actor) = record::parse_alarm_key(key) {
            self.alarms.set(actor, entry.map(Alarm::read));
            return None;
        }
        if let Some(actor) = record::parse_mail_key(key) {
            let mail = entry.and_then(|entry| record::read_mail(&entry.value));
            let stored = mail.map(|resolved| StoredMail {
                reference: resolved.reference(),
                resolved,
            });
            match stored {
                Some(stored) => self.mails.insert(actor, stored),
                None => self.mails.remove(&actor),
            };
            return None;
        }
        if key == record::SUSPENDED.as_bytes() {
            self.is_suspended = entry.is_some();
        }
        self.external.extend(record::parse_external_key(key));
        let affects_children = apply_to_hosts(Arc::make_mut(&mut self.hosts), key, entry);
        if affects_children {
            self.alarms.on_new_hosts();
        }
        if affects_children && let Some(changed) = &mut self.changed {
            changed.hosts = true;
        }
        None
    }
}

fn location(record: &Record, hosts: &Hosts) -> ChildLocation {
    let host = record.owner.and_then(|owner| hosts.record(owner));
    match (&record.phase, host) {
        (Phase::GivenUp(reason), _) => ChildLocation::GivenUp(reason.clone()),
        (_, Some(host)) => ChildLocation::Node(host.node),
        (_, None) => ChildLocation::Pending,
    }
}

/// Applies a change of any key. Returns `true` if that may change the node of a child.
fn apply_to_hosts(hosts: &mut Hosts, key: &[u8], entry: Option<&Entry>) -> bool {
    if let Some(lease) = record::parse_host_key(key) {
        let host = entry.map(|entry| StoredHost {
            created: entry.create_revision,
            modified: entry.mod_revision,
            record: HostRecord::read(&entry.value),
        });
        hosts.set(lease, host)
    } else if let Some(node) = record::parse_drained_key(key) {
        hosts.set_drained(node, entry.map(|entry| entry.mod_revision))
    } else if let Some(actor) = record::parse_interrupted_key(key) {
        if entry.is_some() {
            hosts.interrupted.insert(actor);
        } else {
            hosts.interrupted.remove(&actor);
        }
        false
    } else {
        false
    }
}
