//! Tests of names of supervised processes.

use std::time::Duration;

use super::fixture::{LIMIT, for_all_backends};
use crate::event::{Event, SupervisionEvent};
use crate::process::{ExitReason, ProcessId};
use crate::registry::{Registration, RegistryError};
use crate::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};

#[test]
fn name_resolves_to_the_new_process_after_a_restart() {
    for_all_backends(|fixture| async move {
        let registry = fixture.registry.clone();
        let child = ChildSpec::worker("server", move |context| {
            let registry = registry.clone();
            async move {
                let registration = Registration::new("names", "server", context.id());
                registry
                    .register(registration)
                    .await
                    .map_err(|error| ExitReason::error(&error))?;
                context.ready();
                std::future::pending::<Result<(), ExitReason>>().await
            }
        });
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(100, LIMIT)
            .child(child.acknowledged(LIMIT));
        let supervisor = Supervisor::start(&fixture.node, "top", spec).await.unwrap();
        let runtime = fixture.node.runtime().clone();
        let mut held_by = fixture
            .registry
            .whereis("names", "server")
            .unwrap()
            .unwrap();
        for _ in 0..10 {
            fixture.node.kill(held_by);
            // At each step the name is free, held by the new process after the restart, or
            // held by the old process, which has not exited yet.
            loop {
                let events = runtime.events();
                let mut starts = events.iter().rev().filter_map(started);
                let restarted = starts.next();
                let holder = fixture.registry.whereis("names", "server").unwrap();
                let alive = fixture.node.is_alive(held_by);
                assert!(
                    alive || holder != Some(held_by),
                    "a dead process holds the name"
                );
                if restarted != Some(held_by) {
                    assert_eq!(holder, restarted);
                    held_by = restarted.unwrap();
                    break;
                }
                one_step().await;
            }
        }
        let found = fixture
            .registry
            .await_registered("names", "server", LIMIT)
            .await;
        assert_eq!(found.unwrap().process, held_by);
        supervisor.stop(Duration::from_secs(60)).await.unwrap();
        assert_eq!(fixture.registry.whereis("names", "server"), Ok(None));
        let late = Registration::new("names", "server", held_by);
        let rejected = fixture.registry.register(late).await;
        assert_eq!(rejected, Err(RegistryError::NoProcess { process: held_by }));
    });
}

fn started(event: &Event) -> Option<ProcessId> {
    if let Event::Supervision(SupervisionEvent::ChildStarted { process, .. }) = event {
        Some(*process)
    } else {
        None
    }
}

/// Yields once.
async fn one_step() {
    let mut polled = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut polled, true) {
            return std::task::Poll::Ready(());
        }
        context.waker().wake_by_ref();
        std::task::Poll::Pending
    })
    .await;
}
