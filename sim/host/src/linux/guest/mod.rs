//! The code that runs inside a host's process.
//!
//! The process is a new execution of the test's executable, so it has run no code of the test.
//! [`start`] diverts it before its first constructor, and [`trap`] forwards its system calls.

mod filter;
mod start;
mod trap;

pub(crate) use start::Entry;
