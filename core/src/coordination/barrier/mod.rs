//! Distributed barriers.
//!
//! | file | contents |
//! |---|---|
//! | `single.rs` | [`Barrier`], which one session holds while others wait |
//! | `double.rs` | [`DoubleBarrier`], which participants enter and leave together |
//! | `protocol.rs` | the store requests of a double barrier |
//! | `keys.rs`, `state.rs` | its stored format and decision logic (pure) |
//! | `error.rs` | [`BarrierError`] |

mod double;
mod error;
mod keys;
mod protocol;
mod single;
mod state;

pub use double::{DoubleBarrier, DoubleBarrierGuard};
pub use error::BarrierError;
pub use single::{Barrier, BarrierGuard};
