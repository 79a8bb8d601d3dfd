//! Tests of the options that only some plans use.

use steadfast::event::{HealthStatus, RegistryEvent};

use super::*;
use crate::system::failover::FAILS_OVER;
use crate::system::variations::Variation;

#[test]
fn plans_have_each_variation() {
    let scenario = crate::system::scenario();
    let plans = Vec::from_iter((0..200).map(|seed| scenario.plan(seed)));
    for (index, variation) in Variation::ALL.into_iter().enumerate() {
        let count = plans.iter().filter(|it| variation.of(it).is_some()).count();
        assert!((3..100).contains(&count), "{count} of variation {index}");
    }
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
