//! Tests of clearing a scope.

use std::time::Duration;

use super::fixture::{LIMIT, for_all_backends};
use crate::process::{Context, ProcessSpec};
use crate::registry::{Cleared, Keys, Query, Registration, RegistryError};
use crate::runtime::Clock;
use crate::testing::TestRuntime;

#[test]
fn clear_scope_finishes_despite_concurrent_registrations() {
    for_all_backends(|fixture| async move {
        let registry = fixture.registry.clone();
        registry.open_scope("test", Keys::Duplicate).await.unwrap();
        let (node, own) = (fixture.node.clone(), registry.clone());
        let busy = fixture.spawn(async move {
            let mut processes = Vec::new();
            loop {
                let body = |_context| std::future::pending::<()>();
                let process = node.start(ProcessSpec::new("late"), body).unwrap();
                let registration = Registration::new("test", "late", process);
                match own.register(registration).await {
                    Ok(_) => processes.push(process),
                    Err(_) => return processes,
                }
                node.runtime().sleep(Duration::from_millis(1)).await;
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
