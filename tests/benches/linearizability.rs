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
struct Encoding<M: Model> {
    read: M::Call,
    write: fn(u64) -> M::Call,
    read_result: fn(Option<u64>) -> M::Answer,
    write_result: M::Answer,
}

/// A client's pending operation.
struct Pending<M: Model> {
    process: Label,
    /// The written value, or `None` for a read.
    writes: Option<u64>,
    result: Option<M::Answer>,
}

/// Generates a history in which each write has a distinct value. `unknown` writes per
/// thousand are indeterminate. If `stale` is set, one late read returns a value overwritten
/// long before.
fn history<M: Model>(encoding: &Encoding<M>, unknown: u64, stale: bool) -> HistoryOf<M>
where
    M::Call: Clone,
    M::Answer: Clone,
{
    let mut history = History::new(OPERATIONS);
    let mut pending: Vec<Option<Pending<M>>> = (0..CLIENTS).map(|_| None).collect();
    let (mut values, mut turn, mut stale) = (vec![None], 0, stale);
    while history.operations().len() < OPERATIONS || pending.iter().any(Option::is_some) {
        turn += 1;
        let key = Key::new(3, "history").with(turn);
        let client = &mut pending[key.with(1).below(CLIENTS) as usize];
        let moment = Moment::at(turn);
        match client.take() {
            None if history.operations().len() < OPERATIONS => {
                let process = Label::from(turn.to_string());
                let writes = (key.with(2).below(2) == 0).then_some(turn);
                let call = writes.map_or_else(|| encoding.read.clone(), encoding.write);
                let invoked = history.invoke(process.clone(), "k".into(), call, moment);
                invoked.expect("the process is new");
                *client = Some(Pending {
                    process,
                    writes,
                    result: None,
                });
            }
            None => {}
            Some(mut operation) if operation.result.is_none() => {
                let late = stale && values.len() > 50 && history.operations().len() > 9_500;
                operation.result = Some(if operation.writes.is_some() {
                    values.push(operation.writes);
                    encoding.write_result.clone()
                } else {
                    let age = if late { 50 } else { 1 };
                    stale &= !late;
                    (encoding.read_result)(values[values.len() - age])
                });
                *client = Some(operation);
            }
            Some(operation) => {
                let lost = operation.writes.is_some() && key.with(4).below(1_000) < unknown;
                let response = operation.result.filter(|_| !lost);
                let completion = response.map_or(Completion::Unknown, Completion::Ok);
                let completed = history.complete(&operation.process, completion, moment);
                completed.expect("the process waits");
            }
        }
    }
    history
}

fn bench_model<M: Model>(criterion: &mut Criterion, name: &str, model: &M, encoding: &Encoding<M>)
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
        let history = history(encoding, unknown, stale);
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
    let encoding = Encoding {
        read: RegisterCall::Read,
        write: |number| RegisterCall::Write(Value::from(number)),
        read_result: |number| RegisterAnswer::Value(number.map_or(Value::Null, Value::from)),
        write_result: RegisterAnswer::Done,
    };
    bench_model(criterion, "register", &Register, &encoding);
}

fn stores(criterion: &mut Criterion) {
    let encoding = Encoding {
        read: KvCall::Get,
        write: |number| KvCall::Put(Label::from(number.to_string())),
        read_result: |number| KvAnswer::Text(number.map(|number| Label::from(number.to_string()))),
        write_result: KvAnswer::Done,
    };
    bench_model(criterion, "kv", &Kv, &encoding);
}

criterion_group!(linearizability, registers, stores);
criterion_main!(linearizability);
