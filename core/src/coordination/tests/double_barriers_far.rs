//! Tests of double barriers over a store behind a network, so that participants interleave
//! and some writes are indeterminate.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::fixture::{Fixture, LONG, TTL, far_story};
use super::participants::{Known, Later, all_inside, check_facts, comes, leaves, others, plays};
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard};
use crate::runtime::timeout;

/// Long enough for everything to happen, retries included.
const SETTLED: Duration = Duration::from_secs(5);

#[test]
fn g05_of_many_who_come_at_once_from_afar_only_so_many_enter() {
    for lost in [0, 20] {
        far_story(lost, async |fixture| {
            let mut all = Vec::new();
            for _ in 0..7 {
                all.push(comes(&fixture, 3).await);
            }
            fixture.pass(SETTLED).await;
            let outcomes: Vec<_> = all.iter().map(|one| one.take().unwrap()).collect();
            let (inside, refused): (Vec<_>, Vec<_>) = outcomes.into_iter().partition(Result::is_ok);
            let refused: Vec<_> = refused.into_iter().filter_map(Result::err).collect();
            let too_many = |error: &BarrierError| matches!(error, BarrierError::TooMany { .. });
            assert!(refused.iter().all(too_many), "{refused:?}");
            assert_eq!((inside.len(), others(&fixture).await), (3, 3));
            let mut generations = inside.iter().flatten().map(DoubleBarrierGuard::generation);
            let first = generations.next();
            assert!(generations.all(|generation| Some(generation) == first));
            fixture.finish().await;
        });
    }
}

#[test]
fn g11_of_several_who_begin_at_once_from_afar_all_are_in_one_generation() {
    for lost in [0, 20] {
        far_story(lost, async |fixture| {
            let all = all_inside(&fixture, 6, SETTLED).await;
            let first = all[0].generation();
            assert!(all.iter().all(|one| one.generation() == first));
            let left: Vec<_> = all.into_iter().map(|one| leaves(&fixture, one)).collect();
            fixture.pass(SETTLED).await;
            assert!(left.iter().all(|one| one.take() == Some(Ok(()))));
            assert_eq!(others(&fixture).await, 0);
            fixture.finish().await;
        });
    }
}

#[test]
fn one_that_is_dropped_at_any_moment_is_not_counted() {
    for lost in [0, 30] {
        far_story(lost, async |fixture| {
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
                fixture.pass(SETTLED).await;
                assert_eq!(others(&fixture).await, 0, "after {moment:?}");
            }
            let waiting = comes(&fixture, 2).await;
            fixture.pass(SETTLED).await;
            assert!(!waiting.is_done());
            fixture.finish().await;
        });
    }
}

#[test]
fn g12_whoever_runs_out_of_time_far_away_is_not_counted_afterwards() {
    for lost in [0, 15] {
        far_story(lost, async |fixture| {
            let (a, b) = (fixture.session().await, fixture.session().await);
            for micros in (0..20_000).step_by(500) {
                let within = Duration::from_micros(micros);
                let short = DoubleBarrier::new(&a, "x", 2);
                let long = DoubleBarrier::new(&b, "x", 2);
                let long = Later::of(&fixture, async move {
                    long.enter(Duration::from_millis(30)).await
                });
                let short = short.enter(within).await;
                if let Err(error) = &short {
                    let incomplete = matches!(error, BarrierError::Incomplete { .. });
                    assert!(incomplete, "{error:?}");
                }
                fixture.pass(Duration::from_secs(1)).await;
                let long = long.take().unwrap();
                assert_eq!(
                    short.is_ok(),
                    long.is_ok(),
                    "{within:?}: {short:?} {long:?}"
                );
                drop((short, long));
                fixture.pass(SETTLED).await;
            }
            fixture.finish().await;
        });
    }
}

fn players_play(lost: u64, impatience: u32) {
    far_story(lost, async |fixture: Fixture| {
        let all = Arc::new(Mutex::new(std::collections::BTreeMap::<_, Known>::new()));
        let mut players = Vec::new();
        for number in 0..5 {
            let (session, clock) = (fixture.session().await, fixture.node.runtime().clone());
            let play = plays(session, clock, number, impatience, all.clone());
            players.push(Later::of(&fixture, play));
        }
        fixture.pass(TTL * 4).await;
        assert!(players.iter().all(Later::is_done));
        let left = all
            .lock()
            .unwrap()
            .values()
            .filter(|known| known.left > 0)
            .count();
        assert!(left > 0, "{} were inside", all.lock().unwrap().len());
        check_facts(&fixture, 3);
        assert_eq!(others(&fixture).await, 0);
        drop(all_inside(&fixture, 3, SETTLED).await);
        fixture.finish().await;
    });
}

#[test]
fn players_far_away_never_see_too_many_or_one_who_left_early() {
    players_play(0, 10);
}

#[test]
fn players_whose_changes_get_lost_never_see_too_many_or_one_who_left_early() {
    players_play(15, 25);
}
