//! The number of tasks, actors and operating-system resources, by host and site.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use steadfast_base::runtime::NodeId;

use super::site::Site;

/// Something that a process can leak. The order is that of the reports, with causes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Resource {
    /// The tasks of tokio that `steadfast-tokio` has not spawned.
    LibraryTasks,
    /// The threads other than the main one.
    Threads,
    /// The stacks of the threads that have ended without being joined.
    Unjoined,
    /// The sockets other than accepted connections.
    Sockets,
    /// The running descendants of a program's first process.
    Children,
    /// The processes for which their parents have not waited.
    Zombies,
    /// The descriptors of files and directories.
    Files,
    /// The descriptors of no other kind, such as pipes.
    Descriptors,
    /// The accepted TCP connections.
    Connections,
}

impl Resource {
    /// Returns its name in a site, and its noun in a report.
    pub(super) const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::LibraryTasks => ("libraries", "library tasks"),
            Self::Threads => ("threads", "threads"),
            Self::Unjoined => ("unjoined", "unjoined threads"),
            Self::Sockets => ("sockets", "socket descriptors"),
            Self::Children => ("children", "child processes"),
            Self::Zombies => ("zombies", "zombie processes"),
            Self::Files => ("files", "file descriptors"),
            Self::Descriptors => ("descriptors", "descriptors"),
            Self::Connections => ("connections", "descriptors for accepted connections"),
        }
    }
}

/// The resources of one kind that a process holds.
#[derive(Debug, Clone)]
pub struct Holding {
    /// The machine of the process.
    pub host: NodeId,
    /// The name of the process.
    pub owner: String,
    /// The kind of the members.
    pub resource: Resource,
    /// The number at which the run or the process would fail.
    pub limit: Option<usize>,
    /// The resources, in any order.
    pub members: Vec<Member>,
}

/// The last use of a [`Member`].
#[derive(Debug, Clone, Copy, Default)]
pub enum LastUse {
    /// It has not been used since its creation.
    #[default]
    Never,
    /// The time, in nanoseconds since the start of the run.
    At(u64),
    /// Its uses are not observed, so it counts as used.
    Unobserved,
}

/// One thread, descriptor or process.
#[derive(Debug, Clone, Default)]
pub struct Member {
    /// The time of its creation, in nanoseconds since the start of the run.
    pub created_at: u64,
    /// Its last run, or its last use by a system call.
    pub last_use: LastUse,
    /// Whether it is a thread or a process whose pending system call has a timeout.
    pub has_timeout: bool,
    /// A noun phrase with its origin.
    pub description: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
    Tasks,
    Actors,
    /// The finished tasks that a `JoinSet` still holds.
    Unjoined,
    Resource(Resource),
}

/// The things that are counted together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) host: NodeId,
    pub(crate) kind: Kind,
    pub(crate) site: Site,
}

impl Kind {
    pub(crate) const fn of(self, host: NodeId, site: Site) -> Group {
        Group {
            host,
            kind: self,
            site,
        }
    }
}

/// The counts of the running incarnations.
#[derive(Default)]
pub(crate) struct Counts {
    /// For each level up to the current count, the time since which the count has not been below it.
    /// A temporary peak therefore leaves no entry.
    pub(super) rises: BTreeMap<Group, Vec<u64>>,
    /// The resources at the last inventory, oldest first.
    pub(super) holdings: BTreeMap<Group, Holding>,
    /// The changes that have yet to be annotated, if the run collects annotations.
    pub(crate) changes: Option<Vec<(Group, usize)>>,
}

impl Counts {
    /// Returns each group's count, without the rises after `time`.
    pub(crate) fn until(&self, time: u64) -> impl Iterator<Item = (&Group, usize)> {
        let counts = self.rises.iter();
        let counts =
            counts.map(move |(group, rises)| (group, rises.partition_point(|at| *at <= time)));
        counts.filter(|(_, count)| *count > 0)
    }

    pub(crate) fn change(&mut self, now: u64, group: Group, change: impl FnOnce(usize) -> usize) {
        let annotated = self.changes.as_mut().map(|log| (log, group.clone()));
        let rises = self.rises.entry(group).or_default();
        rises.resize(change(rises.len()), now);
        if let Some((changes, group)) = annotated {
            changes.push((group, rises.len()));
        }
    }

    /// Replaces the resources of all processes. Those from before `since` are less likely to leak.
    pub(crate) fn set_inventory(&mut self, since: u64, mut inventory: Vec<Holding>) {
        // Of the processes with one name, that with the most new members counts.
        let new = |holding: &Holding| {
            let members = holding.members.iter();
            members.filter(|member| member.created_at > since).count()
        };
        inventory.sort_by_key(|holding| (new(holding), holding.members.len()));
        for holding in self.holdings.values_mut() {
            holding.members.clear();
        }
        for mut holding in inventory {
            holding.members.sort_by_key(|member| member.created_at);
            let site = Site::within(&holding.owner, holding.resource.words().0);
            let group = Kind::Resource(holding.resource).of(holding.host, site);
            self.holdings.insert(group, holding);
        }
        for (group, Holding { members, .. }) in &self.holdings {
            let rises = self.rises.entry(group.clone()).or_default();
            if let Some(changes) = &mut self.changes
                && rises.len() != members.len()
            {
                changes.push((group.clone(), members.len()));
            }
            rises.truncate(members.len());
            let last = rises.last().copied().unwrap_or(0);
            let new = members[rises.len()..].iter();
            rises.extend(new.map(|member| member.created_at.max(last)));
        }
    }

    pub(super) fn remove_host(&mut self, host: NodeId) {
        self.holdings.retain(|group, _| group.host != host);
        for (group, _) in self.rises.extract_if(.., |group, _| group.host == host) {
            if let Some(changes) = &mut self.changes {
                changes.push((group, 0));
            }
        }
    }
}
