//! A text form of a trace that depends on the protocol's behavior and not on the schedule.
//!
//! Events are ordered by object and fencing token, not by vector clock. Raft heartbeats make
//! almost all events causally related, in an order that depends on the schedule.

mod describe;
mod identifiers;
mod logs;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;

use steadfast_base::event::{Event, FailureEvent};
use steadfast_base::runtime::NodeId;
use steadfast_base::types::Settlement;

use self::describe::{Describer, Hold, Line, Section, Thread};
use self::identifiers::{Numbering, nodes_in};
use super::Record;
use super::annotation::Annotation;
use super::filter::{Filter, FilterError};
use super::render::{Domain, Domains, domain};
use crate::trace::{NodeEvent, Phase, RunEvent, TraceEvent};

/// The domains that are shown if none is selected.
const DEFAULT_DOMAINS: Domains = Domains::NONE
    .with(Domain::Coordination)
    .with(Domain::Registry)
    .with(Domain::Supervision)
    .with(Domain::Failure);

/// The domains whose events in the shutdown at the end of a run depend on the order in which
/// the nodes stop. For example, the last node has no quorum to release its locks.
const RACING_DOMAINS: [Domain; 4] = [
    Domain::Coordination,
    Domain::Registry,
    Domain::Membership,
    Domain::Failure,
];

/// Renders a trace, including the library's own events, without most of its timing. For a
/// snapshot test of a program, prefer [`assert_behavior!`](crate::assert_behavior).
///
/// Events are grouped by the object that they are about, and then by request or node. Only
/// the order within such a group is kept. Timestamps, measured durations and queue lengths
/// are omitted, and nodes, sessions, tokens and revisions are renumbered.
///
/// This form does not name lock holders, and can depend on the seed. The renumbering also changes
/// words such as `n1` or `r5` in your own text.
///
/// ```no_run
/// # use steadfast::SystemBuilder;
/// # fn service(system: SystemBuilder) -> SystemBuilder { system }
/// # fn in_a_test() {
/// use steadfast_sim::trace::StableTrace;
/// use steadfast_sim::{assert_trace_snapshot, test};
///
/// let archive = StableTrace::new().subject("archive");
/// assert_trace_snapshot!(test("archive").system(service).stable(archive), seed = 1);
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct StableTrace {
    filter: Filter,
    domains: Option<Domains>,
    keeps_node_names: bool,
    has_subject: bool,
    logs: logs::Selection,
}

impl StableTrace {
    /// Selects the coordination, registry, supervision and failure events of all nodes, except
    /// returned failures that belong to no process, such as retried requests between nodes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Selects the events of `domain` instead of the default ones. Repeat it to add more.
    #[must_use]
    pub fn domain(mut self, domain: Domain) -> Self {
        self.domains = Some(self.domains.unwrap_or(Domains::NONE).with(domain));
        self
    }

    /// Keeps only the events of `node`. Repeat it to add more.
    #[must_use]
    pub fn node(mut self, node: NodeId) -> Self {
        self.filter = self.filter.node(Some(node));
        self.logs.nodes.push(node);
        self
    }

    /// Keeps only the events about a lock, election, barrier, name or process, matched as
    /// by [`Filter::subject`]. Repeat it to add more.
    #[must_use]
    pub fn subject(mut self, name: impl Into<String>) -> Self {
        self.filter = self.filter.subject(name);
        self.has_subject = true;
        self
    }

    /// Selects the program's `tracing` events whose target is `target` or a module within it, in
    /// the order of each host and client. Repeat it to add more. Other events are then shown only if
    /// a [domain](Self::domain) or [subject](Self::subject) selects them.
    ///
    /// It applies to [`Test::stable`](crate::Test::stable). Records do not contain these events, so
    /// [`render`](Self::render) does not show them.
    #[must_use]
    pub fn logs(mut self, target: impl Into<String>) -> Self {
        self.logs.targets.push(target.into());
        self
    }

    /// Returns the targets of the selected `tracing` events.
    pub(crate) fn log_targets(&self) -> &[String] {
        &self.logs.targets
    }

    /// Shows nodes as `n1`, `n2` instead of lettering them by first appearance. Use it when
    /// nodes have different roles; when equal nodes race, the winner depends on the schedule.
    #[must_use]
    pub const fn keep_node_names(mut self) -> Self {
        self.keeps_node_names = true;
        self
    }

    /// Returns the text for `records`, which must start at the beginning of the run.
    ///
    /// # Errors
    ///
    /// Returns [`FilterError`] if a selected node or subject does not occur in the records.
    pub fn render(&self, records: &[Record]) -> Result<String, FilterError> {
        self.render_annotated(records, &[])
    }

    pub(crate) fn render_annotated(
        &self,
        records: &[Record],
        annotations: &[Annotation],
    ) -> Result<String, FilterError> {
        let default_domains = if self.logs.targets.is_empty() || self.has_subject {
            DEFAULT_DOMAINS
        } else {
            Domains::NONE
        };
        let domains = self.domains.unwrap_or(default_domains);
        let mut selected = self.filter.clone().domains(domains).select(records)?;
        if self.domains.is_none() {
            let omitted = failed_requests(records);
            selected.retain(|position| !omitted.contains(position));
        }
        let describer = Describer::new(records);
        selected.retain(|position| !describer.is_backend_agent(&records[*position]));
        let race_start = shutdown_race(records).unwrap_or(records.len());
        let mut sections = BTreeMap::<Section, Groups>::new();
        for position in selected {
            let record = &records[position];
            if position < race_start || !RACING_DOMAINS.contains(&domain(&record.event)) {
                let (section, line) = describer.describe(position, record);
                sections.entry(section).or_default().add(line);
            }
        }
        let sections: Vec<(Section, Vec<Group>)> = sections
            .into_iter()
            .map(|(section, groups)| (section, groups.into_text(records)))
            .collect();
        let mut numbering = Numbering::new(self.keeps_node_names);
        let ranks = node_ranks(&sections, &numbering);
        let mut text = String::new();
        for (section, mut groups) in sections {
            numbering.rank(groups.iter().map(|group| group.text.as_str()));
            groups.sort_by_cached_key(|group| {
                let nodes: Vec<_> = nodes_in(&group.text).map(|node| ranks.get(&node)).collect();
                (group.order, numbering.masked(&group.text), nodes)
            });
            writeln!(text, "{section}").expect("writing to a string cannot fail");
            text.extend(groups.iter().map(|group| numbering.renumbered(&group.text)));
        }
        let end = annotations.partition_point(|annotation| annotation.index <= race_start as u64);
        let before_race = &annotations[..end];
        text.push_str(&self.logs.render(before_race, &mut numbering));
        Ok(text)
    }
}

/// Returns the positions of the failures that belong to no process and were returned to a caller.
/// Most are requests between nodes, such as those that the store repeats while its peers start.
fn failed_requests(records: &[Record]) -> BTreeSet<usize> {
    let mut deliveries = BTreeMap::new();
    let mut positions = BTreeSet::new();
    for (position, record) in records.iter().enumerate() {
        let TraceEvent::Core(Event::Failure(event)) = &record.event else {
            continue;
        };
        if let FailureEvent::Delivered {
            failure,
            process: None,
            ..
        } = event
        {
            deliveries.insert(failure, position);
        } else if let FailureEvent::Settled {
            failure,
            how: Settlement::Returned,
        } = event
            && let Some(delivery) = deliveries.remove(failure)
        {
            positions.extend([delivery, position]);
        }
    }
    positions
}

/// Returns the position at which the simulator starts to stop the nodes, if there are several.
fn shutdown_race(records: &[Record]) -> Option<usize> {
    let nodes: BTreeSet<NodeId> = records.iter().filter_map(|record| record.node).collect();
    if nodes.len() < 2 {
        return None;
    }
    let stop = TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop });
    records.iter().position(|record| record.event == stop)
}

/// Ranks the nodes by their events in all sections. Groups with equal texts follow this order,
/// so that a node's letter depends on its role and not on its real number.
fn node_ranks(sections: &[(Section, Vec<Group>)], blank: &Numbering) -> BTreeMap<u64, usize> {
    let mut roles = BTreeMap::<u64, Vec<_>>::new();
    for (section, groups) in sections {
        for group in groups {
            let text = blank.masked(&group.text);
            for (mention, node) in nodes_in(&group.text).enumerate() {
                let part = (section, group.order, text.clone(), mention);
                roles.entry(node).or_default().push(part);
            }
        }
    }
    let mut roles: Vec<_> = roles.into_iter().collect();
    for (_, role) in &mut roles {
        role.sort();
    }
    roles.sort_by(|(_, left), (_, right)| left.cmp(right));
    roles.into_iter().map(|(node, _)| node).zip(0..).collect()
}

/// The events of one thread on one node.
struct Group {
    /// The position in the store's order, or `u64::MAX` if the group has none.
    order: u64,
    text: String,
}

/// The events of one section, split into groups whose internal order is meaningful.
#[derive(Default)]
struct Groups(BTreeMap<(Option<NodeId>, Thread), Vec<Line>>);

impl Groups {
    fn add(&mut self, line: Line) {
        let key = (line.node, line.thread.clone());
        // A request has no token until it is queued; its first lines then follow it.
        let earlier = match line.thread {
            Thread::Request { session, .. } if !self.0.contains_key(&key) => {
                self.0.remove(&(line.node, Thread::Session(session)))
            }
            Thread::Request { .. }
            | Thread::Session(_)
            | Thread::Revision(_)
            | Thread::Other(_) => None,
        };
        let lines = self.0.entry(key).or_insert(earlier.unwrap_or_default());
        lines.push(line);
    }

    fn into_text(self, records: &[Record]) -> Vec<Group> {
        let holds: BTreeMap<u64, Range<usize>> = self
            .0
            .iter()
            .filter_map(|((_, thread), lines)| Some((thread.token()?, hold(lines, records)?)))
            .collect();
        let group_text = |((node, thread), lines): ((Option<NodeId>, Thread), Vec<Line>)| {
            let mut text = match node {
                Some(node) => format!("  on {node}\n"),
                None => "  outside the nodes\n".to_owned(),
            };
            for line in lines {
                let relations = match (line.hold, thread.token()) {
                    (Some(Hold::Starts), Some(token)) => relations(token, &holds),
                    _ => String::new(),
                };
                writeln!(text, "    {}{relations}", line.text)
                    .expect("writing to a string cannot fail");
            }
            let order = thread.order().unwrap_or(u64::MAX);
            Group { order, text }
        };
        self.0.into_iter().map(group_text).collect()
    }
}

/// Returns the span of records during which a request held its lock or leadership.
fn hold(lines: &[Line], records: &[Record]) -> Option<Range<usize>> {
    let start = lines.iter().find(|line| line.hold == Some(Hold::Starts))?;
    let end = lines.iter().find(|line| line.hold == Some(Hold::Ends));
    let end = end.map(|line| line.position).or_else(|| {
        (start.position..records.len()).find(|position| {
            let Record { node, event, .. } = &records[*position];
            *node == start.node && matches!(event, TraceEvent::Node(NodeEvent::Crashed { .. }))
        })
    });
    Some(start.position..end.unwrap_or(records.len()))
}

/// Describes how a hold departs from "one at a time, in token order". Grouping by request
/// would otherwise hide that.
fn relations(token: u64, holds: &BTreeMap<u64, Range<usize>>) -> String {
    let own = &holds[&token];
    let others = holds.iter().filter(|(other, _)| **other != token);
    let relation = |(other, other_hold): (&u64, &Range<usize>)| {
        if other_hold.start < own.end && own.start < other_hold.end {
            Some(format!("; overlaps token {other}"))
        } else {
            (*other > token && other_hold.start < own.start)
                .then(|| format!("; after token {other}"))
        }
    };
    others.filter_map(relation).collect()
}
