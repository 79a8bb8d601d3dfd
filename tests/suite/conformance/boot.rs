//! Invalid dependencies between services. The scenario `boot_model` covers valid ones.

use steadfast::boot::{Boot, BootError, BootSpec, PlanError, ServiceSpec};

use super::harness::{Bench, LONG, Mark, cases};

cases! {
    dependency_cycle_is_rejected_with_its_path,
    unknown_dependency_is_rejected,
    dependency_on_a_later_phase_is_rejected,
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
