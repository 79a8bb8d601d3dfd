//! Tests of switches to and from a store.

use std::time::Duration;

use super::fixture::{TTL, WITHIN, run_in_memory};
use crate::event::{Event, ProcessEvent, RegistryEvent};
use crate::process::{ExitReason, FullPolicy, ProcessId, ProcessSpec, mailbox};
use crate::registry::data::RegistryChange::{Registered, Unregistered, Updated};
use crate::registry::data::{
    Cause, Key, Metadata, Query, Registration, RegistryEntry, Rule, Value,
};
use crate::registry::tests::fixture::churn;
use crate::registry::{Notice, SwitchError};

/// Returns the exit reason of a process.
fn exit_reason(events: &[Event], of: ProcessId) -> Option<ExitReason> {
    events.iter().find_map(|event| {
        let Event::Process(ProcessEvent::Exited { process, reason }) = event else {
            return None;
        };
        (*process == of).then(|| reason.clone())
    })
}

#[test]
fn switch_to_a_store_and_back_is_invisible_to_subscribers() {
    run_in_memory(async |fixture| {
        let registry = &fixture.registry;
        let process = fixture.process();
        let (address, _mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let metadata = Metadata::new().with("role", "leader");
        let request = Registration::new("s", "a", process).priority(3);
        let request = request.metadata(metadata).address(&address);
        registry.register(request).await.unwrap();
        for number in 0..70 {
            let name = format!("many/{number}");
            fixture.register_in("s", &name, process).await;
        }
        for _ in 0..2 {
            fixture.register_in("groups", "g", process).await;
        }
        registry.put_meta("epoch", 7).await.unwrap();
        let list = |scope| registry.list(scope).unwrap().into_iter();
        let parts =
            |entry: RegistryEntry| (entry.key.clone(), entry.process, entry.metadata.clone());
        let of = |scope| list(scope).map(parts).collect::<Vec<_>>();
        let view = || (of("s"), of("groups"), registry.scopes());
        let revisions = || list("s").map(|entry| entry.revision);
        let before = view();
        let mut watch = fixture.watch();
        for _ in 0..2 {
            let last = revisions().max();
            assert_eq!(fixture.switch(WITHIN).await, Ok(73));
            assert_eq!(registry.backend_kind(), "consistent");
            assert_eq!(view(), before);
            assert_eq!(revisions().max(), last);
            assert!(registry.address::<u32>("s", "a").is_ok());
            assert_eq!(registry.meta("epoch"), Some(Value::Int(7)));
            fixture.assert_audit_passes();
            // The registry's value is written slightly later.
            fixture.sleep(TTL * 3).await;
            assert_eq!((view(), fixture.rows().await), (before.clone(), 74));
            let last = revisions().max();
            let back = fixture.switch_to_memory().await;
            assert_eq!((&*back.from, &*back.to), ("consistent", "memory"));
            assert_eq!(back.entries, 73);
            assert_eq!(view(), before);
            assert!(revisions().max() >= last, "revisions decreased");
            assert_eq!(registry.meta("epoch"), Some(Value::Int(7)));
            fixture.assert_audit_passes();
            // Only the value of the registry belongs to no node.
            assert_eq!(fixture.rows().await, 1);
        }
        assert_eq!(watch.try_next(), None, "nothing has changed");
        fixture.register_in("s", "b", process).await;
        assert!(matches!(watch.try_next(), Some(Notice::Changes(_))));
    });
}

#[test]
fn name_conflict_fails_the_switch_unless_the_loss_is_accepted() {
    run_in_memory(async |fixture| {
        let loser = fixture.process();
        let keeper = fixture.process();
        fixture.register_in("s", "lost", loser).await;
        fixture.register_in("s", "kept", keeper).await;
        let winner = fixture.register_remote("lost").await;
        let mut watch = fixture.watch();
        let key = Key::new("s", "lost");
        let names = vec![(key.clone(), winner)];
        let rejected = fixture.switch(WITHIN).await;
        assert_eq!(rejected, Err(SwitchError::NamesTaken { names }));
        assert_eq!(fixture.registry.backend_kind(), "memory");
        assert_eq!(fixture.holder("lost"), Some(loser));
        assert_eq!(watch.try_next(), None);
        // The claimed names are released.
        fixture.sleep(Duration::from_millis(1)).await;
        assert_eq!(fixture.rows().await, 1);

        let moved = fixture.switch(WITHIN.giving_up_taken_names()).await;
        assert_eq!(moved, Ok(1));
        fixture.node.exited(loser).await;
        let events = fixture.node.test_runtime().events();
        let why = exit_reason(&events, loser);
        assert!(
            matches!(&why, Some(ExitReason::Shutdown(Some(why))) if why.contains("s:lost is held by")),
            "{why:?}"
        );
        assert!(fixture.node.is_alive(keeper));
        assert_eq!(fixture.holder("lost"), Some(winner));
        assert_eq!(fixture.holder("kept"), Some(keeper));
        let mut changes = Vec::new();
        while let Some(Notice::Changes(some)) = watch.try_next() {
            changes.extend(some.iter().cloned());
        }
        let [Unregistered { entry, cause }, Registered(now)] = &changes[..] else {
            panic!("{changes:?}");
        };
        let rule = Rule::Store;
        assert_eq!((entry.process, now.process), (loser, winner));
        assert_eq!(*cause, Cause::Conflict { winner, rule });
        let expected = Event::Registry(RegistryEvent::ConflictLost {
            registry: "names".into(),
            key,
            winner,
            loser,
            rule,
        });
        assert_eq!(events.iter().filter(|event| **event == expected).count(), 1);
        fixture.assert_audit_passes();
    });
}

#[test]
fn switch_from_a_store_drops_remote_entries_only_if_allowed() {
    run_in_memory(async |fixture| {
        fixture.register("kept").await.unwrap();
        fixture.register_remote("foreign").await;
        fixture.switch(WITHIN).await.unwrap();
        let rejected = fixture.registry.switch_to(fixture.memory(), WITHIN).await;
        assert_eq!(rejected, Err(SwitchError::RemoteEntries { entries: 1 }));
        let options = WITHIN.giving_up_remote_entries();
        let back = fixture.registry.switch_to(fixture.memory(), options).await;
        let back = back.unwrap();
        assert_eq!((back.entries, back.given_up), (1, 1));
        assert_eq!(fixture.registry.names("s").unwrap(), ["kept"]);
        assert_eq!(fixture.rows().await, 1, "the other node keeps its own");
    });
}

#[test]
fn exit_during_the_claim_leaves_no_entry_and_is_reported_once() {
    run_in_memory(async |fixture| {
        let mut watch = fixture.registry.watch("s", Query::all()).unwrap();
        let processes: Vec<_> = (0..50).map(|_| fixture.process()).collect();
        for (number, process) in processes.iter().enumerate() {
            let name = number.to_string();
            fixture.register_in("s", &name, *process).await;
            fixture.register_in("groups", "g", *process).await;
        }
        let (node, victims) = (fixture.node.clone(), processes.clone());
        let killer = ProcessSpec::new("killer");
        let killer = fixture.node.start(killer, move |_context| async move {
            for process in victims.iter().step_by(3) {
                node.kill(*process);
                node.exited(*process).await;
            }
        });
        fixture.switch(WITHIN).await.unwrap();
        fixture.node.exited(killer.unwrap()).await;
        let is_alive = |process: &ProcessId| fixture.node.is_alive(*process);
        assert_eq!(processes.into_iter().filter(is_alive).count(), 33);
        assert_eq!(fixture.registry.names("s").unwrap().len(), 33);
        assert_eq!(fixture.registry.members("groups", "g").unwrap().len(), 33);
        let mut balance = 0;
        while let Some(notice) = watch.try_next() {
            if let Notice::Changes(changes) = notice {
                balance += changes.iter().fold(0, |sum, change| match change {
                    Registered(_) => sum + 1,
                    Unregistered { cause, .. } => {
                        assert_eq!(*cause, Cause::Exited);
                        sum - 1
                    }
                    Updated { .. } => panic!("{change:?}"),
                });
            }
        }
        assert_eq!(balance, 33);
        fixture.sleep(Duration::from_millis(1)).await;
        assert_eq!(fixture.rows().await, 66);
        fixture.assert_audit_passes();
    });
}

#[test]
fn switches_under_load_lose_no_name() {
    run_in_memory(async |fixture| {
        let mut users = Vec::new();
        for number in 1..5_u64 {
            let registry = fixture.registry.clone();
            let user = ProcessSpec::new("user");
            let user = fixture.node.start(user, move |context| async move {
                churn(&registry, "s", context.id(), number, 30).await;
                std::future::pending::<()>().await;
            });
            users.push(user.unwrap());
        }
        for _ in 0..6 {
            fixture.switch(WITHIN).await.unwrap();
            fixture.sleep(Duration::from_micros(11)).await;
            fixture.switch_to_memory().await;
            fixture.sleep(Duration::from_micros(7)).await;
        }
        fixture.sleep(Duration::from_secs(1)).await;
        assert!(users.iter().all(|user| fixture.node.is_alive(*user)));
        assert_eq!(fixture.registry.names("s").unwrap().len(), 4 * 20);
        fixture.assert_audit_passes();
    });
}

#[test]
fn driver_crash_after_a_switch_keeps_all_names() {
    run_in_memory(async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        for _ in 0..2 {
            fixture.switch(WITHIN).await.unwrap();
            let driver = fixture.session().await;
            fixture.kill(driver).await;
            fixture.sleep(TTL * 3).await;
            assert_eq!(fixture.holder("k"), Some(holder));
            assert!(fixture.in_store("k").await);
            fixture.switch_to_memory().await;
        }
    });
}
