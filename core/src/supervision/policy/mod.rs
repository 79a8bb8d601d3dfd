//! The settings of supervisors and children as plain data, and their validation.
//!
//! | file | contents |
//! |---|---|
//! | `settings.rs` | the settings of a child and of each kind of supervisor |
//! | `intensity.rs`, `backoff.rs` | restart limits and restart delays |
//! | `validation.rs` | the rules that settings must satisfy |

mod backoff;
mod intensity;
mod settings;
pub(super) mod validation;

pub use backoff::Backoff;
pub use intensity::RestartLimit;
pub(super) use intensity::Window;
pub(crate) use settings::RestartHints;
pub(super) use settings::{Acknowledgement, ChildPolicy};
pub use settings::{ChildKind, DynamicSupervisorFlags, SupervisorFlags};
pub use validation::SpecError;
