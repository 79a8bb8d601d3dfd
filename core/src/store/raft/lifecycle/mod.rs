//! The store process and its children.
//!
//! | file | contents |
//! |---|---|
//! | `process.rs` | starting openraft and the child processes, and supervising them |
//! | `open.rs` | opening the files |
//! | `maintenance.rs` | periodic work |
//! | `resignation.rs` | leaving the quorum, for a node that must not vote |
//! | `scrub.rs` | verifying and repairing the files in the background |

mod maintenance;
mod open;
pub(super) mod process;
mod resignation;
mod scrub;
