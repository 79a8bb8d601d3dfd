//! Supervision trees whose processes run random programs against each other.
//!
//! The processes of a [`Group`] pause for a few polls, or until another one acts. Their exits, kills,
//! calls and cancellations therefore fall between any two steps of the library's procedures.
//!
//! | file | contents |
//! |---|---|
//! | `timing.rs` | pauses and cancellations |
//! | `process.rs` | a program, its signals and its end |
//! | `tasks.rs`, `calls.rs` | its use of tasks and of supervisors |
//! | `specs.rs` | random child specs and supervisor specs |
//! | `outcomes.rs` | the checker of what the programs observe |

mod calls;
pub(crate) mod outcomes;
mod process;
mod specs;
mod tasks;
mod timing;

use std::sync::Arc;
use std::task::Waker;

use steadfast::process::ProcessId;
use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions, TaskSupervisorRef};
use steadfast::supervision::{
    ChildSpec, Restart, ShutdownPolicy, Strategy, SupervisorRef, SupervisorSpec,
};
use steadfast_sim::SimRuntime;

use self::process::Step;
use self::timing::LONG;
use crate::common::{Mutex, Rng};

/// The IDs of a group's static and dynamic supervisors.
const TREE: &str = "tree";
const POOL: &str = "pool";

/// The processes that act on each other.
pub(crate) struct Group {
    runtime: SimRuntime,
    tasks: TaskSupervisorRef,
    /// The steps of its programs. A small selection makes each combination of them likely.
    steps: Vec<Step>,
    /// Whether the destructors of its tasks' values may panic.
    has_bad_values: bool,
    state: Mutex<State>,
}

struct State {
    rng: Rng,
    root: Option<SupervisorRef>,
    /// The number of programs that may still start. Later processes are idle, which ends restarts.
    budget: u64,
    members: Vec<ProcessId>,
    /// Each task that runs a program, and its caller.
    callers: Vec<(ProcessId, ProcessId)>,
    /// The tasks that have returned a value.
    returned: Vec<ProcessId>,
    /// The processes that pause until another one acts.
    waiters: Vec<Waker>,
}

impl Group {
    /// Returns a group and the spec of its root, a temporary supervisor with a bounded shutdown.
    pub(crate) fn draw(runtime: &SimRuntime, id: &str, rng: &mut Rng) -> (Arc<Self>, ChildSpec) {
        let options = TaskSupervisorOptions::default()
            .max_children(rng.one_of(&[2, 100, 100]))
            .shutdown(specs::shutdown(rng));
        let (task_supervisor, tasks) = TaskSupervisor::child_spec("tasks", options);
        let group = Arc::new(Self {
            runtime: runtime.clone(),
            tasks,
            steps: Step::select(rng),
            has_bad_values: rng.chance(0.2),
            state: Mutex::new(State {
                rng: fork(rng),
                root: None,
                budget: rng.one_of(&[6, 12, 24]),
                members: Vec::new(),
                callers: Vec::new(),
                returned: Vec::new(),
                waiters: Vec::new(),
            }),
        });
        let root = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(10, specs::PERIOD)
            .child(task_supervisor)
            .child(ChildSpec::dynamic_supervisor(POOL, specs::pool(rng)));
        let shutdown = ShutdownPolicy::Timeout(rng.one_of(&[LONG / 100, LONG / 2]));
        let root = ChildSpec::supervisor(id, root).restart(Restart::Temporary);
        (group, root.shutdown(shutdown))
    }

    /// Starts the programs under the group's root, and returns after a random part of their work.
    pub(crate) async fn run(self: &Arc<Self>, root: &SupervisorRef, rng: &mut Rng) {
        self.state.lock().root = Some(root.clone());
        let mut children = vec![specs::worker(self, "first"), specs::worker(self, "second")];
        if self.steps.contains(&Step::CallTree) {
            children.insert(0, ChildSpec::supervisor(TREE, specs::tree(self, rng, 1)));
        }
        let root = root.clone().with_limit(LONG);
        for child in children {
            self.check_start(root.start_child(child).await);
        }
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

fn fork(rng: &mut Rng) -> Rng {
    Rng::new(rng.between(0, u32::MAX.into()), "program")
}
