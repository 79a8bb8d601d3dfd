//! Processes by themselves: signals, links, monitors, mailboxes, calls, exit reasons of
//! one's own, failures, and an observer of what happens.

use std::error::Error;
use std::fmt;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::Label;
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::failure::{Failure, FailureId, Settlement, Severity};
use steadfast::process::{
    Address, CallError, Context, DeliveryError, DurableMailbox, ErrorCause, ExitReason, FullPolicy,
    IntoExit, LendError, Mailbox, MonitorRef, Next, Node, ProcessId, ProcessSpec, Reply, Signal,
    SpawnError, mailbox,
};
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{Clock, NodeId, Port, SendError};

const LIMIT: Duration = Duration::from_secs(10);

type Own = Context<TokioRuntime>;

fn node() -> Node<TokioRuntime> {
    Node::new(TokioRuntime::builder(NodeId(1)).build().unwrap())
}

async fn idle<T>(_context: T) {
    std::future::pending::<()>().await;
}

async fn spills(_context: Own) {
    panic!("spilled");
}

/// How a shop closes.
#[derive(Debug)]
enum Closed {
    SoldOut { cups: u32 },
    Robbed,
}

impl IntoExit for Closed {
    fn into_exit(self) -> ExitReason {
        match self {
            Self::SoldOut { cups } => ExitReason::Shutdown(Some(format!("{cups} cups").into())),
            Self::Robbed => ExitReason::failed("robbed"),
        }
    }
}

#[derive(Debug)]
struct NoWater;

impl fmt::Display for NoWater {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no water")
    }
}

impl Error for NoWater {}

impl From<NoWater> for ExitReason {
    fn from(error: NoWater) -> Self {
        Self::Error(ErrorCause::new(&error))
    }
}

/// Runs a process to its end and says how it was.
async fn end<F>(node: &Node<TokioRuntime>, body: impl FnOnce(Own) -> F) -> String
where
    F: Future<Output: IntoExit> + Send + 'static,
{
    let process = node.start(ProcessSpec::new("short"), body).unwrap();
    told(node.exited(process).await)
}

fn told(reason: ExitReason) -> String {
    match reason {
        ExitReason::Normal => "normal".to_owned(),
        ExitReason::Shutdown(None) => "shutdown".to_owned(),
        ExitReason::Shutdown(Some(detail)) => format!("shutdown: {detail}"),
        ExitReason::Error(ErrorCause {
            message, causes, ..
        }) => format!("{message} {causes:?}"),
        ExitReason::Panic(text) => format!("panic: {text}"),
        ExitReason::Killed => "killed".to_owned(),
        ExitReason::NoProcess => "no process".to_owned(),
    }
}

#[tokio::test]
async fn every_end_has_a_reason() -> Result<(), SpawnError> {
    let node = node();
    assert_eq!(end(&node, |_| async {}).await, "normal");
    let sold_out = |_| async { Closed::SoldOut { cups: 9 } };
    assert_eq!(end(&node, sold_out).await, "shutdown: 9 cups");
    assert_eq!(end(&node, |_| async { Closed::Robbed }).await, "robbed []");
    assert_eq!(
        end(&node, |_| async { Err::<(), _>(NoWater) }).await,
        "no water []"
    );
    let boxed = |_| async { Err::<(), Box<dyn Error + Send + Sync>>("boxed".into()) };
    assert_eq!(end(&node, boxed).await, "boxed []");
    assert_eq!(end(&node, spills).await, "panic: spilled");

    let killed = node.start(ProcessSpec::new("killed"), idle)?;
    node.kill(killed);
    assert_eq!(told(node.exited(killed).await), "killed");
    let asked = node.start(ProcessSpec::new("asked"), idle)?;
    node.exit(asked, &ExitReason::SHUTDOWN);
    assert_eq!(told(node.exited(asked).await), "shutdown");
    assert_eq!(node.exited(asked).await, ExitReason::NoProcess);
    assert!(!node.is_alive(killed) && node.path(killed).is_none());
    assert!(node.stop(LIMIT).await);
    Ok(())
}

#[tokio::test]
async fn signals_tell_of_children_links_and_monitors() -> Result<(), Box<dyn Error>> {
    let node = node();
    let neighbour = node.start(ProcessSpec::new("neighbour"), idle)?;
    let watched = node.start(ProcessSpec::new("watched"), idle)?;
    let body = move |context: Own| async move {
        assert!(context.trap_exit(true));
        let child = context
            .spawn_child(ProcessSpec::new("child"), |_| async {})
            .unwrap();
        let first = context.signal().await;
        assert!(
            matches!(first, Signal::ChildExited { process, reason: ExitReason::Normal } if process == child)
        );

        context.link(neighbour);
        context
            .node()
            .exit(neighbour, &ExitReason::failed("moved out"));
        match context.signal().await {
            Signal::Exit {
                from,
                reason,
                linked,
            } => {
                assert_eq!((from, linked), (Some(neighbour), true));
                assert!(reason.is_abnormal());
            }
            other @ (Signal::ChildExited { .. } | Signal::Down { .. }) => panic!("{other:?}"),
        }

        let forgotten: MonitorRef = context.monitor(watched);
        context.demonitor(forgotten);
        let monitor = context.monitor(watched);
        context.node().kill(watched);
        let down = context.signal().await;
        let expected = Signal::Down {
            monitor,
            process: watched,
            reason: ExitReason::Killed,
        };
        assert_eq!(down, expected);
        assert!(context.try_signal().is_none());
        Ok::<(), ExitReason>(())
    };
    let observer = node.start(ProcessSpec::new("observer").trap_exit(true), body)?;
    assert_eq!(node.exited(observer).await, ExitReason::Normal);
    assert!(node.stop(LIMIT).await);
    Ok(())
}

/// What a kitchen is asked.
enum Order {
    Tea { cups: u32, bill: Reply<u32> },
    Close,
}

async fn kitchen(context: Own, orders: Arc<DurableMailbox<Order>>) -> Result<Finished, LendError> {
    let mut mailbox: Mailbox<Order> = orders.lend(&context)?;
    loop {
        match context.next(&mut mailbox).await {
            Next::Message(Order::Tea { cups, bill }) => bill.answer(cups * 3),
            Next::Message(Order::Close) | Next::Closed => return Ok(Finished),
            Next::Signal(signal) => panic!("{signal:?}"),
        }
    }
}

/// A process may end with any type that says how.
struct Finished;

impl IntoExit for Finished {
    fn into_exit(self) -> ExitReason {
        ExitReason::Normal
    }
}

#[tokio::test]
async fn a_kitchen_answers_calls() -> Result<(), Box<dyn Error>> {
    let node = node();
    let orders = Arc::new(DurableMailbox::new(8, FullPolicy::Reject));
    let address: Address<Order> = orders.address();
    let own = orders.clone();
    let kitchen = node.start(ProcessSpec::new("kitchen"), move |context| {
        kitchen(context, own)
    })?;

    let clock = node.runtime();
    let bill = address
        .call(clock, LIMIT, |bill| Order::Tea { cups: 2, bill })
        .await;
    assert!(matches!(bill, Ok(6)));
    let sent = address.send_within(clock, LIMIT, Order::Close).await;
    assert!(sent.is_ok());
    assert_eq!(node.exited(kitchen).await, ExitReason::Normal);

    let short = Duration::from_millis(20);
    let late = address
        .call(clock, short, |bill| Order::Tea { cups: 1, bill })
        .await;
    let said = match late {
        Ok(_) => "answered",
        Err(CallError::Closed(_)) => "closed",
        Err(CallError::Full(_)) => "full",
        Err(CallError::Unanswered) => "unanswered",
        Err(CallError::TimedOut { limit }) => {
            assert_eq!(limit, short);
            "timed out"
        }
        Err(_) => "something new",
    };
    assert_eq!(said, "timed out");
    assert!(node.stop(LIMIT).await);
    Ok(())
}

#[tokio::test]
async fn a_full_mailbox_does_what_it_was_told() {
    let (address, mut rejecting) = mailbox::<u32>(1, FullPolicy::Reject);
    assert!(address.try_send(1).is_ok());
    match address.try_send(2) {
        Err(error @ DeliveryError::Full(_)) => assert_eq!(error.into_message(), 2),
        other => panic!("{other:?}"),
    }
    assert_eq!((rejecting.len(), rejecting.try_receive()), (1, Some(1)));

    for (policy, kept) in [(FullPolicy::DropOldest, 2), (FullPolicy::DropNewest, 1)] {
        let (address, mut dropping) = mailbox::<u32>(1, policy);
        assert!(address.send(1).await.is_ok() && address.send(2).await.is_ok());
        assert_eq!(dropping.receive().await, Some(kept));
        assert_eq!(dropping.discarded(), 1);
    }

    let (address, mut waiting) = mailbox::<u32>(1, FullPolicy::Wait);
    let sending = async {
        assert!(address.send(1).await.is_ok());
        assert!(address.send(2).await.is_ok());
    };
    let receiving = async { (waiting.receive().await, waiting.receive().await) };
    assert_eq!(tokio::join!(sending, receiving).1, (Some(1), Some(2)));
    waiting.close();
    assert!(address.is_closed());
    assert!(matches!(address.try_send(3), Err(DeliveryError::Closed(3))));
}

/// The settlements of failures, as an observer hears of them.
#[derive(Clone, Default)]
struct Ledger(Arc<Mutex<Vec<(FailureId, Settlement)>>>);

impl Ledger {
    fn take(&self, event: &Event) {
        match event {
            Event::Failure(FailureEvent::Settled { failure, how }) => {
                self.0.lock().unwrap().push((*failure, *how));
            }
            Event::Failure(
                FailureEvent::Delivered { .. }
                | FailureEvent::Dropped { .. }
                | FailureEvent::Incident { .. },
            ) => {}
            Event::Process(
                ProcessEvent::Spawned { .. }
                | ProcessEvent::Exited { .. }
                | ProcessEvent::MessageDiscarded { .. },
            ) => {}
            Event::Supervision(_) | Event::Boot(_) | Event::Membership(_) => {}
            Event::Registry(_) | Event::Store(_) | Event::Coordination(_) => {}
        }
    }
}

#[tokio::test]
async fn failures_are_settled() -> Result<(), Box<dyn Error>> {
    let ledger = Ledger::default();
    let own = ledger.clone();
    let builder = TokioRuntime::builder(NodeId(1)).observer(move |event| own.take(event));
    let node = Node::new(builder.build()?);
    let stranger = NodeId(77);
    let body = move |context: Own| async move {
        let sent: Result<(), Failure<SendError>> = context.send(stranger, Port(1), vec![1]);
        let failure = sent.expect_err("nobody has this number");
        assert!(failure.id().is_some());
        assert_eq!(failure.error(), &SendError::Unreachable { peer: stranger });
        let error: SendError = failure.give_back();

        let again = context
            .deliver(Err::<(), _>(error.clone()))
            .expect_err("it is an error");
        again.report(Severity::Warning);

        let last = context.node().failure(error);
        Err::<(), ExitReason>(last.escalate())
    };
    let process = node.start(ProcessSpec::new("sender"), body)?;
    let reason = node.exited(process).await;
    assert!(
        matches!(&reason, ExitReason::Error(cause) if cause.message.contains("n77")),
        "{reason}"
    );
    assert!(node.stop(LIMIT).await);
    let settled: Vec<Settlement> = ledger
        .0
        .lock()
        .unwrap()
        .iter()
        .map(|(_, how)| *how)
        .collect();
    let expected = [
        Settlement::Returned,
        Settlement::Reported,
        Settlement::Escalated,
    ];
    assert_eq!(settled, expected);
    Ok(())
}

#[tokio::test]
async fn a_process_knows_where_it_is() -> Result<(), Box<dyn Error>> {
    let node = node();
    let body = |context: Own| async move {
        let path: &Label = context.path();
        assert_eq!(path, "outer");
        let inner = |context: Own| async move { ExitReason::from(context.path().as_str()) };
        let inner = context
            .spawn_child(ProcessSpec::new("inner"), inner)
            .unwrap();
        let reason = context.node().exited(inner).await;
        context.runtime().sleep(Duration::from_millis(1)).await;
        Err::<(), _>(reason)
    };
    let outer = node.start(ProcessSpec::new("outer"), body)?;
    assert_eq!(node.exited(outer).await, ExitReason::failed("outer/inner"));
    assert!(node.stop(LIMIT).await);
    Ok(())
}
