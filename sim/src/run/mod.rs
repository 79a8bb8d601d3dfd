//! Execution of one plan.
//!
//! Each module uses only those above it in this table.
//!
//! | module | contents |
//! |---|---|
//! | `os` | framed pipes, the real clock, a run's time budget, and what the process of a run reports besides its result |
//! | `panic` | conversion of panics into outcomes |
//! | `call_site` | the frames of a backtrace that locate a call |
//! | `injector` | the state of each fault episode, without side effects |
//! | `disk` | the state of disks, without side effects |
//! | `runtime` | simulated nodes with their tasks and clocks, the network, and the interfaces to disks |
//! | `calls` | the assertion that a call of a test's body succeeds |
//! | `world`, `scenario`, `history_recorder` | the API that workloads are written against |
//! | `isolation` | running a closure in its own process; detection of real I/O |
//! | `phases`, `host_support` | the entry points of `steadfast-host` |
//! | `driver` | [`run_plan`], and the phases of a run |
//! | `watchdog` | a run in its own process, with a timeout |
//! | `etcd` | a simulated etcd cluster |

mod call_site;
pub(crate) mod calls;
mod disk;
mod driver;
#[cfg(feature = "library")]
pub mod etcd;
mod history_recorder;
pub mod host_support;
mod incident;
mod injector;
mod invariants;
pub mod isolation;
pub(crate) mod os;
pub(crate) mod panic;
mod phases;
pub(crate) mod runtime;
mod scenario;
#[cfg(test)]
mod script;
mod watchdog;
mod world;

pub(crate) use driver::run_plan_reseeded;
pub use driver::{UnknownAction, check_actions, run_plan};
pub use history_recorder::{HistoryRecorder, RecordedCall};
pub use incident::Incident;
pub use invariants::RUN_NAMES;
pub use os::Reachability;
pub(crate) use os::{FrameError, FrameReader, SharedList, read_frame, wait_readable, write_frame};
pub(crate) use panic::{Quiet, catch};
pub(crate) use scenario::error_chain;
pub use scenario::{BoxFuture, Scenario, ScenarioBuilder, TestError};
#[cfg(test)]
pub(crate) use script::script;
pub use watchdog::{Keep, Source, Watchdog, run_isolated};
pub(crate) use watchdog::{run_annotated, run_reaching, run_reseeded, run_watched};
pub use world::World;
