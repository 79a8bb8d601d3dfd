//! Descriptions of a failed run, computed from its trace and report.
//!
//! | module | contents |
//! |---|---|
//! | `explain` | selection of the records that led to a failure |
//! | `report` | failure reports as text |
//! | `timeline` | the records together with the programs' own events, and the relevant ones among both |
//! | `view` | HTML pages, diagrams and Perfetto files |

pub(crate) mod explain;
pub mod report;
pub(crate) mod timeline;
pub mod view;
