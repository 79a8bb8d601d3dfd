//! Operating-system facilities for the processes that execute runs.

mod frame;
mod panic_message;
mod stopwatch;

pub use stopwatch::Stopwatch;
