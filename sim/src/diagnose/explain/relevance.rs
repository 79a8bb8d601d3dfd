//! Ranks records by their relevance to a failure.
//!
//! The ranking is a heuristic in four steps:
//!
//! 1. A record scores for each subject that it shares with the failure. Rare subjects and late
//!    records count more.
//! 2. The other subjects of the best records get a lower weight, and all records are scored again.
//! 3. Crashes, faults and other disruptions get a bonus.
//! 4. Records that score far below the best are dropped as noise.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::event::{
    BootEvent, CoordinationEvent, ElectionEvent, Event, FailureEvent, LockEvent, ProcessEvent,
    RegistryEvent, SessionEvent, StoreEvent, SupervisionEvent,
};
use steadfast_base::runtime::NodeId;
use steadfast_base::types::Severity;

use super::causal_past::causal_past;
use super::mentions::Mentions;
use super::subject::{Kind, Subject, subjects};
use crate::fault::Fault;
use crate::trace::conventions::is_undone_change_note;
use crate::trace::{DiskEvent, FaultEvent, NodeEvent, Phase, Record, RunEvent, TraceEvent};

/// Weight of the other subjects of the most relevant records. Subjects that the failure
/// mentions have a weight of up to 200.
const RELATED: u32 = 35;

/// Number of top-ranked records from which related subjects are taken.
const SEEDS_MAX: usize = 6;

/// Maximum factor by which a rare subject outweighs a frequent one.
const RARITY_MAX: u32 = 8;

/// Score of a record that the failure mentions by index.
pub(super) const NAMED: u32 = 10_000;

/// A record is noise if the best record's score exceeds its own by more than this factor.
const NOISE: u32 = 5;

/// Minimum score of a record, if the trace has strong matches for the failure's subjects.
const SCORE_MIN: u32 = 80;

/// Number of final events that get a recency bonus.
const RECENT_MAX: u32 = 16;

/// The number of later records about a subject that halves the score of a record about it.
const SUBJECT_HALF_LIFE: u32 = 4;

/// The number of later disruptions of one category on a node that halves the score of another.
const DISRUPTION_HALF_LIFE: u32 = 3;

/// The divisor for the score of a disruption on an unrelated node. It applies again if the
/// disruption ended before the relevant records.
const DISTANCE_PENALTY: u32 = 3;

/// A record and its relevance score.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ranked {
    /// The position of the record in the slice.
    pub(super) position: usize,
    pub(super) score: u32,
    /// Whether the record concerns a subject that the failure mentions, rather than just
    /// being nearby.
    pub(super) is_direct: bool,
}

/// The numbered subjects of all records.
struct Subjects {
    /// The subjects by their numbers.
    all: Vec<Statistics>,
    /// The occurrences of all subjects, in trace order.
    links: Vec<Link>,
}

/// The properties of one subject.
struct Statistics {
    /// The number of its records.
    count: u32,
    /// Its relevance to the failure.
    relevance: u32,
    /// Whether it is a word of a note or a path, which unrelated records share.
    is_vague: bool,
}

/// The occurrence of a subject in a record.
struct Link {
    position: usize,
    subject: usize,
}

impl Subjects {
    fn collect(records: &[Record], mentions: &Mentions) -> Self {
        let mut numbers: BTreeMap<Subject<'_>, usize> = BTreeMap::new();
        let mut all = Vec::new();
        let mut links = Vec::new();
        for (position, record) in records.iter().enumerate() {
            subjects(record, |subject| {
                let number = *numbers.entry(subject).or_insert(all.len());
                if number == all.len() {
                    all.push(Statistics {
                        count: 0,
                        relevance: mentions.relevance(&subject),
                        is_vague: matches!(subject, Subject::Named(Kind::Text | Kind::Path, _)),
                    });
                }
                all[number].count += 1;
                links.push(Link {
                    position,
                    subject: number,
                });
            });
        }
        Self { all, links }
    }

    /// Returns a subject's weight relative to one that appears in every record.
    fn rarity(&self, subject: usize) -> u32 {
        let all = u32::try_from(self.links.len()).unwrap_or(u32::MAX);
        let share = all / self.all[subject].count.max(1);
        (1 + share.max(1).ilog2()).min(RARITY_MAX)
    }
}

/// Returns the records that may have led to the failure, most relevant first. `end` is the
/// position of the record that revealed it, and `named` are the positions of records that
/// are always relevant.
pub(super) fn rank(
    records: &[Record],
    end: usize,
    mentions: &Mentions,
    named: impl IntoIterator<Item = usize>,
) -> Vec<Ranked> {
    let records = &records[..records.len().min(end + 1)];
    let subjects = Subjects::collect(records, mentions);
    let mut weights: Vec<u32> = (0..subjects.all.len())
        .map(|subject| subjects.all[subject].relevance * subjects.rarity(subject))
        .collect();
    let stop = stop_phase(records, end);
    let mut direct = weigh(records, &subjects, &weights, stop);
    for (order, position) in named.into_iter().enumerate() {
        // Rank earlier entries higher, in case there are too many to show.
        let order = u32::try_from(order).unwrap_or(u32::MAX);
        direct[position] += NAMED - order.min(NAMED / 2);
    }
    // The record at which a failure is detected may be unrelated to it.
    if direct.get(end).is_some_and(|score| *score > 0) {
        direct[end] += NAMED;
    }
    let direct_matches: BTreeSet<usize> = best(&direct, SEEDS_MAX).into_iter().collect();
    // If the failure identifies its records, there is no need to infer related subjects.
    if mentions.records.is_empty() {
        for Link { position, subject } in &subjects.links {
            let is_ignored = mentions.are_exact && subjects.all[*subject].is_vague;
            if direct_matches.contains(position) && weights[*subject] == 0 && !is_ignored {
                weights[*subject] = RELATED * subjects.rarity(*subject);
            }
        }
    }
    let mut score = weigh(records, &subjects, &weights, stop);
    for (all, direct) in score.iter_mut().zip(&direct) {
        *all = (*all).max(*direct);
    }
    if mentions.are_exact {
        drop_concurrent(records, &direct, &mut score);
    } else {
        add_recent(records, stop, &mut score);
    }
    let nodes = direct_matches
        .iter()
        .filter_map(|position| records[*position].node);
    let since = direct_matches.iter().copied().min().unwrap_or(0);
    add_disruptions(records, since, &nodes.collect(), mentions, &mut score);
    let best = best(&score, usize::MAX);
    // Records that the failure names by index are outliers, and do not set the threshold.
    let top_score = best
        .iter()
        .map(|position| score[*position])
        .find(|score| *score < NAMED / 2)
        .unwrap_or(0);
    let has_strong_match = direct_matches
        .iter()
        .any(|position| direct[*position] >= SCORE_MIN * NOISE);
    let threshold = if has_strong_match {
        SCORE_MIN.max(top_score / NOISE)
    } else {
        top_score / NOISE
    };
    best.into_iter()
        .filter(|position| score[*position] >= threshold)
        .map(|position| Ranked {
            position,
            score: score[position],
            is_direct: direct_matches.contains(&position),
        })
        .collect()
}

/// Returns the start of the stop phase if the failure was detected at the end of the run,
/// because later records are irrelevant. Otherwise returns the length of the trace.
fn stop_phase(records: &[Record], end: usize) -> usize {
    let is_finished = matches!(
        records.get(end).map(|record| &record.event),
        Some(TraceEvent::Run(RunEvent::Finished))
    );
    let stops = |record: &Record| {
        let stop = RunEvent::PhaseStarted { phase: Phase::Stop };
        record.event == TraceEvent::Run(stop)
    };
    match records.iter().rposition(stops) {
        Some(stop) if is_finished => stop,
        Some(_) | None => records.len(),
    }
}

/// Scores each record by its subjects. Later records about a subject score higher than
/// earlier ones.
fn weigh(records: &[Record], subjects: &Subjects, weights: &[u32], stop: usize) -> Vec<u32> {
    let mut later = vec![0_u32; weights.len()];
    let mut score = vec![0_u32; records.len()];
    for Link { position, subject } in subjects.links.iter().rev() {
        if *position >= stop || weights[*subject] == 0 {
            continue;
        }
        let percent = informativeness(&records[*position].event);
        let weight = weights[*subject] * percent / 100;
        score[*position] += weight * SUBJECT_HALF_LIFE / (SUBJECT_HALF_LIFE + later[*subject]);
        later[*subject] += 1;
    }
    score
}

/// Returns how informative an event is, in percent. Many events only precede or repeat a
/// more informative one.
const fn informativeness(event: &TraceEvent) -> u32 {
    match event {
        TraceEvent::Core(event) => match event {
            Event::Process(
                ProcessEvent::Spawned { .. } | ProcessEvent::MessageDiscarded { .. },
            ) => 20,
            Event::Process(ProcessEvent::Exited { .. }) => 40,
            Event::Supervision(event) => supervision_informativeness(event),
            Event::Coordination(CoordinationEvent::Lock(
                LockEvent::Requested { .. } | LockEvent::Queued { .. } | LockEvent::Removed { .. },
            ))
            | Event::Coordination(CoordinationEvent::Election(
                ElectionEvent::Campaigned { .. }
                | ElectionEvent::Removed { .. }
                | ElectionEvent::Observed { .. },
            )) => 50,
            Event::Coordination(CoordinationEvent::Session(SessionEvent::Opened { .. }))
            | Event::Failure(FailureEvent::Settled { .. }) => 40,
            Event::Boot(_)
            | Event::Membership(_)
            | Event::Registry(_)
            | Event::Coordination(_)
            | Event::Store(_)
            | Event::Failure(_) => 100,
        },
        TraceEvent::Task(_) => 50,
        TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => 100,
    }
}

const fn supervision_informativeness(event: &SupervisionEvent) -> u32 {
    use SupervisionEvent as E;
    match event {
        E::ChildAdded { .. } | E::SupervisorStarted { .. } => 15,
        E::ChildRemoved { .. } | E::ChildIgnored { .. } | E::ChildStarted { .. } => 40,
        E::IntensityExceeded { .. } | E::ChildLimitExceeded { .. } | E::AutoShutdown { .. } => 300,
        E::SupervisorReconfigured { .. }
        | E::ChildStartFailed { .. }
        | E::ChildExited { .. }
        | E::RestartScheduled { .. }
        | E::RestartCancelled { .. }
        | E::ChildStopping { .. }
        | E::ChildKilled { .. }
        | E::SupervisorStopping { .. }
        | E::SupervisorStopped { .. } => 100,
    }
}

/// Clears the scores of records that concern no subject of the failure, and cannot have
/// influenced its last record.
fn drop_concurrent(records: &[Record], direct: &[u32], score: &mut [u32]) {
    let past = causal_past(records, records.len().saturating_sub(1));
    for (position, record) in records.iter().enumerate() {
        let precedes = |node| past.is_empty() || past.get(&node) >= Some(&position);
        if direct[position] == 0 && !record.node.is_none_or(precedes) {
            score[position] = 0;
        }
    }
}

/// Adds a small bonus to the last events before the failure, as a fallback for failures
/// that mention no subject.
fn add_recent(records: &[Record], stop: usize, score: &mut [u32]) {
    let is_informative = |record: &Record| match &record.event {
        TraceEvent::Core(Event::Store(_) | Event::Failure(FailureEvent::Settled { .. })) => false,
        TraceEvent::Core(_) => true,
        // A note with JSON carries machine-readable data.
        TraceEvent::Run(RunEvent::Note { text }) => !text.contains('{'),
        TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Task(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => false,
    };
    let last = records[..stop]
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, record)| is_informative(record));
    for ((position, record), recency) in last.zip((1..=RECENT_MAX).rev()) {
        let is_note = matches!(record.event, TraceEvent::Run(_));
        let bonus = if is_note { 16 } else { 4 };
        score[position] += recency * bonus * informativeness(&record.event) / 100;
    }
}

/// Adds scores for crashes, restarts, faults and data loss. They are highest on the nodes
/// and during the period that the failure concerns.
fn add_disruptions(
    records: &[Record],
    since: usize,
    concerned: &BTreeSet<NodeId>,
    mentions: &Mentions,
    score: &mut [u32],
) {
    let effective: BTreeSet<u32> = records
        .iter()
        .filter_map(|record| {
            let TraceEvent::Fault(FaultEvent::Effective { episode }) = record.event else {
                return None;
            };
            Some(episode)
        })
        .collect();
    let mut later: BTreeMap<(Option<NodeId>, Disruption), u32> = BTreeMap::new();
    let mut healed: BTreeMap<u32, usize> = BTreeMap::new();
    for (position, record) in records.iter().enumerate().rev() {
        let is_stop = matches!(record.event, TraceEvent::Node(NodeEvent::Stopping { .. }));
        let stop = (is_stop && mentions.are_exact).then_some(Disruption::Crash);
        let Some(category) = disruption(&record.event, &effective).or(stop) else {
            continue;
        };
        // Errors matter for a history violation, because the operation may have been
        // retried.
        if category == Disruption::Error && mentions.records.is_empty() {
            continue;
        }
        // An alarm about an exact subject already has a score.
        if category == Disruption::Alarm && mentions.are_exact && score[position] == 0 {
            continue;
        }
        // A fault stays active until it is healed.
        let mut until = position;
        if let TraceEvent::Fault(FaultEvent::Healed { episode, .. }) = record.event {
            healed.insert(episode, position);
        } else if let TraceEvent::Fault(FaultEvent::Fired { episode, .. }) = record.event {
            until = healed.get(&episode).copied().unwrap_or(records.len());
        }
        let later = later.entry((record.node, category)).or_default();
        let near = concerned.is_empty() || record.node.is_none_or(|node| concerned.contains(&node));
        let mut penalty = 1;
        if !near {
            penalty *= DISTANCE_PENALTY;
        }
        if until < since {
            penalty *= DISTANCE_PENALTY;
        }
        let decayed = category.score() * DISRUPTION_HALF_LIFE / (DISRUPTION_HALF_LIFE + *later);
        score[position] += decayed / penalty;
        *later += 1;
    }
}

/// A category of disruption that affects nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Disruption {
    Crash,
    Restart,
    Pause,
    Resumption,
    Loss,
    DiskError,
    Fault,
    Healing,
    LeaderChange,
    /// An error that was delivered to a caller.
    Error,
    /// An event that a component emits only when something is wrong.
    Alarm,
}

impl Disruption {
    const fn score(self) -> u32 {
        match self {
            Self::Loss => 700,
            Self::Crash => 500,
            Self::Pause | Self::Fault => 400,
            Self::Restart | Self::Resumption | Self::DiskError | Self::Alarm => 300,
            Self::Error => 120,
            Self::Healing | Self::LeaderChange => 100,
        }
    }
}

/// Returns whether the reason of a failed disk operation only states whether a file exists.
fn is_ordinary_result(reason: &str) -> bool {
    let endings = ["does not exist", "No such file or directory", "File exists"];
    endings.iter().any(|ending| reason.ends_with(ending))
}

fn disruption(event: &TraceEvent, effective: &BTreeSet<u32>) -> Option<Disruption> {
    match event {
        TraceEvent::Node(event) => match event {
            NodeEvent::Crashed { .. } => Some(Disruption::Crash),
            NodeEvent::Started { incarnation } if incarnation.0 > 1 => Some(Disruption::Restart),
            NodeEvent::Paused => Some(Disruption::Pause),
            NodeEvent::Resumed => Some(Disruption::Resumption),
            NodeEvent::Started { .. } | NodeEvent::Stopping { .. } | NodeEvent::Stopped { .. } => {
                None
            }
        },
        TraceEvent::Disk(event) => match event {
            // No program expects shared memory to survive a crash.
            DiskEvent::Lost { file, .. } if file.as_str().starts_with("dev/shm/") => None,
            DiskEvent::Lost { len, .. } if *len > 0 => Some(Disruption::Loss),
            DiskEvent::Failed { reason, .. } if !is_ordinary_result(reason) => {
                Some(Disruption::DiskError)
            }
            DiskEvent::Lost { .. } | DiskEvent::Failed { .. } | DiskEvent::Done { .. } => None,
        },
        TraceEvent::Fault(event) => match event {
            FaultEvent::Fired { episode, fault, .. } if effective.contains(episode) => {
                // The node's own record already reports these faults.
                let is_reported = matches!(fault, Fault::Crash { .. } | Fault::Pause);
                (!is_reported).then_some(Disruption::Fault)
            }
            FaultEvent::Healed { episode, .. } if effective.contains(episode) => {
                Some(Disruption::Healing)
            }
            FaultEvent::Armed { .. }
            | FaultEvent::Fired { .. }
            | FaultEvent::Effective { .. }
            | FaultEvent::Healed { .. } => None,
        },
        TraceEvent::Run(RunEvent::Note { text }) if is_undone_change_note(text) => {
            Some(Disruption::Loss)
        }
        TraceEvent::Core(Event::Store(StoreEvent::Led { .. })) => Some(Disruption::LeaderChange),
        TraceEvent::Core(
            Event::Registry(
                RegistryEvent::BackendSwitched { .. }
                | RegistryEvent::SwitchRefused { .. }
                | RegistryEvent::ResolverFailed { .. }
                | RegistryEvent::BackendHealthChanged { .. },
            )
            | Event::Supervision(
                SupervisionEvent::IntensityExceeded { .. }
                | SupervisionEvent::ChildLimitExceeded { .. },
            )
            | Event::Boot(BootEvent::Failed { .. })
            | Event::Failure(
                FailureEvent::Dropped { .. }
                | FailureEvent::Incident {
                    severity: Severity::Error,
                    ..
                },
            ),
        ) => Some(Disruption::Alarm),
        TraceEvent::Core(Event::Failure(FailureEvent::Delivered { .. })) => Some(Disruption::Error),
        TraceEvent::Core(_) | TraceEvent::Run(_) | TraceEvent::Task(_) | TraceEvent::Net(_) => None,
    }
}

/// Returns the positions of records with a positive score, highest first. Ties go to the
/// later record.
fn best(score: &[u32], max: usize) -> Vec<usize> {
    let mut positions: Vec<usize> = (0..score.len())
        .filter(|position| score[*position] > 0)
        .collect();
    positions.sort_by_key(|position| std::cmp::Reverse((score[*position], *position)));
    positions.truncate(max);
    positions
}
