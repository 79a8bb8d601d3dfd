//! Detects a crash test that ends before any failover, and so cannot observe a lost state.

use std::collections::BTreeMap;

use steadfast_base::__private::audit::{ActorFact, Evidence, UpgradeEvidence};
use steadfast_base::event::{CoordinationEvent, ElectionEvent, Event, LockEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::takeovers;
use super::workloads::{self, ActorAssertions};
use crate::check::framework::checker_metadata;
use crate::check::{Checker, Findings};
use crate::record::Syntax;
use crate::run::os::record_assertion;
use crate::run::runtime::ownership::Policy;
use crate::search::verdict::Doubt;
use crate::trace::{NodeEvent, Phase, Record, RunEvent, TraceEvent};

/// Something that a node holds under a session.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    Actor(&'static str, Label),
    Lock(Label),
    Leadership(Label),
}

/// The reachability assertions that hold after a failover. The first is followed by a type's name.
const ACTOR: &str = "steadfast.failover.actor.";
const LOCK: &str = "steadfast.failover.lock";
const LEADERSHIP: &str = "steadfast.failover.leadership";

/// The site by which a test accepts that it tests no failover.
pub(super) const SITE: &str = "missed failover";

/// Returns the doubt for an assertion about failovers that has held in no run, unless the test allows it.
pub(super) fn doubt(assertion: &str, policy: &Policy) -> Option<Doubt> {
    let missing = match assertion {
        takeovers::ASSERTION => {
            return (!policy.allows_name(takeovers::SITE)).then(takeovers::doubt);
        }
        _ if policy.allows_name(SITE) => return None,
        LOCK => "no lock was granted again after its holder had crashed".to_owned(),
        LEADERSHIP => "no leader was elected after its predecessor had crashed".to_owned(),
        _ => format!(
            "no actor of the type {:?} handled a message after its node had crashed",
            assertion.strip_prefix(ACTOR)?
        ),
    };
    let reason = format!(
        "the workload never met a failover: {missing}\n  a failover takes up to twice the \
         `session_ttl`, so 20 s by default: raise `.duration(…)`, and keep the workload running that \
         long after a crash"
    );
    Some(Doubt::new(reason, Syntax::Rust.allow_site(SITE)))
}

/// Evaluates those assertions. It reports no violation.
#[derive(Default)]
pub(super) struct Failovers {
    holders: BTreeMap<Resource, NodeId>,
    /// The resources of crashed nodes, and whether the workload was running at the crash.
    interrupted: BTreeMap<Resource, bool>,
    assertions: ActorAssertions,
    is_healed: bool,
}

impl Failovers {
    fn assertion(&mut self, resource: &Resource) -> &'static str {
        match resource {
            Resource::Actor(name, _) => self.assertions.name(ACTOR, name),
            Resource::Lock(_) => LOCK,
            Resource::Leadership(_) => LEADERSHIP,
        }
    }

    fn acquire(&mut self, resource: Resource, node: NodeId) {
        if let Some(had_workload) = self.interrupted.get(&resource) {
            // Without a workload, the nodes and the checkers make the test's assertions.
            let is_observed = workloads::is_running() || !had_workload && !self.is_healed;
            record_assertion(self.assertion(&resource), is_observed);
        }
        self.holders.insert(resource, node);
    }

    fn release(&mut self, resource: &Resource, node: NodeId) {
        if self.holders.get(resource) == Some(&node) {
            self.holders.remove(resource);
        }
    }

    fn crash(&mut self, node: NodeId) {
        let mut held = self.holders.clone();
        held.retain(|_, holder| *holder == node);
        for resource in held.keys() {
            record_assertion(self.assertion(resource), false);
            self.interrupted
                .entry(resource.clone())
                .or_insert(workloads::is_running());
        }
    }

    fn coordinate(&mut self, event: &CoordinationEvent, node: NodeId) {
        use CoordinationEvent::{Election, Lock};
        if let Lock(LockEvent::Granted { lock, .. }) = event {
            self.acquire(Resource::Lock(lock.clone()), node);
        } else if let Lock(LockEvent::Released { lock, .. } | LockEvent::Lost { lock, .. }) = event
        {
            self.release(&Resource::Lock(lock.clone()), node);
        } else if let Election(ElectionEvent::Elected { election, .. }) = event {
            self.acquire(Resource::Leadership(election.clone()), node);
        } else if let Election(
            ElectionEvent::Resigned { election, .. } | ElectionEvent::Lost { election, .. },
        ) = event
        {
            self.release(&Resource::Leadership(election.clone()), node);
        }
    }
}

impl Checker for Failovers {
    checker_metadata!(name: "failovers", reads_traffic: false);

    fn observe(&mut self, record: &Record, _: &mut Findings) {
        match (&record.event, record.node) {
            (TraceEvent::Core(Event::Coordination(event)), Some(node)) => {
                self.coordinate(event, node);
            }
            (TraceEvent::Node(NodeEvent::Crashed { .. }), Some(node)) if !self.is_healed => {
                self.crash(node);
            }
            (
                TraceEvent::Run(RunEvent::PhaseStarted {
                    phase: Phase::Liveness,
                }),
                _,
            ) => self.is_healed = true,
            _ => {}
        }
    }

    fn audit(&mut self, _: u64, evidence: &Evidence) {
        // An actor has nothing to lose before its first message, and only a message can show a loss.
        if let Evidence::Upgrade(UpgradeEvidence::Actor {
            node,
            actor_type,
            key,
            fact: ActorFact::Handled,
            ..
        }) = evidence
        {
            self.acquire(Resource::Actor(actor_type, key.clone()), *node);
        }
    }
}
