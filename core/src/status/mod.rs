//! The status of a node for operators, as data and optionally over HTTP.
//!
//! [`System::status`](crate::System::status) returns a [`Status`].
//! [`SystemBuilder::http`](crate::SystemBuilder::http) serves it to browsers, health probes
//! and Prometheus, and requires the `http` feature.
//!
//! | file | contents |
//! |---|---|
//! | `report.rs` | the status types |
//! | `sources.rs` | the components that the status is read from |
//! | `collect.rs`, `store.rs`, `tree.rs`, `queues.rs` | collecting the status |
//! | `cluster.rs` | cluster children and messaging |
//! | `certificate.rs` | the TLS certificate |
//! | `probes.rs` | readiness and liveness probes |
//! | `http/` | the server, the metrics and the page |

mod certificate;
mod cluster;
mod collect;
#[cfg(feature = "http")]
pub(crate) mod http;
mod probes;
mod queues;
mod report;
mod sources;
mod store;
#[cfg(test)]
mod tests;
mod tree;

pub use certificate::CertificateStatus;
pub(crate) use certificate::certificate_monitor;
pub use cluster::{
    ChildTypeStatus, ClusterChildStatus, LinkStatus, MessagingStatus, ReminderStatus,
};
#[cfg(all(unix, feature = "control"))]
pub(crate) use queues::Queues;
pub use report::{
    ElectionStatus, IncidentStatus, LockStatus, MemberState, MemberStatus, NameStatus,
    NetworkStatus, ProbeResult, QueuePlace, ScopeStatus, SessionStatus, Status, StoreStatus,
    TreeStatus,
};
pub(crate) use sources::{Link, NodeSettings, Sources};
