//! Tests of double barriers over a store behind a network, so that participants interleave
//! and some writes are indeterminate.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::fixture::{Fixture, LONG, TTL, for_all_seeds_remote};
use super::participants::{
    JoinHandle, Known, all_inside, check_events, participant_keys, participate, spawn_enter,
    spawn_leave,
};
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard};
use crate::runtime::timeout;

/// Long enough for everything to happen, retries included.
const SETTLED: Duration = Duration::from_secs(5);

#[test]
fn concurrent_arrivals_admit_only_the_expected_count() {
    for lost in [0, 20] {
        for_all_seeds_remote(lost, async |fixture| {
            let mut all = Vec::new();
            for _ in 0..7 {
                all.push(spawn_enter(&fixture, 3).await);
            }
            fixture.sleep(SETTLED).await;
            let outcomes: Vec<_> = all.iter().map(|one| one.take().unwrap()).collect();
            let (inside, rejected): (Vec<_>, Vec<_>) =
                outcomes.into_iter().partition(Result::is_ok);
            let rejected: Vec<_> = rejected.into_iter().filter_map(Result::err).collect();
            let too_many = |error: &BarrierError| matches!(error, BarrierError::TooMany { .. });
            assert!(rejected.iter().all(too_many), "{rejected:?}");
            assert_eq!((inside.len(), participant_keys(&fixture).await), (3, 3));
            let mut generations = inside.iter().flatten().map(DoubleBarrierGuard::generation);
            let first = generations.next();
            assert!(generations.all(|generation| Some(generation) == first));
            fixture.finish().await;
        });
    }
}

#[test]
fn concurrent_first_participants_share_a_generation() {
    for lost in [0, 20] {
        for_all_seeds_remote(lost, async |fixture| {
            let all = all_inside(&fixture, 6, SETTLED).await;
            let first = all[0].generation();
            assert!(all.iter().all(|one| one.generation() == first));
            let left: Vec<_> = all
                .into_iter()
                .map(|one| spawn_leave(&fixture, one))
                .collect();
            fixture.sleep(SETTLED).await;
            assert!(left.iter().all(|one| one.take() == Some(Ok(()))));
            assert_eq!(participant_keys(&fixture).await, 0);
            fixture.finish().await;
        });
    }
}

#[test]
fn participant_dropped_at_any_time_is_not_counted() {
    for lost in [0, 30] {
        for_all_seeds_remote(lost, async |fixture| {
            let clock = fixture.node.runtime().clone();
            let session = fixture.session().await;
            let dropped = DoubleBarrier::new(&session, "x", 2);
            let alone = DoubleBarrier::new(&session, "y", 1);
            for moment in 0..12 {
                let moment = Duration::from_millis(moment);
                drop(timeout(&clock, moment, dropped.enter(LONG)).await);
                if let Ok(inside) = timeout(&clock, moment, alone.enter(LONG)).await {
                    drop(timeout(&clock, moment / 2, inside.unwrap().leave(LONG)).await);
                }
                fixture.sleep(SETTLED).await;
                assert_eq!(participant_keys(&fixture).await, 0, "after {moment:?}");
            }
            let waiting = spawn_enter(&fixture, 2).await;
            fixture.sleep(SETTLED).await;
            assert!(!waiting.is_done());
            fixture.finish().await;
        });
    }
}

#[test]
fn timeout_admits_both_participants_or_neither() {
    for lost in [0, 15] {
        for_all_seeds_remote(lost, async |fixture| {
            let (a, b) = (fixture.session().await, fixture.session().await);
            for micros in (0..20_000).step_by(500) {
                let within = Duration::from_micros(micros);
                let short = DoubleBarrier::new(&a, "x", 2);
                let long = DoubleBarrier::new(&b, "x", 2);
                let long = JoinHandle::of(&fixture, async move {
                    long.enter(Duration::from_millis(30)).await
                });
                let short = short.enter(within).await;
                if let Err(error) = &short {
                    let incomplete = matches!(error, BarrierError::Incomplete { .. });
                    assert!(incomplete, "{error:?}");
                }
                fixture.sleep(Duration::from_secs(1)).await;
                let long = long.take().unwrap();
                assert_eq!(
                    short.is_ok(),
                    long.is_ok(),
                    "{within:?}: {short:?} {long:?}"
                );
                drop((short, long));
                fixture.sleep(SETTLED).await;
            }
            fixture.finish().await;
        });
    }
}

fn run_participants(lost: u64, timeout_scale: u32) {
    for_all_seeds_remote(lost, async |fixture: Fixture| {
        let all = Arc::new(Mutex::new(std::collections::BTreeMap::<_, Known>::new()));
        let mut clients = Vec::new();
        for number in 0..5 {
            let (session, clock) = (fixture.session().await, fixture.node.runtime().clone());
            let work = participate(session, clock, number, timeout_scale, all.clone());
            clients.push(JoinHandle::of(&fixture, work));
        }
        fixture.sleep(TTL * 4).await;
        assert!(clients.iter().all(JoinHandle::is_done));
        let left = all
            .lock()
            .unwrap()
            .values()
            .filter(|known| known.left > 0)
            .count();
        assert!(left > 0, "{} were inside", all.lock().unwrap().len());
        check_events(&fixture, 3);
        assert_eq!(participant_keys(&fixture).await, 0);
        drop(all_inside(&fixture, 3, SETTLED).await);
        fixture.finish().await;
    });
}

#[test]
fn latency_preserves_the_barrier_invariants() {
    run_participants(0, 10);
}

#[test]
fn lost_writes_preserve_the_barrier_invariants() {
    run_participants(15, 25);
}
