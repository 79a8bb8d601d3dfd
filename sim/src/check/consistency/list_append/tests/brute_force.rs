//! Compares the verdicts on small histories with a search through all their executions.
//!
//! The search knows no dependencies. It commits the transactions one at a time, and each level
//! restricts the states that they may have read.

use std::cell::RefCell;
use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::{Isolation, LEVELS, Transaction, append, committed, invariants, read};
use crate::history::Outcome;

const KEYS: usize = 2;
const CASES: u32 = 2_000;

type State = [Vec<i64>; KEYS];

#[derive(Debug, Clone)]
enum Step {
    Append(usize, i64),
    Read(usize, Vec<i64>),
}

#[derive(Debug, Clone)]
struct Sample {
    steps: Vec<Step>,
    outcome: Outcome<()>,
    start: u64,
    end: u64,
}

/// The random choices for one step: its key, whether it appends, the number of transactions that a
/// read sees if it ignores the snapshot, and a corruption of the result.
type StepChoice = (usize, bool, Option<usize>, u8);

/// Those for one transaction: its steps, its outcome, the age of its snapshot, and its times.
type Choice = (Vec<StepChoice>, u8, usize, u64, u64);

fn histories() -> impl Strategy<Value = Vec<Sample>> {
    let visible = proptest::option::weighted(0.2, 0..6_usize);
    let step = (0..KEYS, any::<bool>(), visible, 0..80_u8);
    let transaction = (vec(step, 1..4), 0..12_u8, 0..3_usize, 0..4_u64, 0..4_u64);
    (vec(transaction, 2..6), 0..8_u8).prop_map(|(choices, variant)| generate(&choices, variant))
}

/// Runs transactions on a database that is sometimes wrong in each possible way.
fn generate(choices: &[Choice], variant: u8) -> Vec<Sample> {
    let value = |id: usize, index: usize| (10 * id + index) as i64;
    let version = |key: usize, count: usize| {
        // The outcomes 0 and 2 have no effect, and 1 has one although it fails.
        let mut writers: Vec<_> = choices.iter().enumerate().take(count).collect();
        writers.retain(|(_, choice)| ![0, 2].contains(&choice.1));
        if variant == 0 && key == 0 {
            writers.reverse();
        }
        let values = writers.into_iter().flat_map(|(id, choice)| {
            let steps = choice.0.iter().enumerate();
            let appends = steps.filter(move |(_, step)| step.0 == key && step.1);
            appends.map(move |(index, _)| value(id, index))
        });
        values.collect::<Vec<i64>>()
    };
    let mut history = Vec::new();
    for (id, (steps, outcome, age, start, length)) in choices.iter().enumerate() {
        let mut own = State::default();
        let step = |(index, &(key, appends, visible, corruption)): (usize, &StepChoice)| {
            if appends {
                own[key].push(value(id, index));
                return Step::Append(key, value(id, index));
            }
            let age = if own[key].is_empty() { *age } else { 0 };
            let mut list = version(key, visible.unwrap_or(id.saturating_sub(age)));
            list.extend(&own[key]);
            match corruption {
                0 => drop(list.pop()),
                1 => list.reverse(),
                2 => list.extend(list.first().copied()),
                3 => list.push(99),
                _ => {}
            }
            Step::Read(key, list)
        };
        let start = id as u64 + start;
        history.push(Sample {
            steps: steps.iter().enumerate().map(step).collect(),
            outcome: match outcome {
                0 | 1 => Outcome::Failed,
                2..=4 => Outcome::Unknown,
                _ => Outcome::Ok(()),
            },
            start: 20 * start + id as u64,
            end: 20 * (start + length) + 10 + id as u64,
        });
    }
    if variant.is_multiple_of(2) {
        let reads = (0..KEYS).map(|key| Step::Read(key, version(key, choices.len())));
        history.push(Sample {
            steps: reads.collect(),
            outcome: Outcome::Ok(()),
            start: 1_000,
            end: 1_001,
        });
    }
    history.sort_by_key(|sample| sample.start);
    history
}

impl Sample {
    fn transaction(&self) -> Transaction {
        let steps = self.steps.iter().map(|step| match step {
            Step::Append(key, value) => append(*key as i64, *value),
            Step::Read(key, list) => read(*key as i64, list),
        });
        let mut transaction = committed(self.start, self.end, steps.collect());
        match self.outcome {
            Outcome::Ok(()) => {}
            Outcome::Failed => transaction.outcome = Outcome::Failed,
            Outcome::Unknown => transaction.outcome = Outcome::Unknown,
        }
        transaction
    }

    fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok(())
    }

    /// Returns the next state, if the transaction can commit after `states`. Each read sees one of the
    /// `visible` states, and each append extends the last state, which must be visible for its key.
    fn commit(&self, states: &[State], visible: &[State]) -> Option<State> {
        let last = states.last()?;
        let mut next = last.clone();
        for step in &self.steps {
            let is_visible =
                |key: usize, list: &Vec<i64>| visible.iter().any(|state| state[key] == *list);
            let is_possible = match step {
                Step::Append(key, value) => {
                    next[*key].push(*value);
                    is_visible(*key, &last[*key])
                }
                Step::Read(..) if !self.is_ok() => true,
                Step::Read(key, list) if next[*key] != last[*key] => *list == next[*key],
                Step::Read(key, list) => is_visible(*key, list),
            };
            if !is_possible {
                return None;
            }
        }
        Some(next)
    }
}

/// Returns whether all acknowledged transactions of `rest`, and any indeterminate ones, can follow.
fn can_finish(rest: &[&Sample], states: &[State], isolation: Isolation) -> bool {
    if !rest.iter().any(|sample| sample.is_ok()) {
        return true;
    }
    (0..rest.len()).any(|index| {
        let mut others = rest.to_vec();
        let sample = others.remove(index);
        let is_early = others
            .iter()
            .any(|other| other.is_ok() && other.end < sample.start);
        let next = match isolation {
            _ if sample.outcome == Outcome::Failed => None,
            Isolation::ReadCommitted => sample.commit(states, states),
            Isolation::SnapshotIsolation => {
                (states.chunks(1)).find_map(|snapshot| sample.commit(states, snapshot))
            }
            Isolation::StrictSerializable if is_early => None,
            Isolation::RepeatableRead | Isolation::Serializable | Isolation::StrictSerializable => {
                sample.commit(states, &states[states.len() - 1..])
            }
        };
        next.is_some_and(|next| can_finish(&others, &[states, &[next]].concat(), isolation))
    })
}

/// Returns whether two transactions that may have committed have unread appends to one key.
fn has_unknown_order(history: &[Sample]) -> bool {
    let acknowledged = history.iter().filter(|sample| sample.is_ok());
    let reads = acknowledged.flat_map(|sample| &sample.steps);
    let seen = reads.flat_map(|step| match step {
        Step::Read(_, list) => &list[..],
        Step::Append(..) => &[],
    });
    let seen: BTreeSet<&i64> = seen.collect();
    (0..KEYS).any(|key| {
        let is_unread = |step: &Step| matches!(step, Step::Append(own, value) if *own == key && !seen.contains(value));
        let writers = history.iter().filter(|writer| writer.outcome != Outcome::Failed);
        writers.filter(|writer| writer.steps.iter().any(is_unread)).count() > 1
    })
}

#[test]
fn verdicts_equal_those_of_an_exhaustive_search() {
    let config = Config {
        cases: CASES,
        failure_persistence: None,
        ..Config::default()
    };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    // For each history, the number of levels that allow it.
    let strengths = RefCell::new(BTreeSet::new());
    let result = TestRunner::new_with_rng(config, rng).run(&histories(), |samples| {
        let history: Vec<_> = samples.iter().map(Sample::transaction).collect();
        let all: Vec<_> = samples.iter().collect();
        let mut strength = 0;
        for isolation in LEVELS {
            let is_allowed = can_finish(&all, &[State::default()], isolation);
            let found = invariants(&history, isolation);
            let may_miss = isolation == Isolation::SnapshotIsolation && has_unknown_order(&samples);
            let is_right = is_allowed == found.is_empty() || may_miss && found.is_empty();
            prop_assert!(is_right, "{:?}: {:?}", isolation, found);
            strength += usize::from(is_allowed);
        }
        strengths.borrow_mut().insert(strength);
        Ok(())
    });
    result.unwrap();
    assert_eq!(strengths.into_inner(), BTreeSet::from([0, 1, 2, 4, 5]));
}
