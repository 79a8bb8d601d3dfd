//! Supervisors: starting, restarting, stopping, inspecting and reconfiguring children.

mod backoff;
mod dynamic;
mod exit_signals;
mod hooks;
mod intensity;
mod introspection;
mod nesting;
mod restarts;
mod scale;
mod shutdown;
mod significance;
mod specs;
mod starts;
mod strategies;
mod termination;
mod upgrades;
