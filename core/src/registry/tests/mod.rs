//! Tests of the facade, on the local backends and on a fault-injecting one.

mod against_model;
mod await_tests;
mod change_tests;
mod config_tests;
mod driver_tests;
mod every_backend;
mod faulty_backend;
mod fixture;
mod lifetime_tests;
mod lock_tests;
mod model;
mod monitor_tests;
mod random_steps;
mod sending_tests;
mod supervised_tests;
mod switch_tests;
mod thread_tests;
mod watch_tests;
