//! Tests of writes through the facade.

use std::time::Duration;

use super::fixture::{LIMIT, for_all_backends, on_faulty_backend};
use crate::registry::data::{Keys, Registration, RegistryError};
use crate::registry::facade::RegistryOperation;
use crate::runtime::Clock;

#[test]
fn timed_out_registration_may_still_take_effect() {
    on_faulty_backend(async |fixture| {
        let process = fixture.idle_process();
        let limit = Duration::from_millis(300);
        let registry = fixture.registry.clone().with_limit(limit);
        fixture.faults.delay_responses(true);
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let registration = Registration::new("names", "a", process);
        let timed_out = registry.register(registration).await;
        assert_eq!(timed_out, Err(RegistryError::DeadlineExceeded { limit }));
        assert_eq!(runtime.now().since(started_at), limit);
        fixture.faults.delay_responses(false);
        runtime.sleep(LIMIT).await;
        assert_eq!(registry.whereis("names", "a"), Ok(Some(process)));
        let mut all = registry.operation_stats().into_iter();
        let stats = all.find(|stats| stats.operation == RegistryOperation::Register);
        let stats = stats.map(|stats| (stats.failed, stats.time_max));
        assert_eq!(stats, Some((1, limit)));
    });
}

#[test]
fn local_backend_cannot_be_drained() {
    for_all_backends(async |fixture| {
        let process = fixture.holder_of("a").await;
        let rejected = fixture.registry.drain().await;
        assert!(matches!(rejected, Err(RegistryError::Unsupported { .. })));
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}

#[test]
fn clear_scope_finishes_despite_concurrent_registrations() {
    for_all_backends(async |fixture| {
        let registry = fixture.registry.clone();
        registry.open_scope("test", Keys::Duplicate).await.unwrap();
        let own = fixture.clone();
        let busy = fixture.spawn(async move {
            let mut processes = Vec::new();
            loop {
                let process = own.idle_process();
                let registration = Registration::new("test", "late", process);
                match own.registry.register(registration).await {
                    Ok(_) => processes.push(process),
                    Err(_) => return processes,
                }
                own.sleep(Duration::from_millis(1)).await;
            }
        });
        let runtime = fixture.node.runtime().clone();
        runtime.sleep(Duration::from_millis(10)).await;
        let started_at = runtime.now();
        registry.clear_scope("test", LIMIT).await.unwrap();
        assert!(runtime.now().since(started_at) <= LIMIT);
        for process in busy.result().await.unwrap() {
            assert!(!fixture.node.is_alive(process), "{process} was left");
        }
    });
}
