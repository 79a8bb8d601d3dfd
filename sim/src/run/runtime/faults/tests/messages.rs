//! Faults on messages.

use std::ops::{Range, RangeInclusive};

use steadfast::runtime::{Network, NodeId, Port, SendError};

use super::observed::Effect::{Delivered, Dropped, Refused};
use super::observed::{Effect, Observed, chatter, is_on_link};
use super::{MILLISECOND, episode, link, ms, node, plan, runtime};
use crate::fault::{Delay, Episode, Fault, Target};
use crate::record::Run;
use crate::run::script::script;
use crate::trace::DropCause;

const HEALTHY: RangeInclusive<u64> = 500_000..=2_000_000;

const LINKS: [(u32, u32); 6] = [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)];

fn run(episodes: impl IntoIterator<Item = Episode>) -> (Run, Observed) {
    let run = chatter().run_passing(&plan(episodes));
    let observed = Observed::new(&run);
    (run, observed)
}

/// All messages of a link arrived once, after a healthy delay.
fn assert_healthy(observed: &Observed, from: u32, to: u32) {
    for (_, effects) in observed.link(from, to) {
        let [Delivered(0, after)] = effects else {
            panic!("n{from}->n{to}: {effects:?}");
        };
        assert!(HEALTHY.contains(after), "{after}");
    }
}

/// Runs episodes of which the last must be effective, and which must affect only one link.
fn run_on_link(from: u32, to: u32, faults: &[(Fault, Range<u64>)]) -> Observed {
    let on_link =
        |(fault, time): &(Fault, Range<u64>)| episode(*fault, link(from, to), time.start, time.end);
    let (run, observed) = run(faults.iter().map(on_link));
    assert!(is_effective(&run, faults.len() - 1));
    for other in LINKS.into_iter().filter(|other| *other != (from, to)) {
        assert_healthy(&observed, other.0, other.1);
    }
    observed
}

fn is_effective(run: &Run, episode: usize) -> bool {
    run.report.episodes[episode].effective
}

#[test]
fn without_faults_every_message_arrives_once_after_a_healthy_delay() {
    let (_, observed) = run([]);
    assert!(observed.sent.len() >= 590, "{}", observed.sent.len());
    for (from, to) in LINKS {
        assert_healthy(&observed, from, to);
        let delays = observed.delays(from, to, 0..1_000);
        let min = delays.iter().min().unwrap();
        let max = delays.iter().max().unwrap();
        assert!(*min < 600_000 && *max > 1_900_000, "{min} {max}");
    }
}

#[test]
fn drop_loses_messages_of_its_link_at_the_given_rate() {
    let drop = Fault::Drop { probability: 0.5 };
    let observed = run_on_link(1, 2, &[(drop, 200..800)]);
    let mut lost = 0;
    for (at, effects) in observed.link(1, 2) {
        match effects {
            [Dropped(DropCause::Lost, 0)] => {
                assert!((200..800).contains(&(at / MILLISECOND)));
                lost += 1;
            }
            [Delivered(0, after)] => assert!(HEALTHY.contains(after)),
            other => panic!("{other:?}"),
        }
    }
    assert!((20..40).contains(&lost), "{lost} of 60");
}

#[test]
fn fault_that_affects_no_message_is_not_effective() {
    let never = Fault::Drop { probability: 0.0 };
    let silent = episode(Fault::Cut { in_flight: true }, link(1, 1), 200, 800);
    let (run, observed) = run([episode(never, link(1, 2), 200, 800), silent]);
    for (from, to) in LINKS {
        assert_healthy(&observed, from, to);
    }
    for report in &run.report.episodes {
        assert!(report.armed && report.fired && !report.effective && report.healed);
    }
}

/// Returns the message latencies in excess of the healthy bounds under a delay fault.
fn under_delay(delay: Delay) -> Vec<u64> {
    let observed = run_on_link(2, 3, &[(Fault::Delay(delay), 200..800)]);
    for after in observed.delays(2, 3, 0..200) {
        assert!(HEALTHY.contains(&after));
    }
    observed.delays(2, 3, 200..800)
}

#[test]
fn uniform_delay_stays_within_its_bounds() {
    let min = ms(20);
    let max = ms(40);
    let delays = under_delay(Delay::Uniform { min, max });
    for after in &delays {
        assert!((20_500_000..=42_000_000).contains(after), "{after}");
    }
    assert!(delays.iter().any(|after| *after < 26_000_000));
    assert!(delays.iter().any(|after| *after > 36_000_000));
}

#[test]
fn exponential_delay_has_its_mean_and_a_bound() {
    let delays = under_delay(Delay::Exponential { mean: ms(10) });
    let mean = delays.iter().sum::<u64>() / delays.len() as u64;
    assert!((7_000_000..17_000_000).contains(&mean), "{mean}");
    assert!(delays.iter().all(|after| *after <= 102_000_000));
}

#[test]
fn bimodal_delay_is_mostly_fast_and_sometimes_slow() {
    let delays = under_delay(Delay::Bimodal {
        fast: ms(1),
        slow: ms(100),
        slow_probability: 0.2,
    });
    let is_slow = |after: &&u64| **after >= 100 * MILLISECOND;
    let slow = delays.iter().filter(is_slow).count();
    assert!((4..24).contains(&slow), "{slow} of {}", delays.len());
    let fast = delays.iter().filter(|after| **after <= 3 * MILLISECOND);
    assert_eq!(fast.count() + slow, delays.len());
}

#[test]
fn duplicate_arrives_after_its_original() {
    let duplicate = Fault::Duplicate { probability: 0.5 };
    let observed = run_on_link(3, 1, &[(duplicate, 200..800)]);
    let mut doubled = 0;
    for (_, effects) in observed.link(3, 1) {
        match effects {
            [Delivered(0, _)] => {}
            [Delivered(0, after), Delivered(1, later)] => {
                assert!(HEALTHY.contains(after) && later > after);
                doubled += 1;
            }
            other => panic!("{other:?}"),
        }
    }
    assert!((20..40).contains(&doubled), "{doubled} of 60");
}

#[test]
fn reordered_message_falls_behind_later_ones_within_the_window() {
    let reorder = Fault::Reorder {
        probability: 0.3,
        window: ms(50),
    };
    let observed = run_on_link(1, 2, &[(reorder, 200..800)]);
    let on_link = observed.arrivals.iter().filter(|id| is_on_link(id, 1, 2));
    let ordinals: Vec<_> = on_link.map(|id| id.ordinal).collect();
    let overtaken = ordinals.windows(2).filter(|pair| pair[0] > pair[1]).count();
    assert!(overtaken > 5, "{overtaken}");
    for after in observed.delays(1, 2, 0..1_000) {
        assert!(after <= 52 * MILLISECOND, "{after}");
    }
}

#[test]
fn held_messages_are_released_in_order() {
    let observed = run_on_link(1, 2, &[(Fault::Hold, 200..500)]);
    let on_link = observed.sent.iter().filter(|(id, _)| is_on_link(id, 1, 2));
    let held = Vec::from_iter(on_link.filter(|(_, at)| (200..500).contains(&(*at / MILLISECOND))));
    assert_eq!(held.len(), 30);
    for (id, at) in &held {
        let [Delivered(0, after)] = observed.effects[id][..] else {
            panic!("{:?}", observed.effects[id]);
        };
        assert_eq!((*at + after) / MILLISECOND, 500);
    }
    let is_held = |id: &&_| held.iter().any(|(other, _)| other == id);
    let released = observed.arrivals.iter().filter(is_held);
    assert!(released.eq(held.iter().map(|(id, _)| *id)));
}

#[test]
fn overlapping_holds_release_at_the_end_of_the_last() {
    let first = episode(Fault::Hold, link(1, 2), 200, 400);
    let second = episode(Fault::Hold, Target::All, 300, 600);
    let (run, observed) = run([first, second]);
    for after in observed.delays(1, 2, 200..300) {
        assert!(after >= 300 * MILLISECOND, "{after}");
    }
    assert!(is_effective(&run, 0) && is_effective(&run, 1));
}

/// Cuts a link on which messages are in flight for 30 to 32 milliseconds.
fn cut_with_messages_in_flight(in_flight: bool) -> Observed {
    let slow = Delay::Uniform {
        min: ms(30),
        max: ms(30),
    };
    let cut = Fault::Cut { in_flight };
    run_on_link(1, 2, &[(Fault::Delay(slow), 0..1_000), (cut, 500..600)])
}

#[test]
fn cut_drops_new_messages_but_not_those_in_flight() {
    let observed = cut_with_messages_in_flight(false);
    for (at, effects) in observed.link(1, 2) {
        let is_cut = (500..600).contains(&(at / MILLISECOND));
        match effects {
            [Dropped(DropCause::Cut, 0)] => assert!(is_cut, "sent at {at}"),
            [Delivered(0, _)] => assert!(!is_cut, "sent at {at}"),
            // In flight when the run ends.
            [] => assert!(at / MILLISECOND > 900, "sent at {at}"),
            other => panic!("sent at {at}: {other:?}"),
        }
    }
}

#[test]
fn cut_with_in_flight_also_drops_messages_in_flight() {
    let observed = cut_with_messages_in_flight(true);
    let mut lost = 0;
    for (at, effects) in observed.link_during(1, 2, 470..500) {
        let [Dropped(DropCause::CutInFlight, after)] = effects else {
            panic!("sent at {at}: {effects:?}");
        };
        assert_eq!((at + after) / MILLISECOND, 500);
        lost += 1;
    }
    assert_eq!(lost, 3);
}

#[test]
fn each_partition_target_cuts_only_its_links() {
    let cut = Fault::Cut { in_flight: false };
    let between = Target::Between {
        left: vec![NodeId(1)],
        right: vec![NodeId(2), NodeId(3)],
    };
    let one_way = Target::OneWay {
        from: vec![NodeId(1), NodeId(2)],
        to: vec![NodeId(3)],
    };
    let cases = [
        (node(2), vec![(1, 2), (2, 1), (2, 3), (3, 2)]),
        (between, vec![(1, 2), (1, 3), (2, 1), (3, 1)]),
        (one_way, vec![(1, 3), (2, 3)]),
        (Target::All, LINKS.to_vec()),
    ];
    for (target, covered) in cases {
        let (_, observed) = run([episode(cut, target, 300, 700)]);
        for (from, to) in LINKS {
            let lost = observed
                .link(from, to)
                .filter(|(_, effects)| matches!(effects, [Dropped(DropCause::Cut, 0)]));
            let expected = if covered.contains(&(from, to)) { 40 } else { 0 };
            assert_eq!(lost.count(), expected, "n{from}->n{to}");
        }
    }
}

/// One episode of every kind on messages, on links that overlap.
fn storm() -> Vec<Episode> {
    let mean = ms(4);
    let reorder = Fault::Reorder {
        probability: 0.3,
        window: ms(9),
    };
    let faults = [
        (Fault::Drop { probability: 0.3 }, link(1, 2)),
        (Fault::Drop { probability: 0.2 }, node(1)),
        (Fault::Delay(Delay::Exponential { mean }), link(2, 3)),
        (Fault::Duplicate { probability: 0.4 }, Target::All),
        (reorder, node(3)),
        (Fault::Cut { in_flight: true }, link(3, 1)),
        (Fault::Hold, link(2, 1)),
    ];
    let staggered = |(k, (fault, target))| episode(fault, target, 100 + 50 * k, 600 + 50 * k);
    (0_u64..).zip(faults).map(staggered).collect()
}

#[test]
fn removing_an_episode_does_not_affect_other_links() {
    let (first, all) = run(storm());
    assert!(first.report.episodes.iter().all(|report| report.effective));
    assert_eq!(first.report, run(storm()).0.report);
    for removed in 0..storm().len() {
        let mut episodes = storm();
        let gone = episodes.remove(removed);
        let (_, rest) = run(episodes);
        let mut compared = 0;
        for (id, effects) in &all.effects {
            if gone.target.covers_link(id.from, id.to) {
                continue;
            }
            let others = &rest.effects[id];
            assert_eq!(effects.len(), others.len(), "{id} without {removed}");
            for (effect, other) in effects.iter().zip(others) {
                let is_same = is_same(*effect, *other);
                assert!(is_same, "{id} without {removed}: {effect:?} {other:?}");
            }
            compared += 1;
        }
        assert!(compared > 150 || gone.target == Target::All, "{compared}");
    }
}

#[test]
fn faults_on_one_link_are_independent() {
    let drop = episode(Fault::Drop { probability: 0.4 }, link(1, 2), 200, 800);
    let double = episode(Fault::Duplicate { probability: 0.4 }, link(1, 2), 200, 800);
    let (_, alone) = run([drop.clone()]);
    let (_, both) = run([double.clone(), drop]);
    let (_, doubled) = run([double]);
    let lost = |observed: &Observed| -> Vec<_> {
        let all = observed.effects.iter();
        let lost = all.filter(|(_, effects)| matches!(effects[..], [Dropped(..)]));
        lost.map(|(id, _)| *id).collect()
    };
    assert_eq!(lost(&alone), lost(&both));
    assert!(lost(&alone).len() > 10 && lost(&doubled).is_empty());
    for (id, effects) in &both.effects {
        if !lost(&both).contains(id) {
            assert_eq!(effects.len(), doubled.effects[id].len(), "{id}");
        }
    }
}

/// Returns whether two effects are equal within the scheduler's one-microsecond tolerance.
fn is_same(effect: Effect, other: Effect) -> bool {
    match (effect, other) {
        (Delivered(copy, after), Delivered(other, later)) => {
            copy == other && after.abs_diff(later) < 20_000
        }
        (Dropped(cause, after), Dropped(other, later)) => {
            cause == other && after.abs_diff(later) < 20_000
        }
        (Refused, Refused) => true,
        (Delivered(..) | Dropped(..) | Refused, _) => false,
    }
}

#[test]
fn full_link_rejects_and_full_inbox_drops_messages() {
    let script = script().drive(|world| async move {
        let sender = runtime(&world, 1);
        let receiver = runtime(&world, 2);
        let _inbox = receiver.bind(Port(1), 3).expect("the port is free");
        world.sleep_until(ms(250)).await;
        let most = 4_096;
        for _ in 0..most {
            let sent = sender.send(NodeId(2), Port(1), vec![1]);
            sent.map_err(|error| error.to_string())?;
        }
        let refused = sender.send(NodeId(2), Port(1), vec![1]);
        assert_eq!(refused, Err(SendError::QueueFull { peer: NodeId(2) }));
        let other = sender.send(NodeId(3), Port(1), vec![1]);
        assert_eq!(other, Ok(()));
        world.sleep_until(ms(600)).await;
        assert_eq!(sender.send(NodeId(2), Port(1), vec![1]), Ok(()));
        world.sleep(ms(10)).await;
        Ok(())
    });
    let run = script.run_passing(&plan([episode(Fault::Hold, link(1, 2), 200, 500)]));
    let observed = Observed::new(&run);
    let count = |cause| {
        let dropped = |effect: &&Effect| matches!(effect, Dropped(c, _) if *c == cause);
        observed.effects.values().flatten().filter(dropped).count()
    };
    assert_eq!(run.report.messages, 3);
    assert_eq!(count(DropCause::InboxFull), 4_096 - 3 + 1);
    assert_eq!(count(DropCause::PortClosed), 1);
}
