//! Registry cases, run on every applicable backend, on tokio and in simulation.
//!
//! A case is written once, against the facade.

mod backends;
mod fixture;
mod groups;
mod messages;
mod ownership;
mod queries;
mod scopes;
mod updates;
mod watching;

use backends::registry_cases;
