//! One instance of a cluster actor, from its activation to its passivation or move.
//!
//! The actor's record as a cluster child exists only while it is active, and holds no state. The
//! instance stores its state before it exits, so the next one can only start after that.

use std::any::type_name;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use super::address::{ActorRef, Envelope};
use super::checkpoint::{StoredState, Urgency};
use super::cluster::Prepare;
use super::context::{ActorContext, Identity, Resumed, Save};
use super::definition::{ActorResult, ClusterActor};
use super::runner::Runner;
use super::saver::Saver;
use crate::cluster::{Activity, Body, Ending, StartArgs, Timer, decode, encode_state};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Address, Context, ExitReason, FullPolicy, Mailbox};
use crate::runtime::{Clock as _, Observer as _, Timestamp, timeout};
use crate::store::Value;

/// The time after which an actor that is still starting accepts messages, because it may be waiting
/// for their senders.
const HOLD_MAX: Duration = Duration::from_millis(100);
/// The least time for which an actor waits for its first message, which may still be on its way.
const FIRST_WAIT_MIN: Duration = Duration::from_secs(2);
/// The shortest interval between two checks for idleness.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The parts that the actors of one type share on one node.
pub(super) struct Shared<A> {
    pub(super) saver: Saver,
    pub(super) idle_limit: Duration,
    pub(super) prepare: Option<Prepare<A>>,
}

impl<A: ClusterActor> Shared<A> {
    fn prepared(&self, mut actor: A) -> A {
        if let Some(prepare) = &self.prepare {
            prepare(&mut actor);
        }
        actor
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the actor {0} stays active, because its state cannot be stored: {1}")]
struct NotPassivated(Label, String);

/// Creates the mailbox and the body of an instance.
pub(super) fn start<A: ClusterActor>(
    shared: &Arc<Shared<A>>,
    context: Context,
    args: StartArgs,
) -> (Address<Envelope<A>>, Body) {
    let limit = A::mailbox();
    let (address, mut mailbox) = context.mailbox(limit.messages, FullPolicy::Wait);
    limit.limit_bytes(&address);
    // If the start fails, the senders still have their messages for the next instance.
    mailbox.hold(true);
    args.activity.is_starting.store(true, Ordering::Relaxed);
    args.activity.is_saved.store(true, Ordering::Relaxed);
    let own = address.clone();
    let shared = shared.clone();
    let body = async move {
        match Box::pin(Instance::load(shared, context, args, own, mailbox)).await? {
            Ok(mut instance) => instance
                .run()
                .await
                .map(|()| Ending::Returned(Ok(Value::from(Vec::new())))),
            Err(problem) => Ok(Ending::Undecodable(problem)),
        }
    };
    (address, Box::pin(body))
}

struct Instance<A: ClusterActor> {
    shared: Arc<Shared<A>>,
    actor: A,
    runner: Runner<A>,
    own: Address<Envelope<A>>,
    stored: StoredState,
    /// See [`StartArgs::progress`].
    progress: Arc<AtomicU64>,
    activity: Arc<Activity>,
}

impl<A: ClusterActor> Instance<A> {
    /// Returns the instance, or the reason why this node cannot decode its state.
    async fn load(
        shared: Arc<Shared<A>>,
        context: Context,
        args: StartArgs,
        own: Address<Envelope<A>>,
        mailbox: Mailbox<Envelope<A>>,
    ) -> Result<Result<Box<Self>, Label>, ExitReason> {
        let mut stored = StoredState::load(&shared.saver, context.runtime(), &args).await?;
        let (actor, resumed) = match stored.state().map(|state| state.and_then(decode)) {
            None => (A::default(), Resumed::New),
            Some(Ok(actor)) if args.was_interrupted => (actor, Resumed::Checkpoint),
            Some(Ok(actor)) => (actor, Resumed::Handover),
            Some(Err(problem)) => {
                return Ok(Err(
                    format!("it is not a {}: {problem}", type_name::<A>()).into()
                ));
            }
        };
        let actor = shared.prepared(actor);
        if resumed == Resumed::New {
            stored.assume(&encode(&actor)?);
        }
        let address = ActorRef::in_cluster(&args.cluster, args.name.clone());
        let identity = Identity {
            key: args.name,
            token: args.token,
            resumed,
        };
        let context = ActorContext::new(Some((context, address)), Some(identity));
        Ok(Ok(Box::new(Self {
            shared,
            actor,
            runner: Runner::new(context, mailbox, Some(args.activity.clone())),
            own,
            stored,
            progress: args.progress,
            activity: args.activity,
        })))
    }

    async fn start(&mut self) -> ActorResult {
        let runtime = self.runner.context.runtime().clone();
        {
            let mut hook = pin!(self.actor.start(&mut self.runner.context));
            if let Ok(result) = timeout(&runtime, HOLD_MAX, &mut hook).await {
                result?;
            } else {
                self.runner.mailbox.hold(false);
                hook.await?;
            }
        }
        self.activity.is_starting.store(false, Ordering::Relaxed);
        let is_saved = encode(&self.actor).is_ok_and(|state| self.stored.matches(&state));
        self.activity.is_saved.store(is_saved, Ordering::Relaxed);
        self.save_as_requested().await?;
        self.runner.mailbox.hold(false);
        Ok(())
    }

    async fn run(&mut self) -> Result<(), ExitReason> {
        Box::pin(self.start()).await?;
        self.runner.context.require_finish();
        // Such an instance may outlive the processes that its handler depends on.
        let is_late = self.runner.context.node().stopping().limit().is_some();
        let runtime = self.runner.context.runtime().clone();
        let interval = (self.shared.idle_limit / 2).max(CHECK_INTERVAL_MIN);
        let mut timer = Timer::default();
        let mut check_at = runtime.now() + interval;
        // The number of checks since the last message, which spares each message a timer.
        let mut idle_checks = 0;
        let mut awaited_until = runtime.now() + FIRST_WAIT_MIN;
        loop {
            let next = poll_fn(|task| {
                self.decline_lossy_move();
                match self.runner.poll_next(task) {
                    Poll::Pending => timer.poll(&runtime, check_at, task).map(|()| None),
                    Poll::Ready(next) => Poll::Ready(Some(next)),
                }
            });
            let Some(next) = next.await else {
                idle_checks = 3.min(idle_checks + 1);
                let is_awaited = runtime.now() < awaited_until || self.runner.context.has_timers();
                if idle_checks == 3 && !is_awaited {
                    idle_checks = 0;
                    Box::pin(self.passivate()).await;
                }
                check_at = runtime.now() + interval;
                continue;
            };
            let Some(request) = next? else { break };
            idle_checks = 0;
            awaited_until = Timestamp::ZERO;
            self.activity.is_saved.store(false, Ordering::Relaxed);
            self.activity.steps.fetch_add(1, Ordering::Relaxed);
            let mut result = self
                .actor
                .handle(request.message, &mut self.runner.context)
                .await;
            if result.is_ok()
                && let Err(error) = self.save_as_requested().await
            {
                result = Err(error);
            }
            request.reply.respond(result)?;
            if is_late {
                // The final save reports an error that lasts.
                drop(Box::pin(self.save_if_changed(Urgency::Optional)).await);
            }
        }
        Box::pin(self.finish()).await
    }

    /// Cancels an optional handover if the state cannot be stored.
    fn decline_lossy_move(&self) {
        if self.activity.may_decline.load(Ordering::Relaxed)
            && self.runner.mailbox.is_empty()
            && encode(&self.actor).is_err()
        {
            self.own.hand_over_when_idle(false);
        }
    }

    /// Stores or deletes the state. Meanwhile, the host does not mistake the actor for a hung one.
    async fn save(&mut self, state: Option<Value>, urgency: Urgency) -> ActorResult {
        let runtime = self.runner.context.runtime();
        self.activity.is_saving.store(true, Ordering::Relaxed);
        let saved = self
            .stored
            .save(&self.shared.saver, runtime, state, urgency)
            .await;
        self.activity.is_saving.store(false, Ordering::Relaxed);
        saved
    }

    async fn save_as_requested(&mut self) -> ActorResult {
        let state = match std::mem::replace(&mut self.runner.context.save, Save::Nothing) {
            Save::Nothing => return Ok(()),
            Save::Checkpoint => Some(encode(&self.actor)?),
            Save::Delete => None,
        };
        let is_deleted = state.is_none();
        Box::pin(self.save(state, Urgency::Checkpoint)).await?;
        self.activity.is_saved.store(true, Ordering::Relaxed);
        if is_deleted {
            self.actor = self.shared.prepared(A::default());
            self.stored.assume(&encode(&self.actor)?);
        }
        Ok(())
    }

    async fn save_if_changed(&mut self, urgency: Urgency) -> ActorResult {
        let state = encode(&self.actor)?;
        if !self.stored.matches(&state) {
            self.save(Some(state), urgency).await?;
        }
        self.activity.is_saved.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Stores the state while the mailbox is still open, so that an actor whose state cannot be
    /// stored stays available.
    async fn passivate(&mut self) {
        let saved = self.save_if_changed(Urgency::Optional).await;
        let context = &self.runner.context;
        context
            .runtime()
            .sometimes("steadfast.actor.is_passivated", saved.is_ok());
        match saved {
            // A message that has arrived meanwhile may set a timer.
            Ok(()) => self.own.close_if_empty(),
            Err(error) => {
                let error =
                    NotPassivated(context.path().clone(), ExitReason::from(error).to_string());
                context.node().failure(error).report(Severity::Warning);
            }
        }
    }

    async fn finish(&mut self) -> Result<(), ExitReason> {
        // The hook may fail or hang. It may also shrink a state that is too large to store.
        if encode(&self.actor).is_ok() {
            self.save_for_handover().await?;
        }
        self.activity.steps.fetch_add(1, Ordering::Relaxed);
        self.actor.stop(&mut self.runner.context).await?;
        self.activity.is_saved.store(false, Ordering::Relaxed);
        if self.runner.context.save == Save::Delete {
            self.save_as_requested().await?;
        }
        Ok(self.save_for_handover().await?)
    }

    async fn save_for_handover(&mut self) -> ActorResult {
        self.save_if_changed(Urgency::Final).await?;
        if self.own.status().is_handed_over {
            // Other actors may be waiting for their saves behind this one.
            self.progress.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

fn encode<A: ClusterActor>(actor: &A) -> ActorResult<Value> {
    encode_state(actor).map_err(|problem| problem.to_string().into())
}
