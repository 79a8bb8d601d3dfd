//! The process tree of a node, which is the only part of the library that every run contains.

#[cfg(not(feature = "library"))]
pub(crate) use empty::{Processes, stop_in_time};
#[cfg(feature = "library")]
pub(crate) use steadfast::__private::stop_in_time;

use crate::run::runtime::SimRuntime;

/// The processes of one incarnation.
#[cfg(feature = "library")]
pub(crate) type Processes = steadfast::process::Node;

/// Access to the simulator from a node or process of the library, which knows its runtime only as an
/// `AnyRuntime`.
pub trait Simulated {
    /// Returns the simulator's runtime of the node.
    ///
    /// # Panics
    ///
    /// Panics if the node runs on another runtime.
    fn simulator(&self) -> &SimRuntime;
}

#[cfg(feature = "library")]
impl Simulated for Processes {
    #[track_caller]
    fn simulator(&self) -> &SimRuntime {
        let runtime = self.runtime().downcast_ref();
        runtime.expect("`simulator` needs a node that runs in the simulator")
    }
}

#[cfg(feature = "library")]
impl Simulated for steadfast::process::Context {
    #[track_caller]
    fn simulator(&self) -> &SimRuntime {
        self.node().simulator()
    }
}

/// Only the library starts processes, so without it every tree is empty.
#[cfg(not(feature = "library"))]
mod empty {
    use std::future::ready;
    use std::time::Duration;

    use steadfast_base::types::ProcessId;

    use super::{SimRuntime, Simulated};

    /// The processes of one incarnation. Other crates cannot name this type, and use it only as a
    /// [`Simulated`], so their code still compiles if another crate enables the feature `library`.
    #[derive(Clone)]
    pub struct Processes(SimRuntime);

    impl Processes {
        pub(crate) const fn new(runtime: SimRuntime) -> Self {
            Self(runtime)
        }

        pub(crate) const fn process_count(&self) -> usize {
            0
        }

        pub(crate) const fn is_alive(&self, _process: ProcessId) -> bool {
            false
        }
    }

    impl Simulated for Processes {
        fn simulator(&self) -> &SimRuntime {
            &self.0
        }
    }

    pub(crate) fn stop_in_time(_: &Processes, _limit: Duration) -> impl Future<Output = bool> {
        ready(true)
    }
}
