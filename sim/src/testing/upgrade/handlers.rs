//! Compares the results of the two releases' handlers. This needs no message of its own, so it also
//! covers a workload that ignores its errors.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::Label;

use super::{RETRY_DELAY, is_allowed, with_log};
use crate::run::World;
use crate::run::runtime::ownership::{Problem, Site, report};
use crate::run::runtime::{FailedCall, Handler, Release, Results};
use crate::trace::render::without_numbers;

/// The number of failed calls from which a release is suspect. A test may send a bad message.
const FAILED_MIN: usize = 3;

/// The probability below which chance does not explain that all failures fell to one release.
const CHANCE_MAX: f64 = 1e-6;

/// The failed calls of one release that the other one does not share.
enum Regression<'a> {
    /// It has served none of the actors that the other one had served.
    Unserved(Vec<&'a FailedCall>),
    /// Too many calls have failed for one reason to be a coincidence.
    Frequent(Vec<&'a FailedCall>),
    /// A workload that sends bad messages could cause these too.
    Rare(Vec<&'a FailedCall>),
}

/// Compares the results of a release with those of the `other`. `is_explained` returns whether a
/// fault can explain a failure at some time. Only `Unserved` applies to the old release, whose
/// failures the new one may have fixed.
fn compare<'a>(
    own: &'a Results,
    other: &Results,
    release: Release,
    is_explained: impl Fn(u64) -> bool,
) -> Option<Regression<'a>> {
    let failed = Vec::from_iter(own.failed.iter().filter(|call| !is_explained(call.time)));
    let inherited = Vec::from_iter(failed.iter().copied().filter(|call| call.is_inherited));
    if !own.has_served && inherited.len() >= FAILED_MIN {
        return Some(Regression::Unserved(inherited));
    } else if release == Release::Old {
        return None;
    }
    // Reasons often contain amounts, times or keys.
    let pattern = |call: &FailedCall| without_numbers(&call.reason);
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    for call in failed {
        by_reason.entry(pattern(call)).or_default().push(call);
    }
    for call in &other.failed {
        by_reason.remove(&pattern(call));
    }
    let calls = by_reason.into_values().max_by_key(Vec::len)?;
    // If both releases failed alike, this is the probability that all these calls fell to one of them.
    let share = own.messages as f64 / (own.messages + other.messages) as f64;
    let chance: f64 = calls.iter().map(|_| share).product();
    // If the old release fails calls too, the new one may only have reworded its error.
    let is_only_one = other.failed.iter().all(|call| is_explained(call.time));
    if calls.len() < FAILED_MIN || other.messages == 0 {
        None
    } else if is_only_one && chance < CHANCE_MAX {
        Some(Regression::Frequent(calls))
    } else {
        Some(Regression::Rare(calls))
    }
}

/// Describes a type whose handlers fail under one release only. Warns about those for which that may
/// be a coincidence.
pub(super) fn find_failing_type(world: &World) -> Option<String> {
    let results = with_log(world, |log| std::mem::take(&mut log.results));
    let reminders = with_log(world, |log| std::mem::take(&mut log.reminders));
    let problem = find_regression(world, &results).or_else(|| {
        Some(format!(
            "for reminders, {}",
            find_regression(world, &reminders)?
        ))
    });
    with_log(world, |log| {
        (log.results, log.reminders) = (results, reminders);
    });
    problem
}

fn find_regression(world: &World, results: &BTreeMap<(Label, Release), Results>) -> Option<String> {
    let shared = world.shared();
    results.iter().find_map(|((name, release), own)| {
        let other = results.get(&(name.clone(), release.other()))?;
        let regression = compare(own, other, *release, |time| {
            shared.lock().injector.had_accident_at(time)
        });
        let (heading, calls) = match regression.filter(|_| !is_allowed(world, name))? {
            Regression::Unserved(calls) => {
                let text = format!(
                    "has served no actor of the type {name:?} that the other one had served"
                );
                (text, calls)
            }
            Regression::Frequent(calls) => {
                let text = format!(
                    "fails calls of the type {name:?} for a reason for which the other one has \
                     failed none of {}",
                    other.messages
                );
                (text, calls)
            }
            Regression::Rare(calls) => {
                let mut state = shared.lock();
                for FailedCall { key, reason, .. } in calls {
                    let host = state.workload_host();
                    let detail =
                        format!("only under the {release} release: {name}/{key}: {reason}");
                    let site = Site::named(name);
                    report(&mut state, Problem::FailedOperation, &site, host, &detail);
                }
                return None;
            }
        };
        let FailedCall { key, reason, .. } = calls[0];
        Some(format!(
            "the {release} release {heading}, and {} requests have failed without a fault\n\
             {name}/{key}: {reason}\n\
             if this is intended, add `.allow_site({name:?})`",
            calls.len()
        ))
    })
}

/// Describes a handler that does not return, although the faults and the workload have ended.
pub(super) async fn find_hung_handler(world: &World) -> Option<String> {
    let limit = world.plan().limits.liveness / 2;
    let deadline = world.time() + limit;
    let handlers = with_log(world, |log| log.handlers.clone());
    for (actor, handler) in handlers {
        let name = &actor.scope;
        let release = world.release(handler.process.node);
        let usual = with_log(world, |log| {
            let other = log.results.get(&(name.clone(), release.other()));
            other.map_or(Duration::ZERO, |other| other.longest)
        });
        // The type has long jobs under both releases.
        if usual >= limit / 2 || is_allowed(world, name) {
            continue;
        }
        let is_running = || {
            with_log(world, |log| log.handlers.get(&actor) == Some(&handler))
                && is_alive(world, handler)
        };
        while is_running() && world.time() < deadline {
            world.sleep(RETRY_DELAY).await;
        }
        if is_running() {
            return Some(format!(
                "a handler of {name}/{} under the {release} release began at {:.3?}, and has not returned \
                 {limit:?} (half of plan.limits.liveness) after the faults and the workload\n\
                 if this is intended, add `.allow_site({name:?})`",
                actor.name,
                Duration::from_nanos(handler.since),
            ));
        }
    }
    None
}

/// Returns whether the process of a handler is alive, on a node that is not paused.
fn is_alive(world: &World, handler: Handler) -> bool {
    let shared = world.shared();
    let processes = {
        let state = shared.lock();
        let node = state.node(handler.process.node);
        let is_paused = !node.faults.pause.is_empty();
        node.processes.clone().filter(|_| !is_paused)
    };
    processes.is_some_and(|processes| processes.is_alive(handler.process))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn results(messages: u64, reasons: impl IntoIterator<Item = String>) -> Results {
        let call = |reason: String| FailedCall {
            time: 0,
            key: "a".into(),
            reason: reason.into(),
            is_inherited: false,
        };
        Results {
            messages,
            failed: reasons.into_iter().map(call).collect(),
            ..Results::default()
        }
    }

    #[test]
    fn failures_count_if_neither_a_fault_the_other_release_nor_chance_explains_them() {
        let failing = |count| results(50, (0..count).map(|n| format!("{n} is too large")));
        let verdict = |own: &Results, other: &Results, release, has_fault| match compare(
            own,
            other,
            release,
            |_| has_fault,
        ) {
            None => "none",
            Some(Regression::Rare(_)) => "warning",
            Some(Regression::Frequent(_) | Regression::Unserved(_)) => "failure",
        };
        let healthy = results(50, []);
        let reworded = results(50, ["too much".to_owned()]);
        assert_eq!(
            verdict(&failing(20), &healthy, Release::New, false),
            "failure"
        );
        assert_eq!(
            verdict(&failing(19), &healthy, Release::New, false),
            "warning"
        );
        assert_eq!(
            verdict(&failing(20), &reworded, Release::New, false),
            "warning"
        );
        assert_eq!(verdict(&failing(2), &healthy, Release::New, false), "none");
        assert_eq!(
            verdict(&failing(20), &failing(1), Release::New, false),
            "none"
        );
        assert_eq!(verdict(&failing(20), &healthy, Release::New, true), "none");
        assert_eq!(verdict(&failing(20), &healthy, Release::Old, false), "none");
    }
}
