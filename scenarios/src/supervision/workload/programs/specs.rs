//! Specs with random options.

use std::sync::Arc;
use std::time::Duration;

use steadfast::supervision::{
    AutoShutdown, Backoff, ChildSpec, DynamicSupervisorSpec, Restart, RestartLimit, ShutdownPolicy,
    Strategy, SupervisorInit, SupervisorSpec,
};

use super::timing::{LONG, limit, short};
use super::{Group, process};
use crate::common::Rng;

pub(super) const IDS: [&str; 3] = ["a", "b", "c"];

/// The period of every restart limit. It is long, so that a child that cannot start is given up.
pub(super) const PERIOD: Duration = Duration::from_secs(600);

pub(super) fn shutdown(rng: &mut Rng) -> ShutdownPolicy {
    match rng.between(0, 5) {
        0 => ShutdownPolicy::Brutal,
        1 => ShutdownPolicy::Infinite,
        _ => ShutdownPolicy::Timeout(limit(rng)),
    }
}

fn intensity(rng: &mut Rng) -> u32 {
    rng.one_of(&[0, 1, 3, 6])
}

fn backoff(rng: &mut Rng) -> Backoff {
    Backoff {
        base: short(rng),
        factor: rng.one_of(&[1.0, 2.0]),
        cap: LONG / 50,
        jitter: rng.one_of(&[0.0, 0.0, 0.5]),
        reset_after: limit(rng),
    }
}

pub(super) fn worker(group: &Arc<Group>, id: &str) -> ChildSpec {
    let group = group.clone();
    ChildSpec::worker(id, move |context| process::run(context, group.clone()))
}

/// Returns a supervisor that draws its spec at each start, or declines to start, or panics.
fn initialized(group: Arc<Group>, id: &str) -> ChildSpec {
    ChildSpec::supervisor_with(id, move || {
        let Some(mut rng) = group.admit() else {
            return SupervisorInit::Ignore;
        };
        assert!(rng.chance(0.8), "injected panic in `init`");
        tree(&group, &mut rng, 0).into()
    })
}

/// Returns a child with up to `depth` levels of supervisors, and no relation to its siblings.
pub(super) fn child(group: &Arc<Group>, rng: &mut Rng, id: &str, depth: u32) -> ChildSpec {
    let mut spec = match rng.between(0, 9) {
        0 if depth > 0 => ChildSpec::supervisor(id, tree(group, rng, depth - 1)),
        1 if depth > 0 => initialized(group.clone(), id),
        2..=8 if group.is_sluggish => worker(group, id).acknowledged(LONG),
        2..=4 => worker(group, id).acknowledged(limit(rng)),
        _ => worker(group, id),
    };
    if rng.chance(0.2) {
        spec = spec.backoff(backoff(rng));
    }
    if rng.chance(0.2) {
        spec = spec.limit(RestartLimit {
            intensity: intensity(rng),
            period: PERIOD,
        });
    }
    spec.restart(rng.one_of(&[Restart::Permanent, Restart::Transient, Restart::Temporary]))
        .shutdown(shutdown(rng))
        .trap_exit(rng.chance(0.5))
        .system(rng.chance(0.1))
}

pub(super) fn tree(group: &Arc<Group>, rng: &mut Rng, depth: u32) -> SupervisorSpec {
    let strategy = rng.one_of(&[
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
        Strategy::DependentsForOne,
    ]);
    let auto_shutdown = rng.one_of(&[
        AutoShutdown::Never,
        AutoShutdown::AnySignificant,
        AutoShutdown::AllSignificant,
    ]);
    let mut spec = SupervisorSpec::new(strategy)
        .intensity(intensity(rng), PERIOD)
        .auto_shutdown(auto_shutdown);
    if rng.chance(0.3) {
        spec = spec.backoff(backoff(rng));
    }
    if rng.chance(0.1) {
        spec = spec.stop_when_all_ended();
    }
    for (index, id) in IDS.iter().enumerate().take(rng.one_of(&[1, 2, 3, 3])) {
        let child = child(group, rng, id, depth);
        let may_be_significant =
            auto_shutdown != AutoShutdown::Never && child.restart_policy() != Restart::Permanent;
        let earlier = || IDS[..index].iter().copied();
        let child = child
            .significant(may_be_significant && rng.chance(0.3))
            .depends_on(earlier().filter(|_| rng.chance(0.5)))
            .peers(earlier().filter(|_| rng.chance(0.2)));
        spec = spec.child(child);
    }
    spec
}

pub(super) fn pool(rng: &mut Rng) -> DynamicSupervisorSpec {
    let spec = DynamicSupervisorSpec::new()
        .intensity(intensity(rng), PERIOD)
        .max_children(rng.one_of(&[1, 3, 100]));
    if rng.chance(0.5) {
        spec.backoff(backoff(rng))
    } else {
        spec
    }
}
