//! Starts that fail or are interrupted while the node already runs cluster children.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{LIMIT, Ping, custom_store, pong};
use crate::actor::{Actor, ActorContext, ActorResult};
use crate::cluster::Child;
use crate::process::{Context, ExitReason};
use crate::supervision::ChildSpec;
use crate::sync::Notify;
use crate::system::builder::APPLICATION;
use crate::system::components::SYSTEM;
use crate::system::{System, SystemBuilder, SystemError};
use crate::testing::run;

/// The state that a test shares with the processes of its node.
#[derive(Default)]
struct Shared {
    is_terminated: AtomicBool,
    changed: Notify,
    has_handed_over: AtomicBool,
}

impl Shared {
    fn terminate(&self) {
        self.is_terminated.store(true, Ordering::Relaxed);
        self.changed.notify_all();
    }

    async fn termination(&self) -> std::io::Result<()> {
        let is_terminated = || self.is_terminated.load(Ordering::Relaxed);
        self.changed.until(is_terminated).await;
        Ok(())
    }

    /// Returns a node with a singleton whose handover takes a while, and sends the signal.
    fn builder(self: &Arc<Self>) -> SystemBuilder {
        let shared = self.clone();
        System::builder().singleton("pong", move |context: Context, child: Child<Ping, ()>| {
            let shared = shared.clone();
            async move {
                let system = context.system()?;
                pong(context, child).await?;
                shared.terminate();
                system.sleep(Duration::from_millis(10)).await;
                shared.has_handed_over.store(true, Ordering::Relaxed);
                Ok::<_, ExitReason>(())
            }
        })
    }
}

async fn ping(system: &System) -> ActorResult {
    let address = system.cluster()?.singleton("pong");
    Ok(address.call(LIMIT, Ping).await?)
}

/// Returns a worker that runs `body` once the singleton runs, and never becomes ready.
fn starting_worker<F>(body: impl FnOnce(System) -> F + Clone + Send + Sync + 'static) -> ChildSpec
where
    F: Future<Output = ActorResult> + Send,
{
    let run = |context: Context| async move {
        let system = context.system()?;
        ping(&system).await?;
        body(system).await
    };
    ChildSpec::worker("starting", move |context| run.clone()(context)).acknowledged(LIMIT)
}

#[tokio::test]
async fn signal_during_the_start_of_the_application_lets_children_hand_over() {
    let shared = Arc::new(Shared::default());
    let signal = shared.clone();
    let worker = starting_worker(move |_| {
        signal.terminate();
        pending()
    });

    let builder = shared.builder().child(worker);
    builder.run_until(shared.termination()).await.unwrap();

    assert!(shared.has_handed_over.load(Ordering::Relaxed));
}

#[tokio::test]
async fn signal_before_the_store_is_ready_ends_the_run_without_an_error() {
    let shared = Arc::new(Shared::default());
    let signal = shared.clone();
    let builder = System::builder().store_from(move |node| {
        signal.terminate();
        custom_store(node)
    });

    let builder = builder.worker("failing", async |_: Context| Err::<(), _>("no tea"));
    builder.run_until(shared.termination()).await.unwrap();
}

#[tokio::test]
async fn signal_during_a_rollback_hides_no_error_and_kills_no_child() {
    let shared = Arc::new(Shared::default());
    let worker = starting_worker(|_| async { Err("no tea".into()) });

    let builder = shared.builder().child(worker);
    let error = builder.run_until(shared.termination()).await.unwrap_err();

    assert!(format!("{error:?}").contains("no tea"), "{error:?}");
    assert!(shared.has_handed_over.load(Ordering::Relaxed));
}

#[tokio::test]
async fn failure_of_the_application_after_the_signal_is_returned() {
    let shared = Arc::new(Shared::default());
    let signal = shared.clone();
    let worker = starting_worker(move |_| {
        signal.terminate();
        async { Err("no tea".into()) }
    });

    let builder = shared.builder().child(worker);
    let error = builder.run_until(shared.termination()).await.unwrap_err();

    assert!(format!("{error:?}").contains("no tea"), "{error:?}");
}

#[tokio::test]
async fn run_returns_gave_up_if_the_signal_follows_an_exceeded_intensity() {
    for name in [APPLICATION, SYSTEM] {
        let shared = Arc::new(Shared::default());
        let signal = shared.clone();
        // The supervisor stops this worker when it gives up.
        let slow = ChildSpec::worker("slow", move |context: Context| {
            let signal = signal.clone();
            async move {
                let reason = context.exit_requested().await;
                signal.terminate();
                context.sleep(Duration::from_millis(10)).await;
                reason
            }
        });
        let failing = ChildSpec::worker("failing", async |_: Context| Err::<(), _>("no tea"));
        let add_children = move |context: Context| {
            let children = [slow.clone().trap_exit(true), failing.clone()];
            async move {
                let system = context.system()?;
                let supervisor = match name {
                    SYSTEM => &system.0.components.supervisor,
                    _ => system.supervisor()?,
                };
                for child in children {
                    supervisor.start_child(child).await?;
                }
                pending::<ActorResult>().await
            }
        };

        let builder = System::builder().worker("setup", add_children);
        let error = builder.run_until(shared.termination()).await.unwrap_err();

        let has_given_up = matches!(error, SystemError::GaveUp { tree, .. } if tree == name);
        assert!(has_given_up, "{name}: {error:?}");
    }
}

/// An actor that calls the singleton when it stops, and records a response.
struct Caller(Arc<AtomicBool>);

impl Actor for Caller {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        ping(&context.system()?).await?;
        self.0.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[test]
fn failed_start_stops_spawned_actors_before_the_cluster_and_leaves_the_node_usable() {
    run(0, async |node| {
        let has_response = Arc::new(AtomicBool::new(false));
        let recorded = has_response.clone();
        let worker = starting_worker(|system| async move {
            let caller = system.spawn(move || Caller(recorded.clone())).await?;
            caller.call(()).await?;
            Err("no tea".into())
        });
        let builder = System::builder().singleton("pong", pong);

        let failed = builder.clone().child(worker).start_on(&node).await;
        assert!(matches!(failed, Err(SystemError::Start { .. })));
        assert!(has_response.load(Ordering::Relaxed));

        let system = builder.start_on(&node).await.unwrap();
        assert_eq!(node.stopping().limit(), None);
        ping(&system).await.unwrap();
        system.stop().await.unwrap();
    });
}
