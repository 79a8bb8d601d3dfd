//! The live switch from one backend to another: its options, results and steps.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use super::attempt::Attempt;
use super::phase::Input;
use super::registry::Registry;
use super::supervisors::start_next_driver;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ProcessId, impl_into_exit_reason};
use crate::registry::backend::{
    Backend, BackendParts, BackendSnapshot, BackendSpec, DefaultStore, Exits, NameConflict,
};
use crate::registry::config::BackendConfig;
use crate::registry::data::{
    Cause, Key, Query, RegistryChange, RegistryEntry, RegistryError, Rule,
};
use crate::runtime::{BoxFuture, Clock, NodeId, Timestamp, panic_text, timeout};

/// Options for a backend switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SwitchOptions {
    limit: Duration,
    gives_up_remote: bool,
    gives_up_taken: bool,
    by: Requester,
}

/// The origin of a switch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Requester {
    /// The cluster's choice, or the configuration.
    #[default]
    Cluster,
    /// The health monitor. The node returns to the cluster's backend when it can.
    Monitor,
    /// The application. Only its switch may undo a drain, and the node then keeps that backend.
    Caller,
}

impl SwitchOptions {
    /// Creates options with a timeout for the whole switch.
    #[must_use]
    pub const fn within(limit: Duration) -> Self {
        Self {
            limit,
            gives_up_remote: false,
            gives_up_taken: false,
            by: Requester::Caller,
        }
    }

    pub(super) const fn by(mut self, by: Requester) -> Self {
        self.by = by;
        self
    }

    /// Allows the switch to drop registrations of other nodes, if the new backend is
    /// node-local or sees only names that other nodes have registered in it. Subscriptions
    /// are notified of the removals.
    #[must_use]
    pub const fn giving_up_remote_entries(mut self) -> Self {
        self.gives_up_remote = true;
        self
    }

    /// Allows the switch to give up names that remote processes hold in the new backend.
    /// Subscriptions are notified of the winner, with [`Rule::Store`]. Local processes that
    /// lose a name receive an exit signal unless the new backend is configured otherwise.
    ///
    /// [`Rule::Store`]: crate::registry::Rule::Store
    #[must_use]
    pub const fn giving_up_taken_names(mut self) -> Self {
        self.gives_up_taken = true;
        self
    }
}

/// The result of a switch.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Switched {
    /// The kind of the previous backend.
    pub from: Label,
    /// The kind of the new backend.
    pub to: Label,
    /// Number of local registrations migrated.
    pub entries: usize,
    /// Number of remote registrations that were dropped.
    pub given_up: usize,
    /// Number of local names lost to remote processes.
    pub taken: usize,
}

/// An error from a backend switch. Unless a variant states otherwise, the previous backend
/// stays active with all its data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SwitchError {
    /// The switch timed out waiting for other switches. A retry may succeed.
    #[error("backend switch timed out after {limit:?} waiting for other switches")]
    Busy {
        /// The timeout that elapsed.
        limit: Duration,
    },
    /// The switch timed out waiting for in-flight changes. A retry may succeed.
    #[error("backend switch timed out: {changes} changes were still in flight after {limit:?}")]
    Underway {
        /// Number of changes still in flight.
        changes: usize,
        /// The timeout that elapsed.
        limit: Duration,
    },
    /// The switch would drop remote registrations, and the caller has not allowed that. See
    /// [`SwitchOptions::giving_up_remote_entries`].
    #[error(
        "the switch would drop {entries} registrations of other nodes; allow this with \
         `giving_up_remote_entries`"
    )]
    RemoteEntries {
        /// Number of remote registrations.
        entries: usize,
    },
    /// Remote processes hold names that local processes also hold, and the caller has not
    /// accepted losing them. See [`SwitchOptions::giving_up_taken_names`]. Retryable once
    /// one side has released each name.
    #[error("{} names are held on other nodes, including {}", names.len(), describe_first(names))]
    NamesTaken {
        /// The conflicting names and their remote holders, in local registration order.
        names: Vec<(Key, ProcessId)>,
    },
    /// The new backend's driver, which it needs before taking over, failed to start. A
    /// retry may succeed.
    #[error("the driver of the new backend did not start: {why}")]
    NotReady {
        /// The cause.
        why: Label,
    },
    /// The old backend could not export its registrations. A retry may succeed.
    #[error("the old backend failed to export its registrations")]
    Export(#[source] RegistryError),
    /// The new backend could not import the registrations. Whether a retry can succeed
    /// depends on the cause.
    #[error("the new backend failed to take over the registrations")]
    Import(#[source] RegistryError),
    /// The new backend is missing registrations after the import, which is a bug in it.
    #[error("the new backend holds {found} of {expected} registrations")]
    Incomplete {
        /// Number of registrations passed to the import.
        expected: usize,
        /// Number of registrations found afterwards.
        found: usize,
    },
    /// One of the backends panicked, which is a bug in it.
    #[error("a backend panicked: {text}")]
    Panicked {
        /// The panic message.
        text: Label,
    },
    /// The new backend needs a driver, but the registry has no supervisor to run it. See
    /// [`Registry::start`](super::Registry::start) and
    /// [`Registry::child_spec`](super::Registry::child_spec).
    #[error("the new backend needs a driver, but the registry's supervisor is not running")]
    NoSupervisor,
    /// The new backend **has taken over** with all data, but its driver is not running. The
    /// driver is started when its supervisor restarts.
    #[error("the new backend has taken over, but its driver did not start: {why}")]
    Driver {
        /// The cause.
        why: Label,
    },
    /// The registry does not belong to a [`System`](crate::System) that shares a store with
    /// other nodes. Not retryable.
    #[error(
        "only the registry of a system that shares a store with other nodes can switch a cluster"
    )]
    NoCluster,
    /// Some nodes cannot take part in a switch of the cluster. Retryable once they can.
    #[error(
        "these nodes are down, have no registry or run a release before 0.1.6, which cannot follow \
         a switch: {}; start, upgrade or remove them. A node that uses no names, such as a \
         gateway, needs `.registry(RegistryConfig::new())`, or `registry = {{}}` in its file. \
         If one belongs to another service, close the scopes in which it has names",
        Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
    )]
    #[non_exhaustive]
    NodesAbsent {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// A switch of the cluster has failed, and every node keeps its backend. A retry may succeed.
    #[error("the switch has failed, and every node keeps its backend: {why}")]
    #[non_exhaustive]
    Undone {
        /// The cause.
        why: Label,
    },
    /// A switch of the cluster **may take effect**: the nodes complete or undo it on their own.
    /// Repeat the call to confirm it.
    #[error("not all nodes confirmed the switch within {limit:?}; it may still take effect")]
    #[non_exhaustive]
    Unconfirmed {
        /// The timeout that elapsed.
        limit: Duration,
    },
}

impl_into_exit_reason!(SwitchError);

fn describe_first(names: &[(Key, ProcessId)]) -> String {
    let first = names.first();
    first.map_or_else(String::new, |(name, holder)| format!("{name} by {holder}"))
}

/// The result of migrating the registrations.
struct Migration {
    from: &'static str,
    /// Number of local registrations migrated.
    entries: usize,
    /// Local registrations whose names are held by remote processes.
    taken: Vec<(RegistryEntry, NameConflict)>,
    /// Remote registrations that were dropped.
    lost: Vec<RegistryEntry>,
}

/// See [`Registry::switch_to`].
pub(super) fn switch(
    registry: Registry,
    backend: BackendSpec,
    options: SwitchOptions,
) -> BoxFuture<'static, Result<Switched, SwitchError>> {
    Box::pin(async move {
        let started_at = registry.node.runtime().now();
        let switch = Switch {
            registry,
            options,
            started_at,
        };
        switch.run(backend).await
    })
}

/// A switch in progress.
struct Switch {
    registry: Registry,
    options: SwitchOptions,
    started_at: Timestamp,
}

impl Switch {
    async fn run(&self, backend: BackendSpec) -> Result<Switched, SwitchError> {
        let node = &self.registry.node;
        let shared = &self.registry.shared;
        let limit = self.options.limit;
        let busy = SwitchError::Busy { limit };
        // A full queue is reported like a timeout.
        let guard = shared.request_switch().map_err(|_| busy.clone())?;
        timeout(node.runtime(), limit, guard.granted())
            .await
            .map_err(|_| busy)?;

        let parts = backend.make(node, shared.host.clone(), &shared.inherited);
        let parts = parts
            .map_err(|error| SwitchError::NotReady {
                why: error.to_string().into(),
            })
            .inspect_err(|why| self.report_failure("consistent", why))?;
        let to = parts.backend.kind();
        let tree = &self.registry.tree;
        let reserves_names = parts.backend.claimant().is_some();
        let switched = if reserves_names && !tree.is_running(node) {
            Err(SwitchError::NoSupervisor)
        } else {
            let switched = self.move_to(parts).await;
            if reserves_names {
                // Stop the old backend's driver, or the new one's if the switch failed.
                tree.stop_other_driver(self.remaining()).await;
            }
            switched
        };
        // Without a store, nodes cannot compare their backends, but they share a configuration.
        let configured = &self.registry.config.backend;
        if let (DefaultStore::Missing, BackendConfig::Replicated { .. }) =
            (&shared.inherited.store, configured)
        {
            let kind = self.registry.backend_kind();
            let split = || {
                format!("this node uses the backend {kind}, but its cluster uses replicated").into()
            };
            let is_alone = !shared.backend.read(|backend| backend.sees_other_nodes());
            shared.report_split(is_alone.then(split));
        }
        switched.inspect_err(|why| self.report_failure(to, why))
    }

    /// Returns the time remaining until the timeout.
    fn remaining(&self) -> Duration {
        let now = self.registry.node.runtime().now();
        self.options
            .limit
            .saturating_sub(now.since(self.started_at))
    }

    fn report_failure(&self, to: &str, why: &SwitchError) {
        if matches!(why, SwitchError::Driver { .. }) {
            // The new backend is active despite this error.
            return;
        }
        self.registry.emit(RegistryEvent::SwitchRefused {
            registry: self.registry.name().clone(),
            from: self.registry.backend_kind().into(),
            to: to.into(),
            why: crate::process::ErrorCause::new(why).to_string().into(),
        });
    }

    /// Moves the registrations to the new backend, and starts its driver.
    async fn move_to(&self, parts: BackendParts) -> Result<Switched, SwitchError> {
        let Registry { node, tree, .. } = &self.registry;
        let BackendParts {
            backend,
            mut driver,
        } = parts;
        let claimant = backend.claimant();
        let mut attempt = Attempt::new(&self.registry, claimant.map(|_| backend.clone()));
        if let Some(claimant) = claimant {
            claimant.stand_by(self.registry.backend_kind());
            // It reserves the names through its driver, which therefore runs beside the old one.
            if let Some(driver) = driver.take() {
                let started = start_next_driver(&self.registry, driver, self.remaining()).await;
                started.map_err(|error| SwitchError::NotReady {
                    why: error.to_string().into(),
                })?;
            }
        }
        attempt.step(Input::Pause);
        self.wait_until_idle().await?;
        if driver.is_some() && !tree.is_running(node) {
            return Err(SwitchError::NoSupervisor);
        }
        let taken = self.claim(&*backend).await?;
        let (switched, exits) = self.take_over(&backend, &taken)?;
        let has_stale_driver = if claimant.is_some() {
            tree.promote_next_driver();
            false
        } else {
            tree.set_driver(driver)
        };
        attempt.step(Input::Activate { has_stale_driver });
        for (process, reason) in exits {
            self.registry.shared.host.exit(process, &reason);
        }
        if has_stale_driver {
            let restarted = tree.restart_driver(self.remaining()).await;
            restarted.map_err(|error| SwitchError::Driver {
                why: error.to_string().into(),
            })?;
            attempt.step(Input::DriverRestarted);
        }
        Ok(switched)
    }

    /// Waits until no change is in flight. The gate must be closed.
    async fn wait_until_idle(&self) -> Result<(), SwitchError> {
        let shared = &self.registry.shared;
        let idle = timeout(shared.clock(), self.remaining(), shared.wait_until_idle()).await;
        idle.map_err(|_| SwitchError::Underway {
            changes: shared.in_flight(),
            limit: self.options.limit,
        })?;
        if self.options.by != Requester::Caller && shared.backend.is_drained() {
            let drained = RegistryError::unavailable("this node has been drained");
            return Err(SwitchError::Export(drained));
        }
        Ok(())
    }

    /// Reserves the old backend's names in the new one. Returns the names held elsewhere.
    async fn claim(&self, new: &dyn Backend) -> Result<Vec<NameConflict>, SwitchError> {
        let Some(claimant) = new.claimant() else {
            return Ok(Vec::new());
        };
        let shared = &self.registry.shared;
        let options = self.options;
        let exported = |old: &dyn Backend| catch_panic(|| export(old, new, options));
        let (snapshot, _) = shared.exclusive(exported)?;
        let claimed = timeout(shared.clock(), self.remaining(), claimant.claim(snapshot)).await;
        let limit = options.limit;
        let claimed = claimed.unwrap_or(Err(RegistryError::DeadlineExceeded { limit }));
        let taken = claimed.map_err(SwitchError::Import)?;
        if taken.is_empty() || options.gives_up_taken {
            return Ok(taken);
        }
        let names = taken.into_iter().map(|taken| (taken.key, taken.holder));
        Err(SwitchError::NamesTaken {
            names: names.collect(),
        })
    }

    /// Migrates the state atomically. Also returns the exit signals to send.
    fn take_over(
        &self,
        new: &Arc<dyn Backend>,
        taken: &[NameConflict],
    ) -> Result<(Switched, Exits), SwitchError> {
        let migrate = |old: &dyn Backend| {
            let migration = catch_panic(|| self.migrate(old, &**new, taken))?;
            old.retire();
            self.registry.shared.selection.lock().by = self.options.by;
            Ok((new.clone(), migration))
        };
        self.registry.shared.replace_backend(migrate, |migration| {
            let switched = Switched {
                from: migration.from.into(),
                to: new.kind().into(),
                entries: migration.entries,
                given_up: migration.lost.len(),
                taken: migration.taken.len(),
            };
            let mut exits = self.report_switch(&switched, migration);
            if let Some(claimant) = new.claimant() {
                exits.extend(claimant.take_charge());
            }
            self.registry.shared.backend_changed.notify_all();
            (switched, exits)
        })
    }

    /// Migrates all registrations except those whose names are held elsewhere.
    fn migrate(
        &self,
        old: &dyn Backend,
        new: &dyn Backend,
        taken: &[NameConflict],
    ) -> Result<Migration, SwitchError> {
        let (mut snapshot, remote) = export(old, new, self.options)?;
        let visible = if remote > 0 {
            all_entries(old)
        } else {
            Vec::new()
        };
        let taken: BTreeMap<_, _> = taken.iter().map(|taken| (&taken.key, taken)).collect();
        let mut losses = Vec::new();
        snapshot.entries.retain(|row| {
            let taken = taken.get(&row.entry.key);
            losses.extend(taken.map(|taken| (row.entry.clone(), NameConflict::clone(taken))));
            taken.is_none()
        });
        let entries = snapshot.entries.len();
        let scopes = snapshot.scopes.iter();
        let scopes: Vec<_> = scopes.map(|(scope, _)| scope.clone()).collect();
        let holders = Vec::from_iter(snapshot.entries.iter().map(|held| held.entry.process));
        new.import(snapshot).map_err(SwitchError::Import)?;
        let counts = scopes.iter();
        let counts = counts.map(|scope| new.count(scope, &Query::all()).unwrap_or(0));
        let found = counts.sum();
        // A process that is exiting on another thread cannot claim its names.
        let host = &self.registry.shared.host;
        let expected = holders
            .into_iter()
            .filter(|holder| host.admits(*holder))
            .count();
        if found < expected {
            return Err(SwitchError::Incomplete { expected, found });
        }
        let remote = visible.into_iter();
        let remote = remote.filter(|entry| !self.registry.shared.host.is_local(entry.process));
        // A claimant reports its remote registrations when it takes charge.
        let kept = all_entries(new)
            .into_iter()
            .filter(|_| new.claimant().is_none());
        let kept: BTreeSet<_> = kept
            .map(|entry| (entry.key.clone(), entry.process))
            .collect();
        let lost = remote.filter(|entry| !kept.contains(&(entry.key.clone(), entry.process)));
        Ok(Migration {
            from: old.kind(),
            entries,
            taken: losses,
            lost: lost.collect(),
        })
    }

    /// Reports the lost registrations and the completed switch. Returns the exit signals to
    /// send.
    fn report_switch(&self, switched: &Switched, migration: Migration) -> Exits {
        let shared = &self.registry.shared;
        let registry = || shared.name().clone();
        let mut exits = Exits::new();
        for (entry, NameConflict { key, holder, exit }) in migration.taken {
            let winner = holder;
            let loser = entry.process;
            let rule = Rule::Store;
            let cause = Cause::Conflict { winner, rule };
            let change = RegistryChange::Unregistered { entry, cause };
            shared.host.changed(&[change]);
            shared.host.announce(RegistryEvent::ConflictLost {
                registry: registry(),
                key,
                winner,
                loser,
                rule,
            });
            exits.extend(exit.map(|reason| (loser, reason)));
        }
        shared.host.announce(RegistryEvent::BackendSwitched {
            registry: registry(),
            from: switched.from.clone(),
            to: switched.to.clone(),
            entries: switched.entries as u64,
        });
        let removal = |entry| RegistryChange::Unregistered {
            entry,
            cause: Cause::NodeGone,
        };
        let lost: Vec<_> = migration.lost.into_iter().map(removal).collect();
        if !lost.is_empty() {
            shared.host.changed(&lost);
        }
        exits
    }
}

/// Returns the state exported by `old`, and the number of remote registrations visible in
/// it.
fn export(
    old: &dyn Backend,
    new: &dyn Backend,
    options: SwitchOptions,
) -> Result<(BackendSnapshot, usize), SwitchError> {
    let mut snapshot = old.export().map_err(SwitchError::Export)?;
    if options.by == Requester::Cluster {
        // This node's copies could undo newer writes of the cluster.
        snapshot.meta.clear();
    }
    let remote = snapshot.remote_entries;
    if !new.sees_other_nodes() || new.claimant().is_some() || new.kind() != old.kind() {
        if remote > 0 && !options.gives_up_remote {
            return Err(SwitchError::RemoteEntries { entries: remote });
        }
        snapshot.remote_entries = 0;
    }
    Ok((snapshot, remote))
}

/// Returns all registrations visible in a backend.
pub(super) fn all_entries(backend: &dyn Backend) -> Vec<RegistryEntry> {
    let scopes = backend.scopes().into_iter();
    let entries = scopes.filter_map(|(scope, _)| backend.select(&scope, &Query::all()).ok());
    entries.flatten().collect()
}

/// Runs `f`, converting a backend panic into an error.
fn catch_panic<T>(f: impl FnOnce() -> Result<T, SwitchError>) -> Result<T, SwitchError> {
    catch_unwind(AssertUnwindSafe(f)).unwrap_or_else(|panic| {
        let text = Label::from(panic_text(&*panic));
        Err(SwitchError::Panicked { text })
    })
}
