//! Tracks the cluster children whose start is delayed because they lost several nodes in a row.
//!
//! The evidence does not name a child's owner, so every host that disappears while the child exists
//! counts as a lost node. The supervisor must also have attested a delay of the current record.

use std::time::Duration;

use steadfast::Label;
use steadfast::collections::{SortedMap, SortedSet};
use steadfast::runtime::audit::{ClusterEvidence, Evidence};

use super::notes::Topic;

/// The number of lost nodes from which a start is delayed, according to `docs/cluster.md`.
const LOST_NODES_MIN: usize = 3;

/// The longest delay according to `docs/cluster.md`, plus one second to commit the claim.
pub(super) const DELAY_MAX: Duration = Duration::from_secs(20 + 1);

/// The prefix of a host's entry in a view.
const HOST: &str = "host ";

#[derive(Default)]
struct Child {
    /// The revision of its record.
    revision: u64,
    lost_hosts: usize,
    /// The time at which the first host delayed the start of that record.
    delayed_at: Option<u64>,
}

/// The hosts and children in the latest view of any node.
#[derive(Default)]
pub(super) struct Suspects {
    revision: u64,
    hosts: SortedSet<Label>,
    /// The time at which the newest host appeared. Each host times the delay from its own start.
    joined_at: u64,
    children: SortedMap<String, Child>,
    last_delay_ended_at: Option<u64>,
}

impl Suspects {
    pub(super) fn audit(&mut self, now: u64, evidence: &Evidence) {
        if let Evidence::Cluster(ClusterEvidence::View {
            revision, contents, ..
        }) = evidence
            && *revision > self.revision
        {
            self.revision = *revision;
            self.update(now, contents);
        } else if let Evidence::Cluster(ClusterEvidence::ChildWanted {
            child,
            revision,
            is_wanted: false,
        }) = evidence
            && let Some(child) = self.children.get_mut(&child.to_string())
            && child.revision == *revision
        {
            child.delayed_at.get_or_insert(now);
        }
    }

    fn update(&mut self, now: u64, contents: &[(Label, u64)]) {
        let (hosts, children): (Vec<_>, Vec<_>) = contents
            .iter()
            .partition(|(name, _)| name.starts_with(HOST));
        let hosts = SortedSet::from_iter(hosts.into_iter().map(|(name, _)| name.clone()));
        let lost_hosts = self.hosts.difference(&hosts).count();
        if !hosts.is_subset(&self.hosts) {
            self.joined_at = now;
        }
        self.hosts = hosts;
        let mut previous = std::mem::take(&mut self.children);
        for (name, revision) in children {
            let name = name.to_string();
            let mut child = previous.remove(&name).unwrap_or_default();
            child.lost_hosts += lost_hosts;
            if child.revision != *revision {
                child.revision = *revision;
                if child.delayed_at.take().is_some() && child.lost_hosts >= LOST_NODES_MIN {
                    self.last_delay_ended_at = Some(now);
                }
            }
            self.children.insert(name, child);
        }
    }

    /// Returns whether a delay at `time` or later may affect a topic. A call may use any child.
    pub(super) fn delay(&self, topic: &Topic, time: u64) -> bool {
        if let Topic::Child(child) = topic {
            return self.is_delayed(&child.to_string(), time);
        }
        self.last_delay_ended_at >= Some(time)
            || self
                .children
                .keys()
                .any(|child| self.is_delayed(child, time))
    }

    /// Returns whether a child, named as in `wallets:2`, is a suspect whose delay may still last.
    fn is_delayed(&self, child: &str, now: u64) -> bool {
        self.children
            .get(child)
            .filter(|child| child.lost_hosts >= LOST_NODES_MIN)
            .and_then(|child| child.delayed_at)
            .is_some_and(|at| now <= at.max(self.joined_at) + DELAY_MAX.as_nanos() as u64)
    }
}

#[cfg(test)]
mod tests {
    use steadfast::registry::RegistryKey;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Returns a view with two children, whose records have the same revision.
    fn view(record: u64, hosts: std::ops::Range<usize>) -> Vec<(Label, u64)> {
        let children = ["a:1", "a:2"].map(|name| (name.into(), record));
        let hosts = hosts.map(|lease| (format!("{HOST}{lease}").into(), 0));
        children.into_iter().chain(hosts).collect()
    }

    /// Returns the state after some of four hosts are lost, and `a:1` is delayed at 1 s and 2 s.
    fn delayed_after(lost_hosts: usize) -> Suspects {
        let mut suspects = Suspects::default();
        suspects.update(0, &view(7, 0..4));
        suspects.update(0, &view(7, lost_hosts..4));
        let delay = Evidence::Cluster(ClusterEvidence::ChildWanted {
            child: RegistryKey::new("a", "1"),
            revision: 7,
            is_wanted: false,
        });
        suspects.audit(SECOND, &delay);
        suspects.audit(2 * SECOND, &delay);
        suspects
    }

    #[test]
    fn only_a_delayed_child_with_three_lost_hosts_is_excused() {
        assert!(delayed_after(3).is_delayed("a:1", 2 * SECOND));
        assert!(!delayed_after(3).is_delayed("a:2", 2 * SECOND));
        assert!(!delayed_after(2).is_delayed("a:1", 2 * SECOND));
    }

    #[test]
    fn excuse_expires_after_the_longest_delay_unless_a_host_joins() {
        let mut suspects = delayed_after(3);
        assert!(suspects.is_delayed("a:1", 22 * SECOND));
        assert!(!suspects.is_delayed("a:1", 22 * SECOND + 1));
        suspects.update(5 * SECOND, &view(7, 3..5));
        assert!(suspects.is_delayed("a:1", 26 * SECOND));
        assert!(!suspects.is_delayed("a:1", 26 * SECOND + 1));
    }

    #[test]
    fn excuse_ends_when_the_record_changes() {
        let mut suspects = delayed_after(3);
        suspects.update(3 * SECOND, &view(8, 3..4));
        assert!(!suspects.is_delayed("a:1", 3 * SECOND));
    }
}
