//! The scenario `system_waits`: a wait whose condition holds returns without any further operation.
//!
//! In each round, the condition of one kind of wait comes true, in some rounds close to a fault. An
//! idle phase follows. Each waiter is a process of its own, whose timeout outlasts that phase, so
//! only the library can wake it.

use std::sync::Arc;
use std::time::Duration;

use steadfast::System;
use steadfast::process::{ProcessId, ProcessSpec};
use steadfast_sim::fault::Fault;
use steadfast_sim::{Operation, Plan, Scenario, World};

use super::cluster::{Settings, WATCH_CAPACITY, builder, cue, outage, systems, time_near, until};
use super::parties::{Case, Party, Stage, Wait};
use crate::common::model::{Checked, ms};
use crate::common::{Accepts as _, PlanAction as _, Rng};
use crate::store::workload::{CRASH, CUT};

const ROUNDS: usize = 8;
/// The number of final rounds that have a fault.
const FAULTS: usize = 2;
/// The time for the failure detectors and backoffs that no setting scales.
const RECOVERY: Duration = ms(20_000);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "every wait whose condition holds returns in an idle cluster, with any recommended timeouts";
    builder("system_waits", description, &[2, 3, 3, 3, 5], plan)
        .nodes_min(2)
        .accepts(Wait::is_known)
        .drive(drive)
        .build()
}

fn plan(plan: &mut Plan, rng: &mut Rng) {
    let Settings {
        election,
        session_ttl,
        ..
    } = Settings::of(plan);
    let nodes = plan.topology.nodes;
    plan.operations = rng.operations(ROUNDS as u64, ms(1_000), nodes, &Wait::weighted(), 1 << 40);
    for operation in &plan.operations[ROUNDS - FAULTS..] {
        let limit = rng.one_of(&[election, election * 2, session_ttl * 2 / 3, session_ttl]);
        let fault = rng.one_of(&[CUT, CUT, CRASH, Fault::Pause]);
        let episode = cue(plan, operation).starts(fault, operation.node, time_near(rng, limit));
        plan.episodes.push(episode);
    }
}

/// A party and its process.
struct Running(Party, ProcessId);

impl Running {
    fn start(case: &Case, system: &System, holder: Option<ProcessId>) -> Checked<Self> {
        let party = Party {
            case: case.clone(),
            system: system.clone(),
            stage: Arc::default(),
        };
        let spec = ProcessSpec::new(holder.map_or("holder", |_| "waiter"));
        let process = system
            .node()
            .start(spec, |context| party.clone().run(context.id(), holder))?;
        Ok(Self(party, process))
    }

    fn stage(&self, world: &World) -> Stage {
        if world.incarnation(self.1.node) == Some(self.1.incarnation) {
            self.0.stage.lock().clone()
        } else {
            Stage::Failed("its node has crashed".to_owned())
        }
    }
}

/// Runs a round whose fault lasts for `outage`. Once a run is disturbed, an error also ends a wait.
async fn round(
    world: &World,
    operation: &Operation,
    outage: Duration,
    is_disturbed: bool,
) -> Checked {
    let settings = Settings::of(world.plan());
    // A new leader renews all leases, including those of a node that has crashed.
    let idle = settings.failover() + settings.session_ttl * 2 + RECOVERY;
    let mut rng = Rng::new(operation.value, "arguments");
    let wait = Wait::of(operation);
    // A short lead makes the condition come true while the waits begin.
    let lead = settings.round_trip * rng.one_of(&[2, 6, 20, 20]);
    let case = Case {
        wait,
        name: operation.value.to_string(),
        blocked: rng.time(lead * 3 / 4, lead) + outage * rng.one_of(&[0, 1, 2, 3]) / 2,
        batch: WATCH_CAPACITY - 1 + rng.one_of(&[0, 1, 2]),
    };
    let all = systems(world).await?;
    let count = if wait.has_one_waiter() {
        1
    } else {
        rng.one_of(&[1, 1, 3])
    };
    let mut any = || &all[rng.between(1, all.len() as u64) as usize - 1];
    let home = any();
    let holder = Running::start(&case, home, None)?;
    let is_pending = |party: &Running| party.stage(world) == Stage::Started;
    let failure = |problem: &str, party: &Running| {
        let (action, ttl) = (&operation.action, settings.session_ttl);
        Err(format!("{problem}: {action} of {}, with a TTL of {ttl:?}", party.1).into())
    };
    if !until(world, idle, || !is_pending(&holder)).await {
        return failure("an uncontended call does not return", &holder);
    }
    let mut waiters = Vec::new();
    for _ in 0..count {
        let system = if wait == Wait::NameLock { home } else { any() };
        waiters.push(Running::start(&case, system, Some(holder.1))?);
    }
    world.sleep(lead).await;
    cue(world.plan(), operation).fire(world);
    world.sleep(outage).await;

    let is_futile = || wait.needs_holder() && matches!(holder.stage(world), Stage::Failed(_));
    let is_over = || is_futile() || !waiters.iter().any(is_pending);
    until(world, case.blocked + idle, is_over).await;
    let has_succeeded = holder.stage(world) == Stage::Succeeded
        && (wait != Wait::Name || !home.registry()?.held_by(holder.1).is_empty());
    let must_return = has_succeeded || !wait.needs_holder() || !is_disturbed;
    for party in [&holder].into_iter().chain(&waiters) {
        let stage = party.stage(world);
        world.note(format!("{} of {}: {stage:?}", operation.action, party.1));
        match stage {
            Stage::Started if must_return => {
                return failure("a wait does not return although its condition holds", party);
            }
            Stage::Failed(error) if !is_disturbed => {
                return failure(&format!("a call fails without a fault: {error}"), party);
            }
            Stage::Started | Stage::Blocking | Stage::Succeeded | Stage::Failed(_) => {}
        }
        party.0.system.node().kill(party.1);
    }
    Ok(())
}

async fn drive(world: World) -> Checked {
    let plan = world.plan();
    let mut is_disturbed = false;
    for operation in &plan.operations {
        let outage = outage(plan, operation);
        is_disturbed |= outage.is_some();
        round(&world, operation, outage.unwrap_or_default(), is_disturbed).await?;
    }
    Ok(())
}
