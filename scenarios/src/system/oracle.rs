//! The checker that matches every error, loss and incident with its cause. It never reads the clock.
//!
//! The rules are the same for all kinds of plan. A run is calm until a fault takes effect, and again
//! once it has settled, and a program is healthy unless the workload has declared otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use steadfast::__private::audit::{Concern, Evidence, FailureEvidence, LossEvidence};
use steadfast::event::{CoordinationEvent, Event, ProcessEvent, SessionEvent};
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;
use steadfast::store::LeaseId;
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

use super::caller::ERROR_EXPLAINED;
use super::calm::Quorum;
use super::disturbances::{Cause, Disturbances, Exposure, Mark};
use super::drains::Drains;
use super::driver::NODE_RECOVERS;
use super::failover::Failovers;
use super::incidents::Incidents;
use super::ledger::member_of;
use super::losses::{Losses, Report};
use super::misbehaviour::{CHILDREN, Misbehaviour};
use super::notes::{Note, Scope, Topic};
use super::operations::{self, Needs};
use super::stops::Stops;
use crate::common::{Mutex, checker_metadata};

/// For each rule, the number of cases in which it could have failed, and of all its cases.
pub(crate) type Shares = BTreeMap<&'static str, (u64, u64)>;

#[derive(Default)]
struct Verdicts {
    /// Evidence arrives without `Findings`, so these wait for the next record.
    violations: Vec<(String, String, Option<Subject>)>,
    shares: Shares,
}

/// The causes that a rule can refer to, and the receiver of its verdict.
pub(super) struct Case<'a> {
    pub(super) disturbances: &'a Disturbances,
    pub(super) programs: &'a Misbehaviour,
    verdicts: &'a mut Verdicts,
}

impl Case<'_> {
    pub(super) fn violated(&mut self, invariant: &str, detail: String, subject: Option<Subject>) {
        let violation = (invariant.to_owned(), detail, subject);
        self.verdicts.violations.push(violation);
    }

    pub(super) fn count(&mut self, rule: &'static str, is_strict: bool) {
        let (strict, all) = self.verdicts.shares.entry(rule).or_default();
        *strict += u64::from(is_strict);
        *all += 1;
    }
}

/// The instances that run under a host's lease which the operator has revoked.
#[derive(Default)]
struct Revocations {
    sessions: BTreeMap<LeaseId, Member>,
    /// The revoked leases whose hosts have yet to notice.
    unnoticed: BTreeMap<LeaseId, Member>,
    instances: BTreeSet<ProcessId>,
}

#[derive(Default)]
struct Rules {
    began: BTreeMap<Topic, Mark>,
    drains: Drains,
    quorum: Quorum,
    revocations: Revocations,
    failovers: Failovers,
    incidents: Incidents,
    losses: Losses,
    stops: Stops,
}

impl Rules {
    fn exposure<'a>(&self, topic: &Topic, case: &Case<'a>) -> Exposure<'a> {
        let mark = self.began.get(topic).copied();
        let disturbances = case.disturbances;
        disturbances.since(mark.unwrap_or(disturbances.mark()))
    }

    fn note(&mut self, note: &Note, case: &mut Case<'_>) {
        self.quorum.note(note);
        self.failovers.note(note, case);
        self.incidents.note(note, case);
        self.losses.note(note, case);
        self.stops.note(note, case);
        self.drains.note(note, &self.losses, case);
        match note {
            Note::Begins(topic) => drop(self.began.insert(topic.clone(), case.disturbances.mark())),
            Note::Called(topic, error) => self.check_call(topic, error.as_deref(), case),
            Note::Complaint {
                invariant,
                topic,
                detail,
                scope,
            } if self.is_in_scope(topic, *scope, case) => {
                case.violated(invariant, format!("{topic}: {detail}"), topic.subject());
            }
            Note::Settled | Note::Unsettled(_) => {
                let is_strict = case.disturbances.can_settle();
                case.count("the system settles within its bound", is_strict);
                if let (Note::Unsettled(detail), true) = (note, is_strict) {
                    case.violated(NODE_RECOVERS, detail.clone(), None);
                }
            }
            Note::Revokes(lease) => {
                let revocations = &mut self.revocations;
                if let Some(host) = revocations.sessions.get(lease) {
                    revocations.unnoticed.insert(*lease, *host);
                    let running = self.losses.running_on(host.node).into_iter();
                    (revocations.instances).extend(running.filter(|id| member_of(*id) == *host));
                }
            }
            // The crash of all nodes would account for every earlier loss.
            Note::PowerMayFail => self.losses.check_instances(case),
            _ => {}
        }
    }

    fn is_in_scope(&self, topic: &Topic, scope: Scope, case: &Case<'_>) -> bool {
        match scope {
            Scope::Always => true,
            Scope::Calm => !self.exposure(topic, case).has(Cause::Restart),
            Scope::NoAccident => !self.exposure(topic, case).has(Cause::Accident),
            Scope::LeaseOf(process) => !self.revocations.instances.contains(&process),
        }
    }

    fn check_call(&self, topic: &Topic, error: Option<&str>, case: &mut Case<'_>) {
        let Topic::Call(number, action, process) = topic else {
            return;
        };
        let exposure = self.exposure(topic, case);
        let any = Cause::PlannedStop;
        let may_fail = match operations::needs(action) {
            _ if operations::survives_stops(action) && !exposure.has(Cause::Restart) => {
                exposure.has(any) && self.quorum.was_down(*number, member_of(*process))
            }
            Needs::Node => exposure.affects(process.node, any),
            Needs::Store => exposure.affects_store_of(process.node, any),
            Needs::Cluster => exposure.has(any),
        };
        case.count("a call succeeds", !may_fail);
        if exposure.has(Cause::Accident) {
            case.count("a call succeeds despite an accident elsewhere", !may_fail);
        }
        if let Some(error) = error.filter(|_| !may_fail) {
            let detail = format!("{topic}: {error}; no fault of what it needs explains this");
            case.violated(ERROR_EXPLAINED, detail, topic.subject());
        }
    }

    fn event(&mut self, on: Member, event: &Event, case: &mut Case<'_>) {
        let revocations = &mut self.revocations;
        if let Event::Failure(event) = event {
            self.incidents.observe(on, event);
        } else if let Event::Registry(event) = event {
            self.failovers.observe(on, event, case);
        } else if let Event::Process(ProcessEvent::Spawned { process, path, .. }) = event
            && let Some(name) = path.strip_prefix(CHILDREN)
            && name.matches('/').count() == 1
        {
            self.losses.started(*process, name.into());
            let is_revoked = revocations.unnoticed.values().any(|host| *host == on);
            revocations.instances.extend(is_revoked.then_some(*process));
        } else if let Event::Process(ProcessEvent::Exited { process, reason }) = event {
            self.losses.exited(*process, reason, case);
            self.stops.exited(*process, reason);
            self.incidents.mailboxes.exited(*process, case);
        } else if let Event::Coordination(CoordinationEvent::Session(event)) = event {
            self.incidents.hosts.observe(on, event, case);
            if let SessionEvent::Opened { session, .. } = event {
                revocations.sessions.insert(*session, on);
            } else if let SessionEvent::Ended { session, .. } = event {
                revocations.sessions.remove(session);
                revocations.unnoticed.remove(session);
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Oracle {
    members: BTreeMap<NodeId, Member>,
    disturbances: Disturbances,
    programs: Misbehaviour,
    verdicts: Verdicts,
    rules: Rules,
    /// The sum over all runs.
    total: Arc<Mutex<Shares>>,
}

impl Oracle {
    pub(super) fn new(total: Arc<Mutex<Shares>>) -> Self {
        Self {
            total,
            ..Self::default()
        }
    }

    fn split(&mut self) -> (&mut Rules, Case<'_>) {
        let case = Case {
            disturbances: &self.disturbances,
            programs: &self.programs,
            verdicts: &mut self.verdicts,
        };
        (&mut self.rules, case)
    }

    fn observe_node(&mut self, node: NodeId, event: &TraceEvent) {
        if let TraceEvent::Node(NodeEvent::Started { incarnation }) = *event {
            self.members.insert(node, Member { node, incarnation });
        } else if let TraceEvent::Node(NodeEvent::Crashed { incarnation, .. }) = *event {
            let member = Member { node, incarnation };
            self.rules.losses.crashed(member);
            self.rules.incidents.hosts.crashed(member);
        } else if let TraceEvent::Node(NodeEvent::Resumed) = event {
            self.rules.stops.resumed(node);
        } else if let (TraceEvent::Core(event), Some(&on)) = (event, self.members.get(&node)) {
            if let Event::Process(ProcessEvent::Spawned {
                process,
                parent,
                path,
            }) = event
            {
                self.programs.spawned(*process, *parent, path);
            }
            let (rules, mut case) = self.split();
            rules.event(on, event, &mut case);
        }
    }

    fn flush(&mut self, findings: &mut Findings) {
        for (invariant, detail, subject) in self.verdicts.violations.drain(..) {
            findings.violated_by(&invariant, detail, subject);
        }
    }
}

impl Checker for Oracle {
    checker_metadata!(name: "whole_system", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let (rules, mut case) = self.split();
        rules.incidents.check(None, &rules.losses, &mut case);
        self.disturbances.observe(record);
        if let Some(note) = findings.fact::<Note>(record) {
            self.disturbances.note(&note);
            if let Note::Misbehaves(program) = &note {
                self.programs.declare(program);
            }
            let (rules, mut case) = self.split();
            rules.note(&note, &mut case);
        } else if let Some(node) = record.node {
            self.observe_node(node, &record.event);
        }
        self.flush(findings);
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        let (rules, mut case) = self.split();
        if let Evidence::Failure(FailureEvidence::Settling { by, .. }) = evidence {
            rules.incidents.check(*by, &rules.losses, &mut case);
        } else if let Evidence::Loss(LossEvidence::About(subject)) = evidence {
            rules.incidents.concerns.push(subject.clone());
        } else if let Evidence::Loss(LossEvidence::Lost {
            by,
            subject,
            states,
            messages,
        }) = evidence
        {
            let report = Report::new(*by, subject, *states, *messages);
            rules.stops.report(&report);
            if let Concern::Process(process) = subject
                && (rules.incidents.mailboxes).lost(*process, *messages, &mut case)
            {
                return;
            }
            if rules.losses.report(&report, &mut case) {
                rules.incidents.cast_expired(*by, report.subject.clone());
            }
            rules.incidents.report(&report, &mut case);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let (rules, mut case) = self.split();
        rules.incidents.check(None, &rules.losses, &mut case);
        rules.losses.finish(&mut case);
        rules.drains.finish(&mut case);
        rules.failovers.finish(&mut case);
        self.flush(findings);
        let mut total = self.total.lock();
        for (rule, (strict, all)) in &self.verdicts.shares {
            let sum = total.entry(rule).or_default();
            *sum = (sum.0 + strict, sum.1 + all);
        }
    }
}
