//! Operating-system facilities for the processes that execute runs.

mod budget;
mod frame;
mod inputs;
mod moment_counts;
mod operations;
mod panic_message;
mod reachability;
mod shared_file;
mod stat;
mod stopwatch;
mod stuck_thread;
mod usage;

pub(crate) use budget::{Budget, Expiry, Sample, Standstill};
pub(crate) use frame::{
    FRAME_MAX, FrameError, FrameReader, read_frame, wait_readable, write_frame,
};
pub(crate) use inputs::log_inputs;
pub use inputs::{InputLog, InputState};
pub(crate) use moment_counts::MomentCount;
pub use moment_counts::MomentCounts;
pub(crate) use operations::publish_counts;
pub use operations::{OperationCounts, OperationLog, RunCounts, set_operation_counts};
pub(crate) use panic_message::{PanicMessage, record_panic_message};
pub use reachability::Reachability;
pub(crate) use reachability::{held_assertions, record_assertion};
pub(crate) use shared_file::SharedList;
pub(crate) use stat::Stat;
pub use stopwatch::Stopwatch;
pub(crate) use stuck_thread::{StoppableThread, is_stopping_thread};
pub(crate) use usage::Usage;
