//! Serving requests.
//!
//! | file | contents |
//! |---|---|
//! | `listener.rs` | the process that receives requests from other nodes |
//! | `dispatch.rs` | the handler of each request |

mod access;
mod dispatch;
pub(super) mod listener;
