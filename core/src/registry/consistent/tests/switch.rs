//! Tests of switches to and from a store.

use std::time::Duration;

use super::fixture::{TTL, WITHIN, play_in_memory};
use crate::event::{Event, ProcessEvent, RegistryEvent};
use crate::label::Label;
use crate::process::{ExitReason, FullPolicy, ProcessId, ProcessSpec, mailbox};
use crate::registry::data::{
    Cause, Change, Key, Metadata, Query, Registration, Removal, Rule, Value,
};
use crate::registry::{Notice, SwitchError};
use crate::runtime::Clock;

/// Returns the exit reason of a process.
fn exit_reason(events: &[Event], of: ProcessId) -> Option<ExitReason> {
    events.iter().find_map(|event| {
        if let Event::Process(ProcessEvent::Exited { process, reason }) = event {
            (*process == of).then(|| reason.clone())
        } else {
            None
        }
    })
}

#[test]
fn everything_moves_there_and_back_and_nobody_who_watches_notices() {
    play_in_memory(|scene| async move {
        let registry = &scene.registry;
        let process = scene.process();
        let (address, _mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let metadata = Metadata::new().with("role", "leader");
        let request = Registration::new("s", "a", process).priority(3);
        let request = request.metadata(metadata).address(&address);
        registry.register(request).await.unwrap();
        for number in 0..70 {
            scene
                .register_in("s", &format!("many/{number}"), process)
                .await;
        }
        for _ in 0..2 {
            scene.register_in("groups", "g", process).await;
        }
        registry.put_meta("epoch", 7).await.unwrap();
        let view = || {
            let of = |scope| {
                let entries = registry.list(scope).unwrap().into_iter();
                let parts = |it: crate::registry::RegistryEntry| {
                    (it.key.clone(), it.process, it.metadata.clone())
                };
                let entries = entries.map(parts);
                entries.collect::<Vec<_>>()
            };
            (of("s"), of("groups"), registry.scopes())
        };
        let revisions = || {
            registry
                .list("s")
                .unwrap()
                .into_iter()
                .map(|it| it.revision)
        };
        let before = view();
        let mut watch = scene.watch();
        for _ in 0..2 {
            let last = revisions().max();
            assert_eq!(scene.switch(WITHIN).await, Ok(73));
            assert_eq!(registry.backend_kind(), "consistent");
            assert_eq!(view(), before);
            assert!(revisions().min() > last, "revisions went back");
            assert!(registry.address::<u32>("s", "a").is_ok());
            assert_eq!(registry.meta("epoch"), Some(Value::Int(7)));
            scene.sound();
            // The registry's value is written slightly later.
            scene.pass(TTL * 3).await;
            assert_eq!((view(), scene.rows().await), (before.clone(), 74));
            let last = revisions().max();
            let back = registry.switch_to(scene.memory(), WITHIN).await.unwrap();
            assert_eq!(
                (&*back.from, &*back.to, back.entries),
                ("consistent", "memory", 73)
            );
            assert_eq!(view(), before);
            assert!(revisions().max() >= last, "revisions went back");
            assert_eq!(registry.meta("epoch"), Some(Value::Int(7)));
            scene.sound();
            // Only the value of the registry belongs to no node.
            assert_eq!(scene.rows().await, 1);
        }
        assert_eq!(watch.try_next(), None, "nothing has changed");
        scene.register_in("s", "b", process).await;
        assert!(matches!(watch.try_next(), Some(Notice::Changes(_))));
    });
}

#[test]
fn a_name_that_another_node_has_stops_the_switch_unless_its_loss_is_accepted() {
    play_in_memory(|scene| async move {
        let (loser, keeper) = (scene.process(), scene.process());
        scene.register_in("s", "lost", loser).await;
        scene.register_in("s", "kept", keeper).await;
        let winner = scene.elsewhere("lost").await;
        let mut watch = scene.watch();
        let key = Key::new("s", "lost");
        let names = vec![(key.clone(), winner)];
        let refused = scene.switch(WITHIN).await;
        assert_eq!(refused, Err(SwitchError::NamesTaken { names }));
        assert_eq!(scene.registry.backend_kind(), "memory");
        assert_eq!(scene.holder("lost"), Some(loser));
        assert_eq!(watch.try_next(), None);
        // The claimed names are released.
        scene.pass(Duration::from_millis(1)).await;
        assert_eq!(scene.rows().await, 1);

        let moved = scene.switch(WITHIN.giving_up_taken_names()).await;
        assert_eq!(moved, Ok(1));
        scene.node.exited(loser).await;
        let events = scene.node.runtime().events();
        let why = exit_reason(&events, loser);
        assert!(
            matches!(&why, Some(ExitReason::Shutdown(Some(why))) if why.contains("s:lost is held by")),
            "{why:?}"
        );
        assert!(scene.node.is_alive(keeper));
        assert_eq!(scene.holder("lost"), Some(winner));
        assert_eq!(scene.holder("kept"), Some(keeper));
        let mut changes = Vec::new();
        while let Some(Notice::Changes(some)) = watch.try_next() {
            changes.extend(some.iter().cloned());
        }
        let rule = Rule::Store;
        assert!(
            matches!(
                &changes[..],
                [
                    Change::Unregistered { entry, cause },
                    Change::Registered(now)
                ] if entry.process == loser
                    && *cause == Cause::Conflict { winner, rule }
                    && now.process == winner
            ),
            "{changes:?}"
        );
        let lost = events.iter().filter(|event| {
            let fact = RegistryEvent::ConflictLost {
                registry: "names".into(),
                key: key.clone(),
                winner,
                loser,
                rule,
            };
            **event == Event::Registry(fact)
        });
        assert_eq!(lost.count(), 1);
        scene.sound();
    });
}

#[test]
fn a_registry_leaves_a_store_without_what_others_hold_there_if_that_is_accepted() {
    play_in_memory(|scene| async move {
        scene.register("kept").await.unwrap();
        scene.elsewhere("foreign").await;
        scene.switch(WITHIN).await.unwrap();
        let refused = scene.registry.switch_to(scene.memory(), WITHIN).await;
        assert_eq!(refused, Err(SwitchError::RemoteEntries { entries: 1 }));
        let options = WITHIN.giving_up_remote_entries();
        let back = scene.registry.switch_to(scene.memory(), options).await;
        let back = back.unwrap();
        assert_eq!((back.entries, back.given_up), (1, 1));
        assert_eq!(scene.registry.names("s").unwrap(), ["kept"]);
        assert_eq!(scene.rows().await, 1, "the other node keeps its own");
    });
}

#[test]
fn who_ends_while_names_are_claimed_leaves_nothing_and_is_told_once() {
    play_in_memory(|scene| async move {
        let mut watch = scene.registry.watch("s", Query::all()).unwrap();
        let processes: Vec<_> = (0..50).map(|_| scene.process()).collect();
        for (number, process) in processes.iter().enumerate() {
            scene.register_in("s", &number.to_string(), *process).await;
            scene.register_in("groups", "g", *process).await;
        }
        let killing = (scene.node.clone(), processes.clone());
        let killer = ProcessSpec::new("killer");
        let killer = scene.node.start(killer, move |_context| async move {
            let (node, processes) = killing;
            for process in processes.iter().step_by(3) {
                node.kill(*process);
                node.exited(*process).await;
            }
        });
        let killer = killer.unwrap();
        scene.switch(WITHIN).await.unwrap();
        scene.node.exited(killer).await;
        let left: Vec<_> = processes
            .iter()
            .filter(|it| scene.node.is_alive(**it))
            .collect();
        assert_eq!(left.len(), 33);
        assert_eq!(scene.registry.names("s").unwrap().len(), 33);
        assert_eq!(scene.registry.members("groups", "g").unwrap().len(), 33);
        let mut balance = 0;
        while let Some(notice) = watch.try_next() {
            if let Notice::Changes(changes) = notice {
                balance += changes.iter().fold(0, |sum, change| match change {
                    Change::Registered(_) => sum + 1,
                    Change::Unregistered { cause, .. } => {
                        assert_eq!(*cause, Cause::Exited);
                        sum - 1
                    }
                    Change::Updated { .. } => panic!("{change:?}"),
                });
            }
        }
        assert_eq!(balance, 33);
        scene.pass(Duration::from_millis(1)).await;
        assert_eq!(scene.rows().await, 66);
        scene.sound();
    });
}

#[test]
fn nothing_is_lost_while_a_registry_under_load_goes_there_and_back() {
    play_in_memory(|scene| async move {
        let mut users = Vec::new();
        for number in 1..5_u64 {
            let (registry, node) = (scene.registry.clone(), scene.node.clone());
            let user = ProcessSpec::new("user");
            let user = scene.node.start(user, move |context| async move {
                let mut held: Vec<Label> = Vec::new();
                for step in 0..30_u64 {
                    let name: Label = format!("{number}/{step}").into();
                    let request = Registration::new("s", &name, context.id());
                    registry.register(request).await.unwrap();
                    held.push(name);
                    if step % 3 == number % 3 {
                        let removal = Removal::new("s", held.remove(0)).of(context.id());
                        registry.unregister(removal).await.unwrap();
                    }
                    for name in &held {
                        let holder = registry.whereis("s", name);
                        assert_eq!(holder, Ok(Some(context.id())), "{name} was lost");
                    }
                    let pause = Duration::from_micros(step * number % 7);
                    node.runtime().sleep(pause).await;
                }
                std::future::pending::<()>().await;
            });
            users.push(user.unwrap());
        }
        for _ in 0..6 {
            scene.switch(WITHIN).await.unwrap();
            scene.pass(Duration::from_micros(11)).await;
            let spec = scene.memory();
            scene.registry.switch_to(spec, WITHIN).await.unwrap();
            scene.pass(Duration::from_micros(7)).await;
        }
        scene.pass(Duration::from_secs(1)).await;
        assert!(users.iter().all(|user| scene.node.is_alive(*user)));
        assert_eq!(scene.registry.names("s").unwrap().len(), 4 * 20);
        scene.sound();
    });
}

#[test]
fn a_driver_that_crashes_after_the_switch_is_restarted_and_goes_on_with_all_names() {
    play_in_memory(|scene| async move {
        let holder = scene.register("k").await.unwrap();
        for _ in 0..2 {
            scene.switch(WITHIN).await.unwrap();
            let driver = scene.session().await;
            scene.kill(driver).await;
            scene.pass(TTL * 3).await;
            assert_eq!(scene.holder("k"), Some(holder));
            assert!(scene.in_store("k").await);
            let spec = scene.memory();
            scene.registry.switch_to(spec, WITHIN).await.unwrap();
        }
    });
}
