//! Sessions: store leases that the coordinator renews. Every lock, leadership and barrier
//! is held under one.
//!
//! | file | contents |
//! |---|---|
//! | `options.rs` | time to live and delay |
//! | `handle.rs` | [`Session`], the public handle |
//! | `state.rs` | the shared state: termination, holds, fencing of delayed requests |
//! | `hold.rs` | a lock, leadership or barrier held under a session |
//! | `claims.rs` | the names that a session holds or waits for |
//! | `driver.rs` | the process that renews and ends a session |
//! | `revoked.rs` | detection of sessions revoked in the store |

mod claims;
mod driver;
mod handle;
mod hold;
mod options;
mod revoked;
mod state;

pub(super) use claims::{Claim, Claimed};
pub(super) use driver::{Outcome, run};
pub use handle::Session;
pub(super) use hold::{Hold, HoldEnd};
pub use options::SessionOptions;
pub(super) use revoked::{Sessions, watch_sessions};
pub(super) use state::SessionState;
