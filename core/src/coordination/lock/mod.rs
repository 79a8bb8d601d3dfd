//! Distributed locks. Each kind is a request for permits in a queue.
//!
//! | file | contents |
//! |---|---|
//! | `mutex.rs`, `read_write_lock.rs`, `semaphore.rs`, `multi_lock.rs` | the kinds of locks |
//! | `acquire.rs` | acquisition and revocation requests for all kinds |
//! | `guard.rs`, `error.rs` | [`LockGuard`] and [`LockError`] |

mod acquire;
mod error;
mod guard;
mod multi_lock;
mod mutex;
mod read_write_lock;
mod semaphore;

pub use error::LockError;
pub use guard::LockGuard;
pub use multi_lock::MultiLock;
pub use mutex::Mutex;
pub use read_write_lock::{ReadWriteLock, WriteGuard};
pub use semaphore::Semaphore;
