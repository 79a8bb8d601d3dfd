//! Hooks that run before a process exit becomes visible.

use crate::types::ProcessId;

/// A hook that is called for every process exit on a node.
pub(crate) trait ExitHook: Send + Sync {
    /// Called after the process and its descendants have exited, and before any link,
    /// monitor or supervisor is notified. Called once per process, with no lock held. Must
    /// not block or panic.
    fn process_exited(&self, process: ProcessId);
}
