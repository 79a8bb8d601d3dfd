//! An exhaustive search of voter changes on four nodes, under the rules of `rules.rs`.
//!
//! An election is one step, and messages can be delayed indefinitely, which also covers crashes and
//! partitions. Every node starts as a member with the same committed entry.

use std::collections::BTreeSet;

use super::rules::{Edit, Leader, Refusal, next_voters};
use crate::__private::few_or_all;

/// A set of nodes, one bit each.
type Nodes = u8;

const NODES: [usize; 4] = [0, 1, 2, 3];
const ALL: Nodes = 0b1111;

fn ids(nodes: Nodes) -> BTreeSet<u32> {
    (0..4).filter(|node| nodes >> node & 1 == 1).collect()
}

fn bits(nodes: &BTreeSet<u32>) -> Nodes {
    nodes.iter().map(|node| 1 << node).sum()
}

/// An entry, with the membership that is in effect from it on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    term: u8,
    /// The old and the new voters, which are equal unless a change is in progress.
    voters: [Nodes; 2],
    members: Nodes,
}

impl Entry {
    fn all_voters(self) -> Nodes {
        self.voters[0] | self.voters[1]
    }

    fn is_quorum(self, nodes: Nodes) -> bool {
        let is_majority = |set: &Nodes| (set & nodes).count_ones() * 2 > set.count_ones();
        self.voters.iter().all(is_majority)
    }
}

fn last(log: &[Entry]) -> Entry {
    log[log.len() - 1]
}

/// The rule that a search ignores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ignored {
    Nothing,
    OwnTerm,
    LeaderStays,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    /// A leader of a later term lacks a committed entry.
    LostCommit,
    /// Majorities of all voter sets are running, and cannot elect a leader.
    Deadlock,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    terms: [u8; 4],
    logs: [Vec<Entry>; 4],
    leaders: Nodes,
    /// For each leader, the number of entries that each node has acknowledged to it.
    acknowledged: [[u8; 4]; 4],
    committed: Vec<Entry>,
    /// The numbers of elections, membership entries and writes that remain.
    elections: u8,
    changes: u8,
    writes: u8,
}

impl State {
    fn select(&self, condition: impl Fn(usize) -> bool) -> Nodes {
        let nodes = NODES.into_iter().filter(|node| condition(*node));
        nodes.map(|node| 1 << node).sum()
    }

    fn follow(&mut self, node: usize, term: u8) {
        self.terms[node] = term;
        self.leaders &= !(1 << node);
        self.acknowledged[node] = [0; 4];
    }

    /// Returns `true` if `candidate` wins an election among `group`.
    fn wins(&self, candidate: usize, group: Nodes) -> bool {
        let end = |node: usize| (last(&self.logs[node]).term, self.logs[node].len());
        let own = last(&self.logs[candidate]);
        let votes = group & self.select(|voter| end(voter) <= end(candidate));
        own.all_voters() & group & 1 << candidate != 0 && own.is_quorum(votes)
    }

    fn problem(&self) -> Option<Problem> {
        let committed = last(&self.committed);
        let lacks_entries = |node: usize| {
            self.terms[node] > committed.term && !self.logs[node].starts_with(&self.committed)
        };
        if self.leaders & self.select(lacks_entries) != 0 {
            return Some(Problem::LostCommit);
        }
        // A learner counts only once it has received its promotion.
        let voters = self.select(|node| last(&self.logs[node]).all_voters() >> node & 1 == 1);
        let voters = voters | committed.all_voters();
        let is_current = |log: &&Vec<Entry>| log.starts_with(&self.committed);
        let logs = self.logs.iter().filter(is_current);
        let possible = logs.flat_map(|log| &log[self.committed.len() - 1..]);
        let is_stuck = |group: Nodes| {
            let is_quorum = |entry: &Entry| entry.is_quorum(group & voters);
            possible.clone().all(is_quorum) && !NODES.iter().any(|node| self.wins(*node, group))
        };
        (1..=ALL).any(is_stuck).then_some(Problem::Deadlock)
    }

    fn elections(&self, next: &mut Vec<Self>) {
        let term = self.terms.iter().max().unwrap() + 1;
        let with_groups = |node| (1..=ALL).map(move |group| (node, group));
        for (candidate, group) in NODES.into_iter().flat_map(with_groups) {
            if self.elections == 0 || !self.wins(candidate, group) {
                continue;
            }
            let mut state = self.clone();
            state.elections -= 1;
            for node in ids(group) {
                state.follow(node as usize, term);
            }
            state.leaders |= 1 << candidate;
            let previous = last(&self.logs[candidate]);
            state.logs[candidate].push(Entry { term, ..previous });
            next.push(state);
        }
    }

    fn appends(&self, leader: usize, targets: &[Nodes], ignored: Ignored, next: &mut Vec<Self>) {
        let log = &self.logs[leader];
        let previous = last(log);
        if self.writes > 0 {
            let mut state = self.clone();
            state.writes -= 1;
            state.logs[leader].push(previous);
            next.push(state);
        }
        let mut voters = Vec::from(previous.voters.map(ids));
        voters.dedup();
        let shared = log.iter().zip(&self.committed);
        let known = shared.take_while(|(own, other)| own == other).count();
        let recent = &log[known - 1..];
        let view = Leader {
            id: leader as u32,
            has_committed: ignored == Ignored::OwnTerm || log[known - 1].term == previous.term,
            voters,
            members: ids(previous.members),
            is_settled: recent.iter().all(|entry| entry.voters == previous.voters),
        };
        let is_change = |target: &&Nodes| previous.voters != [**target; 2];
        for target in targets.iter().filter(is_change) {
            let is_allowed = match view.check(&Edit::Voters(ids(*target))) {
                Err(Refusal::DropsLeader { .. }) => ignored == Ignored::LeaderStays,
                checked => checked.is_ok(),
            };
            if !is_allowed || self.changes == 0 {
                continue;
            }
            let voters = [bits(&next_voters(&view.voters, &ids(*target))[0]), *target];
            let dropped = previous.all_voters() & !(voters[0] | voters[1]);
            let mut state = self.clone();
            state.changes -= 1;
            state.logs[leader].push(Entry {
                term: previous.term,
                voters,
                members: previous.members & !dropped,
            });
            next.push(state);
        }
    }

    fn replication(&self, leader: usize, next: &mut Vec<Self>) {
        let log = &self.logs[leader];
        let own = last(log);
        for prefix in (2..=log.len()).map(|len| &log[..len]) {
            let holders = self.select(|node| {
                node == leader || usize::from(self.acknowledged[leader][node]) >= prefix.len()
            });
            // A leader stops sending to a node as soon as it appends the entry that drops it.
            let receivers =
                own.members & !holders & self.select(|node| self.terms[node] <= own.term);
            for node in ids(receivers).into_iter().map(|node| node as usize) {
                let mut state = self.clone();
                state.follow(node, own.term);
                state.acknowledged[leader][node] = prefix.len() as u8;
                if !self.logs[node].starts_with(prefix) {
                    state.logs[node] = prefix.to_vec();
                }
                next.push(state);
            }
            let is_new = !self.committed.starts_with(prefix);
            if is_new && last(prefix).term == own.term && own.is_quorum(holders) {
                let mut state = self.clone();
                state.committed = prefix.to_vec();
                next.push(state);
            }
        }
    }
}

/// Returns the problems that are reachable from a committed entry with these `voters`, whose first
/// node leads, if any of the `targets` can be requested at any time.
fn search(
    voters: [Nodes; 2],
    targets: &[Nodes],
    ignored: Ignored,
    budget: [u8; 3],
) -> BTreeSet<Problem> {
    let log = vec![Entry {
        term: 1,
        voters,
        members: ALL,
    }];
    let [elections, changes, writes] = budget;
    let start = State {
        terms: [1; 4],
        logs: NODES.map(|_| log.clone()),
        leaders: 1,
        acknowledged: [[0; 4]; 4],
        committed: log,
        elections,
        changes,
        writes,
    };
    let mut problems = BTreeSet::new();
    let mut seen = BTreeSet::from([start.clone()]);
    let mut open = vec![start];
    while let Some(state) = open.pop() {
        let mut next = Vec::new();
        state.elections(&mut next);
        for leader in ids(state.leaders) {
            state.appends(leader as usize, targets, ignored, &mut next);
            state.replication(leader as usize, &mut next);
        }
        for following in next {
            if !following.committed.starts_with(&state.committed) {
                problems.insert(Problem::LostCommit);
            } else if seen.insert(following.clone()) {
                let problem = following.problem();
                problems.extend(problem);
                if problem != Some(Problem::LostCommit) {
                    open.push(following);
                }
            }
        }
    }
    problems
}

/// Two elections and two membership entries, or one election, two entries and a write.
const BUDGETS: [[u8; 3]; 2] = [[2, 2, 0], [1, 2, 1]];

#[test]
fn changes_neither_lose_commits_nor_deadlock() {
    let changes = [
        ([0b0111, 0b1000], [0b0111, 0b1000, 0b0011]),
        ([0b0011, 0b1100], [0b0011, 0b1100, 0b0110]),
        ([0b0001, 0b0001], [0b0001, 0b0010, 0b1110]),
    ];
    for (voters, targets) in changes.into_iter().take(few_or_all(1, changes.len())) {
        for budget in BUDGETS {
            let problems = search(voters, &targets, Ignored::Nothing, budget);
            assert_eq!(problems, [].into(), "{voters:?} with {budget:?}");
        }
    }
}

#[test]
fn each_rule_is_necessary() {
    let voters = [0b0111, 0b1000];
    let without = |rule| search(voters, &voters, rule, BUDGETS[0]);
    assert!(without(Ignored::OwnTerm).contains(&Problem::LostCommit));
    assert_eq!(without(Ignored::LeaderStays), [Problem::Deadlock].into());
}
