//! The number of live tasks and spawned actors, by host and site.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use steadfast::__private::collections::SortedMap;
use steadfast::Label;
use steadfast::runtime::NodeId;

use super::site::Site;
use super::tasks::source;
use crate::run::runtime::State;
use crate::run::runtime::annotate::annotate_as;
use crate::trace::annotation::ProgramEvent;
use crate::trace::render::OneLine;

/// The kind and the site of the tasks that are counted together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    Tasks(Site),
    Actors(Site),
    /// The tasks on the real tokio, which exposes only their number.
    Libraries,
}

impl Group {
    pub(super) fn site(&self) -> Site {
        match self {
            Self::Tasks(site) | Self::Actors(site) => site.clone(),
            Self::Libraries => Site::named("libraries"),
        }
    }
}

/// The last time at which some code ran. Tasks update it without the world's lock.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity(Arc<AtomicU64>);

impl Activity {
    pub(super) fn set(&self, now: u64) {
        self.0.store(now, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The count of one group on one incarnation.
#[derive(Default)]
pub(super) struct Count {
    /// For each level up to the current count, the time since which the count has not been below it.
    /// A temporary peak therefore leaves no entry.
    pub(super) rises: Vec<u64>,
    pub(super) activity: Activity,
}

/// The counts of a run.
#[derive(Default)]
pub(crate) struct Counts(pub(super) SortedMap<(NodeId, Group), Count>);

impl Counts {
    pub(super) fn activity(&mut self, host: NodeId, group: Group) -> &Activity {
        &self.0.entry((host, group)).or_default().activity
    }

    /// Returns the number of live tasks and actors on all hosts.
    pub(super) fn total(&self) -> usize {
        self.0.values().map(|count| count.rises.len()).sum()
    }
}

/// Changes the count of a group.
pub(crate) fn recount(
    state: &mut State,
    now: u64,
    host: NodeId,
    group: Group,
    change: impl FnOnce(usize) -> usize,
) {
    let site = state.annotator.is_some().then(|| group.site().place);
    let rises = &mut state.counts.0.entry((host, group)).or_default().rises;
    let count = change(rises.len());
    rises.resize(count, now);
    if let Some(site) = site.filter(|_| !state.journal.is_closed()) {
        let count = count as u64;
        let source = source(state, host, None);
        annotate_as(state, now, source, ProgramEvent::Count { site, count });
    }
}

/// Resets the counts of a host that has crashed or exited.
pub(crate) fn clear_counts(state: &mut State, now: u64, host: NodeId) {
    let keys = state.counts.0.keys().filter(|(other, _)| *other == host);
    for key in Vec::from_iter(keys.cloned()) {
        recount(state, now, host, key.1.clone(), |_| 0);
        state.counts.0.remove(&key);
    }
}

/// The number of live tasks and spawned actors at one instant, by host and `spawn` site. Returned by
/// [`World::census`](crate::World::census).
///
/// It displays as one line for each host and function, without line numbers, so that a snapshot
/// survives edits.
///
/// # Examples
///
/// ```
/// # async fn server() {}
/// steadfast_sim::test("sessions_end")
///     .seeds(0..3)
///     .host("server", server)
///     .settle(|world| async move {
///         assert_eq!(world.census().on("server").count("serve_session"), 0);
///         Ok(())
///     })
///     .run_programs();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Census {
    hosts: Vec<Label>,
    counts: Vec<(Label, Site, usize)>,
}

impl Census {
    pub(crate) fn take(state: &State) -> Self {
        let name = |host| {
            if host == state.workload_host() {
                "clients".into()
            } else {
                state.program_name(host)
            }
        };
        let counts = state.counts.0.iter();
        let counts = counts.map(|((host, group), it)| (name(*host), group.site(), it.rises.len()));
        Self {
            hosts: state.hosts().map(name).collect(),
            counts: counts.filter(|(.., count)| *count > 0).collect(),
        }
    }

    /// Returns the part of one host. `host` is its name, or `"clients"` for all clients.
    ///
    /// # Panics
    ///
    /// Panics if the run has no such host.
    #[must_use]
    #[track_caller]
    pub fn on(&self, host: &str) -> Self {
        let hosts = &self.hosts;
        assert!(
            hosts.iter().any(|name| **name == *host),
            "the census has no host {host:?}, only {hosts:?}"
        );
        let mut part = self.clone();
        part.counts.retain(|(name, ..)| **name == *host);
        part
    }

    /// Returns the number of tasks or actors of a site, which is named as for
    /// [`Test::allow_site`](crate::Test::allow_site).
    #[must_use]
    pub fn count(&self, site: &str) -> usize {
        let counts = self.counts.iter().filter(|(_, it, _)| it.matches(site));
        counts.map(|(.., count)| count).sum()
    }

    /// Returns the number of all tasks and actors. The main tasks of programs are not counted.
    #[must_use]
    pub fn total(&self) -> usize {
        self.counts.iter().map(|(.., count)| count).sum()
    }
}

impl fmt::Display for Census {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = SortedMap::<_, usize>::new();
        for (host, site, count) in &self.counts {
            *lines.entry((host, &site.function)).or_default() += count;
        }
        for ((host, function), count) in lines {
            writeln!(f, "{}: {count} × {}", OneLine(host), OneLine(function))?;
        }
        Ok(())
    }
}
