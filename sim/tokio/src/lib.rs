//! A replacement for tokio for programs that also run in the Steadfast simulator.
//!
//! `cargo steadfast test` substitutes it for tokio in a project and all its dependencies. A project can
//! also rename only its own dependency:
//!
//! ```toml
//! tokio = { package = "steadfast-tokio", path = "../steadfast/sim/tokio", features = ["full"] }
//! ```
//!
//! The path assumes a checkout in a directory `steadfast` beside your project.
//!
//! # Start here
//!
//! Keep using `tokio::spawn`, `tokio::net`, `tokio::time` and `tokio::fs`. In a test, pass the
//! program's async main function to `Test::host` of `steadfast-sim`, whose front page has an
//! example. The test fails if a task is orphaned or its error is lost.
//!
//! If the program uses threads or `std::fs`, run it with `steadfast-host`.
//!
//! With a renamed dependency, other crates keep the real tokio, which has no runtime on a simulated
//! node. A library that opens sockets, spawns tasks or sets timers needs `cargo steadfast test`.
//!
//! # Feature flags
//!
//! The features are those of tokio.
//!
//! # The compiler flag
//!
//! Without `--cfg madsim`, this crate re-exports tokio. With it, each call is dispatched at
//! run time: to the simulator on a simulated node, and to tokio elsewhere. One test binary
//! can use both.
//!
//! Do not deploy a build with `--cfg madsim`. It links the simulator, which replaces libc's
//! clock, random number and thread functions for the whole process.

#[cfg(not(madsim))]
pub use tokio::*;

#[cfg(madsim)]
mod budget;
#[cfg(madsim)]
mod channel;
#[cfg(madsim)]
mod existing;
#[cfg(madsim)]
pub mod fs;
#[cfg(madsim)]
pub mod io;
#[cfg(madsim)]
mod macros;
#[cfg(madsim)]
pub mod net;
#[cfg(madsim)]
mod node;
#[cfg(madsim)]
pub mod process;
#[cfg(madsim)]
pub mod runtime;
#[cfg(madsim)]
pub mod signal;
#[cfg(madsim)]
pub mod task;
#[cfg(madsim)]
pub mod time;
#[cfg(all(madsim, unix))]
mod unsafe_api;

#[cfg(madsim)]
pub use task::spawn;
#[cfg(madsim)]
pub use tokio::{main, pin, stream, sync, task_local, test};

/// The items that this crate's macros expand to.
#[cfg(madsim)]
#[doc(hidden)]
pub mod __private {
    pub use steadfast_sim::__private::note_test_on_tokio;
    pub use tokio::{join, select, test as test_on_tokio, try_join};

    pub use crate::existing::{AnyTestOutput, TestOptions, TestOutput, run_test};
    pub use crate::task::branch::{Join, JoinBranch, SelectBranch, Selected};

    /// The items that replace tokio's only under `cargo steadfast`, where no crate has the originals.
    pub mod whole_project {
        pub use steadfast_tokio_macros::test;

        pub use crate::channel::sync;
    }
}

/// A proof of `Send` must not descend through the simulator, which slows down the user's build.
///
/// ```no_run
/// #![recursion_limit = "40"]
/// use steadfast_tokio::{fs::File, net::TcpStream, task::JoinHandle, time::Sleep};
///
/// fn is_send<T: Send>() {}
/// is_send::<(File, TcpStream, JoinHandle<()>, Sleep)>();
/// ```
#[cfg(all(doctest, madsim))]
struct ShallowSend;
