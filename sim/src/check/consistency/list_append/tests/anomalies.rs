//! One history for each anomaly, and the size of large ones.

use super::super::dependencies::Dependencies;
use super::super::{versions, weakness};
use super::{Isolation, LEVELS, Transaction, append, check, committed, invariants, read};
use crate::history::Outcome;

/// Parses transactions such as `1+5 2=6,7; info 1+8`. They are concurrent, except that `|` in place of
/// `;` waits for all earlier ones.
fn history(text: &str) -> Vec<Transaction> {
    let mut history = Vec::new();
    for (phase, concurrent) in (0..).step_by(100).zip(text.split('|')) {
        for (start, words) in (phase..).zip(concurrent.split(';')) {
            let number = |text: &str| text.parse().unwrap();
            let steps = words.split_whitespace().filter_map(|word| {
                if let Some((key, value)) = word.split_once('+') {
                    return Some(append(number(key), number(value)));
                }
                let (key, list) = word.split_once('=')?;
                let list: Vec<i64> = list.split_terminator(',').map(number).collect();
                Some(read(number(key), &list))
            });
            let mut transaction = committed(start, start + 50, steps.collect());
            match words.split_whitespace().next() {
                Some("fail") => transaction.outcome = Outcome::Failed,
                Some("info") => transaction.outcome = Outcome::Unknown,
                Some("check") => transaction.process = "check/1".into(),
                _ => {}
            }
            history.push(transaction);
        }
    }
    history
}

#[test]
fn anomaly_is_named_from_the_first_level_that_forbids_it() {
    let [all, snapshot, serial, strict] = [0, 1, 2, 4];
    for (text, first_level, invariant) in [
        ("fail 1+1; 1+1", all, "reused-value"),
        ("1+1; 2=1", all, "garbage-read"),
        ("1+1; 1=1,1", all, "duplicate-append"),
        ("1+1 1+2; 1=2,1", all, "reordered-appends"),
        ("1+1 1+2; 1=2", all, "reordered-appends"),
        ("1+1; 1+2; 1=1; 1=2", all, "incompatible-orders"),
        ("1+1 1=", all, "internal-inconsistency"),
        ("1=1 1+1", all, "internal-inconsistency"),
        ("fail 1+1; 1+2; 1=2; 1=1,2", all, "G1a"),
        ("info 1+1 1+2; 1=1", all, "G1b"),
        ("1+1 2+1; 1+2 2+2; 1=1,2 2=2,1", all, "G0"),
        ("1+1 1+3; 1+2; 1=1,2", all, "G0"),
        ("1+1 2=2; 2+2 1=1", all, "G1c"),
        ("1+1; 1= 1=1", snapshot, "non-repeatable-read"),
        ("1= 1+1; 1= 1+2", snapshot, "lost-update"),
        ("1+1 2+1; 1=1 2=", snapshot, "G-single"),
        ("info 1+1 2+1; 1=1; 1=1 2=", snapshot, "G-single"),
        ("1= 1+1; 1+2; 1=2,1", snapshot, "G-single"),
        ("1+1; 2+1; 1=1 2=; 1= 2=1", snapshot, "G-nonadjacent"),
        ("1= 2+1; 2= 1+1", serial, "G2-item"),
        ("1+1 | 1=", strict, "real-time-cycle"),
        ("1+1 | fail 2+1 | 1+2; 1=2,1", strict, "real-time-cycle"),
        ("1=1 | info 1+1", strict, "real-time-cycle"),
    ] {
        for (level, isolation) in LEVELS.into_iter().enumerate() {
            let found = invariants(&history(text), isolation).first().copied();
            let expected = (level >= first_level).then_some(invariant);
            assert_eq!(found, expected, "{text} at {isolation:?}");
        }
    }
}

#[test]
fn indeterminate_transaction_may_commit_late_or_never() {
    for text in [
        "info 1+1 | 1= | 1+2 | 1=2,1",
        "info 1+1 2+1 | 1= 2=",
        "info 1=9 2+1 | 2=1",
        "fail 1=9 1+1 | 1= 1+2 1=2",
    ] {
        let found = invariants(&history(text), Isolation::StrictSerializable);
        assert!(found.is_empty(), "{text}: {found:?}");
    }
}

#[test]
fn final_read_must_have_every_committed_append() {
    for (text, expected) in [
        ("1+1; info 1+2 2+1; fail 3+1 | check 1=1", None),
        ("1+1 | 1= | check 1=1", None),
        ("1+1 | check 1=", Some("lost-append")),
        ("info 1+1 | 1=1 | check 1=", Some("lost-append")),
        ("1+1 | check 1= | check 1=1", Some("lost-append")),
        ("info 1+1 2+1 | check 1=1 2=", Some("lost-append")),
        ("info 1+1 2+1 | 2=1 | check 1= 2=1", Some("lost-append")),
        ("info 1+1 2+1 | check 1= 2=1", None),
        ("info 1+1 2+1 | check 1= 2=", None),
        ("1+1 2+1 | 2=1 | check 1=1", Some("unread-append")),
        ("1+1; check 1=1", Some("unread-append")),
    ] {
        let found = check(&history(text), Isolation::ReadCommitted, Some("check"));
        let first = found.first().map(|anomaly| anomaly.invariant);
        assert_eq!(first, expected, "{text}");
    }
}

#[test]
fn shortest_cycle_is_explained() {
    // The first three transactions form a longer cycle, in a smaller component.
    let text = "1= 2+1; 2= 3+1; 3= 1+1; 4= 5+1 6+1; 5= 4+1 8=; 6= 7+1; 7= 8+1 4=";
    let found = check(&history(text), Isolation::Serializable, None);
    let expected = "\
write skew (G2-item): each of 2 transactions must precede the next
operations, by line number:
  3 to 53 process p3: T1 = read 4 -> [], append 1 to 5, append 1 to 6
    precedes T2: it read key 4 without T2's 1 (rw)
  4 to 54 process p4: T2 = read 5 -> [], append 1 to 4, read 8 -> []
    precedes T1: it read key 5 without T1's 1 (rw)";
    assert_eq!(found[0].text("line"), expected);
}

#[test]
fn transactions_between_two_in_real_time_are_not_part_of_their_cycle() {
    let history = history("1+1 | 2+1 | 2=1 3+1 | 3=1 1=");
    let found = check(&history, Isolation::StrictSerializable, None);
    assert_eq!(
        found[0].summary,
        "stale read: each of 2 transactions must precede the next"
    );
}

#[test]
fn hot_key_has_linearly_many_dependencies() {
    const COUNT: u64 = 1_000;
    // Every read precedes every append, in real time and because it lacks that append.
    let step = |index| match index {
        ..COUNT => read(1, &[]),
        _ => append(1, index as i64),
    };
    let transaction = |index| committed(2 * index, 2 * index + 1, vec![step(index)]);
    let history: Vec<_> = (0..2 * COUNT).map(transaction).collect();
    let lists = versions::lists(&history).unwrap();
    assert!(Dependencies::new(&history, &lists).all.len() < 2 * history.len());
    assert!(invariants(&history, Isolation::StrictSerializable).is_empty());
}

#[test]
fn history_without_a_read_of_another_transaction_is_weak() {
    for (text, expected) in [
        ("info 1+1; fail 1=", Some("no transaction committed")),
        (
            "1+1 1=1; 1=",
            Some("no transaction read an append of another"),
        ),
        ("1+1; 1=1", None),
    ] {
        assert_eq!(weakness(&history(text)), expected, "{text}");
    }
}
