//! Processes that hold a lock or a leadership when it is lost, with default settings.

use std::future::pending;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{join, join3};
use steadfast::actor::{self, Actor, ActorContext, ActorResult};
use steadfast::coordination::{
    Election, Leadership, LockGuard, LossCause, MultiLock, Mutex, ReadWriteLock, ReleaseError,
    Semaphore, Session, SessionEnd, WriteGuard,
};
use steadfast::process::{ExitReason, ProcessId, ProcessSpec};
use steadfast::runtime::NodeId;
use steadfast::supervision::{ChildSpec, Restart, Strategy, SupervisorSpec};
use steadfast::{Context, System, SystemBuilder, SystemError};
use steadfast_sim::{Test, TestError, World};

use super::actors::is_reported;
use super::harness::{SECOND, assert_matches};

const LONG: Duration = Duration::from_secs(600);
const NAME: &str = "ledger";

fn cluster(nodes: u32) -> Test {
    let test = steadfast_sim::this_test()
        .no_faults()
        .seeds(steadfast_tests::seeds(0..2));
    test.shrink(Duration::ZERO)
        .nodes(nodes)
        .duration(SECOND * 200)
        .end_early()
        .no_faults()
        .system(SystemBuilder::store)
}

/// A critical section, which counts its entries and its overlaps.
#[derive(Default)]
struct Section {
    inside: AtomicU32,
    entries: AtomicU32,
    overlaps: AtomicU32,
}

struct Inside(Arc<Section>);

impl Section {
    fn enter(self: &Arc<Self>) -> Inside {
        self.entries.fetch_add(1, Relaxed);
        let others = self.inside.fetch_add(1, Relaxed);
        self.overlaps.fetch_add(others, Relaxed);
        Inside(self.clone())
    }

    /// Stays inside until the future is dropped.
    async fn occupy(self: &Arc<Self>) {
        let _inside = self.enter();
        pending::<()>().await;
    }

    fn assert_one_successor(&self, name: &str) {
        let counts = (self.entries.load(Relaxed), self.overlaps.load(Relaxed));
        assert_eq!(counts, (2, 0), "entries and overlaps of {name}");
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        self.0.inside.fetch_sub(1, Relaxed);
    }
}

/// The ways to hold a resource without reacting to its loss.
const KINDS: [&str; 8] = [
    "mutex",
    "write",
    "semaphore",
    "multi",
    "leader",
    "trapping",
    "lingering",
    "actor",
];

async fn hold(context: Context, kind: &'static str, section: Arc<Section>) -> ActorResult {
    let session = context.system()?.session().await?;
    context.trap_exit(kind == "trapping");
    let (_lock, _writer, _leader): (Option<LockGuard>, Option<WriteGuard>, Option<Leadership>);
    match kind {
        "write" => _writer = Some(ReadWriteLock::new(&session, kind).write(LONG).await?),
        "semaphore" => _lock = Some(Semaphore::new(&session, kind, 3).acquire(2, LONG).await?),
        "multi" => _lock = Some(MultiLock::new(&session, [kind, "other"]).lock(LONG).await?),
        "leader" => _leader = Some(Election::new(&session, kind).campaign("", LONG).await?),
        "lingering" => {
            let lock = Mutex::new(&session, kind).lock(LONG).await?;
            let _inside = section.enter();
            lock.lost().await;
            return pending().await;
        }
        _ => _lock = Some(Mutex::new(&session, kind).lock(LONG).await?),
    }
    section.occupy().await;
    Ok(())
}

/// An actor whose handler never leaves the critical section.
struct Busy(Arc<Section>);

impl Actor for Busy {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult {
        let _lock = context.system()?.lock("actor", LONG).await?;
        self.0.occupy().await;
        Ok(())
    }
}

async fn start_holder(
    system: &System,
    kind: &'static str,
    section: &Arc<Section>,
) -> Result<(), TestError> {
    let (top, section) = (system.supervisor()?, section.clone());
    if kind == "actor" {
        let (spec, address) = actor::child_spec(kind, move || Busy(section.clone()));
        top.start_child(spec).await?;
        return Ok(address.send(()).await?);
    }
    let spec = ChildSpec::worker(kind, move |context| hold(context, kind, section.clone()));
    top.start_child(spec.restart(Restart::Transient)).await?;
    Ok(())
}

/// Starts a child that is not restarted.
async fn start<F>(
    system: &System,
    name: &'static str,
    body: impl Fn(Context) -> F + Send + Sync + 'static,
) -> Result<ProcessId, TestError>
where
    F: Future<Output = ActorResult> + Send + 'static,
{
    let spec = ChildSpec::worker(name, body).restart(Restart::Temporary);
    Ok(system.supervisor()?.start_child(spec).await?.process)
}

/// Runs a test with one node, and a session on it.
fn with_session<F>(body: impl Fn(World, System, Session) -> F + Copy + Send + Sync + 'static)
where
    F: Future<Output = Result<(), TestError>> + Send + 'static,
{
    cluster(1).allow_site("buggy").run(move |world| async move {
        let system = world.system(NodeId(1)).await;
        let session = system.session().await?;
        body(world, system, session).await
    });
}

#[test]
fn partitioned_holders_leave_before_their_successors_enter() {
    let test = cluster(3).partition("n1", SECOND * 10..SECOND * 60);
    test.allow_site("system").run(|world| async move {
        let sections = KINDS.map(|kind| (kind, Arc::new(Section::default())));
        for node in [1, 2] {
            let system = world.system(NodeId(node)).await;
            for (kind, section) in &sections {
                start_holder(&system, kind, section).await?;
            }
            world.sleep(SECOND * 2).await;
        }
        world.sleep_until(SECOND * 80).await;
        for (kind, section) in &sections {
            section.assert_one_successor(kind);
            assert!(is_reported(&world, &format!("no longer holds {kind}")));
        }
        // The restarts have not ended the node, whose workers are waiting again.
        let first = world.system(NodeId(1)).await;
        let status = first.status().await;
        let mutex = status.locks.iter().find(|lock| lock.name == "mutex");
        assert_eq!(mutex.map(|lock| lock.waiting.len()), Some(1));
        Ok(())
    });
}

#[test]
fn holder_that_drops_its_guard_in_time_gets_no_signal() {
    for is_revoked in [false, true] {
        let test = cluster(3).partition("n1", SECOND * 10..SECOND * 40);
        test.run(move |world| async move {
            let system = world.system(NodeId(1)).await;
            let session = system.session().await?;
            let mutex = Arc::new(Mutex::new(&session, NAME));
            let body = move |context: Context| {
                let mutex = mutex.clone();
                async move {
                    let lock = mutex.lock(LONG).await?;
                    lock.lost().await;
                    context.sleep(SECOND / 4).await;
                    drop(lock);
                    pending().await
                }
            };
            let process = start(&system, "careful", body).await?;
            world.sleep(SECOND).await;
            if is_revoked {
                system.store()?.revoke(session.id()).await?;
            }
            world.sleep_until(SECOND * 30).await;
            assert!(!session.is_alive() && system.node().is_alive(process));
            Ok(())
        });
    }
}

#[test]
fn close_stops_other_holders_before_the_next_grant() {
    with_session(|world, system, session| async move {
        let section = Arc::new(Section::default());
        let (mutex, inner) = (Arc::new(Mutex::new(&session, NAME)), section.clone());
        let body = move |context: Context| {
            let (mutex, section) = (mutex.clone(), inner.clone());
            async move {
                context.trap_exit(true);
                let _lock = mutex.lock(LONG).await?;
                let _inside = section.enter();
                assert_matches!(context.exit_requested().await, ExitReason::Shutdown(_));
                context.sleep(SECOND / 4).await;
                Ok(())
            }
        };
        let process = start(&system, "holder", body).await?;
        world.sleep(SECOND).await;
        let successor = async {
            let _lock = system.lock(NAME, LONG).await?;
            let _inside = section.enter();
            Ok::<_, TestError>(())
        };
        let exit = system.node().exited(process);
        let (reason, closed, entered) = join3(exit, session.close(), successor).await;
        closed?;
        entered?;
        assert_matches!(reason, ExitReason::Error(_));
        section.assert_one_successor(NAME);
        Ok(())
    });
}

#[test]
fn holder_that_closes_its_own_session_gets_no_signal() {
    with_session(|world, system, _| async move {
        let process = start(&system, "holder", |context: Context| async move {
            let lock = context.system()?.lock(NAME, LONG).await?;
            lock.session().close().await?;
            pending().await
        })
        .await?;
        world.sleep(SECOND * 5).await;
        assert!(system.node().is_alive(process));
        Ok(())
    });
}

#[test]
fn process_that_uses_a_guard_of_another_is_stopped() {
    with_session(|world, system, session| async move {
        let lock = Arc::new(Mutex::new(&session, NAME).lock(LONG).await?);
        let process = start(&system, "user", move |_| {
            let lock = lock.clone();
            async move {
                let _token = lock.token();
                pending().await
            }
        })
        .await?;
        world.sleep(SECOND).await;
        system.store()?.revoke(session.id()).await?;
        world.sleep(SECOND / 10).await;
        assert!(!system.node().is_alive(process));
        Ok(())
    });
}

#[test]
fn graceful_stop_reports_no_lost_lock() {
    with_session(|world, system, session| async move {
        drop(session);
        let section = Arc::default();
        start_holder(&system, "mutex", &section).await?;
        world.sleep(SECOND).await;
        system.stop().await?;
        assert_eq!(section.entries.load(Relaxed), 1);
        assert!(!is_reported(&world, "no longer holds"));
        Ok(())
    });
}

/// Runs `worker` under a supervisor with the default limit, and returns whether that is still
/// running after 30 s.
async fn outlasts(world: &World, system: &System, worker: ChildSpec) -> Result<bool, TestError> {
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(worker);
    let spec = ChildSpec::supervisor("nested", spec).restart(Restart::Temporary);
    let nested = system.supervisor()?.start_child(spec).await?.process;
    world.sleep(SECOND * 30).await;
    Ok(system.node().is_alive(nested))
}

#[test]
fn error_with_the_text_of_an_outage_counts_towards_the_restart_limit() {
    with_session(|world, system, _| async move {
        for text in [
            "the process has lost its name",
            "the name is unavailable for now",
            "the process has lost its lock",
        ] {
            let worker = ChildSpec::worker("buggy", move |context: Context| async move {
                context.sleep(SECOND / 100).await;
                ExitReason::failed(format!("a bug: {text}"))
            });
            assert!(!outlasts(&world, &system, worker).await?, "{text}");
        }
        Ok(())
    });
}

#[test]
fn exit_signal_for_a_lost_lock_does_not_count_towards_the_restart_limit() {
    with_session(|world, system, _| async move {
        let section = Arc::new(Section::default());
        let inner = section.clone();
        let worker = ChildSpec::worker("revoked", move |context: Context| {
            let section = inner.clone();
            async move {
                let system = context.system()?;
                let lock = system.lock(NAME, LONG).await?;
                let _inside = section.enter();
                system.store()?.revoke(lock.session().id()).await?;
                pending::<ActorResult>().await
            }
        });
        assert!(outlasts(&world, &system, worker).await?);
        assert!(section.entries.load(Relaxed) > 5);
        Ok(())
    });
}

#[test]
fn guard_is_adopted_by_the_process_that_receives_it() {
    with_session(|world, system, session| async move {
        let receiver = Arc::new(OnceLock::new());
        let (mutex, slot) = (Arc::new(Mutex::new(&session, NAME)), receiver.clone());
        let sender = start(&system, "sender", move |context: Context| {
            let (mutex, slot) = (mutex.clone(), slot.clone());
            async move {
                let mut lock = mutex.lock(LONG).await?;
                let spec = ProcessSpec::new("receiver");
                let process = context.node().start(spec, |_| async move {
                    lock.adopt()?;
                    pending::<ActorResult>().await
                })?;
                slot.get_or_init(|| process);
                pending().await
            }
        })
        .await?;
        world.sleep(SECOND).await;
        system.store()?.revoke(session.id()).await?;
        world.sleep(SECOND * 2).await;
        let receiver = *receiver.get().ok_or("the receiver has not started")?;
        assert!(system.node().is_alive(sender) && !system.node().is_alive(receiver));
        Ok(())
    });
}

#[test]
fn work_of_a_plain_task_is_cancelled_before_the_next_grant() {
    let test = cluster(3).partition("n1", SECOND * 10..SECOND * 60);
    test.run(|world| async move {
        let (first, second) = (world.system(NodeId(1)).await, world.system(NodeId(2)).await);
        let lock = first.lock("mutex", LONG).await?;
        let election = Election::new(lock.session(), "leader");
        let leadership = election.campaign("", LONG).await?;
        let [locked, led] = [(); 2].map(|()| Arc::new(Section::default()));
        start_holder(&second, "mutex", &locked).await?;
        start_holder(&second, "leader", &led).await?;
        assert_eq!(lock.while_held(async { 7 }).await, Ok(7));
        let results = join(
            lock.while_held(locked.occupy()),
            leadership.while_leading(led.occupy()),
        )
        .await;
        let cause = LossCause::Session(SessionEnd::Lapsed);
        let lost = Err(ReleaseError::Lost { cause });
        assert_eq!(results, (lost.clone(), lost.clone()));
        assert_eq!(lock.while_held(locked.occupy()).await, lost);
        world.sleep_until(SECOND * 50).await;
        locked.assert_one_successor("the mutex");
        led.assert_one_successor("the election");
        Ok(())
    });
}

/// Returns the error of work whose lock is revoked.
async fn lose_lock(system: &System) -> Result<(), SystemError> {
    let lock = system.lock(NAME, LONG).await?;
    let store = system.store()?;
    let work = async {
        store.revoke(lock.session().id()).await.unwrap();
        pending::<()>().await;
    };
    Ok(lock.while_held(work).await?)
}

struct Loser;

impl Actor for Loser {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult {
        Ok(lose_lock(&context.system()?).await?)
    }
}

#[test]
fn error_of_a_lost_lock_is_exempt_from_the_restart_limit_until_it_becomes_text() {
    for wrapper in ["box", "anyhow", "exit reason", "actor", "text"] {
        cluster(1)
            .allow_site("app/nested/loser")
            .run(move |world| async move {
                let system = world.system(NodeId(1)).await;
                let loser = system.spawn(|| Loser).await?;
                let worker = ChildSpec::worker("loser", move |context: Context| {
                    let loser = loser.clone();
                    async move {
                        if wrapper == "actor" {
                            return Ok(loser.call(()).await?);
                        }
                        let error = lose_lock(&context.system()?).await.unwrap_err();
                        ActorResult::<()>::Err(match wrapper {
                            "box" => error.into(),
                            "anyhow" => anyhow::Error::new(error).context("archiving").into(),
                            "exit reason" => ExitReason::from(error).into(),
                            _ => ExitReason::from(error).to_string().into(),
                        })
                    }
                });
                let is_exempt = outlasts(&world, &system, worker).await?;
                assert_eq!(is_exempt, wrapper != "text", "{wrapper}");
                Ok(())
            });
    }
}
