//! Defaults and validation of specs.

use std::time::Duration;

use steadfast::event::{Event, SupervisionEvent};
use steadfast::supervision::{
    AutoShutdown, Backoff, ChildKind, ChildSpec, DynamicSupervisorSpec, Restart, RestartLimit,
    ShutdownPolicy, SpecError, StartChildError, StartError, Strategy, Supervisor, SupervisorSpec,
};

use crate::conformance::harness::{Bench, LONG_BACKOFF, Mark, SECOND, cases, one_for_one};

cases! {
    spec_defaults_match_otp,
    invalid_spec_is_rejected_and_starts_nothing,
    invalid_nested_spec_fails_the_outer_start,
    invalid_child_is_rejected_and_siblings_keep_running,
}

async fn spec_defaults_match_otp(_bench: Bench) {
    let worker: ChildSpec = ChildSpec::worker("a", |_context| async {});
    assert_eq!(worker.child_kind(), ChildKind::Worker);
    assert_eq!(worker.restart_policy(), Restart::Permanent);
    let five_seconds = ShutdownPolicy::Timeout(Duration::from_secs(5));
    assert_eq!(worker.shutdown_policy(), five_seconds);
    assert!(!worker.is_significant());

    let nested = one_for_one();
    for supervisor in [
        ChildSpec::supervisor("b", nested),
        ChildSpec::dynamic_supervisor("c", DynamicSupervisorSpec::new()),
    ] {
        assert_eq!(supervisor.child_kind(), ChildKind::Supervisor);
        assert_eq!(supervisor.restart_policy(), Restart::Permanent);
        assert_eq!(supervisor.shutdown_policy(), ShutdownPolicy::Infinite);
        assert!(!supervisor.is_significant());
    }

    let flags = <SupervisorSpec>::new(Strategy::RestForOne).flags();
    assert_eq!(flags.strategy, Strategy::RestForOne);
    assert_eq!(flags.limit.intensity, 1);
    assert_eq!(flags.limit.period, Duration::from_secs(5));
    assert_eq!(flags.auto_shutdown, AutoShutdown::Never);
}

/// Returns specs with one error each, and that error. Each begins with a valid child, which
/// must not be started.
fn invalid_specs(bench: &Bench) -> Vec<(SupervisorSpec, SpecError)> {
    let spec = || one_for_one().child(bench.worker("good"));
    let any = || spec().auto_shutdown(AutoShutdown::AnySignificant);
    let too_many = RestartLimit::INTENSITY_MAX + 1;
    let significant = |restart| bench.worker("s").restart(restart).significant(true);
    let own_limit = RestartLimit {
        intensity: 1,
        period: Duration::ZERO,
    };
    let shrinking = Backoff {
        factor: -1.0,
        ..LONG_BACKOFF
    };
    let bad_backoff = SpecError::BadBackoff {
        factor: shrinking.factor.to_string().into(),
        jitter: shrinking.jitter.to_string().into(),
    };
    let duplicate = SpecError::DuplicateId {
        child: "good".into(),
    };
    let too_large = SpecError::IntensityTooLarge {
        intensity: too_many,
    };
    vec![
        (spec().child(bench.worker("")), SpecError::MissingId),
        (spec().child(bench.worker("good")), duplicate),
        (spec().intensity(too_many, SECOND), too_large),
        (spec().intensity(1, Duration::ZERO), SpecError::ZeroPeriod),
        (
            spec().child(bench.worker("b").limit(own_limit)),
            SpecError::ZeroPeriod,
        ),
        (
            spec().child(bench.worker("b").backoff(shrinking)),
            bad_backoff.clone(),
        ),
        (spec().backoff(shrinking), bad_backoff),
        (
            spec().child(significant(Restart::Transient)),
            SpecError::SignificantUnderNever { child: "s".into() },
        ),
        (
            any().child(significant(Restart::Permanent)),
            SpecError::SignificantPermanent { child: "s".into() },
        ),
        (
            spec().child(bench.worker("b").peers(["unknown"])),
            SpecError::UnknownPeer {
                child: "b".into(),
                peer: "unknown".into(),
            },
        ),
    ]
}

async fn invalid_spec_is_rejected_and_starts_nothing(bench: Bench) {
    for (spec, error) in invalid_specs(&bench) {
        assert_eq!(spec.validate(), Err(error.clone()));
        let started = Supervisor::start(bench.node(), "top", spec).await;
        assert_eq!(started.err(), Some(StartError::Invalid(error)));
    }
    bench.settle().await;
    let is_start = |event: &Event| matches!(event, Event::Supervision(_) | Event::Process(_));
    let starts = bench.events(Mark::default(), |event| is_start(event).then_some(()));
    assert_eq!(starts.len(), 0);
}

async fn invalid_nested_spec_fails_the_outer_start(bench: Bench) {
    for (inner, error) in invalid_specs(&bench) {
        let outer = one_for_one()
            .child(bench.worker("first"))
            .child(ChildSpec::supervisor("inner", inner));
        let nested = SpecError::Nested {
            child: "inner".into(),
            source: Box::new(error),
        };
        let started = Supervisor::start(bench.node(), "top", outer).await;
        assert_eq!(started.err(), Some(StartError::Invalid(nested)));
    }
    bench.settle().await;
    assert_eq!(bench.node().process_count(), 0);
}

async fn invalid_child_is_rejected_and_siblings_keep_running(bench: Bench) {
    let top = bench.supervise_worker("good").await;
    let mark = bench.mark();
    let rejected = top.start_child(bench.worker("")).await.err();
    let missing = StartChildError::Invalid(SpecError::MissingId);
    assert_eq!(rejected, Some(missing));
    let significant = bench.worker("s").restart(Restart::Temporary);
    let rejected = top.start_child(significant.significant(true)).await.err();
    let under_never = SpecError::SignificantUnderNever { child: "s".into() };
    assert_eq!(rejected, Some(StartChildError::Invalid(under_never)));
    bench.assert_log(top.id(), mark, &[]).await;
    let added = |event: &SupervisionEvent| matches!(event, SupervisionEvent::ChildAdded { .. });
    assert_eq!(bench.count_supervision(mark, added), 0);
}
