//! The results of changes on the `consistent` backend, and those that all cluster backends share.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join, join_all};
use steadfast::event::HealthStatus;
use steadfast::registry::{
    Cause, Handle, Metadata, Query, RegisterAllError, Registration, RegistryChange, RegistryError,
    Removal,
};
use steadfast::runtime::{Incarnation, NodeId};
use steadfast_sim::Test;
use steadfast_sim::fault::{Episode, Fault, Target};

use super::systems::{
    GROUPS, SCOPE, assert_held, changes, cluster, consistent, idle, register, registries,
    replicated,
};
use crate::conformance::cluster_moves::CRASH;
use crate::conformance::harness::{SECOND, assert_matches, has_incident};

/// Delays the messages between two groups of nodes, in one direction.
fn held(from: &[u32], to: &[u32], time: Range<Duration>) -> Test {
    let [from, to] = [from, to].map(|ids| ids.iter().copied().map(NodeId).collect());
    holding(Target::OneWay { from, to }, time)
}

fn holding(target: Target, time: Range<Duration>) -> Test {
    let hold = Episode::during(Fault::Hold, target, time);
    cluster(3)
        .system(consistent)
        .faults(move |_| vec![hold.clone()])
}

#[test]
fn minority_times_out_while_the_majority_stays_available() {
    let test = cluster(3)
        .system(consistent)
        .partition("n3", SECOND * 3..SECOND * 8);
    test.run(|world| async move {
        let [first, _, third] = registries(&world).await;
        let before = register(&third, "before").await?;
        world.sleep_until(SECOND * 4).await;
        assert_matches!(
            register(&third.clone().with_limit(SECOND * 3), "k").await,
            Err(RegistryError::Unavailable { .. } | RegistryError::DeadlineExceeded { .. })
        );
        let winner = register(&first, "k").await?;
        world.sleep_until(SECOND * 12).await;
        for (registry, name, expected) in [(third, "k", winner), (first, "before", before)] {
            assert_eq!(assert_held(&registry, name).await, expected);
        }
        Ok(())
    });
}

/// Stalls the disk of n3 after three seconds.
fn stalled() -> Test {
    holding(Target::disk(NodeId(3)), SECOND * 3..SECOND * 60)
}

#[test]
fn name_is_released_behind_a_stalled_disk() {
    stalled().run(|world| async move {
        let [first, _, third] = registries(&world).await;
        let holder = register(&third, "billing").await?;
        world.sleep_until(SECOND * 4).await;
        // It fails if the stalled node is the leader.
        drop(register(&third, "other").await);
        third.node().kill(holder);
        world.sleep(SECOND * 22).await;
        register(&first, "billing").await?;
        Ok(())
    });
}

#[test]
fn reader_behind_a_stalled_disk_catches_up_and_is_degraded() {
    stalled().run(|world| async move {
        let [first, _, third] = registries(&world).await;
        world.sleep_until(SECOND * 8).await;
        let holder = Ok(Some(register(&first, "billing").await?));
        let has_caught_up = || third.whereis(SCOPE, "billing") == holder;
        assert!(world.until(SECOND * 14, has_caught_up).await);
        assert_ne!(third.health().status, HealthStatus::Healthy);
        Ok(())
    });
}

#[test]
fn late_response_gives_an_exact_result() {
    held(&[1, 2], &[3], SECOND * 3..SECOND * 11 / 2).run(|world| async move {
        let [.., third] = registries(&world).await;
        world.sleep_until(SECOND * 3 + SECOND / 1_000).await;
        let join = Registration::new(GROUPS, "pool", idle(&third));
        let joined = third.register_all(vec![join]).await;
        world.sleep(SECOND * 4).await;
        let members = third.members(GROUPS, "pool")?;
        assert_eq!(members.len(), usize::from(joined.is_ok()));
        Ok(())
    });
}

#[test]
fn lookup_after_a_timeout_shows_the_final_outcome() {
    for removes in [false, true] {
        held(&[1, 2], &[3], SECOND * 3..SECOND * 5).run(move |world| async move {
            let [first, _, third] = registries(&world).await;
            register(&third, "old").await?;
            world.sleep_until(SECOND * 3 + SECOND / 1_000).await;
            let hasty = third.clone().with_limit(SECOND);
            let error = if removes {
                let removal = Removal::new(SCOPE, "old");
                hasty.unregister(removal).await.unwrap_err()
            } else {
                register(&hasty, "new").await.unwrap_err()
            };
            assert!(error.may_have_happened(), "{error}");
            let seen = third.names(SCOPE)?;
            world.sleep(SECOND * 5).await;
            assert_eq!(first.names(SCOPE)?, seen);
            assert_eq!(third.names(SCOPE)?, seen);
            Ok(())
        });
    }
}

#[test]
fn late_removal_is_not_reported_as_a_lost_session() {
    held(&[3], &[1, 2], SECOND * 3..SECOND * 6).run(|world| async move {
        let [.., third] = registries(&world).await;
        let holder = register(&third, "old").await?;
        world.sleep_until(SECOND * 3 + SECOND / 1_000).await;
        let mut watch = third.watch(SCOPE, Query::all())?;
        let hasty = third.clone().with_limit(SECOND);
        let removal = || Removal::new(SCOPE, "old");
        let error = hasty.unregister(removal()).await.unwrap_err();
        assert!(error.may_have_happened(), "{error}");
        let again = third.unregister(removal()).await;
        assert_matches!(again, Ok(_) | Err(RegistryError::NotRegistered { .. }));
        world.sleep(SECOND).await;
        let Some(RegistryChange::Unregistered { cause, .. }) = changes(&mut watch).pop() else {
            panic!("the last change is not a removal");
        };
        assert_eq!(cause, Cause::Unregistered);
        assert!(third.node().is_alive(holder));
        Ok(())
    });
}

#[test]
fn handle_of_an_indeterminate_registration_is_not_attached_to_another_holder() {
    held(&[3], &[1, 2], SECOND * 3..SECOND * 7).run(|world| async move {
        let [first, second, third] = registries(&world).await;
        world.sleep_until(SECOND * 3 + SECOND / 1_000).await;
        let request = Registration::new(SCOPE, "k", idle(&third)).handle(Handle::new(1_u32));
        let hasty = third.clone().with_limit(SECOND);
        let error = hasty.register(request).await.unwrap_err();
        assert!(error.may_have_happened(), "{error}");
        let assert_no_handle = |holder| {
            for registry in [&second, &third] {
                let entry = registry.lookup(SCOPE, "k").unwrap().unwrap();
                assert_eq!((entry.process, entry.handle.is_some()), (holder, false));
            }
        };
        let rival = register(&first, "k").await?;
        world.sleep_until(SECOND * 9).await;
        assert_no_handle(rival);
        first.node().kill(rival);
        world.sleep(SECOND).await;
        let own = register(&third, "k").await?;
        world.sleep(SECOND).await;
        assert_no_handle(own);
        Ok(())
    });
}

#[test]
fn late_value_does_not_undo_a_confirmed_one_of_another_node() {
    for deletes in [false, true] {
        held(&[3], &[1, 2], SECOND * 3..SECOND * 7).run(move |world| async move {
            let [first, _, third] = registries(&world).await;
            world.sleep_until(SECOND * 3 + SECOND / 1_000).await;
            let hasty = third.with_limit(SECOND);
            hasty.put_meta("release", 1).await.unwrap_err();
            first.put_meta("release", 2).await?;
            if deletes {
                first.delete_meta("release").await?;
            }
            world.sleep_until(SECOND * 10).await;
            assert_eq!(first.meta("release"), (!deletes).then(|| 2.into()));
            Ok(())
        });
    }
}

#[test]
fn exit_during_a_batch_does_not_fail_its_other_rows() {
    cluster(3).system(consistent).run(|world| async move {
        let [_, second, _] = registries(&world).await;
        let rows = ["a", "b"].map(|name| Registration::new(SCOPE, name, idle(&second)));
        let exit = async {
            world.sleep(SECOND / 1_000).await;
            second.node().kill(rows[1].process);
        };
        join(second.register_all(rows.to_vec()), exit).await.0?;
        world.sleep(SECOND).await;
        assert_eq!(second.names(SCOPE)?, ["a"]);
        Ok(())
    });
}

#[test]
fn burst_of_registrations_completes_within_the_timeout() {
    cluster(3).system(consistent).run(|world| async move {
        let [first, second, _] = registries(&world).await;
        register(&first, "taken").await?;
        let process = idle(&second);
        let row = |number| match number % 4 {
            0 => Registration::new(SCOPE, "taken", process),
            _ => Registration::new(GROUPS, format!("pool {number}"), process),
        };
        let results = join_all((0..2_000).map(|n| second.register(row(n)))).await;
        let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
        assert_eq!(errors.len(), 500);
        for error in errors {
            assert_matches!(error, RegistryError::AlreadyRegistered { .. });
        }
        Ok(())
    });
}

#[test]
fn large_batch_is_atomic_on_all_nodes_with_every_backend() {
    for backend in [consistent, replicated] {
        cluster(3).system(backend).run(|world| async move {
            let [first, second, _] = registries(&world).await;
            let rival = register(&first, "299").await?;
            let process = register(&second, "0").await?;
            world.sleep(SECOND).await;
            let mut watch = first.watch(SCOPE, Query::all())?;
            let row = |n: u32| {
                Registration::new(SCOPE, n.to_string(), process)
                    .metadata(Metadata::new().with("new", true))
            };
            let rejected = second.register_all((0..300).map(row).collect()).await;
            assert_matches!(rejected, Err(RegisterAllError::Row { row: 299, .. }));
            world.sleep(SECOND).await;
            assert_eq!(changes(&mut watch), []);
            first.node().kill(rival);
            world.sleep(SECOND).await;
            second.register_all((0..300).map(row).collect()).await?;
            world.sleep(SECOND).await;
            assert_eq!(first.count(SCOPE, &Query::all().is("new", true))?, 300);
            Ok(())
        });
    }
}

#[test]
fn remote_watch_has_the_same_causes_with_every_backend() {
    for backend in [consistent, replicated] {
        let test = cluster(3).system(backend);
        let test = test.crash("n3", SECOND * 6..SECOND * 90);
        test.run(|world| async move {
            let [first, second, third] = registries(&world).await;
            let mut watch = first.watch(SCOPE, Query::all())?;
            watch.add(GROUPS, Query::all())?;
            let exits = register(&second, "a").await?;
            register(&second, "b").await?;
            let member = Registration::new(GROUPS, "c", idle(&second));
            second.register(member).await?;
            register(&second, "d").await?;
            register(&third, "e").await?;
            second.node().kill(exits);
            second.node().exited(exits).await;
            second.unregister(Removal::new(SCOPE, "b")).await?;
            second.close_scope(GROUPS).await?;
            second.drain().await?;
            let is_empty = || world.time() > SECOND * 6 && first.stats().entries() == 0;
            world.until(SECOND * 40, is_empty).await;
            let mut causes = Vec::new();
            for change in changes(&mut watch) {
                if let RegistryChange::Unregistered { cause, .. } = change {
                    causes.push(cause);
                }
            }
            use Cause::{Exited, NodeGone, ScopeClosed, Unregistered};
            let expected = [Exited, Unregistered, ScopeClosed, NodeGone, NodeGone];
            assert_eq!(causes, expected);
            Ok(())
        });
    }
}

#[test]
fn deletion_of_a_value_that_has_not_arrived_lasts_with_every_backend() {
    for backend in [consistent, replicated] {
        cluster(3).system(backend).run(|world| async move {
            let [first, second, _] = registries(&world).await;
            first.put_meta("release", 1).await?;
            world.sleep(SECOND / 1_000).await;
            second.delete_meta("release").await?;
            world.sleep(SECOND * 2).await;
            assert_eq!(first.meta("release"), None);
            Ok(())
        });
    }
}

#[test]
fn full_store_degrades_the_registry_and_accepts_a_deletion() {
    let test = cluster(3).system(|builder| {
        consistent(builder).configure(|config| config.quota_bytes = Some(20_000))
    });
    test.run(|world| async move {
        let [first, ..] = registries(&world).await;
        first.put_meta("old", "x".repeat(200)).await?;
        let store = world.system(NodeId(1)).await.store()?.clone();
        let mut key = 0;
        while store.put(format!("{key}"), vec![0; 256]).await.is_ok() {
            key += 1;
        }
        let put = first.put_meta("new", "x".repeat(900));
        let (put, deleted) = join(put, first.delete_meta("old")).await;
        assert_matches!(put, Err(RegistryError::Unavailable { .. }));
        deleted?;
        assert_eq!(first.health().status, HealthStatus::Degraded);
        first.put_meta("new", 1).await?;
        assert_eq!(first.health().status, HealthStatus::Healthy);
        Ok(())
    });
}

#[test]
fn large_batch_gets_a_longer_timeout() {
    // The batch cannot complete within the default timeout.
    held(&[1], &[2, 3], SECOND * 3..SECOND * 8).run(|world| async move {
        let [first, ..] = registries(&world).await;
        world.sleep_until(SECOND * 3).await;
        let row = Registration::new(GROUPS, "pool", idle(&first));
        assert_eq!(first.register_all(vec![row; 4_097]).await?.len(), 4_097);
        Ok(())
    });
}

#[test]
fn holder_whose_clock_is_9_percent_slow_loses_its_name_and_lock_before_a_successor_has_them() {
    let slow = Fault::ClockDrift { rate_ppm: -90_000 };
    let slow = Episode::during(slow, Target::Node(NodeId(1)), SECOND..SECOND * 60);
    let test = cluster(3).system(consistent);
    let test = test.faults(move |_| vec![slow.clone()]);
    let test = test.partition("n1", SECOND * 5..SECOND * 60);
    test.run(|world| async move {
        let [first, second, _] = registries(&world).await;
        let [old, new] = [world.system(NodeId(1)).await, world.system(NodeId(2)).await];
        // An election after the partition would extend the leases.
        assert_ne!(old.raft()?.status().unwrap().leader, Some(NodeId(1)));
        let holder = register(&first, "k").await?;
        let lock = old.lock("k", SECOND).await?;
        let name_overlaps = async {
            while register(&second, "k").await.is_err() {
                world.sleep(SECOND / 50).await;
            }
            first.whereis(SCOPE, "k") == Ok(Some(holder))
        };
        let lock_overlaps = async {
            let _next = new.lock("k", SECOND * 30).await.unwrap();
            lock.is_held()
        };
        assert_eq!(join(name_overlaps, lock_overlaps).await, (false, false));
        Ok(())
    });
}

#[test]
fn node_starts_although_it_loses_the_store_for_longer_than_five_seconds() {
    // Each seed isolates the node at another step of its start.
    let faults = |seed: u64| {
        let restart = SECOND * 3;
        let from = restart + SECOND / 100 * seed as u32;
        let node = || Target::Node(NodeId(3));
        vec![
            Episode::during(CRASH, node(), SECOND * 2..restart),
            Episode::during(Fault::Hold, node(), from..from + SECOND * 8),
        ]
    };
    let test = cluster(3).system(consistent).faults(faults);
    let test = test.seeds(0..30).duration(SECOND * 20);
    test.run(async |world| {
        world.sleep_until(SECOND * 15).await;
        let system = world.system(NodeId(3)).await;
        assert_eq!(world.incarnation(NodeId(3)), Some(Incarnation(2)));
        assert!(!has_incident(&system, "not acknowledged").await);
        Ok(())
    });
}
