//! The environment of a case.

use std::time::Duration;

use steadfast::event::Event;
use steadfast::process::{ExitReason, Node, ProcessId};
use steadfast::runtime::{AnyRuntime, Clock as _, Timestamp, timeout};
use steadfast_sim::trace::Record;

use super::child_control::{ChildControl, Command, OnStart};
use super::journal::{Journal, JournalEntry, Mark};

/// Tolerance for the simulated time that polling takes.
pub(crate) const STEP: Duration = Duration::from_millis(1);

/// One node, its event journal and the control of its scripted children. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Bench {
    node: Node,
    journal: Journal,
    control: ChildControl,
    wait_limit: Duration,
}

impl Bench {
    /// Creates a bench on a fresh runtime that writes to `journal`. `wait_limit` is the
    /// timeout for awaiting an event, on the runtime's clock.
    pub(crate) fn new(runtime: AnyRuntime, journal: Journal, wait_limit: Duration) -> Self {
        Self {
            node: Node::new(runtime),
            journal,
            control: ChildControl::default(),
            wait_limit,
        }
    }

    /// The node under test.
    pub(crate) const fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the control of the scripted children.
    pub(crate) const fn control(&self) -> &ChildControl {
        &self.control
    }

    /// Sends a command to a scripted child.
    pub(crate) fn command(&self, name: &str, command: Command) {
        self.control.command(name, command);
    }

    /// Makes a scripted child panic with the message `boom`.
    pub(crate) fn crash(&self, name: &str) {
        self.command(name, Command::Panic("boom"));
    }

    /// Crashes a scripted child, and waits until all tasks are idle.
    pub(crate) async fn crash_and_settle(&self, name: &str) {
        self.crash(name);
        self.settle().await;
    }

    /// Makes a scripted child exit normally, and waits until all tasks are idle.
    pub(crate) async fn exit_and_settle(&self, name: &str) {
        self.command(name, Command::Exit(ExitReason::Normal));
        self.settle().await;
    }

    /// Scripts the next starts of a child.
    pub(crate) fn script_starts(&self, name: &str, starts: impl IntoIterator<Item = OnStart>) {
        self.control.script_starts(name, starts);
    }

    /// Returns the runtime's current time.
    pub(crate) fn now(&self) -> Timestamp {
        self.node.runtime().now()
    }

    /// Asserts that `expected` has passed since `start`, with a tolerance of [`STEP`].
    #[track_caller]
    pub(crate) fn assert_elapsed(&self, start: Timestamp, expected: Duration) {
        let elapsed = self.now().since(start);
        let expected = expected..expected + STEP;
        assert!(expected.contains(&elapsed), "{elapsed:?}");
    }

    /// Sleeps on the node's clock.
    pub(crate) async fn sleep(&self, time: Duration) {
        self.node.runtime().sleep(time).await;
    }

    /// Waits until all tasks are idle. This is exact because time does not advance on
    /// either runtime while a task is runnable; a simulated step costs less than 100 ns of
    /// the 10 ms.
    pub(crate) async fn settle(&self) {
        self.sleep(Duration::from_millis(10)).await;
    }

    /// Returns the current end of the journal.
    pub(crate) fn mark(&self) -> Mark {
        self.journal.mark()
    }

    /// Returns the number of task polls so far, as a measure of work.
    pub(crate) fn polls(&self) -> u64 {
        self.journal.tasks().polls()
    }

    /// Returns the number of events emitted so far.
    pub(crate) fn event_count(&self) -> u64 {
        self.journal.event_count()
    }

    /// Calls `find` with the events since `mark`.
    pub(crate) fn since<T>(&self, mark: Mark, find: impl FnOnce(&[JournalEntry]) -> T) -> T {
        self.journal.read(mark, find)
    }

    /// Returns the values that `pick` extracts from the events since `mark`, in order.
    pub(crate) fn events<T>(&self, mark: Mark, pick: impl Fn(&Event) -> Option<T>) -> Vec<T> {
        let pick = |entry: &JournalEntry| pick(&entry.event);
        self.since(mark, |entries| entries.iter().filter_map(pick).collect())
    }

    /// Calls `find` with the events before `mark`.
    pub(crate) fn before<T>(&self, mark: Mark, find: impl FnOnce(&[JournalEntry]) -> T) -> T {
        self.journal.read_before(mark, find)
    }

    /// Waits until `find` returns a value for all events.
    pub(crate) async fn until<T>(
        &self,
        description: &str,
        find: impl Fn(&[JournalEntry]) -> Option<T>,
    ) -> T {
        self.until_since(Mark::default(), description, find).await
    }

    /// Waits until `find` returns a value for the events since `mark`.
    pub(crate) async fn until_since<T>(
        &self,
        mark: Mark,
        description: &str,
        find: impl Fn(&[JournalEntry]) -> Option<T>,
    ) -> T {
        match self.wait_for(mark, find).await {
            Some(found) => found,
            None => panic!("waited for {description}\n{}", self.journal),
        }
    }

    /// Waits until `find` returns a value for the events since `mark`. Returns `None` on
    /// timeout.
    pub(crate) async fn wait_for<T>(
        &self,
        mark: Mark,
        find: impl Fn(&[JournalEntry]) -> Option<T>,
    ) -> Option<T> {
        let found = std::future::poll_fn(|context| self.journal.poll_for(mark, &find, context));
        timeout(self.node.runtime(), self.wait_limit, found)
            .await
            .ok()
    }

    /// Waits for a process to exit.
    pub(crate) async fn exit_of(&self, process: ProcessId) -> ExitReason {
        self.until(&format!("the exit of {process}"), |entries| {
            let mut exits = entries.iter().filter_map(JournalEntry::exited);
            let exit = exits.find(|(exited, _)| *exited == process);
            exit.map(|(_, reason)| reason.clone())
        })
        .await
    }

    /// Returns the exit time of a process, if it has exited.
    pub(crate) fn exit_time(&self, process: ProcessId) -> Option<Timestamp> {
        let is_exit = |entry: &&JournalEntry| entry.exited().is_some_and(|(id, _)| id == process);
        self.since(Mark::default(), |entries| {
            entries.iter().find(is_exit).map(|entry| entry.at)
        })
    }

    /// Stops the node gracefully and returns the full trace.
    pub(crate) async fn finish(&self) -> Vec<Record> {
        let stopping = self.mark();
        let is_graceful = steadfast::__private::stop_in_time(&self.node, self.wait_limit).await;
        let journal = &self.journal;
        assert!(is_graceful, "the node did not stop gracefully\n{journal}");
        assert_eq!(self.node.process_count(), 0, "\n{}", self.journal);
        self.journal.records(stopping)
    }
}
