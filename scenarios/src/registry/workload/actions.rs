//! Client operations on names, groups, metadata and messages, each with a check of its
//! result.

use std::time::Duration;

use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::{
    Keys, Metadata, MetadataUpdate, MetadataValue, Outcome, Query, RegisterAllError, Registered,
    Registration, RegistryEntry, RegistryError, Removal, Update, ViaError,
};
use steadfast::runtime::Clock as _;

use super::client::{Client, private_name};
use super::command::{Command, Recipient, Request, Target};
use super::fixture::Fixture;
use super::reader::EXPECTED_ERRORS;
use super::setup::{CLEARED_SCOPE, GROUPS, PREFIXED_SCOPE, SERVICES};
use crate::common::invariants;

invariants! {
    RETURNS_ENTRY = "a registration returns its entry";
    REJECTION_NAMES_HOLDER = "a loser learns the holder":
        "a rejected registration returns the holder";
    CHANGES_OWN_ENTRIES = "only what it holds": "a process changes only its own registrations";
    OWNER_UNREGISTERS = "only the owner lets go": "only the owner can unregister a name";
    NAME_REMOVED = "what is let go of is gone": "an unregistered name is removed";
    REMOVAL_RETURNS_ENTRY = "what goes is what was held": "a removal returns the registered entry";
    ATOMIC_BATCH = "all or none": "a batch registration is atomic";
    BATCH_ERROR_NAMES_ENTRY = "the row that failed is named":
        "a failed batch identifies the failing entry";
    EXACT_BULK_REMOVAL = "a sweep takes what is meant":
        "a bulk removal removes exactly the matching names";
    CLEAR_REMOVES_ENTRIES = "a clear takes everything": "clearing a scope removes all its entries";
    OTHER_SCOPES_UNCHANGED = "no other scope is touched":
        "clearing a scope leaves other scopes unchanged";
    SCOPE_REOPENS = "a scope opens again": "a cleared scope can be reopened";
    JOIN_INCREMENTS = "a join counts once": "a join increments the join count by one";
    LEAVE_DECREMENTS = "a leave ends one join": "a leave decrements the join count by one";
    SWAP_FAILS_ON_MISMATCH = "a swap compares first": "compare-and-set fails on a mismatch";
    SWAP_SUCCEEDS_ON_MATCH = "a swap succeeds if it may": "compare-and-set succeeds on a match";
    NO_LOST_UPDATE = "no update is lost";
    METADATA_STORED = "metadata are what was asked for": "an update stores the requested metadata";
    READS_WRITTEN_ENTRY = "a read returns the written entry";
    pub(super) REACHES_HOLDER = "a message reaches the holder of the name";
    DISPATCH_SUCCEEDS = "a dispatch to a group succeeds";
    pub(super) DISPATCH_ONCE = "a dispatch reaches each member once";
    NAME_LOCKABLE = "a name can be locked";
    ONE_LOCK_HOLDER = "a lock has one holder";
}

impl Client {
    /// Registers a name.
    pub(super) async fn register(&self, target: Target, wanted: Metadata) {
        let Target { scope, name } = target;
        let before = self.entry(scope, &name).map(|entry| entry.process);
        let registration = Registration::new(scope, &name, self.id())
            .metadata(wanted.clone())
            .address(&self.address);
        self.reader.note_registering(&registration.key, self.id());
        match self.registry().register(registration).await {
            Ok(Registered { entry, fresh }) => {
                self.check_own(RETURNS_ENTRY, &entry);
                if fresh != (before != Some(self.id())) {
                    let detail = format!(
                        "{} registered {entry:?} with fresh = {fresh}, but the previous holder \
                         was {before:?}",
                        self.id()
                    );
                    self.fail_if_synchronous(RETURNS_ENTRY, detail);
                }
                self.check_entry(&entry, &wanted);
            }
            Err(RegistryError::AlreadyRegistered { holder, .. }) => {
                let now = self.reader.holder(scope, &name);
                // The names of a joining node become visible together, slightly later.
                let is_joining = now.is_none() && holder.node != self.id().node;
                if !is_joining && now != Some(holder) || holder == self.id() {
                    let detail = format!(
                        "{} failed to register {name} with reported holder {holder}, but the \
                         holder is {now:?}",
                        self.id()
                    );
                    self.fail_if_synchronous(REJECTION_NAMES_HOLDER, detail);
                }
            }
            Err(error) => self.unexpected("claim", &error),
        }
        self.reader.holder(scope, &name);
        self.reader.keys(self.id());
    }

    /// Unregisters a name if this client holds it.
    pub(super) async fn unregister(&self, target: Target) {
        let Target { scope, name } = target;
        let before = self.entry(scope, &name).map(|entry| entry.process);
        let mine = before == Some(self.id());
        let removal = Removal::new(scope, &name).of(self.id());
        self.reader.note_unregistering(&removal.key, self.id());
        match self.registry().unregister(removal).await {
            Ok(entry) => {
                self.check_own(CHANGES_OWN_ENTRIES, &entry);
                if !mine {
                    let detail = format!(
                        "{} unregistered {entry:?}, which it did not hold",
                        self.id()
                    );
                    self.fail_if_synchronous(CHANGES_OWN_ENTRIES, detail);
                }
            }
            Err(
                RegistryError::NotRegistered { .. }
                | RegistryError::Changed { .. }
                | RegistryError::NotLocal { .. }
                | RegistryError::NotOwner { .. },
            ) if !mine => {}
            Err(error) => self.unexpected("release", &error),
        }
        if mine && self.reader.holder(scope, &name) == Some(self.id()) {
            let detail = format!("{} unregistered {name} but still holds it", self.id());
            self.fail_if_synchronous(NAME_REMOVED, detail);
        }
        self.reader.keys(self.id());
    }

    /// Registers several names atomically.
    pub(super) async fn register_all(
        &self,
        scope: &'static str,
        names: &[Label],
        metadata: Metadata,
    ) {
        let wanted: Vec<_> = names
            .iter()
            .map(|name| Registration::new(scope, name, self.id()).metadata(metadata.clone()))
            .collect();
        for wanted in &wanted {
            self.reader.note_registering(&wanted.key, self.id());
        }
        let count = wanted.len();
        let before = self.registry().held_by(self.id());
        match self.registry().register_all(wanted).await {
            Ok(registered) => {
                if registered.len() != count {
                    let detail =
                        format!("requested {count} names, registered {}", registered.len());
                    self.reader.fail(ATOMIC_BATCH, detail);
                }
                for registered in &registered {
                    self.check_entry(&registered.entry, &metadata);
                }
            }
            Err(RegisterAllError::Row {
                row, key, error, ..
            }) => {
                if row >= count || names[row] != key.name {
                    self.reader
                        .fail(BATCH_ERROR_NAMES_ENTRY, format!("{row} {key}"));
                }
                let after = self.registry().held_by(self.id());
                if after != before {
                    let detail = format!("{} held {before:?} and holds {after:?}", self.id());
                    self.fail_if_synchronous(ATOMIC_BATCH, detail);
                }
                if !matches!(error, RegistryError::AlreadyRegistered { .. }) {
                    self.unexpected("bulk", &error);
                }
            }
            Err(error) => self.fail_if_synchronous(EXPECTED_ERRORS, error),
        }
        self.reader.keys(self.id());
        for name in names {
            self.reader.holder(scope, name);
        }
    }

    /// Registers many uncontended names atomically.
    pub(super) async fn register_many(&self, count: u64, metadata: Metadata) {
        let wanted = (0..count).map(|index| {
            let node = self.id().node;
            let local = self.id().local;
            let name = format!("hoard/{node}.{local}/{index}");
            Registration::new(SERVICES, name, self.id()).metadata(metadata.clone())
        });
        if let Err(error) = self.registry().register_all(wanted.collect()).await {
            self.fail_if_synchronous(EXPECTED_ERRORS, error);
        }
        self.reader.keys(self.id());
    }

    /// Unregisters all of this client's names that have a prefix.
    pub(super) async fn unregister_matching(&self, scope: &'static str) {
        let query = Query::all().prefix("w/");
        let mine = query.clone().held_by(self.id());
        let before = self.registry().select(scope, &mine);
        let removed = self
            .registry()
            .unregister_matching(scope, &query, self.id());
        match (before, removed.await) {
            (Ok(before), Ok(gone)) if before == gone => {}
            (Err(RegistryError::UnknownScope { .. }), Err(RegistryError::UnknownScope { .. })) => {}
            (before, gone) => {
                let detail = format!("held {before:?}, but {gone:?} were removed");
                self.fail_if_synchronous(EXACT_BULK_REMOVAL, detail);
            }
        }
        if self.registry().count(scope, &mine).unwrap_or(0) > 0 {
            let detail = format!(
                "{} still holds matching names in {scope} after unregistering them",
                self.id()
            );
            self.fail_if_synchronous(NAME_REMOVED, detail);
        }
        self.reader.keys(self.id());
    }

    /// Unregisters a name regardless of its holder, with this client as the caller.
    pub(super) async fn unregister_any(&self, target: Target) {
        let Target { scope, name } = target;
        let Some(before) = self.entry(scope, &name) else {
            return;
        };
        let mine = before.process == self.id();
        let removal = Removal::new(scope, &name).by(Some(self.id()));
        match self.registry().unregister(removal).await {
            Ok(_) if self.owner_only && !mine => {
                let detail = format!("{} took {name} from {}", self.id(), before.process);
                self.fail_if_synchronous(OWNER_UNREGISTERS, detail);
            }
            Ok(entry) if entry == before => {}
            Ok(entry) => {
                let detail = format!("the entry was {before:?}, but {entry:?} was removed");
                self.fail_if_synchronous(REMOVAL_RETURNS_ENTRY, detail);
            }
            Err(RegistryError::NotOwner { .. }) if self.owner_only && !mine => {}
            Err(RegistryError::NotLocal { .. }) if before.process.node != self.id().node => {}
            Err(error) => self.unexpected("steal", &error),
        }
        self.reader.holder(scope, &name);
        self.reader.keys(before.process);
    }

    /// Closes and reopens a scope, and checks that no other scope is affected.
    pub(super) async fn close_scope(&self) {
        // A replicated backend first finishes applying pending snapshots from other nodes.
        let is_replicated = self.registry().backend_kind() == "replicated";
        let count = |scope| {
            let entries = self.registry().list(scope)?;
            let certain = entries
                .iter()
                .filter(|entry| !is_replicated || entry.process.node == self.id().node);
            Ok::<_, RegistryError>(certain.count())
        };
        let before = (count(CLEARED_SCOPE), count(PREFIXED_SCOPE), count(SERVICES));
        let cleared = self.registry().close_scope(CLEARED_SCOPE).await;
        if let (Ok(held), Ok(gone)) = (&before.0, &cleared)
            && (gone < held || gone > held && !is_replicated)
        {
            let detail = format!("the scope had {held} entries, but {gone} were removed");
            self.fail_if_synchronous(CLEAR_REMOVES_ENTRIES, detail);
        }
        let after = (count(PREFIXED_SCOPE), count(SERVICES));
        if after != (before.1.clone(), before.2.clone()) {
            let detail = format!("{before:?} before, {after:?} after");
            self.fail_if_synchronous(OTHER_SCOPES_UNCHANGED, detail);
        }
        match self
            .registry()
            .open_scope(CLEARED_SCOPE, Keys::Unique)
            .await
        {
            Ok(()) => {}
            Err(error) => self.fail_if_synchronous(SCOPE_REOPENS, error),
        }
        self.reader.read_all(&[self.id()]);
    }

    fn unexpected(&self, operation: &str, error: &RegistryError) {
        if !matches!(error, RegistryError::UnknownScope { .. }) {
            let detail = format!("{operation}: {error}");
            self.fail_if_synchronous(EXPECTED_ERRORS, detail);
        }
    }
}

impl Client {
    fn join_count(&self, group: &str) -> usize {
        let members = self.reader.members(group);
        members
            .iter()
            .filter(|member| **member == self.id())
            .count()
    }

    /// Joins a group, even if this client is already a member.
    pub(super) async fn join(&self, group: Label, metadata: Metadata) {
        let before = self.join_count(&group);
        let registration = Registration::new(GROUPS, &group, self.id())
            .metadata(metadata.clone())
            .address(&self.address);
        match self.registry().register(registration).await {
            Ok(registered) => {
                let after = self.join_count(&group);
                if after != before + 1 || registered.entry.metadata != metadata {
                    let detail = format!("{before} joins of {}, then {after}", self.id());
                    self.fail_if_synchronous(JOIN_INCREMENTS, detail);
                }
            }
            Err(error) => self.fail_if_synchronous(EXPECTED_ERRORS, error),
        }
        self.reader.keys(self.id());
    }

    /// Leaves a group once, if this client is a member.
    pub(super) async fn leave(&self, group: Label) {
        let before = self.join_count(&group);
        let removal = Removal::new(GROUPS, &group).of(self.id());
        match self.registry().unregister(removal).await {
            Ok(entry) => {
                let after = self.join_count(&group);
                self.check_own(LEAVE_DECREMENTS, &entry);
                if after + 1 != before {
                    let detail = format!("{before} joins of {}, then {after}", self.id());
                    self.fail_if_synchronous(LEAVE_DECREMENTS, detail);
                }
            }
            Err(RegistryError::NotJoined { .. }) if before == 0 => {}
            Err(error) => self.fail_if_synchronous(EXPECTED_ERRORS, error),
        }
        self.reader.keys(self.id());
    }
}

/// The metadata field that clients increment.
const COUNT: &str = "count";

fn count(metadata: &Metadata) -> i64 {
    match metadata.get(COUNT) {
        Some(MetadataValue::Int(count)) => *count,
        Some(
            MetadataValue::Null
            | MetadataValue::Bool(_)
            | MetadataValue::Text(_)
            | MetadataValue::List(_),
        )
        | None => 0,
    }
}

impl Client {
    /// Replaces the metadata of a name, with or without requiring this client to be the
    /// holder.
    pub(super) async fn update(&self, target: Target, wanted: Metadata, as_holder: bool) {
        let Target { scope, name } = target;
        let before = self.entry(scope, &name);
        let change = MetadataUpdate::Replace(wanted.clone());
        let mut update = Update::new(scope, &name, change);
        if self.owner_only || as_holder {
            update = update.of(self.id());
        }
        let must_hold = update.process.is_some();
        match self.registry().update(update).await {
            Ok(updated) => {
                self.check_holder(must_hold, &before);
                self.check_previous(&before, &updated.before);
                self.check_entry(&updated.entry, &wanted);
            }
            Err(error) => self.check_rejection("update", &before, must_hold, &error),
        }
        self.reader.holder(scope, &name);
    }

    /// Runs a compare-and-set on a name's metadata, expecting either the current value or
    /// one that it never had.
    pub(super) async fn compare_and_set(&self, target: Target, wanted: Metadata, is_stale: bool) {
        let Target { scope, name } = target;
        let Some(before) = self.entry(scope, &name) else {
            return;
        };
        let expected = if is_stale {
            before.metadata.clone().with("never", true)
        } else {
            before.metadata.clone()
        };
        let change = MetadataUpdate::CompareAndSet(expected, wanted.clone());
        let by = Some(before.process);
        let update = Update::new(scope, &name, change).by(by);
        match self.registry().update(update).await {
            Ok(_) if is_stale => {
                let detail = format!("{scope}:{name} was swapped, but was {}", before.metadata);
                self.reader.fail(SWAP_FAILS_ON_MISMATCH, detail);
            }
            Ok(updated) => self.check_entry(&updated.entry, &wanted),
            Err(RegistryError::Changed { actual, .. }) => {
                // On a single thread with no await point, no other write can have
                // intervened.
                if !is_stale {
                    let detail = format!("{scope}:{name} is {actual}, not {}", before.metadata);
                    self.fail_if_synchronous(SWAP_SUCCEEDS_ON_MATCH, detail);
                }
            }
            Err(error) => self.check_rejection("swap", &Some(before), false, &error),
        }
        self.reader.holder(scope, &name);
    }

    /// Increments a counter in a name's metadata, regardless of its holder.
    pub(super) async fn increment(&self, target: Target) {
        let Target { scope, name } = target;
        let before = self.entry(scope, &name);
        let add = |metadata: &Metadata| metadata.clone().with(COUNT, count(metadata) + 1);
        let by = before.as_ref().map(|entry| entry.process);
        let update = Update::new(scope, &name, MetadataUpdate::With(Box::new(add))).by(by);
        match self.registry().update(update).await {
            Ok(updated) => {
                self.check_previous(&before, &updated.before);
                let wanted = add(&updated.before);
                self.check_entry(&updated.entry, &wanted);
            }
            Err(error) => self.check_rejection("count", &before, false, &error),
        }
        self.reader.holder(scope, &name);
    }

    fn check_own(&self, invariant: &str, entry: &RegistryEntry) {
        if entry.process != self.id() {
            let detail = format!("a call of {} has returned {entry:?}", self.id());
            self.reader.fail(invariant, detail);
        }
    }

    fn check_holder(&self, must_hold: bool, before: &Option<RegistryEntry>) {
        let mine = before
            .as_ref()
            .is_some_and(|entry| entry.process == self.id());
        if must_hold && !mine {
            let detail = format!("{} changed {before:?}", self.id());
            self.fail_if_synchronous(CHANGES_OWN_ENTRIES, detail);
        }
    }

    /// Checks that an update's previous metadata equals the metadata just read.
    fn check_previous(&self, read: &Option<RegistryEntry>, before: &Metadata) {
        if read.as_ref().map(|entry| &entry.metadata) != Some(before) {
            let detail = format!("an update found {before}, a look-up {read:?}");
            self.fail_if_synchronous(NO_LOST_UPDATE, detail);
        }
    }

    /// Checks that an entry has the requested metadata, and that a lookup returns the same
    /// entry.
    pub(super) fn check_entry(&self, entry: &RegistryEntry, wanted: &Metadata) {
        let key = &entry.key;
        if entry.metadata != *wanted {
            let detail = format!("{key} has {}, not {wanted}", entry.metadata);
            self.reader.fail(METADATA_STORED, detail);
        }
        let read = self.entry(&key.scope, &key.name);
        if read.as_ref() != Some(entry) {
            let detail = format!("{key} was returned as {entry:?}, but read as {read:?}");
            self.fail_if_synchronous(READS_WRITTEN_ENTRY, detail);
        }
    }

    fn check_rejection(
        &self,
        operation: &str,
        before: &Option<RegistryEntry>,
        must_hold: bool,
        error: &RegistryError,
    ) {
        let holder = before.as_ref().map(|entry| entry.process);
        let others = holder.filter(|holder| *holder != self.id());
        let elsewhere = others.filter(|holder| holder.node != self.id().node);
        let is_valid = matches!(error, RegistryError::UnknownScope { .. })
            || matches!(error, RegistryError::NotRegistered { .. } if holder.is_none())
            || matches!(error, RegistryError::NotLocal { .. } if elsewhere.is_some())
            || matches!(
                error,
                RegistryError::Changed { .. } | RegistryError::NotOwner { .. }
                    if must_hold && others.is_some()
            );
        if !is_valid {
            let detail = format!("{operation} of {before:?}: {error}");
            self.fail_if_synchronous(EXPECTED_ERRORS, detail);
        }
    }
}

/// Timeout for locking a name.
const LOCK_TIMEOUT: Duration = Duration::from_millis(400);

/// Returns the message that clients send to each other.
fn message(intended_for: Option<u64>) -> Request {
    Request {
        command: Command::Receive { intended_for },
        query_seed: intended_for.unwrap_or(0),
    }
}

impl Client {
    /// Sends a message to the holder of a name, either a client's private name or a
    /// contended one.
    pub(super) fn send(&self, recipient: Recipient) {
        let is_private = matches!(recipient, Recipient::Client(_));
        let (scope, name) = match recipient {
            Recipient::Client(client) => (SERVICES, private_name(self.id().node, client)),
            Recipient::Holder(target) => (target.scope, target.name),
        };
        let entry = self.entry(scope, &name);
        let holder = entry.as_ref().map(|entry| entry.process.local);
        let via = self.registry().via::<Request>(scope, &name);
        let sent = via.try_send(message(holder));

        let must_arrive = is_private || entry.as_ref().is_some_and(|entry| entry.handle.is_some());
        let is_valid = match &sent {
            // Delivery fails if the mailbox is full or its process is exiting.
            Ok(()) | Err(ViaError::Delivery(_)) => {
                must_arrive && entry.as_ref().is_some_and(|entry| self.is_here(entry))
            }
            Err(ViaError::Registry { error, .. }) => match (error, &entry) {
                (RegistryError::UnknownScope { .. }, _)
                | (RegistryError::NotRegistered { .. }, None) => true,
                (RegistryError::NotLocal { process }, Some(entry)) => {
                    *process == entry.process && !self.is_here(entry)
                }
                (RegistryError::NoHandle { .. }, Some(entry)) => {
                    !must_arrive && self.is_here(entry)
                }
                _ => false,
            },
            Err(_) => false,
        };
        if !is_valid {
            let sent = sent.map_err(|error| error.to_string());
            let detail = format!("to {scope}:{name} of {entry:?}: {sent:?}");
            self.reader.fail(REACHES_HOLDER, detail);
        }
    }

    fn is_here(&self, entry: &RegistryEntry) -> bool {
        entry.process.node == self.id().node
    }

    /// Checks that a message sent by name or to a group reached the intended process.
    pub(super) fn receive(&self, intended_for: Option<u64>) {
        if let Some(process) = intended_for
            && process != self.id().local
        {
            let detail = format!(
                "{} received a message intended for process {process}",
                self.id()
            );
            self.reader.fail(REACHES_HOLDER, detail);
        }
    }

    /// Sends a message to all members of a group.
    pub(super) fn dispatch(&self, group: &Label) {
        let members = self.reader.members(group);
        let deliveries = match self.registry().dispatch(GROUPS, group, &message(None)) {
            Ok(deliveries) => deliveries,
            Err(error) => return self.reader.fail(DISPATCH_SUCCEEDS, error),
        };
        let reached: Vec<ProcessId> = deliveries.iter().map(|delivery| delivery.process).collect();
        if reached != members {
            let detail =
                format!("{group} has members {members:?}, but the dispatch reached {reached:?}");
            self.reader.fail(DISPATCH_ONCE, detail);
        }
        for delivery in deliveries {
            let outcome = &delivery.outcome;
            let is_valid = if delivery.process.node == self.id().node {
                matches!(
                    outcome,
                    Outcome::Delivered | Outcome::Full | Outcome::Closed
                )
            } else {
                *outcome == Outcome::Elsewhere
            };
            if !is_valid {
                let detail = format!("{} of {group}: {:?}", delivery.process, delivery.outcome);
                self.reader.fail(DISPATCH_ONCE, detail);
            }
        }
    }

    /// Locks a name for a while and checks mutual exclusion.
    pub(super) async fn lock(&self, name: Label, hold_for: Duration) {
        let locked = self.registry().lock(SERVICES, &name, LOCK_TIMEOUT).await;
        let _guard = match locked {
            Ok(guard) => guard,
            Err(RegistryError::DeadlineExceeded { .. }) => return,
            Err(error) => return self.reader.fail(NAME_LOCKABLE, error),
        };
        let fixture = self.context.runtime().shared_state::<Fixture>();
        let Some(_section) = fixture.enter_section(self.id(), &name) else {
            let detail = format!(
                "{} locked {name} while another process held the lock",
                self.id()
            );
            return self.reader.fail(ONE_LOCK_HOLDER, detail);
        };
        self.context.runtime().sleep(hold_for).await;
    }
}
