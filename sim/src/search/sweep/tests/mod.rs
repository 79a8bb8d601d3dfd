//! Tests of workers, isolated runs and sweeps.

mod driver;
mod guided;
mod isolated;
mod pool;
mod scripted;
