//! Tests of the facade, on the local backends and on a fault-injecting one.

mod config;
mod driver;
mod faulty_backend;
pub(super) mod fixture;
mod lifetime;
mod lock;
pub(super) mod mock_host;
mod monitor;
mod sending;
mod switch;
mod threads;
mod watch;
mod writes;
