//! Invalid supervisor specs, each with its expected error text.

use std::error::Error;
use std::fmt::Debug;
use std::time::Duration;

use steadfast::process::{ExitReason, Node};
use steadfast::runtime::Clock as _;
use steadfast::supervision::{
    AutoShutdown, Backoff, ChildSpec, DynamicSupervisor, DynamicSupervisorSpec, Restart,
    RestartLimit, StartError, Strategy, Supervisor, SupervisorInit, SupervisorSpec,
};
use steadfast_sim::{SimRuntime, TestError};

type Spec = SupervisorSpec<SimRuntime>;

const SECOND: Duration = Duration::from_secs(1);

fn child(id: &'static str) -> ChildSpec<SimRuntime> {
    ChildSpec::worker(id, |_| std::future::pending::<()>())
}

const fn backoff(factor: f64, jitter: f64) -> Backoff {
    Backoff {
        base: SECOND,
        factor,
        cap: SECOND,
        jitter,
        reset_after: SECOND,
    }
}

fn specs() -> [(Spec, &'static str); 17] {
    let spec = || Spec::new(Strategy::OneForOne);
    let with = |child| spec().child(child);
    let limit = |intensity, period| RestartLimit { intensity, period };
    let significant = child("a").significant(true);
    let above = "above the maximum";
    let two = || with(child("a"));
    [
        (with(child("")), "empty id"),
        (two().child(child("a")), "used twice"),
        (
            spec().intensity(RestartLimit::INTENSITY_MAX + 1, SECOND),
            above,
        ),
        (spec().intensity(1, Duration::ZERO), "is zero"),
        (with(child("a").limit(limit(1, Duration::ZERO))), "is zero"),
        (spec().backoff(backoff(f64::NAN, 0.0)), "invalid backoff"),
        (spec().backoff(backoff(-1.0, 0.0)), "invalid backoff"),
        (
            with(child("a").backoff(backoff(1.0, 1.1))),
            "invalid backoff",
        ),
        (
            with(significant.clone().restart(Restart::Transient)),
            "no auto-shutdown",
        ),
        (
            with(significant).auto_shutdown(AutoShutdown::AnySignificant),
            "must be transient or temporary",
        ),
        (with(child("a").peers(["b"])), "not a sibling"),
        (with(child("a").peers(["a"])), "not a sibling"),
        (with(child("a").depends_on(["a"])), "declared earlier"),
        (
            with(child("a").depends_on(["b"])).child(child("b")),
            "declared earlier",
        ),
        (
            with(ChildSpec::supervisor("a", two().child(child("a")))),
            "used twice",
        ),
        (
            with(ChildSpec::supervisor("a", two().child(child("a")))),
            "nested supervisor",
        ),
        (
            with(ChildSpec::dynamic_supervisor(
                "a",
                DynamicSupervisorSpec::new().intensity(1, Duration::ZERO),
            )),
            "nested supervisor",
        ),
    ]
}

/// Checks that a node rejects each invalid spec with the expected error and leaves no
/// process running.
pub(crate) async fn check_rejected(node: &Node<SimRuntime>) -> Result<(), TestError> {
    let before = node.process_count();
    for (spec, expected) in specs() {
        let later = spec.clone();
        let results = [
            Supervisor::start(node, "wrong", spec).await,
            Supervisor::start_with(node, "wrong", || SupervisorInit::Run(later)).await,
        ];
        for result in results {
            expect_error("start", result, expected)?;
        }
    }
    let pool = DynamicSupervisorSpec::new().intensity(1, Duration::ZERO);
    let pool = DynamicSupervisor::start(node, "wrong", pool).await;
    let idle = Supervisor::start_with(node, "idle", || SupervisorInit::Ignore).await;
    if !matches!(pool, Err(StartError::Invalid(_))) || !matches!(idle, Err(StartError::Ignored)) {
        return Err(format!(
            "expected `Invalid` and `Ignored` start errors, got {pool:?} and {idle:?}"
        )
        .into());
    }
    let max = Spec::new(Strategy::OneForOne)
        .intensity(RestartLimit::INTENSITY_MAX, SECOND)
        .backoff(backoff(0.0, 1.0));
    max.validate()?;
    let runtime = node.runtime();
    for _ in 0..100 {
        // On a multi-threaded runtime, the last process may still be exiting.
        if runtime.shared_folder().is_none() || node.process_count() == before {
            break;
        }
        runtime.sleep(Duration::from_millis(20)).await;
    }
    let after = node.process_count();
    if after != before {
        return Err(format!(
            "{after} processes are running after the rejected starts, expected {before}"
        )
        .into());
    }
    Ok(())
}

/// Fails unless the result of `call` is an error whose chain of causes contains `expected`.
pub(crate) fn expect_error(
    call: &str,
    result: Result<impl Debug, impl Error + 'static>,
    expected: &str,
) -> Result<(), TestError> {
    match result.map_err(|error| ExitReason::error(&error).to_string()) {
        Err(message) if message.contains(expected) => Ok(()),
        other => {
            Err(format!("expected a {call} error containing `{expected}`, got {other:?}").into())
        }
    }
}
