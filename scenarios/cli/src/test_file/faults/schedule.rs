//! The scheduled faults of a test file.

use std::ops::Range;
use std::time::Duration;

use steadfast_sim::__private::assertions::OF_SCHEDULE;
use steadfast_sim::fault::{Episode, Target};
use toml::Spanned;

use super::kinds::{Kind, Random};
use super::strength;
use super::targets::{Named, Targets};
use crate::test_file::format::{
    ENTRIES_MAX, FaultsTable, NameList, Scheduled, TestFile, Text, WorkloadTable,
};
use crate::test_file::source::{Mistake, RAISE_DURATION};

pub(super) struct ScheduledEpisode {
    /// The reachability assertion that it has an effect.
    pub(super) assertion: String,
    pub(super) episode: Episode,
}

/// Returns the episodes of the `schedule`, in its order.
pub(super) fn episodes(
    file: &TestFile,
    targets: &Targets,
) -> Result<Vec<ScheduledEpisode>, Mistake> {
    let schedule = &file.faults.schedule;
    if let Some(excess) = schedule.get(ENTRIES_MAX) {
        let message = format!("a `schedule` has at most {ENTRIES_MAX} entries");
        return Err(Mistake::at(&excess.kind, message, "use random faults"));
    }
    let mut episodes = Vec::new();
    for (number, entry) in (1..).zip(schedule) {
        let Kind {
            name,
            random,
            scheduled,
            ..
        } = Kind::parse(&entry.kind)?;
        let fault = match &entry.strength {
            Some(strength) => strength::apply(scheduled, name, strength)?,
            None => scheduled,
        };
        let time = time(entry, &file.workload)?;
        for (subject, target) in resolve(entry, random, time.end, targets)? {
            episodes.push(ScheduledEpisode {
                assertion: format!(
                    "entry {number}{OF_SCHEDULE}({name} of {subject}) has an effect"
                ),
                episode: Episode::during(fault, target, time.clone()),
            });
        }
    }
    Ok(episodes)
}

/// Returns all names of targets in the `schedule`.
pub(super) fn names(table: &FaultsTable) -> impl Iterator<Item = Text> {
    let entries = table.schedule.iter();
    let lists = entries.flat_map(|entry| entry.peers.iter().chain([&entry.host]));
    lists.flat_map(spanned_names)
}

fn spanned_names(list: &Spanned<NameList>) -> Vec<Text> {
    let names = match list.get_ref() {
        NameList::One(name) => std::slice::from_ref(name),
        NameList::Several(names) => names,
    };
    let spanned = |name: &String| Spanned::new(list.span(), name.clone());
    names.iter().map(spanned).collect()
}

fn time(entry: &Scheduled, workload: &WorkloadTable) -> Result<Range<Duration>, Mistake> {
    let duration = workload.duration();
    let start = workload.during_faults(&entry.at)?;
    let end = entry.length.map_or(duration, |length| start + length.0);
    if end > duration {
        let message = format!("the fault ends at {end:?}, but all faults end at {duration:?}");
        return Err(Mistake::at(&entry.at, message, RAISE_DURATION));
    }
    Ok(start..end)
}

/// Returns the targets of an entry's episodes, each with its description.
fn resolve(
    entry: &Scheduled,
    kind: Random,
    end: Duration,
    targets: &Targets,
) -> Result<Vec<(String, Target)>, Mistake> {
    let hosts = targets.resolve(&spanned_names(&entry.host))?;
    if hosts.is_empty() {
        return Err(Mistake::at(&entry.host, "`host` is empty", "name a host"));
    }
    // The node of such a host is already up, so the fault would count as effective.
    if let Some(Named { name, start, .. }) = hosts.iter().find(|host| host.start >= end) {
        let message = format!("the fault ends at {end:?}, but {name} starts only at {start:?}");
        return Err(Mistake::at(&entry.at, message, "schedule it later"));
    }
    let Some(list) = &entry.peers else {
        let target = if kind.is_on_disk() {
            Target::disk
        } else {
            Target::Node
        };
        let each = hosts
            .iter()
            .map(|host| (host.name.clone(), target(host.node)));
        return Ok(each.collect());
    };
    if !kind.is_on_links() {
        let message = format!("`{}` is not a fault of links", entry.kind.get_ref());
        return Err(Mistake::at(list, message, "remove `peers`"));
    }
    let left = Vec::from_iter(hosts.iter().map(|host| host.node));
    let peers = targets.resolve(&spanned_names(list))?;
    let mut right = Vec::from_iter(peers.iter().map(|peer| peer.node));
    right.retain(|node| !left.contains(node));
    if right.is_empty() {
        let hint = "name the other side, or remove `peers` to affect all links";
        return Err(Mistake::at(
            list,
            "`peers` has no host outside `host`",
            hint,
        ));
    }
    let names = Vec::from_iter(hosts.iter().map(|host| &*host.name)).join(", ");
    Ok(vec![(names, Target::Between { left, right })])
}
