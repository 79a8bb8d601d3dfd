//! Fails the run of a test at any panic, even one that a supervisor or the program handles.

use super::event_queue::QueuedEvent;
use super::node::SimRuntime;
use super::ownership::{Policy, Site, current_task};
use crate::record::Outcome;
use crate::run::panic::Caught;

/// The time, in nanoseconds, for which a run continues after a panic. If the panic ends a client or
/// a program meanwhile, that failure says more. Otherwise, the trace shows who has handled it.
const UNWINDING_TIME: u64 = 1_000_000;

/// Returns the site of a panic at `place`, which is `file:line:column`.
fn site_of(place: &str) -> Site {
    let line = place.rsplit_once(':').map_or(place, |(line, _column)| line);
    Site::at(line.into(), "".into())
}

/// Returns `true` if a test allows the panics at `place`.
pub(crate) fn allows_panic(policy: &Policy, place: Option<&str>) -> bool {
    place.is_some_and(|place| policy.allows(&site_of(place)))
}

/// Judges a panic that is starting on the thread of a run.
pub(crate) fn on_panic(caught: &Caught) {
    let Some(runtime) = SimRuntime::current().filter(|runtime| runtime.0.is_alive()) else {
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
    state.panics.is_latest_allowed =
        allows_panic(policy, place) || spawn_site.is_some_and(|site| policy.allows(site));
    if state.panics.tolerates_latest() || state.panics.denied.is_some() {
        return;
    }
    let mut text = format!(
        "{}\non {}",
        caught.reason(),
        state.program_name(runtime.0.node)
    );
    if let Some(place) = place {
        text += &format!("; {}", policy.syntax.allow_site(site_of(place).pattern()));
    }
    let place = caught.place.clone();
    state.panics.denied = Some(Outcome::Panicked { text, place });
    let now = shared.now();
    state
        .event_queue
        .push(now, now + UNWINDING_TIME, QueuedEvent::Panic);
}
