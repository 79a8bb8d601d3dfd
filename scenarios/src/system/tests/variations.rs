//! Tests of the options that only some plans use.

use steadfast::event::{HealthStatus, RegistryEvent};
use steadfast_sim::{Operation, Plan};

use super::*;
use crate::system::failover::FAILS_OVER;
use crate::system::roles::Roles;
use crate::system::variations::Variation;

#[test]
fn plans_have_each_variation() {
    let scenario = crate::system::scenario();
    let plans = Vec::from_iter((0..200).map(|seed| scenario.plan(seed)));
    for (index, variation) in Variation::ALL.into_iter().enumerate() {
        let count = plans
            .iter()
            .filter(|plan| variation.of(plan).is_some())
            .count();
        let is_default = matches!(variation, Variation::OutputGate);
        let expected = if is_default { 100..180 } else { 3..100 };
        assert!(expected.contains(&count), "{count} of variation {index}");
    }
}

#[test]
fn voters_are_eligible_and_their_number_is_odd_after_joins() {
    let accepts = |action: &str, nodes, voters: &[u32], learners: &[u32]| {
        let mut plan = Plan::new("whole_system", 0, nodes);
        plan.operations.push(Operation {
            at: Duration::ZERO,
            node: NodeId(1),
            action: action.into(),
            value: 0,
        });
        let set = |ids: &[u32]| ids.iter().copied().map(NodeId).collect();
        let nodes = Vec::from_iter(plan.topology.ids());
        let roles = Roles::generate(&plan, true, false);
        roles.check(&set(voters), &set(learners), &nodes).is_ok()
    };
    assert!(accepts("with.voters", 3, &[1], &[2, 3]));
    assert!(!accepts("with.voters", 3, &[2], &[1, 3]));
    assert!(!accepts("with.voters", 3, &[1], &[2]));
    assert!(accepts("with.join", 4, &[1, 2, 4], &[3]));
    assert!(!accepts("with.join", 4, &[1, 2, 3, 4], &[]));
    assert!(!accepts("with.join", 5, &[1, 2, 3], &[4, 5]));
    assert!(!accepts("store.put", 4, &[1, 2, 4], &[3]));
}

#[test]
fn failover_needs_an_unhealthy_backend_and_an_accident_on_its_node() {
    let start = |paused| Run::start().note(Note::MayFailOver(HOST)).pause(paused);
    let change = |run: Run, to| {
        let changed = RegistryEvent::BackendHealthChanged {
            registry: "names".into(),
            backend: "consistent".into(),
            from: HealthStatus::Healthy,
            to,
            detail: "".into(),
        };
        run.core(1, Event::Registry(changed))
    };
    let switch = |run: Run| {
        let switched = RegistryEvent::BackendSwitched {
            registry: "names".into(),
            from: "consistent".into(),
            to: "memory".into(),
            entries: 0,
        };
        run.core(1, Event::Registry(switched))
    };
    let unhealthy = |paused| change(start(paused), HealthStatus::Unhealthy);
    switch(unhealthy(1)).ends(OK);
    switch(unhealthy(2)).ends(FAILS_OVER);
    switch(change(start(1), HealthStatus::Degraded)).ends(FAILS_OVER);
    change(unhealthy(1), HealthStatus::Healthy).ends(FAILS_OVER);
}

#[test]
fn explicit_bootstrap_explains_one_warning_of_its_node_about_the_identity() {
    let unexplained = "every_incident_has_an_excuse";
    let after = |on| Run::start().note(Note::Bootstrapped(on));
    let warn = |run: Run| run.warning("the file `identity` is missing");
    warn(after(HOST)).ends(OK);
    warn(warn(after(HOST))).ends(unexplained);
    warn(after(member(2, 1))).ends(unexplained);
    warn(after(HOST).about(Concern::Node(NodeId(2)))).ends(unexplained);
    let error = after(HOST).error("failed");
    error.ends(crate::system::calm::NO_ERROR);
}
