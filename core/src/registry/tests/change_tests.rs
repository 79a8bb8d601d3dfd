//! Tests of writes through the facade.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::faulty_backend::FaultyBackend;
use super::fixture::{LIMIT, play, play_faulty};
use crate::registry::facade::Operation;
use crate::registry::metadata::Value;
use crate::registry::{
    Keys, Metadata, MetadataUpdate, Query, RegisterAllError, Registration, Registry, RegistryError,
    Removal, Update,
};
use crate::runtime::Clock;

#[test]
fn a41_a_late_answer_reaches_nobody_and_the_outcome_can_be_looked_up() {
    play_faulty(|fixture| async move {
        let process = fixture.idler();
        let limit = Duration::from_millis(300);
        let registry = fixture.registry.clone().with_limit(limit);
        fixture.faults.late(true);
        let runtime = fixture.node.runtime().clone();
        let begun = runtime.now();
        let wanted = Registration::new("names", "a", process);
        let timed_out = registry.register(wanted).await;
        assert_eq!(timed_out, Err(RegistryError::DeadlineExceeded { limit }));
        assert_eq!(runtime.now().since(begun), limit);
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
fn a_backend_of_one_node_cannot_be_drained() {
    play(|fixture| async move {
        let process = fixture.idler();
        fixture.register("names", "a", process).await;
        let refused = fixture.registry.drain().await;
        assert!(matches!(refused, Err(RegistryError::Unsupported { .. })));
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}
