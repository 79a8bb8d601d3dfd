//! Kinds of events and tasks that a trace identifies by their text.
//!
//! [`TraceEvent`](super::TraceEvent) is a stored format and determines the digest of a run, so it
//! cannot gain variants or fields for them. Only this module encodes and decodes the text.

use steadfast_base::label::Label;

const UNDONE_PREFIX: &str = "the crash undid ";

const TOKIO_TASK: &str = "tokio task";

/// Returns the text of the note that reports a directory change that a crash has undone.
pub(crate) fn undone_change_note(change: &str) -> String {
    format!("{UNDONE_PREFIX}{change}")
}

/// Returns `true` if a note has the form of an [`undone_change_note`].
pub(crate) fn is_undone_change_note(text: &str) -> bool {
    text.starts_with(UNDONE_PREFIX)
}

/// Returns the name under which every tokio task is recorded.
pub(crate) fn tokio_task_name() -> Label {
    Label::from(TOKIO_TASK)
}

/// Returns `true` if the task with this name is a tokio task.
pub(crate) fn is_tokio_task(name: &str) -> bool {
    name == TOKIO_TASK
}

/// The supervisor of the user's workers in a `System`.
pub(crate) const APPLICATION: &str = "app";

/// The parent of cluster actors and singletons.
pub(crate) const CLUSTER_CHILDREN: &str = "system/cluster/children/";

/// The processes under which a `System` runs the user's code.
const USER_PARENTS: [&str; 4] = [
    "app/",
    "system/actors/",
    CLUSTER_CHILDREN,
    "system/cluster/messaging/",
];

/// Returns the user's part of a process's path, or `None` if the process is the library's.
pub(crate) fn user_path(path: &str) -> Option<&str> {
    let name = USER_PARENTS
        .iter()
        .find_map(|parent| path.strip_prefix(parent));
    name.or_else(|| (path.split('/').next() != Some("system")).then_some(path))
}

/// Returns whether the process at `path` belongs to a `System` and runs none of the user's code.
pub(crate) fn is_library_process(path: &str) -> bool {
    user_path(path).is_none()
}
