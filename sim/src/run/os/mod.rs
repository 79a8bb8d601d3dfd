//! Operating-system facilities for the processes that execute runs.

mod frame;
mod panic_message;
mod shared_file;
mod stopwatch;

pub(crate) use frame::{
    FRAME_MAX, FrameError, FrameReader, read_frame, wait_readable, write_frame,
};
pub(crate) use panic_message::{PanicMessage, record_panic_message};
pub(crate) use shared_file::shared_file;
pub use stopwatch::Stopwatch;
