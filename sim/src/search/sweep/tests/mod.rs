//! Tests of workers, isolated runs and sweeps.

mod guided;
mod isolated;
mod pool;
mod scripted;
mod driver;
