//! Tests of boot planning.

use proptest::prelude::*;

use crate::boot::error::PlanError;
use crate::boot::plan::{BootPlan, PlannedService};
use crate::label::Label;

pub(super) fn labels(names: &[&str]) -> Vec<Label> {
    names.iter().map(|name| Label::from(*name)).collect()
}

pub(super) fn service(name: &str, phase: &str, dependencies: &[&str]) -> PlannedService {
    PlannedService {
        name: name.into(),
        phase: phase.into(),
        dependencies: labels(dependencies),
    }
}

fn plan(services: Vec<PlannedService>) -> Result<BootPlan, PlanError> {
    BootPlan::new(labels(&["early", "late"]), services)
}

fn error_text(services: Vec<PlannedService>) -> String {
    plan(services).unwrap_err().to_string()
}

#[test]
fn dependents_are_transitive_and_in_start_order() {
    let plan = plan(vec![
        service("web", "late", &["store"]),
        service("disk", "early", &[]),
        service("store", "late", &["disk"]),
        service("clock", "early", &[]),
    ])
    .unwrap();
    assert_eq!(plan.dependents("disk"), ["store", "web"]);
    assert!(plan.dependents("web").is_empty());
    assert!(plan.dependents("unknown").is_empty());
}

#[test]
fn duplicate_dependency_is_listed_once() {
    let plan = plan(vec![
        service("disk", "early", &[]),
        service("store", "early", &["disk", "disk"]),
    ])
    .unwrap();
    assert_eq!(plan.services()[1].dependencies, ["disk"]);
}

#[test]
fn duplicate_names_and_unknown_phases_are_rejected() {
    let twice = vec![service("web", "late", &[]), service("web", "early", &[])];
    assert_eq!(error_text(twice), "service `web` is declared twice");
    let nowhere = vec![service("web", "never", &[])];
    let expected = "service `web` is in the unknown phase `never`";
    assert_eq!(error_text(nowhere), expected);
    let error = BootPlan::new(labels(&["early", "early"]), Vec::new()).unwrap_err();
    assert_eq!(error.to_string(), "phase `early` is declared twice");
}

#[test]
fn cycle_error_lists_exactly_the_cycle() {
    let services = vec![
        service("entrance", "early", &["a"]),
        service("a", "early", &["b"]),
        service("b", "early", &["free", "c"]),
        service("c", "early", &["a"]),
        service("free", "early", &[]),
    ];
    assert_eq!(error_text(services), "dependency cycle: a -> b -> c -> a");
}

#[test]
fn independent_services_start_in_declaration_order() {
    let names = ["web", "clock", "store", "disk"];
    let services = names.map(|name| service(name, "early", &[]));
    assert_eq!(plan(services.into()).unwrap().order(), names);
}

#[test]
fn long_chain_does_not_overflow_the_stack() {
    let name = |number: u32| format!("service {number}");
    let chain = |number: u32| {
        let dependency = (number > 0).then(|| name(number - 1));
        let dependency: Vec<_> = dependency.iter().map(String::as_str).collect();
        service(&name(number), "early", &dependency)
    };
    let services: Vec<_> = (0..200_000).rev().map(chain).collect();
    assert_eq!(plan(services).unwrap().order()[199_999], "service 199999");
}

/// Generates arbitrary services in three phases, possibly with cycles.
fn services() -> impl Strategy<Value = Vec<PlannedService>> {
    let declaration = (0..3_usize, prop::collection::vec(0..12_usize, 0..4));
    prop::collection::vec(declaration, 0..12).prop_map(|services| {
        let count = services.len();
        let name = |number: usize| format!("s{number}");
        let services = services.into_iter().enumerate();
        let declare = |(number, (phase, dependencies)): (usize, (usize, Vec<usize>))| {
            let dependencies = dependencies.into_iter().map(|need| name(need % count));
            let dependencies: Vec<_> = dependencies.collect();
            let dependencies: Vec<_> = dependencies.iter().map(String::as_str).collect();
            service(&name(number), ["p0", "p1", "p2"][phase], &dependencies)
        };
        services.map(declare).collect()
    })
}

proptest! {
    #[test]
    fn every_declaration_yields_a_valid_order_or_an_accurate_error(services in services()) {
        let declared = |name: &Label| services.iter().find(|service| service.name == *name);
        let dependencies = |name: &Label, dependency: &Label| {
            declared(name).is_some_and(|service| service.dependencies.contains(dependency))
        };
        match BootPlan::new(labels(&["p0", "p1", "p2"]), services.clone()) {
            Ok(plan) => {
                let order = plan.order();
                prop_assert_eq!(order.len(), services.len());
                for (index, service) in plan.services().iter().enumerate() {
                    for dependency in &service.dependencies {
                        prop_assert!(order[..index].contains(dependency));
                    }
                    for later in &plan.services()[index..] {
                        prop_assert!(service.phase <= later.phase);
                    }
                }
            }
            Err(PlanError::Cycle { path }) => {
                prop_assert!(path.len() > 1 && path.first() == path.last());
                for pair in path.windows(2) {
                    prop_assert!(dependencies(&pair[0], &pair[1]), "{:?}", path);
                }
                let mut inner = path[1..].to_vec();
                inner.sort();
                inner.dedup();
                prop_assert_eq!(inner.len(), path.len() - 1);
            }
            Err(PlanError::LaterPhase { service, phase, dependency, dependency_phase }) => {
                prop_assert!(dependencies(&service, &dependency));
                prop_assert!(dependency_phase > phase);
            }
            Err(other) => prop_assert!(false, "{}", other),
        }
    }
}
