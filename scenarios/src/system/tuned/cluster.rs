//! The settings of a run, and the start of its systems.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::{BackendConfig, RegistryConfig};
use steadfast::runtime::Identity as _;
use steadfast::{StoreSettings, System};
use steadfast_sim::{Operation, Plan, ScenarioBuilder, Simulated as _, World};

use super::relay::Relay;
use crate::common::model::{Checked, LONG, ms};
use crate::common::{Handles, Rng, panics, retry_start};
use crate::store::workload::Cue;

pub(super) const SCOPE: &str = "names";
pub(super) const WATCH_CAPACITY: usize = 2;

/// The round-trip time, election timeout and session TTL of each row of "Tuning timeouts" in the
/// manual, and of its advice for slow disks, in milliseconds.
const ROWS: [[u64; 3]; 6] = [
    [10, 200, 10_000],
    [10, 200, 3_000],
    [40, 400, 10_000],
    [100, 1_000, 15_000],
    [200, 2_000, 30_000],
    [10, 2_000, 30_000],
];

#[derive(Debug, Clone, Copy)]
pub(super) struct Settings {
    pub(super) round_trip: Duration,
    pub(super) election: Duration,
    pub(super) session_ttl: Duration,
    pub(super) stop_limit: Duration,
    snapshot_entries: Option<u64>,
    is_consistent: bool,
}

impl Settings {
    pub(super) fn of(plan: &Plan) -> Self {
        let mut rng = Rng::new(plan.seed, "settings");
        // The rows take turns, so that a short sweep has them all.
        let row = ROWS[(plan.seed % ROWS.len() as u64) as usize];
        let [round_trip, election, session_ttl] = row.map(ms);
        Self {
            round_trip: round_trip / rng.one_of(&[1, 1, 5]),
            election,
            session_ttl,
            stop_limit: ms(rng.one_of(&[1_000, 3_000, 10_000, 10_000, 10_000, 40_000])),
            snapshot_entries: rng.one_of(&[None, Some(20)]),
            is_consistent: rng.chance(0.5),
        }
    }

    /// Returns the failover time, as the manual defines it.
    pub(super) fn failover(self) -> Duration {
        self.election * 10
    }
}

/// Returns a time far below, just below, at, just above or well above `limit`.
pub(super) fn time_near(rng: &mut Rng, limit: Duration) -> Duration {
    limit * rng.one_of(&[10, 50, 90, 99, 99, 100, 101, 150]) / 100
}

/// Returns a builder whose plans have one of the given numbers of nodes.
pub(super) fn builder(
    name: &'static str,
    description: &'static str,
    nodes: &'static [u32],
    complete: fn(&mut Plan, &mut Rng),
) -> ScenarioBuilder {
    panics::builder(name, description)
        .ends_with_drive(true)
        .drive_must_end(true)
        .boot(boot)
        .plan(move |plan| {
            let mut rng = Rng::new(plan.seed, name);
            plan.topology.nodes = rng.one_of(nodes);
            plan.topology.delay_max = Settings::of(plan).round_trip / 2;
            plan.topology.delay_min = plan.topology.delay_max / rng.one_of(&[2, 20]);
            plan.limits.safety = LONG * 5;
            complete(plan, &mut rng);
        })
}

/// Returns the step of an operation at which its fault starts.
pub(super) fn cue(plan: &Plan, operation: &Operation) -> Cue {
    Cue::new(
        plan,
        &format!(
            "{} {} is ready for a fault",
            operation.action, operation.value
        ),
    )
}

/// Returns the duration of that fault, if the plan has one.
pub(super) fn outage(plan: &Plan, operation: &Operation) -> Option<Duration> {
    let start = cue(plan, operation).start();
    let faults = plan
        .episodes
        .iter()
        .filter(|episode| episode.start == start);
    faults.filter_map(|episode| episode.duration).max()
}

async fn boot(node: Node, plan: Arc<Plan>) -> Checked {
    let settings = Settings::of(&plan);
    let start = || async {
        let registry = RegistryConfig::new().watch_capacity(WATCH_CAPACITY);
        let builder = if settings.is_consistent {
            let backend = BackendConfig::consistent(ConsistentConfig::default());
            System::builder().registry(RegistryConfig::new().backend(backend))
        } else {
            System::builder().replicated_names()
        };
        let builder = builder
            .id(node.runtime().node().0)
            .nodes(1..=plan.topology.nodes)
            .registry(registry)
            .names(SCOPE)
            .actors::<Relay>()
            .configure(|config| {
                config.session_ttl = settings.session_ttl;
                config.stop_limit = settings.stop_limit;
                config.snapshot_entries = settings.snapshot_entries;
                config.store = Some(StoreSettings::Raft {
                    voters: BTreeSet::new(),
                    election: settings.election,
                });
            });
        Handles::publish(node.simulator(), builder.start_on(&node).await?);
        Ok(())
    };
    retry_start(&node, ms(1_000), start).await
}

/// Like [`World::until`], whose short interval would take most of the time of a run.
pub(super) async fn until(world: &World, limit: Duration, holds: impl Fn() -> bool) -> bool {
    let began_at = world.time();
    let mut waited = Duration::ZERO;
    while !holds() && waited < limit {
        world.sleep((waited / 16).clamp(ms(1), ms(100))).await;
        waited = world.time().saturating_sub(began_at);
    }
    holds()
}

/// Waits until all systems have started, and returns them in the order of their nodes.
pub(super) async fn systems(world: &World) -> Checked<Vec<System>> {
    let running = || Handles::<System>::running(world);
    let nodes = world.plan().topology.nodes as usize;
    if !until(world, LONG / 5, || running().len() == nodes).await {
        return Err("a node has not started".into());
    }
    Ok(running().into_iter().map(|(_, system)| system).collect())
}
