//! Clients issue the planned requests and record the results in their histories.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::tally::CountsByName;
use super::{ClientCall, Clients, NotDone, OperationCounts, OperationMix, Tally};
use crate::check::linearizability::{Counter, Kv, Lock, Register};
use crate::plan::Plan;
use crate::run::TestError;
use crate::testing::test;
use crate::testing::tests::{SECOND, assert_contains, crash, failure};

/// A minimal store: a map outside the nodes.
type Map = Mutex<BTreeMap<String, String>>;

/// A client's handle to the map.
struct Handle(Arc<Map>);

async fn put(map: Arc<Handle>, call: ClientCall) -> Result<(), TestError> {
    let text = call.text().to_owned();
    map.0.lock().unwrap().insert(call.key().to_owned(), text);
    Ok(())
}

async fn get(map: Arc<Handle>, call: ClientCall) -> Result<Option<String>, TestError> {
    Ok(map.0.lock().unwrap().get(call.key()).cloned())
}

fn map_clients() -> Clients<Handle> {
    Clients::new(Kv, |client| async move {
        Ok(Handle(client.world().shared_state()))
    })
}

fn readers() -> Clients<Handle> {
    map_clients().operation("get", get)
}

#[test]
fn operations_depend_on_the_seed_and_overlap() {
    let mix = OperationMix {
        operations: vec!["get", "put"],
        keys: vec!["x".into(), "y".into()],
        clients: 5,
        nodes: 3,
        count: 100,
    };
    let plan = |seed| Plan::new("drawn", seed, 3);
    let operations = mix.generate(&plan(1));
    assert_eq!(operations, mix.generate(&plan(1)));
    assert_ne!(operations, mix.generate(&plan(2)));
    assert_eq!(operations.len(), 100);
    assert!(operations.is_sorted_by_key(|operation| operation.at));
    let mut numbers: Vec<_> = operations.iter().map(|operation| operation.value).collect();
    numbers.sort_unstable();
    numbers.dedup();
    assert_eq!(numbers.len(), 100, "each operation has a number of its own");
    let close = operations
        .windows(2)
        .filter(|pair| pair[1].at - pair[0].at < Duration::from_millis(5));
    assert!(close.count() > 30, "{operations:?}");
}

#[test]
fn every_model_accepts_its_generated_operations() {
    type Slot = Mutex<Option<i64>>;
    let slot = Clients::new(Register, |client| async move {
        Ok(client.world().shared_state::<Slot>())
    });
    let register = slot
        .operation("read", |slot, _| async move { Ok(*slot.lock().unwrap()) })
        .operation("write", |slot, call| async move {
            *slot.lock().unwrap() = Some(call.number());
            Ok(())
        })
        .operation("cas", |slot, call| async move {
            let mut slot = slot.lock().unwrap();
            let same = *slot == call.old();
            if same {
                *slot = Some(call.number());
            }
            Ok(same)
        });
    test("register")
        .no_faults()
        .seeds(0..5)
        .run_clients(register);
    let connect =
        |client: super::Client| async move { Ok(client.world().shared_state::<Mutex<i64>>()) };
    let counter = Clients::new(Counter, connect).operation("add", |sum, call| async move {
        *sum.lock().unwrap() += call.number();
        Ok(*sum.lock().unwrap())
    });
    test("counter").no_faults().seeds(0..5).run_clients(counter);
    let lock = Clients::new(Lock, |client| async move {
        let holder = client.world().shared_state::<Mutex<Option<String>>>();
        Ok((client.name().to_owned(), holder))
    })
    .operation("acquire", |client, _| async move {
        let (name, holder) = &*client;
        let mut holder = holder.lock().unwrap();
        let free = holder.is_none();
        if free {
            *holder = Some(name.clone());
        }
        Ok(free)
    })
    .operation("release", |client, _| async move {
        let (name, holder) = &*client;
        let mut holder = holder.lock().unwrap();
        let ours = holder.as_ref() == Some(name);
        if ours {
            *holder = None;
        }
        Ok(ours)
    });
    test("lock").no_faults().seeds(0..5).run_clients(lock);
}

#[test]
fn errors_and_timeouts_are_indeterminate_except_not_done() {
    // Half of the writes are applied but unconfirmed; the history must remain linearizable.
    let indeterminate = readers().operation("put", |map, call| async move {
        let number = call.number();
        if number % 3 == 0 {
            return Err(NotDone::new("refused").into());
        }
        put(map, call).await?;
        match number % 4 {
            0 => Err("the connection broke")?,
            1 => std::future::pending().await,
            _ => Ok(()),
        }
    });
    test("unsure")
        .no_faults()
        .allow_site("put")
        .seeds(0..5)
        .run_clients(indeterminate);
    // A rejected write that was applied anyway is a violation.
    let misreporting = readers().operation("put", |map, call| async move {
        put(map, call).await?;
        Err::<(), TestError>(NotDone::new("refused").into())
    });
    let text = failure(|| {
        test("liar")
            .no_faults()
            .seeds(0..5)
            .allow_site("put")
            .run_clients(misreporting);
    });
    assert_contains(&text, &["clients: linearizable"]);
}

#[test]
fn clients_reconnect_after_their_node_crashes() {
    let trace = test("crash")
        .faults(move |_| vec![crash(2, 2 * SECOND..4 * SECOND)])
        .clients(map_clients().operation("put", put).operation("get", get))
        .event_log(3);
    assert_contains(&trace, &[r#""error":"n2 is down""#]);
    let after = trace.split("incarnation 2").nth(1).unwrap();
    let responses = after
        .lines()
        .filter(|line| line.contains(r#""process":"c2","type":"ok""#));
    assert!(responses.count() > 3, "{trace}");
}

#[test]
fn client_does_not_read_the_late_response_to_an_operation_that_timed_out() {
    struct Connection {
        register: Arc<Mutex<Option<i64>>>,
        /// The responses that this connection has not yet delivered.
        responses: Mutex<VecDeque<Option<i64>>>,
    }
    async fn request(connection: Arc<Connection>, call: ClientCall, write: bool) -> Option<i64> {
        {
            let mut register = connection.register.lock().unwrap();
            if write {
                *register = Some(call.number());
            }
            connection.responses.lock().unwrap().push_back(*register);
        }
        if call.number() % 7 == 0 {
            std::future::pending::<()>().await;
        }
        connection.responses.lock().unwrap().pop_front().flatten()
    }
    let clients = || {
        Clients::new(Register, |client| async move {
            Ok(Connection {
                register: client.world().shared_state(),
                responses: Mutex::default(),
            })
        })
        .operation("read", |connection, call| async {
            Ok(request(connection, call, false).await)
        })
        .operation("write", |connection, call| async {
            request(connection, call, true).await;
            Ok(())
        })
        .operations(60)
        .timeout(Duration::from_millis(10))
    };
    let test = || {
        test("late")
            .no_faults()
            .allow_site("read")
            .allow_site("write")
            .seeds(0..2)
            .shrink(Duration::ZERO)
    };
    test().run_clients(clients());
    let text = failure(|| test().run_clients(clients().reuse_connections()));
    assert_contains(&text, &["clients: linearizable"]);
}

#[test]
fn unknown_operation_is_rejected_immediately() {
    let text = failure(|| drop(map_clients().operation("gte", get)));
    let expected = r#"unknown operation "gte": expected get, put, append, delete or cas"#;
    assert_contains(&text, &[expected]);
    let text = failure(|| test("idle").no_faults().run_clients(map_clients()));
    assert_contains(&text, &["have no operations"]);
}

#[test]
fn stored_plan_with_an_operation_that_the_clients_lack_fails() {
    let mut plan = Plan::new("lacking", 0, 3);
    plan.operations.push(crate::plan::Operation {
        at: SECOND,
        node: crate::NodeId(1),
        action: "put k1".into(),
        value: 0,
    });
    let stored = serde_json::to_string(&plan).unwrap();
    let text = failure(|| {
        test("lacking")
            .no_faults()
            .replay(&stored)
            .run_clients(readers());
    });
    assert_contains(&text, &[r#"unknown action "put k1""#]);
}

#[test]
fn tally_sums_the_counts_of_all_runs() {
    let tally = Tally::new().unwrap();
    let run = |invoked, ok, error: Option<&str>| {
        let error = error.map(str::to_owned);
        CountsByName::from_iter([("get".to_owned(), OperationCounts { invoked, ok, error })])
    };
    tally.add(vec![run(3, 2, Some("no route\nto n2"))]);
    tally.add(vec![run(1, 1, None), run(3, 3, None)]);
    assert_eq!(tally.totals(), run(7, 6, Some("no route to n2")));
}
