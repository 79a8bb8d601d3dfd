//! Supervision trees whose processes run random programs against each other.
//!
//! The processes of a [`Group`] pause for a few polls, or until another one acts. Their exits, kills,
//! calls and cancellations therefore fall between any two steps of the library's procedures.
//!
//! | file | contents |
//! |---|---|
//! | `timing.rs` | pauses and cancellations |
//! | `process.rs` | a program, its steps and its end |
//! | `signals.rs`, `tasks.rs`, `calls.rs` | its use of signals, of tasks and of supervisors |
//! | `specs.rs` | random child specs and supervisor specs |
//! | `outcomes.rs` | the checker of what the programs observe |

mod calls;
pub(crate) mod outcomes;
mod process;
pub(super) mod signals;
mod specs;
pub(crate) mod tasks;
mod timing;

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use steadfast::process::{ExitReason, Node, ProcessId};
use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions, TaskSupervisorRef};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisorRef, Restart, ShutdownPolicy, Strategy, SupervisorRef,
    SupervisorSpec,
};
use steadfast_sim::{SimRuntime, Simulated as _, TestError};

pub(crate) use self::process::Step;
use self::timing::LONG;
use crate::common::{Checks as _, Mutex, Rng};

/// The IDs of a group's static and dynamic supervisors.
const TREE: &str = "tree";
const POOL: &str = "pool";

/// The kind of work of a group.
#[derive(Clone, Copy)]
pub(crate) enum Focus {
    /// A random kind.
    Any,
    /// Tasks, and this step as the most frequent one.
    Tasks(Step),
    /// Signals alone, with this step as the most frequent one. The group omits everything that the
    /// checker `Signals` cannot predict: tasks, panics in destructors, and kills of its root.
    Signals(Step),
}

impl Focus {
    const fn is_signals(self) -> bool {
        matches!(self, Self::Signals(_))
    }
}

/// The processes that act on each other.
pub(crate) struct Group {
    runtime: SimRuntime,
    focus: Focus,
    tasks: TaskSupervisorRef,
    tasks_max: usize,
    /// The policy of a task whose spec has none.
    task_policy: ShutdownPolicy,
    /// The steps of its programs. A small selection makes each combination of them likely.
    steps: Vec<Step>,
    /// Whether the destructors of its tasks' values may panic.
    has_bad_values: bool,
    /// Whether most of its children take time to restart and to stop, so that the procedures of
    /// their supervisors overlap.
    is_sluggish: bool,
    state: Mutex<State>,
}

struct State {
    rng: Rng,
    root: Option<SupervisorRef>,
    /// Whether the root's children have started for the first time.
    has_started: bool,
    /// The number of programs that may still start. Later processes are idle, which ends restarts.
    budget: u64,
    members: Vec<ProcessId>,
    /// The processes that have begun a program.
    programs: Vec<ProcessId>,
    /// Each task that runs a program, and its caller.
    callers: Vec<(ProcessId, ProcessId)>,
    /// The pairs of processes that a program has ever linked.
    links: Vec<(ProcessId, ProcessId)>,
    /// The tasks that have returned a value.
    returned: Vec<ProcessId>,
    /// The processes that pause until another one acts.
    waiters: Vec<Waker>,
}

impl Group {
    /// Returns a group and the spec of its root, a temporary supervisor.
    pub(crate) fn draw(
        runtime: &SimRuntime,
        id: &str,
        focus: Focus,
        rng: &mut Rng,
    ) -> (Arc<Self>, ChildSpec) {
        let tasks_max = rng.one_of(&[2, 100, 100]);
        let task_policy = specs::shutdown(rng);
        let options = TaskSupervisorOptions::default()
            .max_children(tasks_max)
            .shutdown(task_policy);
        let (task_supervisor, tasks) = TaskSupervisor::child_spec("tasks", options);
        let group = Arc::new(Self {
            runtime: runtime.clone(),
            focus,
            tasks,
            tasks_max,
            task_policy,
            steps: Step::select(rng, focus),
            has_bad_values: rng.chance(0.2),
            is_sluggish: rng.chance(0.4),
            state: Mutex::new(State {
                rng: fork(rng),
                root: None,
                has_started: false,
                budget: rng.one_of(&[6, 12, 24]),
                members: Vec::new(),
                programs: Vec::new(),
                callers: Vec::new(),
                links: Vec::new(),
                returned: Vec::new(),
                waiters: Vec::new(),
            }),
        });
        let root = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(10, specs::PERIOD)
            .child(task_supervisor)
            .child(ChildSpec::dynamic_supervisor(POOL, specs::pool(rng)));
        let shutdown = if focus.is_signals() {
            ShutdownPolicy::Infinite
        } else {
            ShutdownPolicy::Timeout(rng.one_of(&[LONG / 100, LONG / 2]))
        };
        let root = ChildSpec::supervisor(id, root).restart(Restart::Temporary);
        (group, root.shutdown(shutdown))
    }

    /// Starts the programs under the group's root, and returns after a random part of their work.
    pub(crate) async fn run(self: &Arc<Self>, root: &SupervisorRef, rng: &mut Rng) {
        self.state.lock().root = Some(root.clone());
        let mut children = vec![specs::worker(self, "first"), specs::worker(self, "second")];
        if self.steps.contains(&Step::CallTree) || self.is_sluggish && !self.focus.is_signals() {
            children.insert(0, ChildSpec::supervisor(TREE, specs::tree(self, rng, 1)));
        }
        let root = root.clone().with_limit(LONG);
        for child in children {
            self.check_start(root.start_child(child).await);
        }
        self.state.lock().has_started = true;
        self.linger(rng).await;
    }

    /// Returns the source of a new program's choices, unless the budget is used up.
    fn admit(&self) -> Option<Rng> {
        let mut state = self.state.lock();
        state.budget = state.budget.checked_sub(1)?;
        Some(fork(&mut state.rng))
    }

    fn add(&self, process: ProcessId) {
        let members = &mut self.state.lock().members;
        members.retain(|other| *other != process);
        members.push(process);
    }
}

/// Runs a group under `parent`, and ends it in a random way.
pub(crate) async fn run_group(
    node: &Node,
    parent: &DynamicSupervisorRef,
    focus: Focus,
    rng: &mut Rng,
) -> Result<(), TestError> {
    let runtime = node.simulator();
    let (group, spec) = Group::draw(runtime, "group", focus, rng);
    let info = parent.start_child(spec).await?.info;
    let root = info.and_then(|info| info.downcast::<SupervisorRef>());
    let root = root.ok_or("a supervisor has started without its handle")?;
    group.run(&root, rng).await;
    match rng.between(0, 3) {
        0 if !focus.is_signals() => node.kill(root.id()),
        1 => node.exit(root.id(), &ExitReason::SHUTDOWN),
        2 if !focus.is_signals() => {
            let stopped = root.stop(Duration::from_millis(rng.between(0, 2))).await;
            runtime.check("stop", &stopped, |_| !node.is_alive(root.id()));
        }
        // It runs until the node stops.
        _ => {}
    }
    Ok(())
}

fn fork(rng: &mut Rng) -> Rng {
    Rng::new(rng.between(0, u32::MAX.into()), "program")
}
