//! The decision of one host about one child. Performs no I/O.
//!
//! A child's own failures count against its restart limit, unless an actor has handled a message
//! since, or has another call to handle. A batch of queued messages counts once.
//!
//! Lost nodes are counted separately, because a child that crashes its node takes its neighbours
//! with it. Children that have lost several nodes in a row are scattered over the nodes and over
//! time, so that with each further crash fewer of them are suspected together with the culprit.

use std::time::Duration;

use super::placement::Hosts;
use super::record::{EncodedState, Phase, Record};
use crate::cluster::message::truncated;
use crate::cluster::messaging::hash;
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::LeaseId;
use crate::supervision::Backoff;
use crate::types::Key;

/// The number of lost nodes from which a child's start is delayed by a random time.
const STAGGERED_FROM: usize = 3;
/// The longest such delay, in restart periods and in absolute terms.
const STAGGER_PERIODS: u32 = 4;
const STAGGER_MAX: Duration = Duration::from_secs(20);
/// The number of lost nodes at which a child is given up, in a cluster with few children.
const LOST_NODES_MIN: u32 = 6;
/// The number of restarts for which an actor that cannot start stays with the queued messages that
/// its record cannot keep.
const STAYS_MAX: u32 = 3;
/// The delays before further attempts of a child that seems to crash its nodes.
const CRASH_BACKOFF: Backoff = Backoff {
    base: Duration::from_secs(60),
    factor: 4.0,
    cap: Duration::from_secs(24 * 3_600),
    jitter: 0.5,
    reset_after: Duration::MAX,
};

/// The restart settings of a child type.
#[derive(Debug, Clone, Copy)]
pub(super) struct Policy {
    pub(super) intensity: u32,
    pub(super) period: Duration,
    pub(super) backoff: Backoff,
    /// Whether a child that is given up gets further attempts.
    pub(super) retries: bool,
}

impl Policy {
    pub(super) const DEFAULT: Self = Self {
        intensity: 3,
        period: Duration::from_secs(5),
        backoff: Backoff {
            base: Duration::from_millis(200),
            factor: 3.0,
            cap: Duration::from_secs(30),
            jitter: 0.25,
            reset_after: Duration::MAX,
        },
        retries: true,
    };

    /// Returns the delay before the restart that the record counts last.
    fn restart_delay(&self, key: &Key, record: &Record) -> Duration {
        self.backoff.delay(record.restarts, random(key, record))
    }

    /// Returns the delay between the failure of an instance and the next start on its host.
    pub(super) fn delay_after(&self, run: Run, key: &Key, record: &Record) -> Duration {
        if run.is_excused() {
            Duration::ZERO
        } else {
            self.restart_delay(key, record)
        }
    }

    /// Returns the time for which a child has no owner before `claimed` replaces `record`.
    pub(super) fn claim_delay(&self, key: &Key, record: &Record, claimed: &Record) -> Duration {
        let random = random(key, record);
        let retries = claimed.extension.retries;
        match record.phase {
            Phase::GivenUp(_) if record.lost_node => CRASH_BACKOFF.delay(retries, random),
            Phase::GivenUp(_) => {
                let attempt = record.restarts.saturating_add(retries);
                self.backoff.delay(attempt, random).max(self.period)
            }
            // It has left the node on which it failed to start, and takes its backoff along.
            Phase::Active
                if record.owner.is_none()
                    && record.restarts > 0
                    && record.extension.problem.is_some() =>
            {
                self.restart_delay(key, record)
            }
            Phase::Active | Phase::Stopping | Phase::Unreadable => {
                let has_lost_node = record.owner.is_some() && claimed.owner.is_some();
                if !has_lost_node || claimed.extension.lost.len() < STAGGERED_FROM {
                    return Duration::ZERO;
                }
                let longest = self.period.saturating_mul(STAGGER_PERIODS);
                longest.min(STAGGER_MAX).mul_f64(random)
            }
        }
    }
}

/// Returns a number in `[0, 1)` that is the same on all nodes, and differs for each start.
fn random(key: &Key, record: &Record) -> f64 {
    f64::from(hash(key, !record.starts) as u32) / (f64::from(u32::MAX) + 1.0)
}

/// The way in which an instance ended.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Termination {
    /// It returned on its own.
    Finished,
    /// It has handed over. Contains its state, unless it is passive.
    Stopped(Option<EncodedState>),
    /// It was killed in its handover, or has returned a state that cannot be stored.
    Interrupted,
    Failed(Label),
    /// This node cannot decode its state.
    Undecodable(Label),
}

/// The progress of an instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Run {
    /// Whether it has completed its start.
    pub(super) has_run: bool,
    /// Whether it lived for so long that its callers should not wait for another such start.
    pub(super) is_slow: bool,
    /// Whether it was killed because its start took too long. The next attempt gets more time.
    pub(super) is_overdue: bool,
    /// Whether it has handled a message from its mailbox.
    pub(super) has_served: bool,
    /// Whether it failed at a message that was already queued at the last failure that counted.
    pub(super) is_repeat: bool,
    /// Whether it failed at a reminder, which has a backoff of its own.
    pub(super) is_reminder: bool,
    /// Whether it exited only to undo a change that is too large.
    pub(super) has_refused: bool,
    /// Whether it took a message from its mailbox. Only that bounds restarts which do not count.
    pub(super) has_taken: bool,
    /// Whether it left a call that had not expired, or messages were on their way to it.
    pub(super) is_awaited: bool,
}

impl Run {
    /// Returns `true` if its failure neither counts nor delays the next instance.
    const fn is_excused(self) -> bool {
        self.is_reminder || self.has_taken && (self.is_repeat || self.is_awaited)
    }
}

/// The inputs of the decision, other than the child's record.
pub(super) struct Conditions<'a> {
    pub(super) own: LeaseId,
    pub(super) node: NodeId,
    pub(super) child_type: &'a Label,
    pub(super) hosts: &'a Hosts,
    /// The number of children in the cluster.
    pub(super) children: usize,
    pub(super) policy: &'a Policy,
    /// Whether this host is handing over all its children.
    pub(super) is_leaving: bool,
    /// Whether this host should not run the child, and another one can.
    pub(super) is_misplaced: bool,
    /// Whether a message starts the child if it does not exist.
    pub(super) is_on_demand: bool,
    /// Whether this host has started an instance for the record's current start.
    pub(super) is_started: bool,
    pub(super) run: Run,
    /// Whether a failed instance has left messages that the next one on this host can handle.
    pub(super) has_leftover: bool,
    /// Whether one of them has no caller and cannot be stored, and so is lost if the child leaves.
    pub(super) loses_sends: bool,
    /// Whether that instance has run for its whole restart period.
    pub(super) is_stable: bool,
    pub(super) termination: Option<&'a Termination>,
}

/// The next action for a child.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    Start,
    /// Start an instance that only handles the messages of the failed one, and then hands over.
    Flush,
    /// Stop the instance now.
    Stop,
    /// Stop the instance when its turn comes.
    Move,
    Put(Record),
    /// Put the record after its delay, if the child is placed on this host.
    Claim(Record),
    Delete,
}

pub(super) fn step(record: &Record, conditions: &Conditions<'_>) -> Step {
    let is_own = record.owner == Some(conditions.own);
    let is_owned = record
        .owner
        .is_some_and(|owner| conditions.hosts.is_alive(owner));
    let is_running = conditions.is_started && conditions.termination.is_none();
    match record.phase {
        // It may be from a later release, and another host may be running the child.
        Phase::Unreadable => Step::Wait,
        // Another live host decides about its own children, and a leaving host claims none.
        _ if !is_own && (is_owned || conditions.is_leaving) => Step::Wait,
        Phase::GivenUp(_) if !conditions.policy.retries => Step::Wait,
        Phase::GivenUp(_) => {
            let mut record = record.clone();
            // An actor that could never start waits for its next message.
            let has_moved = record.starts > u64::from(record.restarts) + 1;
            let has_run = has_moved || record.extension.was_interrupted;
            let is_unused = conditions.is_on_demand && !has_run && record.extension.mail.is_none();
            record.phase = if is_unused {
                Phase::Stopping
            } else {
                Phase::Active
            };
            // If an actor can start, one more bad message must not give it up again at once.
            if conditions.is_on_demand && has_run && record.extension.problem.is_none() {
                record.restarts = 0;
            }
            record.lost_node = false;
            record.extension.retries = record.extension.retries.saturating_add(1);
            Step::Claim(assigned(record, Some(conditions.own)))
        }
        Phase::Stopping if is_running => Step::Stop,
        Phase::Stopping if !conditions.is_started && must_flush(record, conditions) => Step::Flush,
        Phase::Stopping => Step::Delete,
        Phase::Active if is_own => supervise(record.clone(), conditions),
        // The child has no owner, or one whose lease has ended.
        Phase::Active => {
            let mut record = record.clone();
            if let Some(owner) = record.owner {
                count_lost_node(&mut record, owner, conditions);
            }
            Step::Claim(assigned(record, Some(conditions.own)))
        }
    }
}

/// Returns `true` if an instance must handle inherited messages before the child leaves this host.
fn must_flush(record: &Record, conditions: &Conditions<'_>) -> bool {
    // No instance must start under an operator's repair, which lists all hosts as refusing.
    conditions.has_leftover && !record.extension.refused.contains(&conditions.own)
}

/// Decides about an active child that this host owns.
fn supervise(mut record: Record, conditions: &Conditions<'_>) -> Step {
    let must_move =
        conditions.is_leaving || conditions.is_misplaced || record.extension.is_recalled;
    let ends_probation = conditions.is_stable && record.is_on_probation();
    if ends_probation {
        record.end_probation();
        record
            .extension
            .avoided
            .retain(|host| *host != conditions.own);
    }
    // A recalled instance is the one that must leave, and not the one that a caller waits for.
    let has_arrived = conditions.run.has_run
        && !record.extension.is_recalled
        && !record.extension.left.is_empty();
    if has_arrived {
        record.extension.left.clear();
        record.extension.problem = None;
    }
    if conditions.run.has_run {
        record.extension.overdue_starts = 0;
    }
    let has_received = conditions.run.has_run && record.extension.mail.take().is_some();
    let must_flush = must_flush(&record, conditions);
    let mut stays = false;
    match conditions.termination {
        None if conditions.is_started && must_move => return Step::Move,
        None if conditions.is_started && (ends_probation || has_arrived || has_received) => {
            return Step::Put(record);
        }
        None if conditions.is_started => return Step::Wait,
        None if !must_move => return Step::Start,
        None if must_flush => return Step::Flush,
        None => {}
        Some(Termination::Finished) => return Step::Delete,
        Some(Termination::Stopped(state)) => {
            record.extension.was_interrupted = false;
            record.extension.problem = None;
            if let Some(state) = state {
                record.set_state(state.clone());
            }
        }
        Some(Termination::Interrupted) => {
            record.extension.was_interrupted = true;
            record.extension.problem = None;
        }
        Some(Termination::Undecodable(problem)) => {
            refuse_host(&mut record, problem, conditions);
            end_failed_arrival(&mut record, conditions);
        }
        Some(Termination::Failed(reason)) => {
            let has_run = conditions.run.has_run;
            if !has_run {
                if conditions.run.is_overdue {
                    record.extension.overdue_starts += 1;
                }
                avoid_host(&mut record, conditions);
                end_failed_arrival(&mut record, conditions);
            }
            count_failure(&mut record, reason, conditions);
            let leaves = !has_run && tries_another_host(&record, conditions);
            // A node that is leaving has no time for a backoff.
            let may_flush =
                conditions.run.has_taken || conditions.run.is_reminder || !conditions.is_leaving;
            // Another start on this host would end the recall. After a refusal, which is no failure of
            // the actor, the other messages take precedence, and a pinned child still moves after them.
            let may_flush =
                may_flush && (!record.extension.is_recalled || conditions.run.has_refused);
            stays = !leaves && (!must_move || must_flush && may_flush);
        }
    }
    if !stays && conditions.hosts.drained_at(conditions.node).is_some() {
        leave_drained_node(&mut record, conditions);
    }
    Step::Put(assigned(record, stays.then_some(conditions.own)))
}

/// Returns the other hosts that the child can try.
fn other_hosts<'a>(
    record: &'a Record,
    conditions: &'a Conditions<'_>,
) -> impl Iterator<Item = LeaseId> {
    let able = conditions
        .hosts
        .able(conditions.child_type, &record.extension.refused);
    able.map(|(_, host)| host)
        .filter(|host| *host != conditions.own)
}

fn has_untried_host(record: &Record, conditions: &Conditions<'_>) -> bool {
    other_hosts(record, conditions).any(|host| !record.extension.avoided.contains(&host))
}

/// Makes the drain wait until the child has started elsewhere, unless it cannot start here either.
fn leave_drained_node(record: &mut Record, conditions: &Conditions<'_>) {
    if record.extension.problem.is_some() || record.phase != Phase::Active {
        return;
    }
    // Those hosts may have been repaired. Otherwise it would prefer a drained node to them.
    record.extension.avoided.clear();
    if !record.extension.left.contains(&conditions.node) {
        record.extension.left.push(conditions.node);
    }
}

/// Undoes a move to this node, and releases this node's drain from a child that cannot start here.
fn end_failed_arrival(record: &mut Record, conditions: &Conditions<'_>) {
    let extension = &mut record.extension;
    if !extension.left.is_empty() && !extension.is_recalled {
        extension
            .pinned
            .take_if(|pinned| *pinned == conditions.node);
        extension.left.retain(|node| *node != conditions.node);
    }
}

/// Records a failure of the child's own, and gives the child up if it exceeds the limit.
fn count_failure(record: &mut Record, reason: &Label, conditions: &Conditions<'_>) {
    let run = conditions.run;
    if run.has_run {
        record.extension.was_interrupted = true;
    }
    record.extension.problem = (!run.has_run).then(|| reason.clone());
    record.lost_node = false;
    if run.has_served {
        record.restarts = 0;
        record.extension.retries = 0;
    }
    if run.is_excused() {
        return;
    }
    // Whatever its limit, an actor tries to start on every host, and a caller gets its restart.
    let has_attempt = record.extension.is_recalled
        || !run.has_run && (run.is_overdue || has_untried_host(record, conditions));
    if record.restarts < conditions.policy.intensity || has_attempt {
        record.restarts = record.restarts.saturating_add(1);
    } else {
        record.phase = Phase::GivenUp(reason.clone());
    }
}

/// Records that this host cannot decode the child's state.
fn refuse_host(record: &mut Record, problem: &str, conditions: &Conditions<'_>) {
    let refused = &mut record.extension.refused;
    refused.retain(|host| conditions.hosts.is_alive(*host));
    refused.push(conditions.own);
    let problem = format!("no node can decode its state: {problem}");
    record.extension.problem = Some(truncated(&problem));
}

/// Records that an actor cannot start on this host.
fn avoid_host(record: &mut Record, conditions: &Conditions<'_>) {
    let avoided = &mut record.extension.avoided;
    avoided.retain(|host| conditions.hosts.is_alive(*host) && *host != conditions.own);
    avoided.push(conditions.own);
}

/// Returns `true` if an actor that has failed to start should leave this host now.
fn tries_another_host(record: &Record, conditions: &Conditions<'_>) -> bool {
    let may_stay = if conditions.run.is_overdue {
        record.extension.overdue_starts <= STAYS_MAX
    } else {
        record.restarts <= STAYS_MAX.min(conditions.policy.intensity.saturating_sub(1))
    };
    // Its callers can retry, but the other messages would be lost.
    let is_worth_waiting =
        conditions.loses_sends || conditions.has_leftover && !conditions.run.is_slow;
    let keeps_messages = is_worth_waiting && may_stay;
    other_hosts(record, conditions).next().is_some() && !keeps_messages
}

/// Records that the child's host is gone, and gives the child up if it seems to be the cause.
fn count_lost_node(record: &mut Record, owner: LeaseId, conditions: &Conditions<'_>) {
    // The state of the lost instance was never handed over, which its successor must know.
    record.extension.was_interrupted = true;
    record.extension.lost_start = Some(record.starts);
    // The lost instance may have handled the mail, and a message is delivered at most once.
    record.extension.mail = None;
    let lost = &mut record.extension.lost;
    lost.push(owner);
    // A node that has outlived its lease was not crashed by this child.
    lost.retain(|host| !conditions.hosts.has_survived(*host));
    // Each crash clears about nine in ten of the other suspects.
    let lost_max = LOST_NODES_MIN.max(4 + conditions.children.max(1).ilog10()) as usize;
    if lost.len() >= lost_max {
        lost.drain(..lost.len() - lost_max);
        record.lost_node = true;
        record.phase = Phase::GivenUp("its node was lost".into());
    }
}

/// Assigns an active child to a host for a new start, or else releases it.
fn assigned(mut record: Record, owner: Option<LeaseId>) -> Record {
    record.owner = owner.filter(|_| record.phase == Phase::Active);
    if record.owner.is_some() {
        // A new number invalidates the fence of the previous instance, even on the same host.
        record.starts += 1;
    }
    record.extension.is_recalled = false;
    record.extension.timeout_ms = None;
    record
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::super::placement::tests::hosts;
    use super::*;

    static CHILD_TYPE: LazyLock<Label> = LazyLock::new(|| "a".into());

    fn idle(hosts: &Hosts) -> Conditions<'_> {
        Conditions {
            own: LeaseId(1),
            node: NodeId(1),
            child_type: &CHILD_TYPE,
            hosts,
            children: 1,
            policy: &Policy::DEFAULT,
            is_leaving: false,
            is_misplaced: false,
            is_on_demand: false,
            is_started: false,
            run: Run {
                has_run: true,
                ..Run::default()
            },
            has_leftover: false,
            loses_sends: false,
            is_stable: false,
            termination: None,
        }
    }

    fn claim(record: &Record, conditions: &Conditions<'_>) -> Record {
        let Step::Claim(claimed) = step(record, conditions) else {
            panic!("the child is not claimed");
        };
        claimed
    }

    #[test]
    fn child_that_crashes_its_nodes_is_given_up_almost_alone() {
        let hosts = hosts(&[(1, &[]), (2, &[]), (3, &[])]);
        let nodes = [1, 2, 3].map(NodeId);
        let keys = (0..10_000_u32).map(|number| Key::new("a", number.to_string()));
        let mut suspects = Vec::from_iter(keys.map(|key| (key, Record::new(vec![].into()))));
        let mut crashes = 0;
        // The first child crashes each node just before the end of its period.
        while suspects[0].1.phase == Phase::Active {
            let conditions = Conditions {
                own: LeaseId(100 + crashes),
                children: 10_000,
                ..idle(&hosts)
            };
            let mut culprit = None;
            suspects.retain_mut(|(key, record)| {
                let claimed = claim(record, &conditions);
                let delay = Policy::DEFAULT.claim_delay(key, record, &claimed);
                let node = super::super::placement::by_hash(key, &claimed, &nodes);
                *record = claimed;
                let (crashed_node, started) = *culprit.get_or_insert((node, delay));
                let crashed = started + Policy::DEFAULT.period;
                assert!(delay <= STAGGER_MAX);
                record.owner.is_none()
                    || node == crashed_node && (started..crashed).contains(&delay)
            });
            crashes += u64::from(suspects[0].1.owner.is_some());
        }
        assert_eq!(crashes, 8);
        assert!(suspects.len() <= 2, "{}", suspects.len());
        let (key, record) = &suspects[0];
        assert_eq!(record.restarts, 0);
        let delay = Policy::DEFAULT.claim_delay(key, record, &claim(record, &idle(&hosts)));
        assert!(delay >= Duration::from_secs(30));
    }

    #[test]
    fn recall_flushes_the_messages_of_a_failed_instance_unless_it_is_a_repair() {
        let hosts = hosts(&[(1, &[])]);
        let conditions = Conditions {
            has_leftover: true,
            ..idle(&hosts)
        };
        let mut record = Record::new(Vec::new().into());
        record.owner = Some(LeaseId(1));
        record.extension.is_recalled = true;
        assert_eq!(step(&record, &conditions), Step::Flush);
        record.extension.refused.push(LeaseId(1));
        assert!(matches!(step(&record, &conditions), Step::Put(_)));
    }

    #[test]
    fn stable_run_resets_the_restart_count() {
        let hosts = hosts(&[(1, &[])]);
        let record = Record {
            owner: Some(LeaseId(1)),
            restarts: 3,
            ..Record::new(Vec::new().into())
        };
        let failed = Termination::Failed("bug".into());
        for (is_stable, termination, restarts, is_active) in [
            (true, None, 0, true),
            (true, Some(&failed), 1, true),
            (false, Some(&failed), 3, false),
        ] {
            let conditions = Conditions {
                is_started: true,
                is_stable,
                termination,
                ..idle(&hosts)
            };
            let Step::Put(next) = step(&record, &conditions) else {
                panic!("the record is unchanged");
            };
            let actual = (next.restarts, next.phase == Phase::Active);
            assert_eq!(actual, (restarts, is_active));
        }
    }
}
