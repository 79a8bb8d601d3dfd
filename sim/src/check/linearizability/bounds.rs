//! Resource limits for a check.

/// Resource limits for a check, applied to each key separately.
///
/// The memory limit covers configurations and states, which can grow without bound. In
/// addition, a check needs the history and about 200 bytes per operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Maximum size of the stored configurations and states, in bytes.
    pub memory_bytes: usize,
    /// Maximum number of steps. A step is one attempt to linearize an operation, or work of
    /// similar cost.
    pub steps: u64,
}

impl Default for Bounds {
    /// Returns 256 MiB and 10 million steps, which take about a second.
    fn default() -> Self {
        Self {
            memory_bytes: 256 << 20,
            steps: 10_000_000,
        }
    }
}

/// A resource limit that a search hit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// The memory limit.
    Memory {
        /// The limit, in bytes.
        bytes: usize,
    },
    /// The step limit.
    Steps {
        /// The limit, in steps.
        steps: u64,
    },
}
