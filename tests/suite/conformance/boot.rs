//! Services with dependencies: start order and validation errors.

use steadfast::boot::{Boot, BootError, BootRef, BootSpec, BootState, PlanError, ServiceSpec};
use steadfast::event::{BootEvent, Event, HealthStatus};
use steadfast::process::ExitReason;

use super::harness::{Bench, LONG, Mark, OnStart, STOP_LIMIT, cases};

cases! {
    dependency_cycle_is_rejected_with_its_path,
    unknown_dependency_is_rejected,
    dependency_on_a_later_phase_is_rejected,
    services_start_in_dependency_order_and_stop_in_reverse,
    failed_service_start_stops_earlier_services_in_reverse,
    crashed_service_restarts_only_with_its_dependents,
}

/// Returns a scripted service in `phase`.
fn service(
    bench: &Bench,
    name: &'static str,
    phase: &'static str,
    dependencies: &[&'static str],
) -> ServiceSpec {
    ServiceSpec::new(phase, bench.worker(name)).depends_on(dependencies.iter().copied())
}

/// Declares the services out of order, so that only their dependencies can order them.
fn shop(bench: &Bench) -> BootSpec {
    BootSpec::new(["base", "front"])
        .intensity(10, LONG)
        .service(service(bench, "web", "front", &["search", "orders"]))
        .service(service(bench, "orders", "base", &["store", "clock"]))
        .service(service(bench, "search", "front", &["store"]))
        .service(service(bench, "store", "base", &["disk"]))
        .service(service(bench, "mail", "base", &[]))
        .service(service(bench, "disk", "base", &[]))
        .service(service(bench, "clock", "base", &[]))
}

async fn start_shop(bench: &Bench) -> Result<BootRef, BootError> {
    Boot::start(bench.node(), "shop", shop(bench)).await
}

/// The expected start order: by phase, then dependencies, then declaration.
const ORDER: [&str; 7] = ["mail", "disk", "store", "clock", "orders", "search", "web"];

/// Returns the boot events since `mark`: `+a` for a start, `-a` for a stop, `xa` for a failed
/// start.
fn boot_log(bench: &Bench, mark: Mark) -> String {
    let words = bench.events(mark, |event| {
        let Event::Boot(event) = event else {
            return None;
        };
        match event {
            BootEvent::ServiceStarted { service, .. } => Some(format!("+{service}")),
            BootEvent::ServiceStopped { service } => Some(format!("-{service}")),
            BootEvent::Failed { service, .. } => Some(format!("x{service}")),
            BootEvent::Planned { .. }
            | BootEvent::PhaseStarted { .. }
            | BootEvent::DependentRestarted { .. }
            | BootEvent::HealthChanged { .. }
            | BootEvent::Completed => None,
        }
    });
    words.join(" ")
}

/// Asserts that the spec is rejected with this error before anything starts.
async fn assert_rejected(bench: &Bench, spec: BootSpec, error: PlanError, text: &str) {
    assert_eq!(error.to_string().as_str(), text);
    let result = Boot::start(bench.node(), "shop", spec).await;
    let expected = BootError::Invalid(error.into());
    assert_eq!(result.err(), Some(expected));
    assert_eq!(bench.since(Mark::default(), <[_]>::len), 0);
}

async fn dependency_cycle_is_rejected_with_its_path(bench: Bench) {
    let spec = BootSpec::new(["base"])
        .service(service(&bench, "a", "base", &[]))
        .service(service(&bench, "b", "base", &["a", "d"]))
        .service(service(&bench, "c", "base", &["b"]))
        .service(service(&bench, "d", "base", &["c"]));
    let path = ["b", "d", "c", "b"].map(Into::into).to_vec();
    let error = PlanError::Cycle { path };
    assert_rejected(&bench, spec, error, "dependency cycle: b -> d -> c -> b").await;

    let spec = BootSpec::new(["base"]).service(service(&bench, "a", "base", &["a"]));
    let path = ["a", "a"].map(Into::into).to_vec();
    let error = PlanError::Cycle { path };
    assert_rejected(&bench, spec, error, "dependency cycle: a -> a").await;
}

async fn unknown_dependency_is_rejected(bench: Bench) {
    let spec = shop(&bench).service(service(&bench, "extra", "base", &["disk", "printer"]));
    let error = PlanError::UnknownDependency {
        service: "extra".into(),
        dependency: "printer".into(),
    };
    let text = "service `extra` depends on the unknown service `printer`";
    assert_rejected(&bench, spec, error, text).await;
}

async fn dependency_on_a_later_phase_is_rejected(bench: Bench) {
    let spec = shop(&bench).service(service(&bench, "extra", "base", &["web"]));
    let error = PlanError::LaterPhase {
        service: "extra".into(),
        phase: "base".into(),
        dependency: "web".into(),
        dependency_phase: "front".into(),
    };
    let text = "service `extra` of phase `base` depends on `web` of the later phase `front`";
    assert_rejected(&bench, spec, error, text).await;
}

async fn services_start_in_dependency_order_and_stop_in_reverse(bench: Bench) {
    // The order is deterministic for a given declaration.
    for _ in 0..3 {
        let mark = bench.mark();
        let boot = start_shop(&bench).await.unwrap();
        assert_eq!(boot.plan().order(), ORDER);
        assert_eq!(boot.plan().phases(), ["base", "front"]);
        let started = "+mail +disk +store +clock +orders +search +web";
        assert_eq!(boot_log(&bench, mark), started);
        assert_eq!(boot.status().state, BootState::Running);
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);

        let mark = bench.mark();
        assert_eq!(boot.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
        let stopped = "-web -search -orders -clock -store -disk -mail";
        assert_eq!(boot_log(&bench, mark), stopped);
        assert_eq!(boot.status().state, BootState::Stopped);
        assert_eq!(boot.status().overall(), HealthStatus::Unhealthy);
        assert_eq!(bench.node().process_count(), 0);
    }
}

async fn failed_service_start_stops_earlier_services_in_reverse(bench: Bench) {
    bench.script_starts("orders", [OnStart::Fail("no room")]);
    let result = start_shop(&bench).await;
    let expected = BootError::ServiceFailed {
        service: "orders".into(),
        reason: ExitReason::failed("no room"),
    };
    assert_eq!(result.err(), Some(expected));
    let expected_log = "+mail +disk +store +clock xorders -clock -store -disk -mail";
    assert_eq!(boot_log(&bench, Mark::default()), expected_log);
    assert_eq!(bench.node().process_count(), 0);
}

async fn crashed_service_restarts_only_with_its_dependents(bench: Bench) {
    let boot = start_shop(&bench).await.unwrap();
    let mark = bench.mark();
    bench.crash_and_settle("store").await;
    let expected = "-store -web -search -orders +store +orders +search +web";
    assert_eq!(boot_log(&bench, mark), expected);
    boot.stop(STOP_LIMIT).await.unwrap();
}
