//! A deterministic runtime for unit tests, with one thread, virtual time and a seeded task
//! order.
//!
//! Time advances to the next timer only when no task is ready. The next task is chosen
//! randomly from the ready ones, so different seeds give different interleavings.

mod fuzz;
mod log;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use crate::event::{Event, FailureEvent, ProcessEvent, SupervisionEvent};
use crate::label::Label;
use crate::process::{Node, ProcessId};
use crate::runtime::{
    BindError, Clock, Entropy, EntropyStream, FileName, Identity, Inbox, InboxSender, Incarnation,
    Message, Network, NodeId, Observer, Offer, Port, SendError, Spawner, Storage, StorageError,
    TaskHandle, Timestamp, supervised_task,
};
use crate::sync::Mutex;
use crate::types::Severity;

pub(crate) use self::log::{Log, LogLine};
pub(crate) use fuzz::read_damaged;

/// The maximum number of steps in a run. Exceeding it indicates a busy loop.
const STEPS_MAX: u64 = 10_000_000;

/// The task number of the future passed to `run`.
const MAIN: u64 = 0;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

#[derive(Default)]
struct Shared {
    now: Timestamp,
    ready: BTreeSet<u64>,
    tasks: BTreeMap<u64, Option<Task>>,
    tasks_started: u64,
    timers: BTreeMap<(Timestamp, u64), Waker>,
    timers_started: u64,
    events: Vec<Event>,
    ports: BTreeMap<Port, InboxSender>,
    files: BTreeMap<FileName, Vec<u8>>,
}

/// The runtime; one node, `n1.1`. Clones share everything.
#[derive(Clone)]
pub(crate) struct TestRuntime {
    seed: u64,
    shared: Arc<Mutex<Shared>>,
}

struct TaskWaker {
    task: u64,
    shared: Arc<Mutex<Shared>>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.shared.lock().ready.insert(self.task);
    }
}

/// Runs `body` on a fresh node for each seed, stops the node within `limit`, and checks the
/// invariants of a stopped node.
///
/// # Panics
///
/// Panics if an invariant is violated, or if [`run`] panics.
pub(crate) fn for_each_seed<F>(seeds: u64, limit: Duration, body: impl Fn(Node) -> F)
where
    F: Future<Output = ()>,
{
    for seed in 0..seeds {
        run(seed, |node| async {
            let again = node.clone();
            body(node).await;
            assert!(again.stop(limit).await, "seed {seed}: killed");
            again.test_runtime().assert_all_settled();
            assert_exits_reported_once(&again.test_runtime().events());
        });
    }
}

/// Asserts that no child exit is reported twice.
pub(crate) fn assert_exits_reported_once(events: &[Event]) {
    let mut seen = BTreeSet::new();
    for event in events {
        if let Event::Supervision(SupervisionEvent::ChildExited { process, .. }) = event {
            assert!(seen.insert(*process), "{process} was reported twice");
        }
    }
}

/// Runs `body` on a fresh node, then drops whatever is left.
///
/// # Panics
///
/// Panics on deadlock or livelock.
pub(crate) fn run<B, F, T>(seed: u64, body: B) -> T
where
    B: FnOnce(Node) -> F,
    F: Future<Output = T>,
{
    let shared = Arc::default();
    let runtime = TestRuntime { seed, shared };
    let mut order = runtime.stream("order of tasks");
    let mut main = pin!(body(Node::new(runtime.clone())));
    let waker = runtime.waker(MAIN);
    runtime.shared.lock().ready.insert(MAIN);
    for _ in 0..STEPS_MAX {
        let Some(task) = runtime.next_ready(&mut order) else {
            runtime.advance();
            continue;
        };
        if task == MAIN {
            if let Poll::Ready(output) = main.as_mut().poll(&mut Context::from_waker(&waker)) {
                runtime.drop_tasks();
                return output;
            }
        } else {
            runtime.poll_task(task);
        }
    }
    panic!("seed {seed}: {STEPS_MAX} steps without finishing");
}

/// Asserts that every process has exited and every failure was settled exactly once.
///
/// # Panics
///
/// Panics if either invariant is violated.
#[track_caller]
pub(crate) fn assert_all_settled(events: Vec<Event>) {
    let mut alive: BTreeSet<ProcessId> = BTreeSet::new();
    let mut open = BTreeMap::new();
    for event in events {
        match event {
            Event::Process(ProcessEvent::Spawned { process, .. }) => {
                assert!(alive.insert(process), "{process} was started twice");
            }
            Event::Process(ProcessEvent::Exited { process, .. }) => {
                assert!(alive.remove(&process), "{process} exited twice");
            }
            Event::Failure(FailureEvent::Delivered { failure, what, .. }) => {
                open.insert(failure, what);
            }
            Event::Failure(FailureEvent::Settled { failure, .. }) => {
                assert!(open.remove(&failure).is_some(), "{failure} settled twice");
            }
            Event::Failure(FailureEvent::Dropped { failure, what }) => {
                panic!("{failure} was swallowed: {what}");
            }
            Event::Process(ProcessEvent::MessageDiscarded { .. })
            | Event::Supervision(_)
            | Event::Boot(_)
            | Event::Membership(_)
            | Event::Store(_)
            | Event::Registry(_)
            | Event::Coordination(_)
            | Event::Failure(FailureEvent::Incident { .. }) => {}
        }
    }
    assert!(open.is_empty(), "failures never settled: {open:?}");
    assert!(alive.is_empty(), "processes that never exited: {alive:?}");
}

/// Asserts that a value matches a pattern, and prints the value otherwise.
macro_rules! assert_matches {
    ($value:expr, $pattern:pat) => {{
        let value = &$value;
        assert!(matches!(value, $pattern), "{value:?}");
    }};
}
pub(crate) use assert_matches;

/// Asserts that the text of a value contains `part`, and prints the text otherwise.
#[track_caller]
pub(crate) fn assert_contains(value: impl std::fmt::Display, part: &str) {
    let text = value.to_string();
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

/// A value whose destructor panics with the message `injected`.
pub(crate) struct PanicOnDrop;

impl Drop for PanicOnDrop {
    fn drop(&mut self) {
        panic!("injected");
    }
}

/// Returns the ID of a process in the first incarnation of node 1.
pub(crate) const fn process(local: u64) -> ProcessId {
    ProcessId {
        node: NodeId(1),
        incarnation: Incarnation(1),
        local,
    }
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns the time `seconds` after the start of the clock.
pub(crate) fn at(seconds: u64) -> Timestamp {
    Timestamp::ZERO + Duration::from_secs(seconds)
}

pub(crate) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the incidents that a node has reported so far.
pub(crate) fn incidents(node: &Node) -> Vec<(Severity, String)> {
    let mut incidents = Vec::new();
    for event in node.test_runtime().events() {
        if let Event::Failure(FailureEvent::Incident { severity, what, .. }) = event {
            incidents.push((severity, what.to_string()));
        }
    }
    incidents
}

impl TestRuntime {
    /// Advances time without running other tasks, as code that blocks its thread does.
    pub(crate) fn block(&self, time: Duration) {
        let mut shared = self.shared.lock();
        shared.now = shared.now + time;
    }

    /// Returns the events emitted so far.
    pub(crate) fn events(&self) -> Vec<Event> {
        self.shared.lock().events.clone()
    }

    /// Calls [`assert_all_settled`] on the events emitted so far.
    ///
    /// # Panics
    ///
    /// Panics if either invariant is violated.
    #[track_caller]
    pub(crate) fn assert_all_settled(&self) {
        assert_all_settled(self.events());
    }

    fn waker(&self, task: u64) -> Waker {
        let shared = self.shared.clone();
        Waker::from(Arc::new(TaskWaker { task, shared }))
    }

    fn next_ready(&self, order: &mut EntropyStream) -> Option<u64> {
        let mut shared = self.shared.lock();
        let chosen = order.below(shared.ready.len() as u64);
        let task = *shared.ready.iter().nth(usize::try_from(chosen).ok()?)?;
        shared.ready.remove(&task);
        Some(task)
    }

    fn poll_task(&self, number: u64) {
        let task = self.shared.lock().tasks.get_mut(&number).map(Option::take);
        let Some(Some(mut task)) = task else { return };
        let waker = self.waker(number);
        let polled = task.as_mut().poll(&mut Context::from_waker(&waker));
        let mut shared = self.shared.lock();
        if polled.is_ready() {
            shared.tasks.remove(&number);
            drop(shared);
            drop(task);
        } else if let Some(slot) = shared.tasks.get_mut(&number) {
            *slot = Some(task);
        }
    }

    fn advance(&self) {
        let timer = self.shared.lock().timers.pop_first();
        let Some(((due, _), waker)) = timer else {
            let seed = self.seed;
            panic!("seed {seed}: deadlock: no task is ready and no timer is set");
        };
        let now = self.now().max(due);
        self.shared.lock().now = now;
        waker.wake();
    }

    fn drop_tasks(&self) {
        // Drop tasks one at a time, because dropping one can abort others.
        loop {
            let task = self.shared.lock().tasks.pop_first();
            if task.is_none() {
                return;
            }
        }
    }
}

impl Identity for TestRuntime {
    fn node(&self) -> NodeId {
        NodeId(1)
    }

    fn incarnation(&self) -> Incarnation {
        Incarnation(1)
    }
}

impl Observer for TestRuntime {
    fn observe(&self, event: &Event) {
        self.shared.lock().events.push(event.clone());
    }

    fn prints_incidents(&self) -> bool {
        false
    }
}

impl Spawner for TestRuntime {
    fn spawn<F>(&self, _name: Label, task: F) -> TaskHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (task, handle) = supervised_task(task);
        let mut shared = self.shared.lock();
        shared.tasks_started += 1;
        let number = shared.tasks_started;
        let task: Task = Box::pin(async move { drop(task.await) });
        shared.tasks.insert(number, Some(task));
        shared.ready.insert(number);
        handle
    }
}

struct Sleep {
    deadline: Timestamp,
    timer: Option<u64>,
    shared: Arc<Mutex<Shared>>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let mut shared = this.shared.lock();
        if shared.now >= this.deadline {
            return Poll::Ready(());
        }
        let timer = *this.timer.get_or_insert_with(|| {
            shared.timers_started += 1;
            shared.timers_started
        });
        let waker = context.waker().clone();
        shared.timers.insert((this.deadline, timer), waker);
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(timer) = self.timer {
            let waker = self.shared.lock().timers.remove(&(self.deadline, timer));
            drop(waker);
        }
    }
}

impl Clock for TestRuntime {
    fn now(&self) -> Timestamp {
        self.shared.lock().now
    }

    fn unix_time(&self) -> Duration {
        Duration::from_nanos(self.now().0)
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        Sleep {
            deadline,
            timer: None,
            shared: self.shared.clone(),
        }
    }
}

impl Entropy for TestRuntime {
    fn stream(&self, label: &str) -> EntropyStream {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.seed.to_le_bytes());
        // FNV-1a is enough to keep the labels of a test apart.
        let hash = label.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        seed[8..16].copy_from_slice(&hash.to_le_bytes());
        EntropyStream::from_seed(seed)
    }
}

impl Network for TestRuntime {
    fn payload_len_max(&self) -> usize {
        1 << 16
    }

    fn bind(&self, port: Port, capacity: usize) -> Result<Inbox, BindError> {
        if capacity == 0 {
            return Err(BindError::NoCapacity);
        }
        let mut shared = self.shared.lock();
        if shared.ports.get(&port).is_some_and(InboxSender::is_open) {
            let node = NodeId(1);
            return Err(BindError::InUse { node, port });
        }
        let (sender, inbox) = Inbox::new(capacity);
        shared.ports.insert(port, sender);
        Ok(inbox)
    }

    fn send(&self, to: NodeId, port: Port, payload: Vec<u8>) -> Result<(), SendError> {
        if to != self.node() {
            return Err(SendError::Unreachable { peer: to });
        }
        let sender = self.shared.lock().ports.get(&port).cloned();
        if let Some(sender) = sender {
            let from = self.node();
            match sender.offer(Message { from, payload }) {
                // The `Network` contract allows undeliverable messages to be dropped.
                Offer::Taken | Offer::Full | Offer::Closed => {}
            }
        }
        Ok(())
    }
}

impl Storage for TestRuntime {
    async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
        let content = self.shared.lock().files.get(file).cloned();
        content.ok_or_else(|| StorageError::NotFound { file: file.clone() })
    }

    async fn append(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        let mut shared = self.shared.lock();
        let content = shared.files.entry(file.clone()).or_default();
        content.extend_from_slice(data);
        Ok(())
    }

    async fn replace(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        let mut shared = self.shared.lock();
        shared.files.insert(file.clone(), data.to_vec());
        Ok(())
    }

    async fn sync(&self, _file: &FileName) -> Result<(), StorageError> {
        Ok(())
    }

    async fn list(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        let shared = self.shared.lock();
        let named = |file: &&FileName| file.as_str().starts_with(prefix);
        Ok(shared.files.keys().filter(named).cloned().collect())
    }

    async fn remove(&self, file: &FileName) -> Result<(), StorageError> {
        self.shared.lock().files.remove(file);
        Ok(())
    }
}

impl Node {
    /// Returns the runtime of a node that runs on a [`TestRuntime`].
    pub(crate) fn test_runtime(&self) -> &TestRuntime {
        let runtime = self.runtime().downcast_ref();
        runtime.expect("the node runs on a test runtime")
    }
}
