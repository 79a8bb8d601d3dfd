//! Tests of workers, isolated runs and sweeps.

mod coverage;
mod driver;
mod isolated;
mod pool;
mod scripted;

use std::ops::ControlFlow;
use std::time::Duration;

use crate::run::Watchdog;

const WATCHDOG: Watchdog = Watchdog::new(Duration::from_secs(60));

/// Returns all the results that `run` passes to its callback.
fn collect<T>(run: impl FnOnce(&mut dyn FnMut(T) -> ControlFlow<()>)) -> Vec<T> {
    let mut results = Vec::new();
    run(&mut |result| {
        results.push(result);
        ControlFlow::Continue(())
    });
    results
}
