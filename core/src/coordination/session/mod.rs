//! Sessions: store leases that the coordinator renews. Every lock, leadership and barrier
//! is held under one.
//!
//! | file | contents |
//! |---|---|
//! | `handle.rs`, `options.rs`, `error.rs` | [`Session`], its options and its errors |
//! | `driver.rs` | the process that opens, renews and closes a session |
//! | `state.rs` | the state of one session: termination, holds, fencing of delayed requests |
//! | `hold.rs` | a lock, leadership or barrier held under a session |
//! | `holders.rs`, `expulsion.rs` | the processes that hold one, and their exit when it is lost |
//! | `claims.rs` | the names that a session holds or waits for |
//! | `coordinator_state.rs` | the state shared by the sessions of a coordinator, and its background process |
//! | `held_entries.rs` | the queue entries that those sessions hold |
//! | `withdrawal.rs` | background removal of their entries |

mod claims;
mod coordinator_state;
mod driver;
mod error;
mod expulsion;
mod handle;
mod held_entries;
mod hold;
mod holders;
mod options;
mod state;
mod withdrawal;

pub(super) use claims::{AlreadyClaimed, Claim};
pub(super) use coordinator_state::{CoordinatorState, SessionRef, Sessions, run_withdrawals};
pub(super) use driver::{OpenResult, run_session};
pub use error::{CloseError, SessionError};
#[cfg(all(unix, feature = "control"))]
pub(crate) use expulsion::GRACE_MAX;
pub use handle::Session;
pub(super) use held_entries::HeldEntries;
pub(super) use hold::{Hold, HoldEnd};
pub(super) use holders::Usage;
pub use options::SessionOptions;
pub(super) use state::SessionState;
pub(super) use withdrawal::{Slot, WithdrawOnDrop, Withdrawal, Withdrawals};
