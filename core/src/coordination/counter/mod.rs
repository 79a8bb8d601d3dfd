//! A linearizable counter.
//!
//! | file | contents |
//! |---|---|
//! | `handle.rs`, `error.rs` | [`Counter`] and its errors |
//! | `change.rs` | computation of the new value (pure) |
//! | `record.rs` | the stored format (pure) |
//! | `update.rs` | one update, retried until its outcome is known |

mod change;
mod error;
mod handle;
mod record;
mod update;

pub use error::CounterError;
pub use handle::Counter;
