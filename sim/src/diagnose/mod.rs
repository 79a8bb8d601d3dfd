//! Descriptions of a failed run, computed from its trace and report.
//!
//! | module | contents |
//! |---|---|
//! | `explain` | selection of the records that led to a failure |
//! | `report` | failure reports as text |

pub(crate) mod explain;
pub mod report;
