//! Shrinking: reproduces a failure with as few faults and operations as possible.
//!
//! Pure functions generate the candidates, and [`shrink()`] runs each in its own process.

mod deletion;
mod driver;
mod fewer_nodes;
mod limits;
mod minimize;
mod runner;
mod same_failure;
mod search;
mod shrunk;
mod simpler;
mod test_source;
#[cfg(test)]
mod tests;
mod variants;

pub use driver::shrink;
pub use limits::ShrinkLimits;
pub use shrunk::{PlanSize, Shrunk};
pub use test_source::test_source;
