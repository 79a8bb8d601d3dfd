//! Tests of the bounds on checks that would otherwise not finish.

use super::fixture::{at_most, checked, history, witness_of};
use crate::check::linearizability::search::{Search, SearchResult, all_items};
use crate::check::linearizability::{
    Bound, Bounds, CheckResult, Kv, KvState, Model, Register, UnknownReason, Verdict, check,
};

/// Returns concurrent appends and a read of all but one: refuting this history requires
/// trying every order of the appends.
fn pathological(writers: u32) -> String {
    let mut lines = Vec::new();
    let mut seen = String::new();
    for writer in 0..writers {
        lines.push(format!("{writer} :invoke :append [a t{writer}]"));
        seen += &format!("t{writer}");
    }
    for writer in 0..writers {
        lines.push(format!("{writer} :ok :append [a t{writer}]"));
    }
    lines.push("999 :invoke :get [a nil]".to_owned());
    lines.push(format!("999 :ok :get [a \"{seen}x\"]"));
    lines.join("|")
}

fn within(bounds: Bounds) -> CheckResult {
    check(&Kv, &history(&Kv, &pathological(20)), bounds)
}

#[test]
fn pathological_history_is_unknown_at_memory_limit() {
    let memory_bytes = 1 << 20;
    let result = within(Bounds {
        memory_bytes,
        ..Bounds::default()
    });
    let reason = UnknownReason {
        key: "a".into(),
        keys: 1,
        bound: Bound::Memory {
            bytes: memory_bytes,
        },
    };
    assert_eq!(result.verdict, Verdict::Unknown(reason));
    assert!(result.memory_bytes >= memory_bytes / 2, "{result:?}");
    // The bound is checked after allocation, so one state may exceed it.
    assert!(result.memory_bytes <= memory_bytes + 1_000, "{result:?}");
}

#[test]
fn pathological_history_is_unknown_at_step_limit() {
    let result = within(at_most(5_000));
    let Verdict::Unknown(reason) = result.verdict else {
        panic!("{result:?}");
    };
    assert_eq!(reason.bound, Bound::Steps { steps: 5_000 });
    assert_eq!(
        reason.to_string(),
        "the bound of 5000 steps was hit with key \"a\""
    );
    // The fast search and the chronological pass also respect the bound.
    assert_eq!(result.steps, 15_000);
}

#[test]
fn illegal_key_takes_precedence_over_unknown_key() {
    let mut text = pathological(20);
    // The undecidable key comes first.
    text += "|1000 :invoke :get [z nil]|1000 :ok :get [z wrong]";
    let result = check(&Kv, &history(&Kv, &text), at_most(5_000));
    assert_eq!(witness_of(result).key, "z");
}

/// A subset of many indeterminate writes with few values explains the interleaved reads.
/// Without reductions, the number of subsets is exponential.
#[test]
fn many_indeterminate_writes_take_few_steps() {
    let mut lines = Vec::new();
    for round in 0..200 {
        let value = round % 5;
        lines.push(format!("{} :invoke :write {value}", 100 + round));
        lines.push(format!("{} :info :write :timed-out", 100 + round));
        lines.push("1 :invoke :write 9|1 :ok :write 9".to_owned());
        if round % 3 == 0 {
            lines.push(format!("2 :invoke :read nil|2 :ok :read {value}"));
        }
    }
    let text = lines.join("|");
    let result = checked(&Register, &text);
    assert_eq!(result.verdict, Verdict::Linearizable);
    assert!(result.steps < 20_000, "{result:?}");
    // One read too many of a value whose writes are all used up.
    let unused = "|2 :invoke :read nil|2 :ok :read 7";
    let result = checked(&Register, &(text + unused));
    assert!(matches!(result.verdict, Verdict::Illegal(_)), "{result:?}");
    assert!(result.steps < 200_000, "{result:?}");
}

#[test]
fn states_count_towards_memory_limit() {
    let long = "x".repeat(1_000);
    let lines = vec![format!("1 :invoke :append [k {long}]|1 :ok :append [k {long}]"); 1_000];
    let bytes = 16 << 20;
    let bounds = Bounds {
        memory_bytes: bytes,
        ..Bounds::default()
    };
    let history = history(&Kv, &lines.join("|"));
    let operations: Vec<_> = history.operations().iter().collect();
    let items = all_items(&Kv, &operations);
    let mut search = Search::new(&Kv, &items, bounds);
    assert_eq!(search.run(), SearchResult::Unknown(Bound::Memory { bytes }));
    // The bound is checked after allocation, so one state may exceed it.
    assert!(search.bytes() <= 17 << 20, "{}", search.bytes());
    assert_eq!(Kv.heap_bytes(&KvState(Some(long.as_str().into()))), 1_000);
}
