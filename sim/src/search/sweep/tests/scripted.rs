//! Scenarios that do one thing.

#![expect(
    clippy::disallowed_types,
    reason = "isolation must make runs deterministic even if code under test uses these types"
)]

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::run::{Scenario, ScenarioBuilder, TestError, World};

/// The action of a scenario in its safety phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Behavior {
    /// Passes.
    Pass,
    /// Fails for every third seed.
    FailSometimes,
    /// Records process-global random values and counters.
    RecordGlobalState,
    /// Blocks the thread forever.
    Hang,
    /// Terminates the process with a signal.
    Abort,
    /// Panics in a destructor while it panics.
    PanicTwice,
    /// Exits the process.
    Exit,
    /// Panics.
    Panic,
    /// Panics while the plan is generated.
    PanicInPlan,
}

/// A process-global counter, like those in dependencies.
static COUNTER: AtomicU64 = AtomicU64::new(0);

/// Returns a scenario on two idle nodes whose workload has this behavior.
pub(super) fn scripted(behavior: Behavior) -> Arc<dyn Scenario> {
    ScenarioBuilder::new("scripted", "does one thing")
        .plan(move |plan| {
            let seed = plan.seed;
            assert!(behavior != Behavior::PanicInPlan, "no plan for seed {seed}");
            plan.topology.nodes = 2;
            plan.limits.safety = Duration::from_millis(100);
        })
        .drive(move |world| async move { drive(behavior, &world) })
        .build()
}

fn drive(behavior: Behavior, world: &World) -> Result<(), TestError> {
    let seed = world.plan().seed;
    world.note(format!("seed {seed} begins"));
    match behavior {
        Behavior::FailSometimes if seed % 3 == 2 => Err("by design".into()),
        Behavior::Pass | Behavior::FailSometimes | Behavior::PanicInPlan => Ok(()),
        Behavior::RecordGlobalState => {
            record_global_state(world);
            Ok(())
        }
        Behavior::Hang => loop {
            std::hint::spin_loop();
        },
        Behavior::Abort => process::abort(),
        Behavior::PanicTwice => {
            let _guard = PanicsWhenDropped;
            panic!("the first panic");
        }
        Behavior::Exit => process::exit(7),
        Behavior::Panic => panic!("seed {seed} by design"),
    }
}

struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        panic!("the second panic");
    }
}

/// Samples every source that the seed does not control.
fn record_global_state(world: &World) {
    world.note(format!("count {}", COUNTER.fetch_add(1, Ordering::SeqCst)));
    world.note(format!("hash {}", RandomState::new().hash_one(17)));
    world.note(format!("fast {}", fastrand::u64(..)));
    for _ in 0..20 {
        // The first branch that an unbiased two-branch `tokio::select!` polls.
        let branch = tokio::macros::support::thread_rng_n(2);
        world.note(format!("branch {branch}"));
    }
}
