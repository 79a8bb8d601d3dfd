//! Small histories of every kind, compared with the brute-force reference.

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use steadfast::Label;

use crate::check::linearizability::search::{
    Item, NEVER, Operations, REFUTE_STEPS_MAX, Search, SearchResult, Sweep, all_items, first_stale,
    items_until, prune_optional, refute,
};
use crate::check::linearizability::witness::{SHOWN_MAX, explain, minimal_conflict};
use crate::check::linearizability::{
    Bounds, Counter, CounterAnswer, CounterCall, Kv, KvAnswer, KvCall, Lock, LockAnswer, LockCall,
    Model, Register, RegisterAnswer, RegisterCall,
};
use crate::history::{Moment, Operation, Outcome, Value, Vocabulary};

/// The number of positions in a tick, the unit of time of a small history. Each event has an offset
/// of its own within its tick, so no two events have the same position.
const TICK: u64 = 32;

/// The number of ticks between the earliest starts of consecutive operations.
const STRIDE: u64 = 3;

/// The outcome of an operation in a small history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Ok,
    Failed,
    Unknown,
    /// Weakened: it may or may not have taken effect within its interval.
    Weakened,
}

type SmallHistory<M> = Vec<(SmallOperation<M>, End)>;
type SmallOperation<M> = Operation<<M as Vocabulary>::Call, <M as Vocabulary>::Answer>;

/// Generates up to seven operations that overlap a little, most of them successful.
fn small_history<M>(
    calls: impl Strategy<Value = (M::Call, M::Answer)>,
) -> impl Strategy<Value = SmallHistory<M>>
where
    M: Model,
    M::Call: std::fmt::Debug,
    M::Answer: std::fmt::Debug,
{
    let end = prop_oneof![
        6 => Just(End::Ok),
        1 => Just(End::Failed),
        2 => Just(End::Unknown),
        2 => Just(End::Weakened),
    ];
    let operation = (calls, 0_u64..6, 1_u64..7, end);
    prop::collection::vec(operation, 1..8).prop_map(|drawn| {
        let numbered = (0_u64..).zip(drawn);
        let operations = numbered.map(|(number, ((call, answer), start_offset, duration, end))| {
            let start_tick = number * STRIDE + start_offset;
            // Invocations have odd offsets, and completions have even ones.
            let invoked = start_tick * TICK + 2 * number + 1;
            let completed = (start_tick + duration) * TICK + 2 * number + 2;
            let operation = Operation {
                process: Label::from(number.to_string()),
                key: Label::from(""),
                call,
                outcome: match end {
                    End::Ok | End::Weakened => Outcome::Ok(answer),
                    End::Failed => Outcome::Failed,
                    End::Unknown => Outcome::Unknown,
                },
                invoked: Moment::at(invoked),
                completed: Some(Moment::at(completed)),
            };
            (operation, end)
        });
        operations.collect()
    })
}

fn register() -> impl Strategy<Value = (RegisterCall, RegisterAnswer)> {
    let value = || prop_oneof![1 => Just(Value::Null), 6 => (0_i64..3).prop_map(Value::Int)];
    let cas = |answer: RegisterAnswer| {
        (value(), value())
            .prop_map(move |(old, new)| (RegisterCall::Cas { old, new }, answer.clone()))
    };
    prop_oneof![
        3 => value().prop_map(|value| (RegisterCall::Read, RegisterAnswer::Value(value))),
        3 => value().prop_map(|value| (RegisterCall::Write(value), RegisterAnswer::Done)),
        2 => cas(RegisterAnswer::Done),
        1 => cas(RegisterAnswer::Differed),
    ]
}

fn counter() -> impl Strategy<Value = (CounterCall, CounterAnswer)> {
    let integer = || -1_i64..4;
    let sum = prop_oneof![
        Just(CounterAnswer::Done),
        integer().prop_map(CounterAnswer::Value)
    ];
    let swapped = prop_oneof![Just(CounterAnswer::Done), Just(CounterAnswer::Differed)];
    prop_oneof![
        3 => integer().prop_map(|value| (CounterCall::Read, CounterAnswer::Value(value))),
        4 => (-1_i64..3, sum).prop_map(|(by, answer)| (CounterCall::Add(by), answer)),
        1 => integer().prop_map(|value| (CounterCall::Write(value), CounterAnswer::Done)),
        2 => (integer(), integer(), swapped)
            .prop_map(|(old, new, answer)| (CounterCall::Cas { old, new }, answer)),
    ]
}

fn kv() -> impl Strategy<Value = (KvCall, KvAnswer)> {
    let texts = ["", "a", "b", "aa", "ab", "ba"];
    let text = move || (0..texts.len()).prop_map(move |index| Label::from(texts[index]));
    let maybe = move || prop::option::weighted(0.8, text());
    let cas = move |answer: KvAnswer| {
        (maybe(), maybe()).prop_map(move |(old, new)| (KvCall::Cas { old, new }, answer.clone()))
    };
    let letter = || prop_oneof![Just(Label::from("a")), Just(Label::from("b"))];
    prop_oneof![
        4 => maybe().prop_map(|text| (KvCall::Get, KvAnswer::Text(text))),
        2 => letter().prop_map(|text| (KvCall::Put(text), KvAnswer::Done)),
        2 => letter().prop_map(|text| (KvCall::Append(text), KvAnswer::Done)),
        1 => Just((KvCall::Delete, KvAnswer::Done)),
        1 => cas(KvAnswer::Done),
        1 => cas(KvAnswer::Differed),
    ]
}

fn lock() -> impl Strategy<Value = (LockCall, LockAnswer)> {
    let process = || (0_u32..2).prop_map(|process| Label::from(process.to_string()));
    let acquired = prop_oneof![
        3 => Just(LockAnswer::Done),
        2 => (1_i64..4).prop_map(LockAnswer::Token),
        1 => Just(LockAnswer::Refused),
    ];
    let released = prop_oneof![4 => Just(LockAnswer::Done), 1 => Just(LockAnswer::Refused)];
    prop_oneof![
        (process(), acquired).prop_map(|(process, answer)| (LockCall::Acquire(process), answer)),
        (process(), released).prop_map(|(process, answer)| (LockCall::Release(process), answer)),
    ]
}

/// Returns whether some order of all required items and any of the others respects real
/// time and is valid in the model. This is the reference: it tries every order.
fn has_order<M: Model>(model: &M, items: &[Item<'_, M>]) -> bool {
    extends(model, items, &mut Vec::new(), &model.initial())
}

fn extends<M: Model>(
    model: &M,
    items: &[Item<'_, M>],
    order: &mut Vec<usize>,
    state: &M::State,
) -> bool {
    let complete = (0..items.len()).all(|index| !items[index].required || order.contains(&index));
    complete
        || (0..items.len()).any(|index| {
            let item = &items[index];
            // An operation that had ended before another one began comes before it.
            let began_later = |before: &usize| item.ended < items[*before].invoked;
            if order.contains(&index) || order.iter().any(began_later) {
                return false;
            }
            let Some(next) = model.step(state, item.call, item.answer) else {
                return false;
            };
            order.push(index);
            let found = extends(model, items, order, &next);
            order.pop();
            found
        })
}

/// Asserts that the search and its explanation agree with the reference.
fn assert_matches_reference<M: Model>(model: &M, history: &SmallHistory<M>) {
    let operations: Vec<_> = history.iter().map(|(operation, _)| operation).collect();
    let is_kept = |index: usize| history[index].1 != End::Weakened;
    let reference = |items: &[Item<'_, M>]| match has_order(model, items) {
        true => SearchResult::Linearizable,
        false => SearchResult::Illegal,
    };
    for items in [
        all_items(model, &operations),
        items_until(model, &operations, NEVER, is_kept),
    ] {
        let expected = reference(&items);
        let mut search = Search::new(model, &items, Bounds::default());
        assert_eq!(search.run(), expected);
        let mut greedy = Search::new(model, &items, Bounds::default());
        greedy.set_greedy();
        assert!(
            greedy.run() != SearchResult::Linearizable || expected == SearchResult::Linearizable
        );
        let mut sweep = Sweep::new(model, &items, Bounds::default());
        assert_eq!(sweep.run(), expected);
        let found = reference(&prune_optional(model, items));
        assert_eq!(found, expected, "pruning must not change the verdict");
    }
    let is_linearizable = has_order(model, &all_items(model, &operations));
    let completions = operations
        .iter()
        .filter_map(|operation| operation.completed);
    if let Some(end) = completions.map(|moment| moment.position).max() {
        let mut budget = REFUTE_STEPS_MAX;
        let refuted = refute(model, &operations, end, Bounds::default(), &mut budget);
        assert!(
            refuted.is_none() || !is_linearizable,
            "a linearizable history must not be refuted"
        );
    }
    assert!(
        first_stale(model, &operations).is_none() || !is_linearizable,
        "a linearizable history must not have a stale result"
    );
    assert_witness_is_accurate(model, &operations);
}

/// Asserts that the witness of a non-linearizable history is accurate.
fn assert_witness_is_accurate<M: Model>(model: &M, operations: &Operations<'_, M>) {
    let items = all_items(model, operations);
    let mut search = Search::new(model, &items, Bounds::default());
    if search.run() == SearchResult::Linearizable {
        return;
    }
    let farthest = search.farthest();
    let between = farthest..=NEVER;
    let witness = explain(model, "".into(), operations, &between, Bounds::default());
    let (_, end) = witness.window;
    let is_linearizable_until = |end, keep: &[usize]| -> bool {
        let items = items_until(model, operations, end, |index| keep.contains(&index));
        has_order(model, &items)
    };
    let all: Vec<usize> = (0..operations.len()).collect();
    assert!(witness.earliest);
    assert!(
        !is_linearizable_until(end, &all),
        "the prefix that ends with the witness must not be linearizable"
    );
    assert!(
        is_linearizable_until(end - 1, &all),
        "every shorter prefix must be linearizable"
    );
    let conflict = minimal_conflict(model, operations, end, Bounds::default());
    assert!(conflict.minimal);
    assert!(
        !is_linearizable_until(end, &conflict.facts),
        "the operations of the conflict must not be linearizable"
    );
    for fact in &conflict.facts {
        let mut others = conflict.facts.clone();
        others.retain(|other| other != fact);
        assert!(
            is_linearizable_until(end, &others),
            "the conflict must be minimal, but remains without operation {fact}"
        );
    }
    let shown = witness.possible_count.map(|count| count.min(SHOWN_MAX));
    assert_eq!(Some(witness.possible.len()), shown);
    assert!(!witness.possible.is_empty());
}

/// Asserts that weakening preserves linearizability, so that a witness is never an artefact
/// of the search. Operation `i` is weakened unless bit `i` of `kept_mask` is set.
fn assert_weakening_is_sound<M: Model>(
    model: &M,
    history: &SmallHistory<M>,
    end: u64,
    kept_mask: usize,
) {
    let operations: Vec<_> = history.iter().map(|(operation, _)| operation).collect();
    let is_kept = |index: usize| kept_mask & (1 << index) != 0;
    let weaker = items_until(model, &operations, end, is_kept);
    let strong = all_items(model, &operations);
    assert!(has_order(model, &weaker) || !has_order(model, &strong));
}

#[test]
fn indeterminate_operations_need_not_be_in_invocation_order() {
    let operation = |call, outcome, invoked| {
        let operation = Operation {
            process: Label::from(format!("{invoked}")),
            key: Label::from(""),
            call,
            outcome,
            invoked: Moment::at(invoked),
            completed: Some(Moment::at(invoked + 10)),
        };
        (operation, End::Ok)
    };
    let read = Outcome::Ok(RegisterAnswer::Value(Value::Int(2)));
    let history = vec![
        operation(RegisterCall::Read, read, 1),
        operation(RegisterCall::Write(Value::Int(1)), Outcome::Unknown, 20),
        operation(RegisterCall::Write(Value::Int(2)), Outcome::Unknown, 5),
    ];
    assert_matches_reference(&Register, &history);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn register_verdicts_match_reference(history in small_history::<Register>(register())) {
        assert_matches_reference(&Register, &history);
    }

    #[test]
    fn counter_verdicts_match_reference(history in small_history::<Counter>(counter())) {
        assert_matches_reference(&Counter, &history);
    }

    #[test]
    fn kv_verdicts_match_reference(history in small_history::<Kv>(kv())) {
        assert_matches_reference(&Kv, &history);
    }

    #[test]
    fn lock_verdicts_match_reference(history in small_history::<Lock>(lock())) {
        assert_matches_reference(&Lock, &history);
    }

    #[test]
    fn weakening_preserves_linearizability(
        register in small_history::<Register>(register()),
        counter in small_history::<Counter>(counter()),
        kv in small_history::<Kv>(kv()),
        lock in small_history::<Lock>(lock()),
        end in 1_u64..1_000,
        kept_mask in 0_usize..256,
    ) {
        assert_weakening_is_sound(&Register, &register, end, kept_mask);
        assert_weakening_is_sound(&Counter, &counter, end, kept_mask);
        assert_weakening_is_sound(&Kv, &kv, end, kept_mask);
        assert_weakening_is_sound(&Lock, &lock, end, kept_mask);
    }

    #[test]
    fn read_only_operations_leave_state_unchanged(
        (call, answer) in register(),
        (count_call, count_answer) in counter(),
        (kv_call, kv_answer) in kv(),
        (lock_call, lock_answer) in lock(),
        state in register(),
    ) {
        let text = KvAnswer::Text(Some("a".into()));
        let states = [None, Some("a".into()), Some("ab".into())].map(crate::check::linearizability::KvState);
        if let RegisterAnswer::Value(value) = state.1 {
            assert_read_only_keeps_state(&Register, &value, &call, &answer);
        }
        for state in -1..3 {
            assert_read_only_keeps_state(&Counter, &state, &count_call, &count_answer);
        }
        for state in states {
            assert_read_only_keeps_state(&Kv, &state, &kv_call, &kv_answer);
            assert_read_only_keeps_state(&Kv, &state, &kv_call, &text);
        }
        assert_read_only_keeps_state(&Lock, &Lock.initial(), &lock_call, &lock_answer);
    }
}

fn assert_read_only_keeps_state<M: Model>(
    model: &M,
    state: &M::State,
    call: &M::Call,
    answer: &M::Answer,
) {
    for answer in [None, Some(answer)] {
        if model.observes_only(call, answer)
            && let Some(next) = model.step(state, call, answer)
        {
            assert!(next == *state);
        }
    }
}

#[test]
fn generator_yields_legal_and_illegal_histories() {
    let mut runner = TestRunner::deterministic();
    let strategy = small_history::<Register>(register());
    let mut legal = 0;
    let mut illegal = 0;
    for _ in 0..400 {
        let history = strategy.new_tree(&mut runner).unwrap().current();
        let operations: Vec<_> = history.iter().map(|(operation, _)| operation).collect();
        let items: Vec<Item<'_, Register>> = all_items(&Register, &operations);
        if has_order(&Register, &items) {
            legal += 1;
        } else {
            illegal += 1;
        }
    }
    assert!(
        legal > 80 && illegal > 80,
        "{legal} legal and {illegal} illegal histories"
    );
}
