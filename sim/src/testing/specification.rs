//! The settings that determine a test's plans: the user's premises, and what each seed generates.

#[cfg(feature = "library")]
use std::sync::Arc;
use std::sync::OnceLock;
use std::time::Duration;

use super::clients::OperationMix;
#[cfg(feature = "library")]
use super::recommended::{DURATION, add_upgrade_faults};
use super::recommended::{Recommendation, Recommended, Replicas};
use super::rehearsal::{self, Rehearsed};
use super::scheduled::{ScheduledFault, WorkloadSchedule};
#[cfg(feature = "library")]
use super::systems::{Configure, session_ttl};
use super::takeovers::Takeovers;
#[cfg(feature = "library")]
use super::upgrade::Upgrade;
use crate::fault::{Episode, Fault, Swarm};
use crate::plan::{Key, Limits, Order, Plan, Premises};
use crate::record::Syntax;
use crate::run::ScenarioBuilder;
use crate::search::kept::plans_of;

/// The default number of nodes.
const NODES: u32 = 3;

/// The number of other seeds that show which results of the user's functions are premises.
const COMPARED_SEEDS: u64 = 128;

/// The longest session TTL that faults outlast. A longer run could exceed its limit of records.
#[cfg(feature = "library")]
const TTL_MAX: Duration = Duration::from_secs(60);

type FaultsFn = dyn Fn(u64) -> Vec<Episode> + Send + Sync;

type ChangeFn = dyn Fn(&mut Plan) + Send + Sync;

/// The settings as the builder has received them.
#[derive(Default)]
pub(super) struct Settings {
    /// `None` means three nodes, or one per host if there are hosts.
    pub(super) nodes: Option<u32>,
    /// The number of the first nodes, which run a system, if hosts follow them.
    pub(super) cluster: Option<u32>,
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
    pub(super) recommendation: Recommendation,
    pub(super) rehearsal: Rehearsed,
    /// Whether the tasks of its hosts and clients are preempted in some seeds.
    pub(super) is_preempted: bool,
    /// Whether a run ends with its workload.
    pub(super) ends_early: bool,
    /// Whether the workload is that of `run_actor`, which must outlast a failover.
    pub(super) checks_actor: bool,
    pub(super) replicas: Vec<Replicas>,
    #[cfg(feature = "library")]
    pub(super) service: Option<Arc<Configure>>,
    #[cfg(feature = "library")]
    pub(super) upgrade: Upgrade,
}

impl Settings {
    /// Returns the configured number of nodes, but at least one per host.
    pub(super) fn node_count(&self, hosts: u32) -> u32 {
        let default = if hosts == 0 { NODES } else { hosts };
        self.nodes.unwrap_or(default).max(hosts)
    }

    /// Reserves the configured nodes for the system, so that the hosts follow them. Returns their number.
    pub(super) fn separate_cluster(&mut self) -> u32 {
        let nodes = self.node_count(0);
        self.cluster = Some(nodes);
        for operation in &mut self.by_workload.operations {
            operation.node.0 += nodes;
        }
        nodes
    }

    /// Returns the kinds and starts of the faults that the test has scheduled by name.
    pub(super) fn scheduled_starts(&self) -> Vec<(&'static str, Duration)> {
        let scheduled = self.scheduled.iter();
        scheduled
            .map(|fault| (fault.fault.word(), fault.time.start))
            .collect()
    }

    /// Returns `true` if the test draws random faults of its own.
    pub(super) const fn chooses_faults(&self) -> bool {
        self.faults.is_some() || !self.swarms.is_empty()
    }

    /// Withdraws the default faults from a test that names a fault, or takes a snapshot.
    pub(super) fn settle_recommendation(&mut self) {
        let names_faults = self.chooses_faults() || !self.scheduled.is_empty();
        if self.recommendation == Recommendation::Default && (names_faults || self.is_snapshot) {
            self.recommendation = Recommendation::None;
        }
    }

    fn has_recommended_faults(&self) -> bool {
        self.recommendation != Recommendation::None
    }

    /// Returns the swarm whose takeovers outlast the session TTL, if the test can have any.
    fn takeover_swarm(&self, nodes: u32) -> Option<&Swarm> {
        let swarm = self.swarms.iter().find(|swarm| swarm.follows_ttl());
        swarm.filter(|_| nodes > 1 && !self.is_snapshot)
    }

    #[cfg(not(feature = "library"))]
    const fn session_ttl(&self, _name: &str, _nodes: u32) -> Option<Duration> {
        None
    }

    /// Returns the session TTL of the test's system, if its faults depend on that.
    #[cfg(feature = "library")]
    fn session_ttl(&self, name: &str, nodes: u32) -> Option<Duration> {
        let is_needed = self.takeover_swarm(nodes).is_some() || self.has_recommended_faults();
        let service = self.service.as_deref().filter(|_| is_needed)?;
        session_ttl(name, service, self.cluster.unwrap_or(nodes)).filter(|ttl| *ttl <= TTL_MAX)
    }

    /// Returns the duration of a test that sets none, or `None` for the default of a plan.
    fn default_duration(&self, recommended: &Recommended) -> Option<Duration> {
        #[cfg(feature = "library")]
        if self.upgrade.is_requested {
            return Some(DURATION);
        }
        let is_long = self.has_recommended_faults() || self.checks_actor;
        is_long.then(|| recommended.default_duration())
    }

    /// Resolves the names in the settings.
    ///
    /// # Panics
    ///
    /// Panics if a scheduled fault is invalid.
    pub(super) fn resolve(
        mut self,
        name: &str,
        hosts: Vec<&'static str>,
        has_processes: bool,
    ) -> Specification {
        let nodes = self.node_count(hosts.len() as u32);
        if has_processes {
            self.swarms = self.swarms.into_iter().map(Swarm::for_processes).collect();
        }
        let ttl = self.session_ttl(name, nodes);
        let mut replicas = std::mem::take(&mut self.replicas);
        // Without a store, nothing takes over for a node.
        replicas.retain(|group| !group.is_system || ttl.is_some());
        let recommended = Recommended {
            ttl,
            is_workload_spread: self.operations.is_some(),
            ends_early: self.ends_early,
            replicas,
        };
        let resolve =
            |fault: &ScheduledFault| fault.episode(&hosts, &self.by_workload.selectors, nodes);
        Specification {
            nodes,
            duration: self
                .duration
                .or_else(|| self.default_duration(&recommended)),
            recommended,
            scheduled: self.scheduled.iter().map(resolve).collect(),
            hosts,
            has_processes,
            settings: self,
            fixed_plans: OnceLock::new(),
            random_plans: OnceLock::new(),
        }
    }
}

/// Valid settings, from which all plans of a test follow.
pub(super) struct Specification {
    pub(super) nodes: u32,
    /// `None` for the default of a plan.
    duration: Option<Duration>,
    recommended: Recommended,
    hosts: Vec<&'static str>,
    has_processes: bool,
    scheduled: Vec<Episode>,
    settings: Settings,
    /// The plans of the [`COMPARED_SEEDS`], without and with their random inputs.
    fixed_plans: OnceLock<Vec<Plan>>,
    random_plans: OnceLock<Vec<Plan>>,
}

impl Specification {
    /// Fills in the plan of a seed.
    pub(super) fn fill_plan(&self, plan: &mut Plan) {
        self.add_inputs(plan, true);
        #[cfg(feature = "library")]
        {
            let nodes = self.settings.cluster.unwrap_or(plan.topology.nodes);
            self.settings.upgrade.add_to(plan, nodes);
        }
    }

    /// Returns whether anything can perform an operation with this action.
    pub(super) fn knows_action(&self, action: &str, syntax: Syntax) -> bool {
        let settings = &self.settings;
        let mut scheduled = settings.by_workload.operations.iter();
        // A test's own code may read any operation, unless clients or a test file supply them all.
        let reads_any =
            syntax == Syntax::Rust && (settings.change.is_some() || settings.operations.is_none());
        reads_any
            // The simulator's own operations, such as `@upgrade`.
            || action.starts_with('@')
            || scheduled.any(|operation| operation.action == action)
            || (settings.operations.as_ref()).is_some_and(|mix| mix.knows_action(action))
    }

    /// Adds the consequences of the faults' lengths: more time for the body, or a doubt.
    pub(super) fn allow_for_faults(&self, mut scenario: ScenarioBuilder) -> ScenarioBuilder {
        if let Some(reach) = self.longest_suspension() {
            scenario = scenario.checker(move || Takeovers::new(reach));
        }
        if self.settings.has_recommended_faults() && self.settings.duration.is_none() {
            return scenario.overtime(|plan| plan.limits.safety.saturating_mul(2));
        }
        // The body may wait for the suspended node, and then for its recovery.
        scenario.overtime(|plan| {
            let takeovers =
                (plan.episodes.iter()).filter(|episode| episode.start.timing().is_some());
            let lengths = takeovers.filter_map(|episode| episode.duration);
            let total = lengths.fold(Duration::ZERO, Duration::saturating_add);
            total.saturating_mul(2)
        })
    }

    /// Returns the longest time for which a fault can suspend a node. Returns `None` if the test has no
    /// such random faults, if its own functions may add any, or if it has the recommended settings.
    fn longest_suspension(&self) -> Option<Duration> {
        let settings = &self.settings;
        let has_own_faults = settings.faults.is_some() || settings.change.is_some();
        let is_recommended = settings.has_recommended_faults() && settings.duration.is_none();
        if has_own_faults || is_recommended || settings.is_snapshot || self.nodes == 1 {
            return None;
        }
        let duration = self.duration.unwrap_or_else(|| Limits::default().safety);
        let swarms = settings.swarms.iter();
        let (ttl, is_fixed) = (self.recommended.ttl, self.duration.is_some());
        let reaches = swarms.filter_map(|swarm| swarm.reach(ttl, duration, is_fixed));
        let mut reach = reaches.max();
        if settings.has_recommended_faults() {
            reach = reach.max(settings.duration.map(Recommended::reach));
        }
        let suspensions = (self.scheduled.iter()).filter(|episode| {
            matches!(
                episode.fault,
                Fault::Pause | Fault::Cut { .. } | Fault::Hold
            )
        });
        let lengths = suspensions.filter_map(|episode| episode.duration);
        Some(lengths.fold(reach?, Duration::max))
    }

    /// Returns the *premises* of a seed: the inputs that all seeds share, on which the test may rely.
    pub(super) fn premises(&self, name: &'static str, seed: u64) -> Premises {
        // The random inputs are a fallback, because the user's functions may panic without them.
        let attempts = [(false, &self.fixed_plans), (true, &self.random_plans)];
        let common = attempts.into_iter().find_map(|(with_random, cache)| {
            let inputs = |seed| {
                let mut plan = Plan::new(name, seed, self.nodes);
                self.add_inputs(&mut plan, with_random);
                plan
            };
            let plan = plans_of([seed], inputs).pop()?;
            let others = cache.get_or_init(|| plans_of(0..COMPARED_SEEDS, inputs));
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
        if let Some(duration) = self.duration {
            plan.limits.safety = duration;
        }
        // A snapshot shows the usual course of events, whatever its seed.
        if settings.is_snapshot {
            plan.order = Order::Uniform;
        }
        if settings.is_preempted {
            plan.preemption = plan.order.preemption();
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
        if let Some(ttl) = self.recommended.ttl
            && let Some(swarm) = settings.takeover_swarm(self.nodes)
            && let Some((episode, end)) =
                swarm.takeover(plan.seed, &plan.topology, ttl, self.duration)
        {
            plan.episodes.push(episode);
            plan.limits.safety = plan.limits.safety.max(end);
        }
        if let Some(operations) = &settings.operations {
            plan.operations = operations.generate(plan);
        }
        if settings.has_recommended_faults() {
            self.add_recommended(plan);
        }
    }

    fn add_recommended(&self, plan: &mut Plan) {
        // The plan of the rehearsal itself has none.
        let Some(rehearsal) = self.settings.rehearsal.get() else {
            return;
        };
        if rehearsal.has_failed && plan.seed == rehearsal::SEED {
            return;
        }
        if rehearsal.has_own_faults && self.settings.recommendation == Recommendation::Default {
            return;
        }
        #[cfg(feature = "library")]
        if self.settings.upgrade.is_requested {
            if !self.settings.upgrade.is_calm(plan.seed) {
                add_upgrade_faults(plan);
            }
            return;
        }
        plan.episodes
            .extend(self.recommended.episodes(plan, rehearsal));
    }
}
