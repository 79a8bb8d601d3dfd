//! The builder for test clients.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use steadfast_base::label::Label;

use super::call::{Client, ClientCall};
use super::driver::{Driver, run};
use super::generate::OperationMix;
use super::tally::Tally;
use super::{HISTORY, call};
use crate::check::linearizability::{Linearizable, Model};
use crate::history::{Invocation, Value};
use crate::run::{BoxFuture, ScenarioBuilder, TestError, World};

/// The default timeout of an operation.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The default number of operations per run.
const OPERATIONS: u32 = 200;

pub(super) type Connect<S> =
    Box<dyn Fn(Client) -> BoxFuture<'static, Result<Arc<S>, TestError>> + Send + Sync>;
pub(super) type RunOperation<S> =
    Box<dyn Fn(Arc<S>, ClientCall) -> BoxFuture<'static, Result<Value, TestError>> + Send + Sync>;
type Check = Box<dyn FnOnce(ScenarioBuilder) -> ScenarioBuilder>;
pub(super) type ValidateCall =
    dyn Fn(&str, Option<&Label>, &Value) -> Result<(), String> + Send + Sync;

/// A workload of clients that send random operations to the system under test. The history
/// is recorded and checked for *linearizability* against a [model](Model): some sequential
/// order of the operations must produce the same results.
///
/// ```
/// use std::collections::BTreeMap;
/// use std::sync::{Arc, Mutex};
/// use steadfast_sim::check::linearizability::Kv;
/// use steadfast_sim::{Clients, test};
///
/// /// A trivial store: a map shared by all clients of a run.
/// type Store = Mutex<BTreeMap<String, String>>;
///
/// let clients = Clients::new(Kv, |client| async move { Ok(client.world().shared_state::<Store>()) })
///     .operation("put", |store, call| async move {
///         store.lock().unwrap().insert(call.key().to_owned(), call.text().to_owned());
///         Ok(())
///     })
///     .operation("get", |store, call| async move {
///         Ok(store.lock().unwrap().get(call.key()).cloned())
///     });
/// test("one_map").seeds(0..3).run_clients(clients);
/// ```
///
/// # Client behavior
///
/// The operations of a run are generated from its seed and stored in its
/// [plan](crate::Plan), so a failing run can be shrunk by removing operations. They come in
/// bursts on a few keys, so that many overlap. Each client performs one operation at a
/// time. The outcome of an operation is:
///
/// - **ok** if its closure returns `Ok`;
/// - **unknown** if it returns an error, [times out](Self::timeout), or the client's node
///   crashes first: the operation may take effect later or never;
/// - **failed** if the error is a [`NotDone`](crate::NotDone), or if the client could not
///   connect.
///
/// After an unknown outcome, the client drops its connection and reconnects, so that it
/// cannot mistake a late response for the response to its next operation. See
/// [`reuse_connections`](Self::reuse_connections).
///
/// # Failed operations
///
/// The test fails if an operation does although no fault had an effect in the last 20 s. The
/// first 3 s of a run are exempt, until the client's first success. The test is inconclusive if an
/// operation is called at least ten times and never succeeds. If that is expected, pass the
/// operation's name to [`Test::allow_site`](crate::Test::allow_site).
///
/// # Other workloads
///
/// This type is the preferred way to check a history. To record operations from a workload of your
/// own, use [`HistoryRecorder`](crate::history::HistoryRecorder) and add
/// `.checker(|| Linearizable::new("name", Kv))` to the test.
#[must_use = "pass the clients to `Test::run_clients` or `Test::clients`"]
pub struct Clients<S> {
    validate: Arc<ValidateCall>,
    check: Check,
    connect: Connect<S>,
    operations: BTreeMap<&'static str, RunOperation<S>>,
    keys: Option<Vec<Label>>,
    clients: Option<u16>,
    count: u32,
    timeout: Duration,
    reuses_connections: bool,
}

impl<S: Send + Sync + 'static> Clients<S> {
    /// Creates clients for a system that is specified by `model`. `connect` creates the
    /// state that a client uses for its operations, such as a connection or a handle.
    pub fn new<M, F>(model: M, connect: impl Fn(Client) -> F + Send + Sync + 'static) -> Self
    where
        M: Model<Call: Send, Answer: Send> + Clone + Send + Sync + 'static,
        F: Future<Output = Result<S, TestError>> + Send + 'static,
    {
        let checked = model.clone();
        Self {
            validate: Arc::new(move |op, key, value| {
                let process = &Label::from("c1");
                let invocation = Invocation {
                    process,
                    op,
                    key,
                    value,
                };
                model.call(invocation).map(drop)
            }),
            check: Box::new(move |scenario| {
                scenario.checker(move || Linearizable::new(HISTORY, checked.clone()))
            }),
            connect: Box::new(move |client| {
                let connecting = connect(client);
                Box::pin(async move { connecting.await.map(Arc::new) })
            }),
            operations: BTreeMap::new(),
            keys: None,
            clients: None,
            count: OPERATIONS,
            timeout: TIMEOUT,
            reuses_connections: false,
        }
    }

    /// Adds an operation under its name in the model, such as `get`. `perform` executes it
    /// and returns the system's response; see the model's table of operations.
    ///
    /// # Panics
    ///
    /// Panics if the model does not support the operation.
    #[track_caller]
    pub fn operation<F, A>(
        mut self,
        name: &'static str,
        perform: impl Fn(Arc<S>, ClientCall) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<A, TestError>> + Send + 'static,
        A: Into<Value>,
    {
        let key = Label::from("x");
        if let Err(error) = argument(&*self.validate, name, Some(&key), 1, &Value::Null) {
            panic!("invalid client operation {name:?}: {error}");
        }
        let boxed = move |connection, call| -> BoxFuture<'static, _> {
            let response = perform(connection, call);
            Box::pin(async move { response.await.map(Into::into) })
        };
        self.operations.insert(name, Box::new(boxed));
        self
    }

    /// Sets the keys that operations use. Defaults to `x` and `y` if the model's operations
    /// need a key, and otherwise to no keys, meaning a single object.
    pub fn keys<K: Into<Label>>(mut self, keys: impl IntoIterator<Item = K>) -> Self {
        self.keys = Some(keys.into_iter().map(Into::into).collect());
        self
    }

    /// Sets the number of clients. Defaults to one per node, and at least three. Clients
    /// are assigned to nodes round-robin, starting with `n1`.
    pub const fn count(mut self, clients: u16) -> Self {
        self.clients = Some(clients);
        self
    }

    /// Sets the total number of operations per run, across all clients. Defaults to 200.
    pub const fn operations(mut self, operations: u32) -> Self {
        self.count = operations;
        self
    }

    /// Sets the timeout of an operation, in simulated time. Defaults to one second.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.timeout = limit;
        self
    }

    /// Keeps a client's connection after an error or a timeout, until its node crashes. Use
    /// this to test a client library that must cope with cancelled requests, or if dropping
    /// the connection changes the state, for example by releasing a lock.
    pub const fn reuse_connections(mut self) -> Self {
        self.reuses_connections = true;
        self
    }

    /// Replaces the checker of the history.
    #[cfg(feature = "library")]
    pub(in crate::testing) fn checked_by<C: crate::check::Checker + 'static>(
        mut self,
        new: impl Fn() -> C + Send + Sync + 'static,
    ) -> Self {
        self.check = Box::new(|scenario| scenario.checker(new));
        self
    }

    /// Erases the connection type.
    #[track_caller]
    pub(in crate::testing) fn build(self, nodes: u32) -> ClientWorkload {
        assert!(
            !self.operations.is_empty(),
            "the clients have no operations: add one with `.operation(…)`"
        );
        let needs_key =
            |name: &&str| argument(&*self.validate, name, None, 1, &Value::Null).is_err();
        let keys = self.keys.unwrap_or_else(|| {
            let keyed = self.operations.keys().any(needs_key);
            let keys: &[&str] = if keyed { &["x", "y"] } else { &[] };
            keys.iter().copied().map(Label::from).collect()
        });
        let clients = self
            .clients
            .unwrap_or_else(|| nodes.clamp(3, 1_000) as u16)
            .max(1);
        let mix = OperationMix {
            operations: self.operations.keys().copied().collect(),
            keys,
            clients: u32::from(clients),
            nodes,
            count: self.count,
        };
        let tally = Tally::new().map(Arc::new);
        let driver = Arc::new(Driver {
            validate: self.validate,
            connect: self.connect,
            operations: self.operations,
            clients,
            timeout: self.timeout,
            reuses_connections: self.reuses_connections,
            tally: tally.clone(),
        });
        ClientWorkload {
            mix,
            check: self.check,
            run: Box::new(move |world| Box::pin(run(driver.clone(), world))),
            tally,
        }
    }
}

/// Type-erased clients, as used by a test.
pub(in crate::testing) struct ClientWorkload {
    pub(in crate::testing) mix: OperationMix,
    /// Adds the checker for the clients' history.
    pub(in crate::testing) check: Check,
    pub(in crate::testing) run:
        Box<dyn Fn(World) -> BoxFuture<'static, Result<(), TestError>> + Send + Sync>,
    pub(in crate::testing) tally: Option<Arc<Tally>>,
}

/// Returns the argument to record for an invocation: the first candidate that the model
/// accepts out of the number, an (old, new) pair, and null.
pub(super) fn argument(
    validate: &ValidateCall,
    op: &str,
    key: Option<&Label>,
    number: i64,
    seen: &Value,
) -> Result<Value, String> {
    let new = match op {
        // The separator keeps the appended values distinguishable.
        "append" => Value::Text(call::appended(number)),
        _ => Value::Int(number),
    };
    let pair = |old: Value| Value::List(vec![old, new.clone()]);
    let candidates = [
        new.clone(),
        pair(seen.clone()),
        pair(Value::Int(0)),
        Value::Null,
    ];
    let mut last_error = String::new();
    for value in candidates {
        match validate(op, key, &value) {
            Ok(()) => return Ok(value),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
