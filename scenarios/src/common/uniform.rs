//! A scenario wrapper that disables swarm testing (a different fault mix for each seed).

use std::cell::Cell;
use std::sync::Arc;

use steadfast::process::Node;
use steadfast_sim::check::Checker;
use steadfast_sim::{BoxFuture, Plan, Scenario, World};

thread_local! {
    /// Whether this thread generates uniform plans.
    static UNIFORM: Cell<bool> = const { Cell::new(false) };
}

/// Calls `generate` with the per-seed mix (swarm testing) disabled, as a baseline for
/// comparison. Each operation and kind of fault has the same probability in every plan, and
/// episodes are independent.
pub(crate) fn uniformly<T>(generate: impl FnOnce() -> T) -> T {
    UNIFORM.set(true);
    let output = generate();
    UNIFORM.set(false);
    output
}

/// Returns `true` while plans are generated [uniformly].
pub(crate) fn is_uniform() -> bool {
    UNIFORM.get()
}

type Step = BoxFuture<'static, Result<(), String>>;

/// A scenario whose plans are generated [uniformly], as a baseline for comparison.
pub(crate) struct Uniform(pub(crate) Arc<dyn Scenario>);

impl Scenario for Uniform {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn story(&self) -> &'static str {
        self.0.story()
    }

    fn plan(&self, seed: u64) -> Plan {
        uniformly(|| self.0.plan(seed))
    }

    fn boot(&self, node: Node, plan: Arc<Plan>) -> Step {
        self.0.boot(node, plan)
    }

    fn drive(&self, world: World) -> Step {
        self.0.drive(world)
    }

    fn drive_must_end(&self) -> bool {
        self.0.drive_must_end()
    }

    fn ends_with_drive(&self) -> bool {
        self.0.ends_with_drive()
    }

    fn knows_action(&self, action: &str) -> bool {
        self.0.knows_action(action)
    }

    fn nodes_min(&self) -> u32 {
        self.0.nodes_min()
    }

    fn settle(&self, world: World) -> Step {
        self.0.settle(world)
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.0.checkers()
    }
}
