//! Checks histories of ten thousand operations by ten clients: linearizable ones, ones with
//! a late stale read, and ones with many indeterminate outcomes.
//!
//! Without `--bench`, as `cargo test --benches` runs it, criterion does each once.

use criterion::{Criterion, criterion_group, criterion_main};
use steadfast::Label;
use steadfast_sim::Key;
use steadfast_sim::check::linearizability::{
    Bounds, Kv, KvAnswer, KvCall, Model, Register, RegisterAnswer, RegisterCall, check,
};
use steadfast_sim::history::{Completion, History, HistoryOf, Moment, Value};

const OPERATIONS: usize = 10_000;
const CLIENTS: u64 = 10;

/// A model's representation of reads and writes of a number.
struct Words<M: Model> {
    read: M::Call,
    write: fn(u64) -> M::Call,
    seen: fn(Option<u64>) -> M::Answer,
    written: M::Answer,
}

/// A client's pending operation.
struct Open<M: Model> {
    process: Label,
    /// The written value, or `None` for a read.
    writes: Option<u64>,
    answer: Option<M::Answer>,
}

/// Generates a history in which each write has a distinct value. `unknown` writes per
/// thousand are indeterminate. If `stale` is set, one late read returns a value overwritten
/// long before.
fn history<M: Model>(words: &Words<M>, unknown: u64, stale: bool) -> HistoryOf<M>
where
    M::Call: Clone,
    M::Answer: Clone,
{
    let mut history = History::new(OPERATIONS);
    let mut open: Vec<Option<Open<M>>> = (0..CLIENTS).map(|_| None).collect();
    let (mut values, mut turn, mut stale) = (vec![None], 0, stale);
    while history.operations().len() < OPERATIONS || open.iter().any(Option::is_some) {
        turn += 1;
        let key = Key::new(3, "history").with(turn);
        let client = &mut open[key.with(1).below(CLIENTS) as usize];
        let moment = Moment::at(turn);
        match client.take() {
            None if history.operations().len() < OPERATIONS => {
                let process = Label::from(turn.to_string());
                let writes = (key.with(2).below(2) == 0).then_some(turn);
                let call = writes.map_or_else(|| words.read.clone(), words.write);
                let invoked = history.invoke(process.clone(), "k".into(), call, moment);
                invoked.expect("the process is new");
                *client = Some(Open {
                    process,
                    writes,
                    answer: None,
                });
            }
            None => {}
            Some(mut asked) if asked.answer.is_none() => {
                let late = stale && values.len() > 50 && history.operations().len() > 9_500;
                asked.answer = Some(if asked.writes.is_some() {
                    values.push(asked.writes);
                    words.written.clone()
                } else {
                    let age = if late { 50 } else { 1 };
                    stale &= !late;
                    (words.seen)(values[values.len() - age])
                });
                *client = Some(asked);
            }
            Some(asked) => {
                let lost = asked.writes.is_some() && key.with(4).below(1_000) < unknown;
                let told = asked.answer.filter(|_| !lost);
                let completion = told.map_or(Completion::Unknown, Completion::Ok);
                let completed = history.complete(&asked.process, completion, moment);
                completed.expect("the process waits");
            }
        }
    }
    history
}

fn judge<M: Model>(criterion: &mut Criterion, name: &str, model: &M, words: &Words<M>)
where
    M::Call: Clone,
    M::Answer: Clone,
{
    let mut group = criterion.benchmark_group(format!("linearizability: {name}"));
    group.sample_size(10);
    let kinds = [
        ("legal", 0, false, "linearizable"),
        ("illegal", 0, true, "not linearizable"),
        ("legal, many unknown", 300, false, "linearizable"),
        ("illegal, many unknown", 300, true, "not linearizable"),
    ];
    for (kind, unknown, stale, word) in kinds {
        let history = history(words, unknown, stale);
        group.bench_function(kind, |bencher| {
            bencher.iter(|| {
                let verdict = check(model, &history, Bounds::default()).verdict;
                assert_eq!(verdict.word(), word);
            });
        });
    }
    group.finish();
}

fn registers(criterion: &mut Criterion) {
    let words = Words {
        read: RegisterCall::Read,
        write: |number| RegisterCall::Write(Value::from(number)),
        seen: |number| RegisterAnswer::Value(number.map_or(Value::Null, Value::from)),
        written: RegisterAnswer::Done,
    };
    judge(criterion, "register", &Register, &words);
}

fn stores(criterion: &mut Criterion) {
    let words = Words {
        read: KvCall::Get,
        write: |number| KvCall::Put(Label::from(number.to_string())),
        seen: |number| KvAnswer::Text(number.map(|number| Label::from(number.to_string()))),
        written: KvAnswer::Done,
    };
    judge(criterion, "kv", &Kv, &words);
}

criterion_group!(linearizability, registers, stores);
criterion_main!(linearizability);
