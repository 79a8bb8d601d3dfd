//! The settings that determine a test's plans: the user's premises, and what each seed generates.

use std::sync::OnceLock;
use std::time::Duration;

#[cfg(not(steadfast_minimal))]
use super::actors;
use super::clients::OperationMix;
use super::scheduled::{ScheduledFault, WorkloadSchedule};
#[cfg(not(steadfast_minimal))]
use super::upgrade::Upgrade;
use crate::fault::{Episode, Swarm};
use crate::plan::{Key, Plan, Premises};
use crate::record::Syntax;
use crate::search::kept::plans_of;

/// The default number of nodes.
const NODES: u32 = 3;

/// The number of other seeds that show which results of the user's functions are premises.
const COMPARED_SEEDS: u64 = 128;

type FaultsFn = dyn Fn(u64) -> Vec<Episode> + Send + Sync;

type ChangeFn = dyn Fn(&mut Plan) + Send + Sync;

/// The settings as the builder has received them.
#[derive(Default)]
pub(super) struct Settings {
    /// `None` means three nodes, or one per host if there are hosts.
    pub(super) nodes: Option<u32>,
    pub(super) duration: Option<Duration>,
    pub(super) scheduled: Vec<ScheduledFault>,
    pub(super) by_workload: WorkloadSchedule,
    /// Like `change`, it can contribute both premises and random faults.
    pub(super) faults: Option<Box<FaultsFn>>,
    pub(super) change: Option<Box<ChangeFn>>,
    /// Adds the random faults of a test file, none of which is a premise.
    pub(super) generator: Option<Box<ChangeFn>>,
    /// Whether users have stored the traces of its seeds, whose plans must therefore not change.
    pub(super) is_snapshot: bool,
    pub(super) swarms: Vec<Swarm>,
    pub(super) operations: Option<OperationMix>,
    /// Whether the test gets the faults of `run_actor`, unless it chooses its own random ones.
    #[cfg(not(steadfast_minimal))]
    pub(super) has_default_faults: bool,
    #[cfg(not(steadfast_minimal))]
    pub(super) upgrade: Upgrade,
}

impl Settings {
    /// Returns the configured number of nodes, but at least one per host.
    pub(super) fn node_count(&self, hosts: u32) -> u32 {
        let default = if hosts == 0 { NODES } else { hosts };
        self.nodes.unwrap_or(default).max(hosts)
    }

    #[cfg(not(steadfast_minimal))]
    const fn chooses_faults(&self) -> bool {
        self.faults.is_some() || !self.swarms.is_empty()
    }

    /// Returns `true` if only a scheduled fault turns off the random faults of an upgrade.
    #[cfg(not(steadfast_minimal))]
    pub(super) const fn drops_upgrade_faults(&self) -> bool {
        self.upgrade.is_requested
            && !self.has_default_faults
            && !self.chooses_faults()
            && !self.scheduled.is_empty()
    }

    /// Resolves the names in the settings.
    ///
    /// # Panics
    ///
    /// Panics if a scheduled fault is invalid.
    pub(super) fn validate(
        mut self,
        hosts: Vec<&'static str>,
        has_processes: bool,
    ) -> Specification {
        let nodes = self.node_count(hosts.len() as u32);
        if has_processes {
            self.swarms = self.swarms.into_iter().map(Swarm::for_processes).collect();
        }
        let resolve =
            |fault: &ScheduledFault| fault.episode(&hosts, &self.by_workload.selectors, nodes);
        Specification {
            nodes,
            scheduled: self.scheduled.iter().map(resolve).collect(),
            hosts,
            has_processes,
            settings: self,
            compared: Default::default(),
        }
    }
}

/// Valid settings, from which all plans of a test follow.
pub(super) struct Specification {
    pub(super) nodes: u32,
    hosts: Vec<&'static str>,
    has_processes: bool,
    scheduled: Vec<Episode>,
    settings: Settings,
    /// The plans of the [`COMPARED_SEEDS`], without and with their random inputs.
    compared: [OnceLock<Vec<Plan>>; 2],
}

impl Specification {
    /// Fills in the plan of a seed.
    pub(super) fn complete(&self, plan: &mut Plan) {
        self.add_inputs(plan, true);
        #[cfg(not(steadfast_minimal))]
        {
            let has_faults = self.settings.chooses_faults() || !self.scheduled.is_empty();
            self.settings.upgrade.add_to(plan, has_faults);
        }
    }

    /// Returns whether anything can perform an operation with this action.
    pub(super) fn knows_action(&self, action: &str, syntax: Syntax) -> bool {
        let settings = &self.settings;
        let mut scheduled = settings.by_workload.operations.iter();
        // A test's own code may read any operation, unless clients or a test file supply them all.
        let is_open =
            settings.change.is_some() || settings.operations.is_none() && syntax == Syntax::Rust;
        is_open
            // The simulator's own operations, such as `@upgrade`.
            || action.starts_with('@')
            || scheduled.any(|operation| operation.action == action)
            || (settings.operations.as_ref()).is_some_and(|mix| mix.knows_action(action))
    }

    pub(super) fn premises(&self, name: &'static str, seed: u64) -> Premises {
        // The user's functions may panic without the random inputs.
        let common = [false, true].into_iter().find_map(|with_random| {
            let inputs = |seed| {
                let mut plan = Plan::new(name, seed, self.nodes);
                self.add_inputs(&mut plan, with_random);
                plan
            };
            let plan = plans_of([seed], inputs).pop()?;
            let others = self.compared[usize::from(with_random)]
                .get_or_init(|| plans_of(0..COMPARED_SEEDS, inputs));
            let mut premises = Premises::common(&plan, others);
            premises.add_minimum(&plan, others);
            Some(premises)
        });
        Premises {
            hosts: self.hosts.clone(),
            has_processes: self.has_processes,
            ..common.unwrap_or_default()
        }
    }

    fn add_inputs(&self, plan: &mut Plan, with_random: bool) {
        let settings = &self.settings;
        plan.topology.nodes = self.nodes;
        if let Some(duration) = settings.duration {
            plan.limits.safety = duration;
        }
        if let Some(draw) = &settings.faults {
            plan.episodes = draw(plan.seed);
        }
        plan.episodes.extend_from_slice(&self.scheduled);
        if with_random {
            self.add_random(plan);
        }
        plan.operations
            .extend_from_slice(&settings.by_workload.operations);
        if with_random && let Some(generate) = &settings.generator {
            generate(plan);
        }
        if let Some(change) = &settings.change {
            change(plan);
        }
    }

    fn add_random(&self, plan: &mut Plan) {
        let settings = &self.settings;
        let mut seed = plan.seed;
        for swarm in &settings.swarms {
            plan.episodes.extend(if settings.is_snapshot {
                swarm.clone().for_snapshots().draw(seed, &plan.topology)
            } else {
                swarm.draw_for_test(seed, &plan.topology)
            });
            // With the same seed, two swarms would choose the same times and targets.
            seed = Key::new(seed, "next swarm").bits();
        }
        if let Some(operations) = &settings.operations {
            plan.operations = operations.generate(plan);
        }
        #[cfg(not(steadfast_minimal))]
        if settings.has_default_faults
            && !settings.chooses_faults()
            && !settings.upgrade.is_calm(plan.seed)
        {
            // The restarts of an upgrade already give its runs a shape.
            let draw = if settings.upgrade.is_requested {
                Swarm::draw
            } else {
                Swarm::draw_for_test
            };
            actors::add_faults(plan, draw);
        }
    }
}
