//! The address of an actor.

use std::any::type_name;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{self, Poll, ready};
use std::time::Duration;

use tracing::Instrument as _;

use super::definition::Actor;
use super::envelope::{Envelope, Response};
use super::error::ActorError;
use super::evidence::{attest_fact, fact_of, request_failed};
use super::reply::{AnyResponse, AnyValue, Asked, NoResult, ReplyTo, downcast};
use super::tether::Tether;
use super::watch::Watch;
use crate::cluster::{Caller, Interruption, ReceiverError, Rejection, RemoteError, Timer};
use crate::process::gate::{self, HeldSend, Receiver};
use crate::process::{Address, Node, ProcessId, Reply};
use crate::runtime::audit::{ActorFact, Owner};
use crate::runtime::{BoxFuture, Clock as _, Timestamp};
use crate::sync::{Latch, Mutex};
use crate::telemetry::CallOutcome;
use crate::telemetry::spans::{self, CallTrace};
use crate::types::Key;

/// A `ClusterAddress` without the bounds that it needs.
pub(super) trait Remote<A: Actor>: Send + Sync {
    fn call(
        &self,
        limit: Duration,
        message: A::Message,
        caller: Caller,
    ) -> Sending<'_, Response<A>>;

    fn ask(
        &self,
        limit: Duration,
        message: A::Message,
        asked: Asked,
        caller: Caller,
    ) -> Sending<'_, AnyResponse>;

    fn send(&self, limit: Duration, envelope: Envelope<A>) -> Sending<'_, ()>;

    fn name(&self) -> &Key;

    fn now(&self) -> Timestamp;

    fn explain(&self, error: ActorError) -> ActorError;

    fn target(&self) -> Target<'_>;
}

pub(super) type Sending<'a, T> = BoxFuture<'a, Result<T, ActorError>>;

/// The actor behind an address.
pub(super) struct Target<'a> {
    /// The caller's node. That of a local actor is known once it has started.
    pub(super) node: Option<&'a Node>,
    pub(super) actor_type: &'static str,
    pub(super) key: &'a str,
    pub(super) is_cluster_actor: bool,
}

/// A way to obtain a reply of type `T`.
trait Exchange<A: Actor, T> {
    fn local(
        self,
        message: A::Message,
        reply: Reply<Result<T, NoResult>>,
        caller: Caller,
    ) -> Envelope<A>;

    fn remote(
        self,
        to: &dyn Remote<A>,
        limit: Duration,
        message: A::Message,
        caller: Caller,
    ) -> Sending<'_, Result<T, NoResult>>;
}

/// The reply is the result of the handler.
struct Returned;

impl<A: Actor> Exchange<A, A::Reply> for Returned {
    fn local(self, message: A::Message, reply: Reply<Response<A>>, caller: Caller) -> Envelope<A> {
        Envelope::Call(message, reply, caller)
    }

    fn remote(
        self,
        to: &dyn Remote<A>,
        limit: Duration,
        message: A::Message,
        caller: Caller,
    ) -> Sending<'_, Response<A>> {
        to.call(limit, message, caller)
    }
}

impl<A: Actor> Exchange<A, AnyValue> for Asked {
    fn local(self, message: A::Message, reply: Reply<AnyResponse>, caller: Caller) -> Envelope<A> {
        Envelope::ask(message, self, reply, caller)
    }

    fn remote(
        self,
        to: &dyn Remote<A>,
        limit: Duration,
        message: A::Message,
        caller: Caller,
    ) -> Sending<'_, AnyResponse> {
        to.ask(limit, message, self, caller)
    }
}

/// The state that a local actor shares with its addresses.
#[derive(Default)]
pub(super) struct LocalState {
    /// The name of its type, without the path and the parameters.
    pub(super) actor_type: &'static str,
    /// Known once the actor has started.
    pub(super) node: Latch<Node>,
    /// Identifies the actor if its mailbox outlives it.
    pub(super) first_instance: OnceLock<ProcessId>,
    /// The number of requests to stop, for an actor that cannot start and so reads no message.
    pub(super) stop_requests: AtomicUsize,
    /// Set if a process has spawned the actor.
    tether: OnceLock<Weak<Tether>>,
    /// The timer of an earlier operation, which is still set. Setting and cancelling one for each
    /// call would take about as long as the rest of the call.
    spare_timer: Mutex<Timer>,
}

impl LocalState {
    pub(super) fn of<A>() -> Self {
        Self {
            actor_type: short_name::<A>(),
            ..Self::default()
        }
    }
}

/// Returns the name of a type, without its path and its parameters.
pub(super) fn short_name<A>() -> &'static str {
    let path = type_name::<A>().split('<').next().unwrap_or_default();
    path.rsplit("::").next().unwrap_or(path)
}

/// A guard that withdraws a request to stop that the mailbox has not accepted.
struct PendingStop<'a>(Option<&'a LocalState>);

impl Drop for PendingStop<'_> {
    fn drop(&mut self) {
        if let Some(local) = self.0 {
            local.stop_requests.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

pub(super) enum Route<A: Actor> {
    Local(Address<Envelope<A>>, Arc<LocalState>),
    Remote(Arc<dyn Remote<A>>),
}

/// The address of an actor, on this node or in the cluster. Cheap to clone.
///
/// It stays valid while the actor restarts, moves or is passivated. A message is handled at most
/// once, and those of one sender are handled in order. Dropping an address does not stop the actor,
/// unless the process that has [spawned](crate::System::spawn) it has failed.
///
/// This is the preferred way to address a process. [`Address`](crate::process::Address),
/// [`Via`](crate::registry::Via) and [`ClusterAddress`](crate::cluster::ClusterAddress) are for
/// processes with their own receive loop.
///
/// # Overload
///
/// A call carries its timeout, also to another node, and the actor skips a call that has expired.
/// From then on, it measures its *pace*, the mean time for one message, and rejects the calls to
/// which it could not reply in time. It therefore keeps replying at its capacity, and returns to
/// normal within one timeout after the load ends.
///
/// - A call is rejected as late as possible. The actor allows for two more handlers and an eighth
///   of the timeout. With an 8 s timeout and 100 ms handlers, a queued call is rejected once 1.2 s
///   remain.
/// - While the mailbox is full, the actor also rejects the calls that would be late by the time
///   their turn came. It does so only after it has measured 32 messages.
/// - The actor limits how many calls it rejects before each message. The limit starts at zero, and
///   grows with the calls that were really late, so a single expired call causes no rejection.
/// - A node returns at most 250 rejections per second at once. Further ones wait, for up to seven
///   eighths of their timeout, so that retries cannot starve the actor.
/// - The pace is a mean, so some work is wasted if single handlers take a large part of the
///   timeout.
/// - The overload ends once the mailbox has been empty for 1 s. It also ends if the mailbox is
///   empty and no call has been rejected for 10 s.
/// - A message from [`send`](Self::send) is never skipped. A call whose future was dropped is
///   handled or skipped like any other.
/// - A handler that has begun is not interrupted. Its own calls have their own timeouts.
/// - Calls that precede the first start of a `child_spec` have no deadline.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::System;
/// use steadfast::actor::{Actor, ActorContext, ActorResult};
///
/// struct Counter(u64);
///
/// impl Actor for Counter {
///     type Message = u64;
///     type Reply = u64;
///
///     async fn handle(&mut self, amount: u64, _: &mut ActorContext<Self>) -> ActorResult<u64> {
///         self.0 += amount;
///         Ok(self.0)
///     }
/// }
///
/// #[tokio::main]
/// async fn main() -> ActorResult {
///     let system = System::builder().start().await?;
///
///     let counter = system.spawn(|| Counter(0)).await?;
///     counter.send(1).await?; // Does not wait for the reply.
///     assert_eq!(counter.within(Duration::from_secs(5)).call(2).await?, 3);
///     counter.stop().await?;
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
pub struct ActorRef<A: Actor> {
    route: Route<A>,
    limit: Duration,
    /// In simulation, shared by the address that `spawn` returns and its clones.
    pub(super) owner: Option<Arc<Owner>>,
    /// `None` in the actor's context, which must not keep the actor running.
    tether: Option<Arc<Tether>>,
}

impl<A: Actor> ActorRef<A> {
    pub(super) const fn new(route: Route<A>) -> Self {
        Self {
            route,
            limit: Duration::from_secs(30),
            owner: None,
            tether: None,
        }
    }

    pub(super) const fn local(address: Address<Envelope<A>>, local: Arc<LocalState>) -> Self {
        Self::new(Route::Local(address, local))
    }

    /// Makes this address of a new local actor, its clones and each [`shared`](Self::shared) one keep
    /// the actor running.
    pub(super) fn set_tether(&mut self, tether: Arc<Tether>) {
        if let Route::Local(_, local) = &self.route {
            local.tether.get_or_init(|| Arc::downgrade(&tether));
        }
        self.tether = Some(tether);
    }

    /// Returns the tether of the actor, if it has one and is not yet stopping for lack of it.
    pub(super) fn tether(&self) -> Option<Arc<Tether>> {
        match &self.route {
            Route::Local(_, local) => local.tether.get()?.upgrade(),
            Route::Remote(_) => None,
        }
    }

    /// Returns a clone of the address in the actor's context, for use outside it.
    pub(super) fn shared(&self) -> Self {
        Self {
            tether: self.tether(),
            ..self.clone()
        }
    }

    /// Returns the address with another timeout for each operation. Defaults to 30 seconds, which
    /// outlasts the loss of a node.
    #[must_use]
    pub fn within(&self, limit: Duration) -> Self {
        Self {
            limit,
            ..self.clone()
        }
    }

    /// Sends a message and waits for the reply. The actor skips a call whose timeout has passed.
    /// After that, it also rejects those that it could not handle in time as
    /// [`Overloaded`](Rejection::Overloaded).
    ///
    /// # Errors
    ///
    /// Returns [`NotDelivered`](RemoteError::NotDelivered) if the actor will never handle the
    /// message, so that a retry is safe, and [`Refused`](RemoteError::Refused) if its change is too
    /// large to store. After any other error the actor may have handled it, and stored its change.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may still be handled.
    pub async fn call(&self, message: A::Message) -> Result<A::Reply, ActorError> {
        self.observe(Returned, message).await
    }

    /// Like [`call`](Self::call), for a message that contains a [`ReplyTo`] with its own type of reply.
    /// The actor can [reply](super::ActorContext::reply) in the same handler or in a later one.
    ///
    /// # Errors
    ///
    /// See [`call`](Self::call) and [`ReplyTo`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may still be handled.
    pub async fn ask<T: Send + 'static>(
        &self,
        message: impl FnOnce(ReplyTo<T>) -> A::Message,
    ) -> Result<T, ActorError> {
        let (reply, asked) = ReplyTo::new();
        self.observe(asked, message(reply)).await.map(downcast)
    }

    /// Makes a request with its span and its metrics.
    async fn observe<T>(
        &self,
        exchange: impl Exchange<A, T>,
        message: A::Message,
    ) -> Result<T, ActorError> {
        gate::before_call(|| self.receiver()).await;
        let target = self.target();
        let metrics = target.node.and_then(|node| {
            let metrics = node.reporter().actor_metrics(target.actor_type)?;
            Some((metrics, node.runtime(), node.runtime().now()))
        });
        let result = match spans::actor_call(target.actor_type, target.key, self.limit) {
            None => self.request(exchange, message, None).await,
            Some(span) => {
                let link = |node: &Node| node.reporter().tracer.link(node.runtime(), &span);
                let trace = target.node.map_or_else(|| CallTrace::local(&span), link);
                Box::pin(
                    self.request(exchange, message, Some(trace))
                        .instrument(span),
                )
                .await
            }
        };
        if let Some((metrics, runtime, started_at)) = metrics {
            let outcome = match &result {
                Ok(_) => CallOutcome::Replied,
                Err(RemoteError::NotDelivered(Rejection::Overloaded)) => CallOutcome::Overloaded,
                Err(RemoteError::NotDelivered(_)) => CallOutcome::NotDelivered,
                Err(RemoteError::Unknown(_)) => CallOutcome::Unknown,
                Err(RemoteError::Failed(_) | RemoteError::Refused(_)) => CallOutcome::Failed,
            };
            metrics.count_call(outcome, runtime.now().since(started_at));
        }
        result
    }

    async fn request<T>(
        &self,
        exchange: impl Exchange<A, T>,
        message: A::Message,
        trace: Option<Arc<CallTrace>>,
    ) -> Result<T, ActorError> {
        let reply_by;
        let response = match &self.route {
            Route::Remote(remote) => {
                let caller = Caller::new(remote.now(), self.limit, trace);
                reply_by = caller.reply_by;
                let response = exchange
                    .remote(&**remote, self.limit, message, caller)
                    .await;
                response.map_err(|error| self.failure(error))?
            }
            Route::Local(address, local) => {
                let mut timer = LazyTimer::new(local, self.limit);
                let caller = timer.start(trace);
                reply_by = caller.reply_by;
                let (reply, mut response) = Reply::channel();
                let envelope = exchange.local(message, reply, caller);
                let sent = timer.send(address, envelope).await;
                sent.map_err(|error| self.failure(error))?;
                let response = timer.run(&mut response).await;
                let timed_out = RemoteError::Unknown(Interruption::TimedOut(self.limit));
                response
                    .ok_or_else(|| self.failure(timed_out))?
                    .ok_or(RemoteError::Failed(ReceiverError::NoReply))?
            }
        };
        let cause = match response {
            Ok(reply) => return Ok(reply),
            Err(cause) => cause,
        };
        if let (NoResult::Overloaded, Some(node)) = (&cause, self.target().node) {
            Box::pin(throttle(node, reply_by)).await;
        }
        let rejected = |cause| self.failure(RemoteError::NotDelivered(cause));
        Err(match cause {
            NoResult::Failed(reason) => {
                self.attest(|| ActorFact::Failed(reason.to_string().into()));
                RemoteError::Failed(ReceiverError::Exited(*reason))
            }
            NoResult::Stopped => RemoteError::Failed(ReceiverError::Stopped),
            NoResult::Ignored => {
                self.attest(|| ActorFact::Failed(ReceiverError::Ignored.to_string().into()));
                RemoteError::Failed(ReceiverError::Ignored)
            }
            NoResult::Forwarded => {
                let problem = "a `ReplyTo` cannot be passed from or to a cluster actor";
                self.failure(RemoteError::Failed(ReceiverError::InvalidResult(
                    problem.into(),
                )))
            }
            NoResult::Refused(problem) => self.failure(RemoteError::Refused(problem)),
            NoResult::Unhandled => rejected(Rejection::NoReceiver),
            NoResult::Overloaded => rejected(Rejection::Overloaded),
        })
    }

    /// Sends a message, and waits only until it is accepted. An accepted message is handled or
    /// reported as an incident, unless a node crashes.
    ///
    /// In a handler or hook of a cluster actor, this returns at once, and the message
    /// [waits for that actor's state to be stored](super::ClusterActor#the-output-gate). The timeout
    /// starts then, and an error is reported as an incident. Use a call if the handler needs it.
    ///
    /// While the receiver moves, an actor's message can be accepted by that actor's own node. To keep
    /// the order, the sender does not leave that node until the receiver has the message. It waits for
    /// at most 5 s, or half the timeout of a `move_child`, `restart_child` or `stop_child`. It does
    /// not wait if it is killed, or if a receiver on the same node waits for it in turn. Its next
    /// message can then overtake this one, so use calls where the order must always hold.
    ///
    /// # Errors
    ///
    /// See [`call`](Self::call).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may still be handled.
    pub async fn send(&self, message: A::Message) -> Result<(), ActorError> {
        self.deliver(Envelope::Send(message)).await
    }

    /// Requests that the actor [stops](super::ActorContext::stop) after the messages that it has
    /// accepted. Does not wait for that.
    ///
    /// # Errors
    ///
    /// See [`call`](Self::call).
    pub async fn stop(&self) -> Result<(), ActorError> {
        self.deliver(Envelope::Stop).await
    }

    /// Delivers a message that has no reply, or leaves that to the gate of the calling actor.
    async fn deliver(&self, envelope: Envelope<A>) -> Result<(), ActorError> {
        // A sender can still notice that a local actor has stopped.
        let is_closed = || matches!(&self.route, Route::Local(address, _) if address.is_closed());
        let Some(gate) = gate::current().filter(|_| !is_closed()) else {
            return self.deliver_now(envelope).await;
        };
        let to = self.clone();
        let delivery = Box::pin(async move {
            to.deliver_now(envelope).await.map_err(|error| {
                let target = to.target();
                format!("a send to {}/{}: {error}", target.actor_type, target.key).into()
            })
        });
        let held = gate.hold_send(HeldSend {
            to: self.receiver(),
            limit: self.limit,
            delivery,
        });
        held.map_err(|_| RemoteError::NotDelivered(Rejection::Full))
    }

    fn receiver(&self) -> Receiver {
        match &self.route {
            Route::Remote(remote) => Receiver::Name(remote.name().clone()),
            Route::Local(_, local) => Receiver::Local(Arc::as_ptr(local).addr()),
        }
    }

    async fn deliver_now(&self, envelope: Envelope<A>) -> Result<(), ActorError> {
        let sent = match &self.route {
            Route::Remote(remote) => remote.send(self.limit, envelope).await,
            Route::Local(address, local) => {
                let is_stop = matches!(envelope, Envelope::Stop);
                let mut pending = PendingStop(is_stop.then_some(&**local));
                if is_stop {
                    local.stop_requests.fetch_add(1, Ordering::Relaxed);
                }
                let mut timer = LazyTimer::new(local, self.limit);
                let sent = timer.send(address, envelope).await;
                pending.0.take_if(|_| sent.is_ok());
                sent
            }
        };
        sent.map_err(|error| self.failure(error))
    }

    fn target(&self) -> Target<'_> {
        match &self.route {
            Route::Remote(remote) => remote.target(),
            Route::Local(_, local) => Target {
                node: local.node.peek(),
                actor_type: local.actor_type,
                key: "",
                is_cluster_actor: false,
            },
        }
    }

    /// Attests a fact, if this is a cluster actor.
    fn attest(&self, fact: impl FnOnce() -> ActorFact) {
        let target = self.target();
        if let Some(node) = target.node.filter(|_| target.is_cluster_actor) {
            attest_fact::<A>(node.runtime(), target.actor_type, || {
                (target.key.into(), fact())
            });
        }
    }

    /// Returns an error with its real cause, and attests it.
    #[cold]
    fn failure(&self, mut error: ActorError) -> ActorError {
        if let Route::Remote(remote) = &self.route
            && remote.target().is_cluster_actor
        {
            error = remote.explain(error);
            self.attest(|| fact_of(&error));
        }
        let target = self.target();
        if let Some(node) = target.node {
            request_failed::<A>(node.runtime(), target.key, &error);
        }
        error
    }
}

/// Waits until the node may return another rejection, or until `latest`.
async fn throttle(node: &Node, latest: Timestamp) {
    if let Some(watch) = node.extension::<Watch>() {
        let runtime = node.runtime();
        let at = watch.rejections.lock().reserve(runtime.now(), latest);
        runtime.sleep_until(at).await;
    }
}

/// The timeout of an operation on a local actor. It starts with a call or when a send first waits,
/// or when the actor first starts if that is later.
struct LazyTimer<'a> {
    local: &'a LocalState,
    limit: Duration,
    first_start: Option<BoxFuture<'a, Node>>,
    /// The deadline, once the timeout has started.
    running: Option<(Timestamp, Timer)>,
}

impl<'a> LazyTimer<'a> {
    const fn new(local: &'a LocalState, limit: Duration) -> Self {
        Self {
            local,
            limit,
            first_start: None,
            running: None,
        }
    }

    /// Starts the timeout of a call, unless the actor has yet to start.
    fn start(&mut self, trace: Option<Arc<CallTrace>>) -> Caller {
        let Some(node) = self.local.node.peek() else {
            return Caller {
                trace,
                ..Caller::UNLIMITED
            };
        };
        let caller = Caller::new(node.runtime().now(), self.limit, trace);
        let timer = std::mem::take(&mut *self.local.spare_timer.lock());
        self.running = Some((caller.deadline, timer));
        caller
    }

    /// Returns the output of `work`, or `None` at the timeout.
    fn run<F: Future + Unpin>(&mut self, mut work: F) -> impl Future<Output = Option<F::Output>> {
        poll_fn(move |task| match Pin::new(&mut work).poll(task) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => self.poll_timeout(task).map(|()| None),
        })
    }

    fn poll_timeout(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let local = self.local;
        let runtime = loop {
            if let Some(node) = local.node.peek() {
                break node.runtime();
            }
            let wait = || Box::pin(local.node.wait()) as BoxFuture<'a, Node>;
            let first_start = self.first_start.get_or_insert_with(wait);
            ready!(first_start.as_mut().poll(task));
        };
        let (deadline, timer) = self.running.get_or_insert_with(|| {
            let timer = std::mem::take(&mut *local.spare_timer.lock());
            (runtime.now() + self.limit, timer)
        });
        loop {
            // The timer may still have the earlier deadline of a previous operation.
            ready!(timer.poll(runtime, *deadline, task));
            if runtime.now() >= *deadline {
                return Poll::Ready(());
            }
        }
    }

    async fn send<M>(&mut self, address: &Address<M>, message: M) -> Result<(), ActorError> {
        let closed = |_| RemoteError::NotDelivered(Rejection::NoReceiver);
        let Some(mut waiting) = address.start_send(message).map_err(closed)? else {
            return Ok(());
        };
        match self.run(&mut waiting).await {
            Some(sent) => sent.map_err(closed),
            None if waiting.withdraw().is_some() => {
                if let Some(node) = self.local.node.peek() {
                    let actor = self.local.actor_type;
                    node.refuse("a mailbox", format_args!("that of a `{actor}` is full"));
                }
                Err(RemoteError::NotDelivered(Rejection::Full))
            }
            // The mailbox has accepted the message just now.
            None => Ok(()),
        }
    }
}

impl Drop for LazyTimer<'_> {
    fn drop(&mut self) {
        if let Some((_, timer)) = &mut self.running {
            std::mem::swap(timer, &mut *self.local.spare_timer.lock());
        }
    }
}

impl<A: Actor> Clone for ActorRef<A> {
    fn clone(&self) -> Self {
        let route = match &self.route {
            Route::Local(address, local) => Route::Local(address.clone(), local.clone()),
            Route::Remote(remote) => Route::Remote(remote.clone()),
        };
        Self {
            route,
            limit: self.limit,
            owner: self.owner.clone(),
            tether: self.tether.clone(),
        }
    }
}

impl<A: Actor> fmt::Debug for ActorRef<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ActorRef").field(&type_name::<A>()).finish()
    }
}
