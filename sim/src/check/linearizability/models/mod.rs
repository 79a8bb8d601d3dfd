//! The built-in models.

mod counter;
mod kv;
mod lock;
mod register;

pub use counter::{Counter, CounterAnswer, CounterCall};
pub use kv::{ExactKv, Kv, KvAnswer, KvCall, KvState};
pub use lock::{Lock, LockAnswer, LockCall, LockState};
pub use register::{Register, RegisterAnswer, RegisterCall};
