//! Traces: one record per event of a run, in a canonical order.

mod clock;
mod difference;
mod digest;
mod encoding;
pub mod file;
mod filter;
mod recorder;
pub mod render;
mod shiviz;
mod stable;
pub(crate) mod subject;

pub use clock::{Clocks, clocks};
pub use difference::{Difference, first_difference};
pub use digest::{Digest, DigestError};
pub use filter::{Filter, FilterError};
pub use recorder::{Capture, Recorder, digest_of, first_differing_prefix};
pub use shiviz::{SHIVIZ_EXPRESSION, shiviz, shiviz_of};
pub use stable::StableTrace;

pub use crate::plan::event::{DiskEvent, DropCause, EventKind, FaultEvent, MessageId, NetEvent, NodeEvent, Phase, Record, RunEvent, TaskEvent, TaskId, TraceEvent, VectorClock};
