//! The check at the end of an upgrade.

use std::ops::ControlFlow;
use std::time::Duration;

use steadfast::System;
use steadfast::cluster::{ChildError, ChildLocation, Cluster};
use steadfast::runtime::{NodeId, Observer as _};
use steadfast::store::{KeyRange, Read, Store};

use super::Releases;
use crate::fault::{ExtendedFault, Fault, Start};
use crate::plan::Plan;
use crate::run::runtime::SimRuntime;
use crate::run::runtime::ownership::Site;
use crate::run::{TestError, World};
use crate::sync::Mutex;

/// The timeout of one attempt to check the stored states.
const CHECK_LIMIT: Duration = Duration::from_secs(5);

/// The range of the keys of actors' states.
const STATES: &str = "steadfast-actors/";
const STATES_END: &str = "steadfast-actors0";

/// Fails if the release that all nodes run at the end cannot serve a stored actor or child. Calls
/// alone would not show that, because an error is always linearizable.
pub(super) async fn check_states(world: World) -> Result<(), TestError> {
    let nodes = world.core();
    let is_upgraded = world.is_upgraded(nodes[0]);
    // Only shrinking, which removes deployments, leaves the healed nodes on different releases.
    let has_other_release = |node: &NodeId| world.is_upgraded(*node) != is_upgraded;
    if nodes.iter().any(has_other_release) {
        return Ok(());
    }
    let mut check = StateCheck {
        world: &world,
        is_upgraded,
        probes: 0,
        last_error: "no node responds".to_owned(),
        has_failed_call: false,
    };
    let limit = world.plan().limits.liveness / 2;
    let checked = world.within(limit, check.run(&nodes)).await;
    if let Some(runtime) = SimRuntime::current() {
        runtime.sometimes("the stored states are checked", checked.is_some());
    }
    let Some(problem) = checked else {
        if !check.has_failed_call && may_lose_the_store(world.plan()) {
            return Ok(());
        }
        let error = format!(
            "after the deployments, no node could serve the actors within {limit:?} (half of \
             plan.limits.liveness): {}",
            check.last_error
        );
        return Err(error.into());
    };
    match problem {
        None => Ok(()),
        Some(problem) if is_upgraded => Err(format!("after the upgrade, {problem}").into()),
        Some(problem) => Err(format!(
            "after the rollback, {problem}\nif a rollback is not supported, add `.without_rollback()`"
        )
        .into()),
    }
}

/// The attempts to check the stored states.
struct StateCheck<'a> {
    world: &'a World,
    is_upgraded: bool,
    /// The number of calls to the new release.
    probes: u64,
    last_error: String,
    has_failed_call: bool,
}

impl StateCheck<'_> {
    /// Tries the nodes in turn until one completes the check. Returns the problem that it finds.
    async fn run(&mut self, nodes: &[NodeId]) -> Option<String> {
        loop {
            for node in nodes {
                if let ControlFlow::Break(problem) = self.attempt(*node).await {
                    return problem;
                }
            }
            self.world.sleep(World::POLL_INTERVAL).await;
        }
    }

    async fn attempt(&mut self, node: NodeId) -> ControlFlow<Option<String>> {
        let world = self.world;
        let Some(system) = world.within(CHECK_LIMIT, world.system(node)).await else {
            return ControlFlow::Continue(());
        };
        let found = find_problem(world, &system, self.is_upgraded);
        match world.within(CHECK_LIMIT, found).await {
            Some(Ok(None)) if self.is_upgraded => self.probe(system).await,
            Some(Ok(problem)) => ControlFlow::Break(problem),
            Some(Err(error)) => {
                self.last_error = error.to_string();
                ControlFlow::Continue(())
            }
            None => ControlFlow::Continue(()),
        }
    }

    /// Calls an actor of the new release, if the test has a probe.
    async fn probe(&mut self, system: System) -> ControlFlow<Option<String>> {
        let releases = self.world.shared_state::<Mutex<Releases>>();
        let Some(probe) = releases.lock().probe.clone() else {
            return ControlFlow::Break(None);
        };
        self.probes += 1;
        let call = probe(system, self.probes);
        match self.world.within(CHECK_LIMIT, call).await {
            Some(Ok(())) => return ControlFlow::Break(None),
            Some(Err(error)) => {
                self.last_error = error.to_string();
                self.has_failed_call = true;
            }
            None => {}
        }
        ControlFlow::Continue(())
    }
}

/// Returns whether the faults may leave the healed nodes without a quorum of voters that have data.
fn may_lose_the_store(plan: &Plan) -> bool {
    plan.episodes.iter().any(|episode| {
        let outlasts_the_test = match (&episode.start, episode.duration) {
            (Start::At(at), Some(duration)) => *at + duration > plan.limits.safety,
            (Start::At(_) | Start::On { .. }, _) => episode.is_permanent(),
        };
        outlasts_the_test
            || episode.fault == Fault::Crash { wipe_disk: true }
            || matches!(episode.fault.extended(), Some(ExtendedFault::Corrupt(_)))
    })
}

/// Describes a stored actor or child that this node cannot serve.
async fn find_problem(
    world: &World,
    system: &System,
    is_upgraded: bool,
) -> Result<Option<String>, TestError> {
    let Ok(store) = system.store() else {
        let had_actors = world
            .shared_state::<Mutex<Releases>>()
            .lock()
            .old_has_actors;
        let problem = "the nodes have no store, so the states of the old actors are stranded";
        return Ok((is_upgraded && had_actors).then(|| problem.to_owned()));
    };
    let cluster = system.cluster().ok();
    let known = cluster.map(Cluster::__actor_types).unwrap_or_default();
    for actor_type in &known {
        let checked = system.cluster()?.check_states(actor_type, CHECK_LIMIT);
        let report = match checked.await {
            Err(ChildError::ListUnsupported) => continue,
            report => report?,
        };
        if let Some((key, cause)) = report.problems.first() {
            return Ok(Some(format!(
                "the state of {actor_type}/{key} cannot be read: {cause}"
            )));
        }
    }
    // An earlier release cannot be expected to have the types of a later one.
    let policy = world.shared().lock().findings.policy.clone();
    let mut start = STATES.to_owned();
    while is_upgraded
        && let Some(entry) = first_state(store, &start).await?
        && let Some((name, _)) = entry.split_once('/')
    {
        let site = Site::named(name.to_owned());
        let is_allowed = policy.as_ref().is_some_and(|policy| policy.allows(&site));
        if !is_allowed && !known.iter().any(|known| known == name) {
            return Ok(Some(format!(
                "no node runs the actor type {name:?}, which has states\n\
                 if it is retired, add `.allow_site({name:?})`"
            )));
        }
        start = format!("{STATES}{name}0");
    }
    let children = cluster.map(Cluster::children).unwrap_or_default();
    Ok(children.into_iter().find_map(|child| {
        let problem = child
            .problem
            .filter(|_| !known.contains(&child.child_type))?;
        let name = format!("{}/{}", child.child_type, child.name);
        let is_pending = child.location == ChildLocation::Pending;
        is_pending.then(|| format!("{name} cannot start: {problem}"))
    }))
}

/// Returns `TYPE/KEY` of the first state whose key in the store is not before `start`.
async fn first_state(store: &Store, start: &str) -> Result<Option<String>, TestError> {
    let range = KeyRange::between(start, STATES_END);
    let entry = store.read(Read::new(range).limit(1)).await?.into_first();
    Ok(entry.map(|entry| String::from_utf8_lossy(&entry.key[STATES.len()..]).into_owned()))
}
