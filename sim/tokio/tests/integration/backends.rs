//! Runs behaviours on tokio and in the simulator.

use std::fmt::Debug;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Builder;

use crate::hosts::node;

/// The timeout of a behaviour, in simulated time.
const LIMIT: Duration = Duration::from_secs(120);

/// The clock of a behaviour on tokio.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Clock {
    /// Advances automatically when the runtime is idle.
    Paused,
    /// The machine's clock, which real sockets require.
    Real,
}

/// Whether a behaviour has ended.
#[derive(Default)]
struct Ended(AtomicBool);

/// Runs a behaviour on both backends.
pub(crate) fn compare<F>(name: &'static str, clock: Clock, behaviour: fn() -> F)
where
    F: Future<Output: Debug> + 'static,
{
    let expected = crate::expected::observation(name);
    let outside = on_tokio(clock, behaviour);
    assert_eq!(outside, expected, "left: outside of a simulation");
    let simulated = move || async move {
        let seen = format!("{:?}", behaviour().await);
        assert_eq!(seen, expected, "left: simulated");
        node()
            .shared_state::<Ended>()
            .0
            .store(true, Ordering::Relaxed);
    };
    steadfast_sim::test(name)
        .no_faults()
        .seeds(0..5)
        .jobs(1)
        .shrink(Duration::ZERO)
        .duration(LIMIT)
        // These behaviours include panics.
        .allow_site("panic at tasks.rs")
        .allow_site("panic at join_sets.rs")
        .host("program", simulated)
        .client("observer", || async {
            let ended = node().shared_state::<Ended>();
            while !ended.0.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
        .run_programs();
}

fn on_tokio<F: Future<Output: Debug>>(clock: Clock, behaviour: fn() -> F) -> String {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .start_paused(clock == Clock::Paused)
        .build()
        .expect("a runtime can be built");
    format!("{:?}", runtime.block_on(behaviour()))
}
