//! Descriptions of a failed run, computed from its trace and report.
//!
//! | module | contents |
//! |---|---|
//! | `explain` | selection of the records that led to a failure |
//! | `report` | failure reports as text |
//! | `view` | HTML pages, diagrams and Perfetto files |

pub(crate) mod explain;
pub mod report;
pub mod view;
