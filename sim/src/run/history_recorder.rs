//! Recording histories during a run.

use std::sync::Arc;

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::runtime::{Shared, SimRuntime};
use super::world::World;
use crate::history::{Entry, Kind, Value};
use crate::record::history::HistoryEvent;

/// Records a history in the trace as notes of the form `history NAME {…}`, where the braces
/// are a line in the [native JSON format](crate::history). Written to a file, those lines form a
/// history that `steadfast check` can read. Cheap to clone.
///
/// ```no_run
/// # async fn in_a_workload(world: steadfast_sim::World) {
/// use steadfast_sim::history::HistoryRecorder;
///
/// let recorder = HistoryRecorder::of_world(&world, "registers");
/// let call = recorder.invoke("client-1", "write", Some("x"), 3_i64);
/// // … call the system under test …
/// call.ok(());
/// # }
/// ```
#[derive(Clone)]
pub struct HistoryRecorder {
    shared: Arc<Shared>,
    /// The recording node, used to check that its incarnation is alive.
    node: Option<SimRuntime>,
    name: Label,
}

impl HistoryRecorder {
    /// Creates a recorder for code outside the nodes. The name must not contain spaces.
    pub fn of_world(world: &World, name: impl Into<Label>) -> Self {
        Self {
            shared: world.shared(),
            node: None,
            name: name.into(),
        }
    }

    /// Creates a recorder for code on a node. It stops recording when that incarnation
    /// dies, so pending operations stay unknown. The name must not contain spaces.
    pub fn of_node(runtime: &SimRuntime, name: impl Into<Label>) -> Self {
        Self {
            shared: Arc::clone(&runtime.0.shared),
            node: Some(runtime.clone()),
            name: name.into(),
        }
    }

    /// Records an invocation. A process has one pending operation at a time: if it invokes
    /// another first, the outcome of the earlier one stays unknown.
    pub fn invoke(
        &self,
        process: impl Into<Label>,
        op: &str,
        key: Option<&str>,
        value: impl Into<Value>,
    ) -> RecordedCall {
        let process = process.into();
        let entry = Entry {
            process: process.clone(),
            kind: Kind::Invoke,
            op: Some(op.into()),
            key: key.map(Label::from),
            value: value.into(),
            time: None,
            by_jepsen: false,
            key_in_value: None,
        };
        self.write(entry, None);
        RecordedCall {
            recorder: self.clone(),
            process,
        }
    }

    fn write(&self, entry: Entry, error: Option<&str>) {
        let dead = self.node.as_ref().is_some_and(|node| !node.0.is_alive());
        if dead {
            return;
        }
        let node: Option<NodeId> = self.node.as_ref().map(|node| node.0.node);
        let event = HistoryEvent {
            history: self.name.clone(),
            entry,
            error: error.map(Label::from),
        };
        self.shared.record_fact(node, event);
    }
}

/// A pending operation. If it is dropped, its outcome is unknown: it may take effect at any
/// later time, or never.
#[must_use = "record the operation's outcome; if dropped, the outcome is unknown"]
pub struct RecordedCall {
    recorder: HistoryRecorder,
    process: Label,
}

impl RecordedCall {
    /// Records that the operation succeeded with this result.
    pub fn ok(self, result: impl Into<Value>) {
        self.end(Kind::Ok, result.into(), None);
    }

    /// Records that the operation definitely did not and will not take effect. If that is
    /// uncertain, use [unknown](Self::unknown).
    pub fn failed(self) {
        self.end(Kind::Fail, Value::Null, None);
    }

    /// Like `failed`, with an error message.
    pub(crate) fn failed_with(self, error: &str) {
        self.end(Kind::Fail, Value::Null, Some(error));
    }

    /// Records that the outcome is unknown, for example after a timeout or a broken
    /// connection.
    pub fn unknown(self) {
        self.end(Kind::Info, Value::Null, None);
    }

    /// Like `unknown`, with an error message.
    pub(crate) fn unknown_with(self, error: &str) {
        self.end(Kind::Info, Value::Null, Some(error));
    }

    fn end(self, kind: Kind, value: Value, error: Option<&str>) {
        let entry = Entry {
            process: self.process,
            kind,
            op: None,
            key: None,
            value,
            time: None,
            by_jepsen: false,
            key_in_value: None,
        };
        self.recorder.write(entry, error);
    }
}
