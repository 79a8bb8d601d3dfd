//! Coverage of runs: which faults hit which protocol phases, which events occurred, and
//! which features the traces have.

mod features;
mod node_phases;
mod protocol_phase;
mod run_coverage;
mod run_covered;
#[cfg(test)]
mod tests;
mod total;

pub use protocol_phase::ProtocolPhase;
pub use run_coverage::RunCoverage;
pub use run_covered::run_covered;
pub use total::{Cell, Coverage};
