//! Fails the run of a test at any panic, even one that a supervisor or the program handles.

use super::event_queue::QueuedEvent;
use super::node::SimRuntime;
use super::ownership::{Policy, Site, current_task};
use crate::record::Outcome;
use crate::run::panic::Caught;

/// The time, in nanoseconds, for which a run continues after a panic. If the panic ends a client or
/// a program meanwhile, that failure says more. Otherwise, the trace shows who has handled it.
const UNWINDING_TIME: u64 = 1_000_000;

/// The start of a pattern that exempts panics. Other patterns do not, or else the exemption of a
/// task's error would hide a false assertion in that task or file.
const PANIC_AT: &str = "panic at ";

/// Returns the site of a panic at `place`, which is `file:line:column`.
fn site_of(place: &str) -> Site {
    let line = place.rsplit_once(':').map_or(place, |(line, _column)| line);
    Site::at(line.into(), "".into())
}

/// Returns `true` if a test allows the panics at `place`.
pub(crate) fn allows_panic(policy: &Policy, place: Option<&str>) -> bool {
    place.is_some_and(|place| allows_panics_of(policy, &site_of(place)))
}

fn allows_panics_of(policy: &Policy, site: &Site) -> bool {
    let allowed = policy.allowed.iter();
    let mut patterns = allowed.filter_map(|pattern| pattern.strip_prefix(PANIC_AT));
    patterns.any(|pattern| site.matches(pattern))
}

/// Judges a panic that is starting on the thread of a run.
pub(crate) fn on_panic(caught: &Caught) {
    // After a crash, only the simulator runs the destructors of a program.
    let is_real = |runtime: &SimRuntime| runtime.0.is_alive() || runtime.0.has_returned();
    let Some(runtime) = SimRuntime::current().filter(is_real) else {
        return;
    };
    let shared = &runtime.0.shared;
    // Only the simulator and its checkers run under the lock. They handle their own panics.
    let (Some(policy), Some(mut state)) = (&shared.policy, shared.try_lock()) else {
        return;
    };
    let place = caught.place.as_deref();
    let task = state.journal.ownership.tasks.get(current_task());
    let spawn_site = task.and_then(|task| task.site.as_ref());
    state.panics.is_latest_allowed = allows_panic(policy, place)
        || spawn_site.is_some_and(|site| allows_panics_of(policy, site));
    if !state.panics.denies_latest() || state.panics.denied.is_some() {
        return;
    }
    let mut text = format!(
        "{}\non {}",
        caught.reason(),
        state.program_name(runtime.0.node)
    );
    if let Some(place) = place {
        let pattern = format!("{PANIC_AT}{}", site_of(place).pattern());
        text += &format!("; {}", policy.syntax.allow_site(&pattern));
    }
    let place = caught.place.clone();
    state.panics.denied = Some(Outcome::Panicked { text, place });
    let now = shared.now();
    state
        .event_queue
        .push(now, now + UNWINDING_TIME, QueuedEvent::Panic);
}
