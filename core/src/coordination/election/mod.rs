//! Leader election: candidates queue, and the first is the leader.
//!
//! | file | contents |
//! |---|---|
//! | `candidate.rs`, `error.rs` | [`Election`]: campaigning and querying the leader |
//! | `resume.rs` | moving a saved leadership to another session |
//! | `leadership.rs` | [`Leadership`], the guard of a leader |
//! | `leader.rs` | the leader as seen by observers |
//! | `view.rs` | an observer's view of the candidates (pure) |
//! | `observer.rs` | [`Observer`]: a stream of leader changes |

mod candidate;
mod error;
mod leader;
mod leadership;
mod observer;
mod resume;
mod view;

pub use candidate::Election;
pub use error::ElectionError;
pub use leader::{Leader, LeaderChange, LeaderRecord};
pub use leadership::Leadership;
pub use observer::Observer;
