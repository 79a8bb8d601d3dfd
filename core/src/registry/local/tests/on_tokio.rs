//! Tests of races between processes on a multi-threaded tokio runtime.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use crate::event::{Event, RegistryEvent};
use crate::label::Label;
use crate::process::{Context, Node, ProcessId, ProcessSpec};
use crate::registry::data::{
    Keys, Metadata, Query, Registration, RegistryError, Removal, Update, Value,
};
use crate::registry::local::MemoryOptions;
use crate::registry::{Local, Registry};
use crate::runtime::NodeId;
use crate::runtime::tokio::TokioRuntime;

/// A node on threads with a registry that has the scopes `s` (unique) and `g` (groups).
#[derive(Clone)]
struct Fixture {
    node: Node,
    registry: Registry,
}

/// Runs a test with each backend, then checks that no entry remains and that as many
/// removals as registrations were reported.
fn on_threads<F: Future<Output = ()>>(body: impl Fn(Fixture) -> F) {
    for partitions in [1, 8] {
        let executor = crate::runtime::tokio::tests::executor(4);
        executor.block_on(async {
            let balance = Arc::new(AtomicI64::new(0));
            let counter = balance.clone();
            let runtime = TokioRuntime::builder(NodeId(1)).observer(move |event| {
                counter.fetch_add(weight(event), Ordering::SeqCst);
            });
            let node = Node::new(runtime.build().unwrap());
            let entropy = node.runtime().clone();
            let options = MemoryOptions::new().indexed("n");
            let registry = Registry::with_backend(&node, "names", |host| match partitions {
                1 => Local::memory(host, &entropy, options),
                count => Local::partitioned(host, &entropy, options, count),
            });
            registry.open_scope("s", Keys::Unique).await.unwrap();
            registry.open_scope("g", Keys::Duplicate).await.unwrap();
            let fixture = Fixture { node, registry };
            body(fixture.clone()).await;
            assert!(fixture.node.stop(Duration::from_secs(10)).await);
            assert_eq!(fixture.registry.audit(), Vec::<Label>::new());
            let entries = fixture.registry.stats().entries();
            assert_eq!(entries, 0, "all holders have exited");
            let balance = balance.load(Ordering::SeqCst);
            assert_eq!(balance, 0, "each removal is reported once");
        });
    }
}

fn weight(event: &Event) -> i64 {
    let Event::Registry(event) = event else {
        return 0;
    };
    let added = matches!(event, RegistryEvent::NameRegistered { .. });
    let removed = matches!(event, RegistryEvent::NameUnregistered { .. });
    i64::from(added) - i64::from(removed)
}

impl Fixture {
    fn idle_process(&self) -> ProcessId {
        let body = |_: Context| std::future::pending::<()>();
        self.node.start(ProcessSpec::new("idler"), body).unwrap()
    }

    fn worker<F: Future<Output = ()> + Send + 'static>(&self, work: F) -> Worker {
        let done = Arc::new(AtomicBool::new(false));
        let finished = done.clone();
        let body = |_: Context| async move {
            work.await;
            finished.store(true, Ordering::SeqCst);
        };
        let process = self.node.start(ProcessSpec::new("worker"), body).unwrap();
        Worker { process, done }
    }

    /// Waits for a worker and asserts that it succeeded.
    async fn finished(&self, worker: Worker) {
        self.node.exited(worker.process).await;
        assert!(worker.done.load(Ordering::SeqCst), "a worker panicked");
    }

    /// Runs `count` workers concurrently and waits for all of them.
    async fn run_workers<F>(&self, count: u64, work: impl Fn(Self, u64) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let start = |number| self.worker(work(self.clone(), number));
        let workers: Vec<Worker> = (0..count).map(start).collect();
        for worker in workers {
            self.finished(worker).await;
        }
    }
}

/// A process that does some work.
struct Worker {
    process: ProcessId,
    done: Arc<AtomicBool>,
}

const WRITES: u64 = 1500;

/// The last rounds that the writer has begun and completed.
#[derive(Default)]
struct Progress {
    begun: AtomicU64,
    done: AtomicU64,
}

#[test]
fn concurrent_reads_are_linearizable() {
    on_threads(|fixture| async move {
        let progress = Arc::new(Progress::default());
        let holder = fixture.idle_process();
        let workers = fixture.run_workers(3, |fixture, number| {
            let progress = progress.clone();
            async move {
                if number == 0 {
                    write(&fixture, holder, &progress).await;
                } else {
                    while progress.done.load(Ordering::SeqCst) < WRITES {
                        read(&fixture, holder, &progress);
                    }
                }
            }
        });
        workers.await;
    });
}

/// Registers, updates and unregisters the name in each round; the metadata holds the round
/// number.
async fn write(fixture: &Fixture, holder: ProcessId, Progress { begun, done }: &Progress) {
    for round in 1..=WRITES {
        begun.store(round, Ordering::SeqCst);
        let metadata = Metadata::new().with("n", round as i64);
        match round % 3 {
            1 => {
                let request = Registration::new("s", "a", holder).metadata(metadata);
                fixture.registry.register(request).await.unwrap();
            }
            2 => {
                let update = Update::replace("s", "a", metadata);
                fixture.registry.update(update).await.unwrap();
            }
            _ => {
                let removal = Removal::new("s", "a");
                fixture.registry.unregister(removal).await.unwrap();
            }
        }
        done.store(round, Ordering::SeqCst);
    }
}

/// Asserts that a read lies between the last write completed before it and the last write
/// started by its end.
fn read(fixture: &Fixture, holder: ProcessId, Progress { begun, done }: &Progress) {
    let after = done.load(Ordering::SeqCst);
    let seen = fixture.registry.lookup("s", "a").unwrap();
    let until = begun.load(Ordering::SeqCst);
    let is_possible = (after..=until).any(|round| match (&seen, round % 3) {
        (None, 0) => true,
        (Some(entry), 1 | 2) => {
            entry.metadata.get("n") == Some(&Value::Int(round as i64)) && entry.process == holder
        }
        _ => false,
    });
    assert!(is_possible, "{seen:?} between {after} and {until}");
    let after = done.load(Ordering::SeqCst);
    let seen = fixture.registry.whereis("s", "a").unwrap();
    let until = begun.load(Ordering::SeqCst);
    let is_possible = (after..=until).any(|round| seen.is_some() == (round % 3 != 0));
    assert!(is_possible, "{seen:?} between {after} and {until}");
}

#[test]
fn exit_racing_with_unregister_frees_the_name() {
    const ROUNDS: u64 = 150;
    on_threads(|fixture| async move {
        fixture
            .run_workers(4, |fixture, number| async move {
                let name = format!("{number}");
                for round in 0..ROUNDS {
                    let holder = fixture.idle_process();
                    let request = Registration::new("s", name.clone(), holder);
                    let entry = fixture.registry.register(request).await.unwrap().entry;
                    let joined = Registration::new("g", "all", holder);
                    fixture.registry.register(joined).await.unwrap();
                    let other = fixture.clone();
                    let removal = Removal::new("s", name.clone()).of(holder);
                    let concurrent = fixture.worker(async move {
                        // The exit and the leave may happen in either order.
                        match other.registry.unregister(removal).await {
                            Ok(left) => assert_eq!(left, entry),
                            Err(RegistryError::NotRegistered { .. }) => {}
                            Err(error) => panic!("{error}"),
                        }
                    });
                    if round % 2 == 0 {
                        tokio::task::yield_now().await;
                    }
                    fixture.node.kill(holder);
                    fixture.node.exited(holder).await;
                    assert_eq!(fixture.registry.whereis("s", &name), Ok(None));
                    assert_eq!(fixture.registry.held_by(holder), []);
                    let query = Query::all().held_by(holder);
                    assert_eq!(fixture.registry.count("g", &query), Ok(0));
                    fixture.finished(concurrent).await;
                }
            })
            .await;
    });
}

#[test]
fn exit_racing_with_registration_leaves_no_entry() {
    const ROUNDS: u64 = 300;
    on_threads(|fixture| async move {
        for round in 0..ROUNDS {
            let holder = fixture.idle_process();
            let registering = fixture.clone();
            let concurrent = fixture.worker(async move {
                for name in 0..5 {
                    let request = Registration::new("s", format!("{round}/{name}"), holder);
                    match registering.registry.register(request).await {
                        Ok(_) => {}
                        Err(RegistryError::NoProcess { process }) => assert_eq!(process, holder),
                        Err(error) => panic!("{error}"),
                    }
                }
            });
            fixture.node.kill(holder);
            fixture.node.exited(holder).await;
            fixture.finished(concurrent).await;
            assert_eq!(fixture.registry.held_by(holder), []);
        }
        assert_eq!(fixture.registry.count("s", &Query::all()), Ok(0));
    });
}
