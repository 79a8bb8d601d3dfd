//! A linearizable counter.
//!
//! | file | contents |
//! |---|---|
//! | `handle.rs` | [`Counter`], the public handle |
//! | `change.rs` | computation of the new value (pure) |
//! | `record.rs` | the stored format (pure) |
//! | `changing.rs` | one update, retried until its outcome is known |

mod change;
mod changing;
mod handle;
mod record;

pub use handle::Counter;
