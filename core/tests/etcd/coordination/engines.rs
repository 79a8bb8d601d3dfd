//! The etcd engine, and the macro that runs a list of cases on it.

use std::time::Duration;

use steadfast::process::{Context, IntoExit, Node, ProcessId, ProcessSpec};
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{AnyRuntime, Clock as _, NodeId};
use steadfast::store::Store;
use steadfast::store::etcd::{EtcdCluster, EtcdOptions, EtcdStore};
use steadfast::supervision::ChildSpec;

use crate::server::{Server, access, is_etcd_missing, run};

/// Number of concurrent cases. Cases mostly wait.
const CONCURRENCY: usize = 5;

/// Timeout for stopping the processes that a case leaves running.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// The environment of a case: a node that runs in real time.
#[derive(Clone)]
pub(crate) struct Bench(Node);

impl Bench {
    pub(super) const fn node(&self) -> &Node {
        &self.0
    }

    pub(super) async fn sleep(&self, time: Duration) {
        self.0.runtime().sleep(time).await;
    }

    pub(super) fn start<B, F>(&self, spec: ProcessSpec, body: B) -> ProcessId
    where
        B: FnOnce(Context) -> F,
        F: Future + Send + 'static,
        F::Output: IntoExit,
    {
        self.0.start(spec, body).unwrap()
    }
}

/// The settings for a running server.
pub(crate) struct Engine((EtcdCluster, EtcdOptions));

impl Engine {
    /// Returns a store backed by the server. It needs no local process.
    pub(super) fn store(self, bench: &Bench) -> (ChildSpec, Store) {
        let clock = bench.node().runtime().clone();
        let (cluster, options) = self.0;
        let store = EtcdStore::connect(clock, cluster, options);
        let nothing = ChildSpec::worker("store", |_| std::future::pending::<()>());
        (nothing, store)
    }
}

/// Runs a case on a server of its own.
pub(super) fn with_server<F>(case: impl FnOnce(Bench, Engine) -> F)
where
    F: Future<Output = ()>,
{
    run(async {
        let runtime = TokioRuntime::builder(NodeId(1)).build().unwrap();
        let server = Server::start();
        let node = Node::new(AnyRuntime::new(runtime));
        case(Bench(node.clone()), Engine(access([&server]))).await;
        assert!(node.stop(STOP_LIMIT).await, "killed");
    });
}

/// Runs the cases, several at a time. A case fails by panicking.
pub(super) fn run_cases(cases: &[(&str, fn())]) {
    if is_etcd_missing() {
        return;
    }
    let mut broken = Vec::new();
    for some in cases.chunks(CONCURRENCY) {
        std::thread::scope(|scope| {
            let running = Vec::from_iter(some.iter().map(|(name, case)| (name, scope.spawn(case))));
            for (name, case) in running {
                if case.join().is_err() {
                    broken.push(name);
                }
            }
        });
    }
    assert!(broken.is_empty(), "failed cases: {broken:?}");
}

/// Generates one test that runs the named cases.
macro_rules! coordination_cases {
    ($($case:ident),+ $(,)?) => {
        #[test]
        fn cases_pass_on_etcd() {
            use $crate::coordination::engines::{run_cases, with_server};
            run_cases(&[$(
                (stringify!($case), || {
                    with_server(|bench, engine| async {
                        $case(Fixture::open(bench, engine).await).await;
                    });
                }),
            )+]);
        }
    };
}
pub(super) use coordination_cases;
