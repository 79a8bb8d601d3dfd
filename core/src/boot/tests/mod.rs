//! Tests of planning and of the service table, and of whole boots under many schedules.

mod fixture;
mod health;
mod plan;
mod restarting;
mod service_table;
mod starting;
