//! Tests of writes through the facade.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::faulty_backend::FaultyBackend;
use super::fixture::{LIMIT, for_all_backends, on_faulty_backend};
use crate::registry::facade::Operation;
use crate::registry::metadata::Value;
use crate::registry::{
    Keys, Metadata, MetadataUpdate, Query, RegisterAllError, Registration, Registry, RegistryError,
    Removal, Update,
};
use crate::runtime::Clock;

#[test]
fn timed_out_registration_may_still_take_effect() {
    on_faulty_backend(|fixture| async move {
        let process = fixture.idle_process();
        let limit = Duration::from_millis(300);
        let registry = fixture.registry.clone().with_limit(limit);
        fixture.faults.late(true);
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let registration = Registration::new("names", "a", process);
        let timed_out = registry.register(registration).await;
        assert_eq!(timed_out, Err(RegistryError::DeadlineExceeded { limit }));
        assert_eq!(runtime.now().since(started_at), limit);
        fixture.faults.late(false);
        runtime.sleep(LIMIT).await;
        assert_eq!(registry.whereis("names", "a"), Ok(Some(process)));
        let stats = registry.operation_stats();
        let of = |operation| stats.iter().find(|stats| stats.operation == operation);
        assert_eq!(of(Operation::Register).map(|stats| stats.failed), Some(1));
        assert_eq!(
            of(Operation::Register).map(|stats| stats.time_max),
            Some(limit)
        );
    });
}

#[test]
fn local_backend_cannot_be_drained() {
    for_all_backends(|fixture| async move {
        let process = fixture.idle_process();
        fixture.register("names", "a", process).await;
        let rejected = fixture.registry.drain().await;
        assert!(matches!(rejected, Err(RegistryError::Unsupported { .. })));
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}
