//! Runs a test body on simulated nodes, with faults and the standard checkers.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use steadfast::process::Node;
use steadfast_sim::fault::{Episode, Fault, Start, Target};
use steadfast_sim::trace::Capture;
use steadfast_sim::{BoxFuture, Outcome, Plan, Run, Scenario, TestError, World, run_plan};
use steadfast_tests::seeds;

use super::journal::last_lines;

/// Default number of schedules per case.
pub(crate) const SCHEDULES: u64 = 10;

type Step = BoxFuture<'static, Result<(), String>>;

fn step(work: impl Future<Output = Result<(), TestError>> + Send + 'static) -> Step {
    Box::pin(async { work.await.map_err(|error| error.to_string()) })
}

/// The nodes, faults and body of one simulated test.
pub(crate) struct Cluster {
    nodes: u32,
    episodes: Vec<Episode>,
    length: Duration,
    boot: Box<dyn Fn(Node) -> Step + Send + Sync>,
    drive: Box<dyn Fn(World) -> Step + Send + Sync>,
}

/// Whether the body ran to completion. Unfinished work is dropped when a phase ends.
#[derive(Default)]
struct Finished(AtomicBool);

impl Cluster {
    /// Creates a cluster of nodes that run nothing.
    pub(crate) fn new(nodes: u32) -> Self {
        Self {
            nodes,
            episodes: Vec::new(),
            // Longer than any case takes. Idle simulated time costs nothing.
            length: Duration::from_secs(24 * 3600),
            boot: Box::new(|_| Box::pin(async { Ok(()) })),
            drive: Box::new(|_| Box::pin(async { Ok(()) })),
        }
    }

    /// Sets the length of the safety phase, within which the body must finish.
    pub(crate) fn length(mut self, length: Duration) -> Self {
        self.length = length;
        self
    }

    /// Adds faults.
    pub(crate) fn episodes(mut self, episodes: impl IntoIterator<Item = Episode>) -> Self {
        self.episodes.extend(episodes);
        self
    }

    /// Adds a fault with a start time and a duration.
    pub(crate) fn fault(
        self,
        fault: Fault,
        target: Target,
        from: Duration,
        duration: Option<Duration>,
    ) -> Self {
        self.episodes([Episode {
            fault,
            target,
            start: Start::At(from),
            duration,
        }])
    }

    /// Sets the function that runs at each start of a node.
    pub(crate) fn boot<F>(mut self, boot: impl Fn(Node) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.boot = Box::new(move |node| step(boot(node)));
        self
    }

    /// Sets the test body, which runs alongside the nodes.
    pub(crate) fn drive<F>(mut self, drive: impl Fn(World) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.drive = Box::new(move |world| step(drive(world)));
        self
    }

    /// Runs up to `schedules` schedules, each of which must pass.
    pub(crate) fn passes(&self, schedules: u64) {
        for seed in seeds(0..schedules) {
            self.run_with(seed, Capture::Tail(1000));
        }
    }

    /// Runs one seed, which must pass.
    #[track_caller]
    pub(crate) fn run_with(&self, seed: u64, capture: Capture) -> Run {
        let plan = self.plan(seed);
        // A fresh thread, since the standard library seeds its maps once per thread.
        let run = std::thread::scope(|scope| {
            let run = scope.spawn(|| run_plan(self, &plan, capture));
            run.join().expect("a run does not panic")
        });
        let outcome = &run.report.outcome;
        assert!(
            *outcome == Outcome::Passed,
            "seed {seed}: {outcome:?}\n{}",
            last_lines(&run.trace)
        );
        run
    }
}

impl Scenario for Cluster {
    fn name(&self) -> &'static str {
        "conformance"
    }

    fn story(&self) -> &'static str {
        "one case of the conformance suite"
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::new(self.name(), seed, self.nodes);
        plan.limits.safety = self.length;
        plan.limits.records_max = 20_000_000;
        plan.episodes.clone_from(&self.episodes);
        plan
    }

    fn boot(&self, node: Node, _plan: Arc<Plan>) -> Step {
        (self.boot)(node)
    }

    fn drive(&self, world: World) -> Step {
        let finished = world.shared_state::<Finished>();
        let body = (self.drive)(world);
        Box::pin(async move {
            body.await?;
            finished.0.store(true, Ordering::Release);
            Ok(())
        })
    }

    fn settle(&self, world: World) -> Step {
        let finished = world.shared_state::<Finished>().0.load(Ordering::Acquire);
        Box::pin(async move {
            // Permanently crashed nodes restart here, and must boot before they can stop.
            world.sleep(Duration::from_secs(1)).await;
            if finished {
                Ok(())
            } else {
                Err("the case did not finish within the safety phase".to_owned())
            }
        })
    }
}
