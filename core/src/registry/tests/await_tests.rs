//! Tests of waiting for a name.

use std::time::Duration;

use super::fixture::{LIMIT, for_all_backends};
use crate::registry::RegistryError;
use crate::runtime::Clock;

#[test]
fn await_registered_returns_without_delay_and_removes_its_filter() {
    for_all_backends(|fixture| async move {
        let process = fixture.idle_process();
        fixture.register("names", "a", process).await;
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let found = fixture.registry.await_registered("names", "a", LIMIT).await;
        assert_eq!(found.unwrap().process, process);
        assert_eq!(runtime.now(), started_at);

        let registry = fixture.registry.clone();
        let waiting = fixture.spawn(async move {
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
fn timed_out_or_dropped_wait_removes_its_filter() {
    for_all_backends(|fixture| async move {
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let missing = fixture.registry.await_registered("names", "a", LIMIT).await;
        assert_eq!(
            missing,
            Err(RegistryError::DeadlineExceeded { limit: LIMIT })
        );
        assert_eq!(runtime.now().since(started_at), LIMIT);

        let registry = fixture.registry.clone();
        let waiting = fixture
            .spawn(async move { registry.await_registered("names", "a", LIMIT).await.is_ok() });
        runtime.sleep(Duration::from_millis(1)).await;
        assert_eq!(fixture.registry.filter_count(), 1);
        fixture.node.kill(waiting.process);
        assert_eq!(waiting.result().await, None);
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}
