//! An actor as the child of a supervisor.

use std::any::type_name;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::address::{ActorRef, LocalState};
use super::context::{ActorContext, Process};
use super::definition::Actor;
use super::envelope::{Envelope, reject};
use super::evidence::Step;
use super::request::dispatch;
use super::runner::{Keeper, Runner};
use super::tether::Stoppable;
use crate::cluster::Origin;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, DurableMailbox, ExitReason, FullPolicy, Loss, Node, ProcessId};
use crate::runtime::audit::{Concern, StepPart};
use crate::supervision::{
    Backoff, ChildSpec, DynamicSupervisorSpec, Restart, RestartHints, RestartLimit,
};
use crate::sync::Mutex;

/// The delays before the restarts of an actor that keeps failing.
pub(super) const BACKOFF: Backoff = Backoff {
    base: Duration::from_millis(50),
    factor: 3.0,
    cap: Duration::from_secs(5),
    jitter: 0.25,
    reset_after: Duration::from_secs(5),
};

/// The number of consecutive failed starts after which an actor that must stop drops its messages.
const FAILED_STARTS_MAX: u32 = 5;

#[derive(Debug, thiserror::Error)]
#[error("the actor {0} is killed, because it has not stopped within `stop_limit` ({1:?})")]
struct StopTimedOut(Label, Duration);

#[derive(Default)]
struct Instances {
    latest: Option<ProcessId>,
    /// The number of instances since the last `start` hook that succeeded.
    unstarted: u32,
    is_killed: bool,
}

/// The parts of an actor that outlive its instances.
pub(super) struct Shared<A: Actor, F> {
    new: F,
    mailbox: DurableMailbox<Envelope<A>>,
    local: Arc<LocalState>,
    instances: Mutex<Instances>,
}

impl<A: Actor, F: Fn() -> A + Send + Sync + 'static> Shared<A, F> {
    pub(super) fn new(new: F) -> Arc<Self> {
        let local = Arc::new(LocalState::of::<A>());
        let limit = A::mailbox();
        let reporter = local.clone();
        let mailbox =
            DurableMailbox::new(limit.messages, FullPolicy::Wait).on_undelivered(move |left| {
                reject(
                    reporter.node.peek(),
                    || type_name::<A>().into(),
                    reporter.first_instance.get().copied(),
                    left.into_iter(),
                    0,
                );
            });
        limit.limit_bytes(&mailbox.address());
        Arc::new(Self {
            new,
            mailbox,
            local,
            instances: Mutex::default(),
        })
    }

    /// Sets the node whose clock the address uses. Timeouts do not run before that.
    pub(super) fn set_node(&self, node: &Node) {
        self.local.node.set(node.clone());
    }

    fn address(&self) -> ActorRef<A> {
        ActorRef::local(self.mailbox.address(), self.local.clone())
    }

    pub(super) fn into_spec(
        self: Arc<Self>,
        id: Label,
        registration: Option<impl Send + Sync + 'static>,
    ) -> (ChildSpec, ActorRef<A>) {
        let address = self.address();
        // A spawned actor's backoff is reset once it has handled a message. Otherwise, one client's
        // bad messages would cause growing delays for all the others.
        let is_spawned = registration.is_some();
        let hints = is_spawned.then(RestartHints::default);
        let own_hints = hints.clone();
        let spec = ChildSpec::worker(id, move |context| {
            // The closure owns the guard, so the actor is registered until its spec is dropped.
            let _registration = &registration;
            run(self.clone(), context, own_hints.clone())
        });
        let spec = spec.restart_hints(hints);
        (spec.restart(Restart::Transient).trap_exit(true), address)
    }

    /// Records a new instance, and returns `false` if the actor must stop instead of restarting.
    fn admit(&self, process: ProcessId, queued: usize) -> bool {
        let mut instances = self.instances.lock();
        let is_first = instances.latest.replace(process).is_none();
        let failed_starts = instances.unstarted;
        instances.unstarted = failed_starts.saturating_add(1);
        let is_closed = self.mailbox.address().is_closed();
        let stops = self.local.stop_requests.load(Ordering::Relaxed);
        if instances.is_killed {
            return false;
        }
        // An actor restarts indefinitely unless it has been requested to stop.
        if !is_closed && stops == 0 {
            return true;
        }
        if failed_starts >= FAILED_STARTS_MAX {
            return false;
        }
        if is_closed {
            // The first instance always runs. Later ones only drain the mailbox.
            return is_first || queued > 0;
        }
        // After a failed start, retry only if the mailbox holds more than the stop requests.
        failed_starts == 0 || queued > stops
    }
}

impl<A: Actor, F: Send + Sync> Stoppable for Shared<A, F> {
    fn close(&self) {
        self.mailbox.address().hand_over();
    }

    fn kill(&self, node: &Node, limit: Duration) {
        let mut instances = self.instances.lock();
        instances.is_killed = true;
        if let Some(process) = instances.latest
            && let Some(path) = node.path(process)
        {
            node.lose(Concern::Process(process), Loss::PROCESS);
            node.failure(StopTimedOut(path, limit))
                .about([Concern::Process(process)])
                .report(Severity::Error);
            node.kill(process);
        }
    }
}

/// Returns the spec of an actor for a supervisor of your own, and the actor's address. `new` creates
/// the state of each instance.
///
/// The spec is [transient](Restart::Transient), and restarts follow the supervisor's limit and
/// backoff. The address can be used at once, but its timeouts do not run before the first start.
/// Messages survive restarts, and the mailbox closes when the spec and its clones are dropped.
pub fn child_spec<A: Actor>(
    id: impl Into<Label>,
    new: impl Fn() -> A + Send + Sync + 'static,
) -> (ChildSpec, ActorRef<A>) {
    Shared::new(new).into_spec(id.into(), None::<()>)
}

/// Returns the spec of the supervisor of spawned actors, which restarts them indefinitely.
pub(crate) fn supervisor_spec() -> DynamicSupervisorSpec {
    let spec = DynamicSupervisorSpec::new().backoff(BACKOFF);
    spec.intensity(RestartLimit::INTENSITY_MAX, Duration::from_millis(1))
}

async fn run<A: Actor>(
    shared: Arc<Shared<A, impl Fn() -> A + Send + Sync + 'static>>,
    context: Context,
    hints: Option<RestartHints>,
) -> Result<ExitReason, ExitReason> {
    let mut runner = {
        shared.set_node(context.node());
        shared.local.first_instance.get_or_init(|| context.id());
        let mut mailbox = shared.mailbox.lend(&context)?;
        if !shared.admit(context.id(), mailbox.len()) {
            mailbox.close();
            let left = std::iter::from_fn(|| mailbox.try_receive());
            reject(
                Some(context.node()),
                || context.path().clone(),
                Some(context.id()),
                left,
                0,
            );
            return Ok(ExitReason::Normal);
        }
        let process = Process {
            context,
            address: shared.address(),
            mailbox: shared.mailbox.address(),
        };
        let context = ActorContext::new(Some(process), None);
        Runner::new(
            shared.local.actor_type,
            context,
            mailbox,
            Keeper::Mailbox(hints.clone()),
        )
    };
    runner.context.require_finish();
    let path = runner.context.path().clone();
    Box::pin(runner.watch(path)).await;
    let mut actor = (shared.new)();
    actor.start(&mut runner.context).await?;
    shared.instances.lock().unstarted = 0;
    drop(shared);
    let result = serve(&mut actor, &mut runner, hints).await;
    runner.context.end_replies(&result);
    result.map(|()| runner.intake.exit_reason())
}

/// Handles the messages of an instance that has started, and runs its `stop` hook.
async fn serve<A: Actor>(
    actor: &mut A,
    runner: &mut Runner<A>,
    mut hints: Option<RestartHints>,
) -> Result<(), ExitReason> {
    runner.context.send_replies();
    loop {
        let Some(mut request) = poll_fn(|task| runner.poll_next(task)).await? else {
            break;
        };
        let step = if request.reply.has_caller() {
            StepPart::HandlesCall
        } else {
            StepPart::HandlesMessage
        };
        Step::new(&runner.context)
            .part(step)
            .attest(&runner.context);
        let result = {
            let (context, is_read) = (&mut runner.context, &mut false);
            let mut handler = pin!(dispatch(actor, request.message, context, is_read));
            poll_fn(|task| request.reply.poll_handler(handler.as_mut(), task)).await
        };
        request.reply.respond(&mut runner.context, result)?;
        if let Some(hints) = hints.take_if(|_| request.origin != Origin::Own) {
            hints.set_served();
        }
    }
    Ok(actor.stop(&mut runner.context).await?)
}
