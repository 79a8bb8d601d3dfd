//! Tests of waiting for a name.

use std::time::Duration;

use super::fixture::{LIMIT, play};
use crate::registry::RegistryError;
use crate::runtime::Clock;

#[test]
fn a52_a_name_that_is_there_is_answered_at_once_and_one_that_comes_when_it_comes() {
    play(|fixture| async move {
        let process = fixture.idler();
        fixture.register("names", "a", process).await;
        let runtime = fixture.node.runtime().clone();
        let begun = runtime.now();
        let found = fixture.registry.await_registered("names", "a", LIMIT).await;
        assert_eq!(found.unwrap().process, process);
        assert_eq!(runtime.now(), begun);

        let registry = fixture.registry.clone();
        let waiting = fixture.beside(async move {
            let found = registry.await_registered("names", "b", LIMIT).await;
            (found.unwrap().process, registry.node().runtime().now())
        });
        runtime.sleep(Duration::from_millis(1_234)).await;
        fixture.register("names", "b", process).await;
        let registered_at = runtime.now();
        assert_eq!(waiting.result().await, Some((process, registered_at)));
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}

#[test]
fn a52_a_name_that_never_comes_ends_at_the_limit_and_a_dropped_wait_leaves_nothing() {
    play(|fixture| async move {
        let runtime = fixture.node.runtime().clone();
        let begun = runtime.now();
        let missing = fixture.registry.await_registered("names", "a", LIMIT).await;
        assert_eq!(
            missing,
            Err(RegistryError::DeadlineExceeded { limit: LIMIT })
        );
        assert_eq!(runtime.now().since(begun), LIMIT);

        let registry = fixture.registry.clone();
        let waiting = fixture
            .beside(async move { registry.await_registered("names", "a", LIMIT).await.is_ok() });
        runtime.sleep(Duration::from_millis(1)).await;
        assert_eq!(fixture.registry.filter_count(), 1);
        fixture.node.kill(waiting.process);
        assert_eq!(waiting.result().await, None);
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}
