//! The process tree of a node, which is the only part of the library that every run contains.

#[cfg(not(feature = "library"))]
pub(crate) use empty::{Processes, stop_in_time};
#[cfg(feature = "library")]
pub(crate) use steadfast::__private::stop_in_time;

/// The processes of one incarnation.
#[cfg(feature = "library")]
pub(crate) type Processes = steadfast::process::Node<super::SimRuntime>;

/// Only the library starts processes, so without it every tree is empty.
#[cfg(not(feature = "library"))]
mod empty {
    use std::future::ready;
    use std::time::Duration;

    use steadfast_base::types::ProcessId;

    use crate::run::runtime::SimRuntime;

    /// The processes of one incarnation. Other crates cannot name this type, and its public method is
    /// one of `Node`, so their code still compiles if another crate enables the feature `library`.
    #[derive(Clone)]
    pub struct Processes(SimRuntime);

    impl Processes {
        pub(crate) const fn new(runtime: SimRuntime) -> Self {
            Self(runtime)
        }

        /// Returns the node's runtime.
        #[must_use]
        pub const fn runtime(&self) -> &SimRuntime {
            &self.0
        }

        pub(crate) const fn process_count(&self) -> usize {
            0
        }

        pub(crate) const fn is_alive(&self, _process: ProcessId) -> bool {
            false
        }
    }

    pub(crate) fn stop_in_time(_: &Processes, _limit: Duration) -> impl Future<Output = bool> {
        ready(true)
    }
}
