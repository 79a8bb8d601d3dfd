//! A builder for a complete node: runtime, network, storage, registry, store, coordination
//! and a supervision tree. Only the configured components are started.
//!
//! ```
//! use std::time::Duration;
//! use steadfast::{Context, System};
//!
//! async fn tick(context: Context) {
//!     loop {
//!         println!("tick");
//!         context.sleep(Duration::from_millis(100)).await;
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), steadfast::SystemError> {
//!     let system = System::builder().worker("ticker", tick).start().await?;
//!     tokio::time::sleep(Duration::from_secs(1)).await;
//!     system.stop().await?;
//!     Ok(())
//! }
//! ```
//!
//! A service typically calls [`run`](SystemBuilder::run) instead of `start`. It returns
//! when the program receives a termination signal or the supervision tree exits.
//!
//! The components start in this order and stop in reverse: store, coordination, registry,
//! the application's supervision tree. They are accessible through [`System::status`],
//! [`System::node`], [`System::registry`], [`System::store`] and [`System::coordinator`].

mod actors;
#[cfg(feature = "raft")]
mod admission;
#[cfg(feature = "raft")]
pub(crate) mod backup_file;
mod builder;
mod components;
mod config;
mod credentials;
#[cfg(feature = "raft")]
mod departure;
mod error;
mod etcd;
mod handle;
#[cfg(feature = "raft")]
mod identity;
mod lifecycle;
#[cfg(all(feature = "tokio", feature = "raft"))]
mod offline;
#[cfg(feature = "tokio")]
mod production;
mod registry;
mod status;
mod store_checks;
#[cfg(all(test, feature = "tokio"))]
mod tests;
mod tls;

pub use builder::SystemBuilder;
pub use config::{StartMode, StoreSettings, SystemConfig};
pub use credentials::{EtcdTlsFiles, SecretSource};
pub use error::SystemError;
pub use handle::System;
pub use tls::TlsSettings;
