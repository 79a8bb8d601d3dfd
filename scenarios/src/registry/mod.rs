//! Shared code for the registry scenarios: registry setup, clients (called players) that
//! execute a plan's commands, and readers and watchers that record their results.

mod actions;
mod backend_switch;
mod command;
mod convergence;
mod fixture;
mod player;
mod process_tree;
mod query;
mod rare_actions;
mod reader;
mod replicated;
mod scenario;
mod setup;
mod unhealthy_backend;
mod watcher;

pub(crate) use backend_switch::{monitored, sometimes_over_a_store, sometimes_shared};
pub(crate) use command::VALUES;
pub(crate) use process_tree::ProcessTree;
pub(crate) use replicated::{replicated, replicated_behind, replicated_with};
pub(crate) use scenario::RegistryScenario;
pub(crate) use setup::{GROUPS, Make, NAMES, Open, Opened, Setup, local};
