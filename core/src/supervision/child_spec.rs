//! Child specifications.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::policy::{
    Acknowledgement, Backoff, ChildKind, ChildPolicy, DynamicSupervisorFlags, RestartLimit,
    SpecError, validation,
};
use super::supervisor;
use super::supervisor_spec::{DynamicSupervisorSpec, SupervisorInit, SupervisorSpec};
use crate::label::Label;
use crate::process::{Context, ExitReason, IntoExit};
use crate::runtime::BoxFuture;
use crate::types::{Restart, ShutdownPolicy};

/// The running body of a child.
type ChildBody = BoxFuture<'static, ExitReason>;

/// Creates the body of a child on each start.
#[derive(Clone)]
pub(super) struct Factory(Arc<dyn Fn(Context) -> ChildBody + Send + Sync>);

impl Factory {
    pub(super) fn make(&self, context: Context) -> ChildBody {
        (self.0)(context)
    }
}

/// A specification of how a supervisor starts, restarts and stops a child.
///
/// The defaults match OTP: the child is permanent, is not significant, and has a shutdown
/// timeout of 5 s (none for a nested supervisor).
///
/// # Examples
///
/// This child is restarted only if it fails:
///
/// ```
/// use steadfast::supervision::{ChildSpec, Restart};
/// use steadfast::{Context, System, SystemError};
///
/// async fn migrate(_context: Context) -> std::io::Result<()> {
///     println!("migrating the schema");
///     Ok(())
/// }
///
/// #[tokio::main]
/// async fn main() -> Result<(), SystemError> {
///     let migration = ChildSpec::worker("migration", migrate).restart(Restart::Transient);
///     let system = System::builder().child(migration).start().await?;
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct ChildSpec {
    pub(super) policy: ChildPolicy,
    pub(super) factory: Factory,
    /// The validation error of a nested supervisor's spec, if any.
    pub(super) nested: Option<SpecError>,
}

impl ChildSpec {
    pub(crate) fn restart_hints(mut self, hints: Option<super::RestartHints>) -> Self {
        self.policy.hints = hints;
        self
    }

    /// Creates the spec of a worker.
    ///
    /// `body` is an async function that takes the [`Context`] of the child's process. It is
    /// called on each start, inside the new process, so a panic in it terminates the child
    /// and not the supervisor.
    pub fn worker<B, F>(id: impl Into<Label>, body: B) -> Self
    where
        B: Fn(Context) -> F + Send + Sync + 'static,
        F: Future + Send + 'static,
        F::Output: IntoExit,
    {
        Self::new(id.into(), ChildKind::Worker, body)
    }

    /// Creates the spec of a nested supervisor, whose start is complete once all its
    /// children have started.
    pub fn supervisor(id: impl Into<Label>, spec: SupervisorSpec) -> Self {
        Self::static_supervisor(id.into(), spec)
    }

    /// Creates the spec of a nested supervisor that calls `init` on each start to build its
    /// own spec, as in OTP. An invalid spec fails the start.
    pub fn supervisor_with<I>(id: impl Into<Label>, init: I) -> Self
    where
        I: Fn() -> SupervisorInit + Send + Sync + 'static,
    {
        let init = Arc::new(init);
        Self::initialized_supervisor(id.into(), init)
    }

    /// Creates the spec of a nested dynamic supervisor.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "specs are passed by value everywhere"
    )]
    pub fn dynamic_supervisor(id: impl Into<Label>, spec: DynamicSupervisorSpec) -> Self {
        Self::dynamic(id.into(), spec.flags())
    }

    /// Sets the restart policy. The default is permanent.
    #[must_use]
    pub fn restart(mut self, restart: Restart) -> Self {
        self.policy.restart = restart;
        self
    }

    /// Sets the shutdown policy.
    #[must_use]
    pub fn shutdown(mut self, shutdown: ShutdownPolicy) -> Self {
        self.policy.shutdown = shutdown;
        self
    }

    /// Sets whether the child's exit can shut down its supervisor. See
    /// [`AutoShutdown`](super::AutoShutdown).
    #[must_use]
    pub fn significant(mut self, significant: bool) -> Self {
        self.policy.significant = significant;
        self
    }

    /// Sets whether a worker receives exit signals as [`Signal`](crate::process::Signal)s,
    /// starting from its first poll. A nested supervisor always traps exits.
    #[must_use]
    pub fn trap_exit(mut self, trap_exit: bool) -> Self {
        self.policy.trap_exit = trap_exit || self.policy.kind == ChildKind::Supervisor;
        self
    }

    /// Sets whether the child is a [system process](crate::process::ProcessSpec::system).
    /// By default this is inherited from the supervisor.
    #[must_use]
    pub const fn system(mut self, system: bool) -> Self {
        self.policy.system = Some(system);
        self
    }

    /// Makes the supervisor wait until the child calls [`ready`](Context::ready),
    /// [`ready_with`](Context::ready_with) or [`ignore`](Context::ignore).
    ///
    /// A child that calls none of them within `limit` is killed, and its start fails. By
    /// default a child counts as started as soon as its process is spawned.
    #[must_use]
    pub fn acknowledged(mut self, limit: Duration) -> Self {
        self.policy.acknowledgement = Acknowledgement::Within(Some(limit));
        self
    }

    /// Like [`acknowledged`](Self::acknowledged), for a child that bounds its own start. A pause of
    /// the node then cannot fail the start.
    pub(crate) const fn acknowledged_without_timeout(mut self) -> Self {
        self.policy.acknowledgement = Acknowledgement::Within(None);
        self
    }

    /// Raises the timeout of an [`acknowledged`](Self::acknowledged) start to `limit`.
    pub(crate) fn acknowledged_at_least(mut self, limit: Duration) -> Self {
        if let Acknowledgement::Within(Some(own)) = &mut self.policy.acknowledgement {
            *own = limit.max(*own);
        }
        self
    }

    /// Sets whether the child counts as a worker or a supervisor, for processes that spawn
    /// children of their own.
    ///
    /// Choosing a supervisor removes the shutdown timeout. To set one, call
    /// [`shutdown`](Self::shutdown) after this method.
    #[must_use]
    pub fn kind(mut self, kind: ChildKind) -> Self {
        self.policy.kind = kind;
        if kind == ChildKind::Supervisor {
            self.policy.shutdown = ShutdownPolicy::Infinite;
            self.policy.trap_exit = true;
        }
        self
    }

    /// Sets a restart limit for this child, in addition to its supervisor's.
    ///
    /// Each restart counts against both limits. A child that exceeds its own limit stays stopped
    /// until a request or a restart of its group starts it, and its siblings keep running. If the
    /// child is significant, this counts as its exit.
    #[must_use]
    pub fn limit(mut self, limit: RestartLimit) -> Self {
        self.policy.limit = Some(limit);
        self
    }

    /// Sets a backoff for this child, overriding its supervisor's.
    #[must_use]
    pub fn backoff(mut self, backoff: Backoff) -> Self {
        self.policy.backoff = Some(backoff);
        self
    }

    /// Links this child to siblings across restarts. When either one exits and is not
    /// restarted, the other receives an exit signal, as if from a linked process.
    ///
    /// In contrast, a plain [`link`](Context::link) connects two processes, and also fires
    /// when one of them is restarted.
    #[must_use]
    pub fn peers<I>(mut self, peers: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<Label>,
    {
        self.policy.peers = peers.into_iter().map(Into::into).collect();
        self
    }

    /// Declares the earlier siblings that this child depends on. Under
    /// [`Strategy::DependentsForOne`](super::Strategy::DependentsForOne) it is restarted
    /// with them. Other strategies ignore dependencies.
    #[must_use]
    pub fn depends_on<I>(mut self, dependencies: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<Label>,
    {
        self.policy.dependencies = dependencies.into_iter().map(Into::into).collect();
        self
    }

    /// Returns the child's id.
    #[must_use]
    pub const fn id(&self) -> &Label {
        &self.policy.id
    }

    /// Returns the restart policy.
    #[must_use]
    pub const fn restart_policy(&self) -> Restart {
        self.policy.restart
    }

    /// Returns the shutdown policy.
    #[must_use]
    pub const fn shutdown_policy(&self) -> ShutdownPolicy {
        self.policy.shutdown
    }

    /// Returns `true` if the child is significant.
    #[must_use]
    pub const fn is_significant(&self) -> bool {
        self.policy.significant
    }

    /// Returns whether the child is a worker or a supervisor.
    #[must_use]
    pub const fn child_kind(&self) -> ChildKind {
        self.policy.kind
    }

    /// Returns the validation error of a nested supervisor's spec, if any.
    pub(super) fn validate_nested(&self) -> Result<(), SpecError> {
        let Some(source) = &self.nested else {
            return Ok(());
        };
        Err(SpecError::Nested {
            child: self.policy.id.clone(),
            source: Box::new(source.clone()),
        })
    }

    /// Creates a spec with the defaults for `kind`.
    pub(super) fn new<B, F>(id: Label, kind: ChildKind, body: B) -> Self
    where
        B: Fn(Context) -> F + Send + Sync + 'static,
        F: Future + Send + 'static,
        F::Output: IntoExit,
    {
        let body = Arc::new(body);
        let factory = Arc::new(move |context: Context| -> ChildBody {
            let body = body.clone();
            // Call `body` inside the child, so that a panic is contained there.
            Box::pin(async move {
                let running = body(context);
                // Release a temporary child's captured arguments before the child runs.
                drop(body);
                running.await.into_exit()
            })
        });
        Self {
            policy: ChildPolicy::new(id, kind),
            factory: Factory(factory),
            nested: None,
        }
    }
}

/// The non-generic constructors of nested supervisors, which are compiled once.
impl ChildSpec {
    fn static_supervisor(id: Label, spec: SupervisorSpec) -> Self {
        let nested = spec.validate().err();
        let child = Self::initialized_supervisor(id, Arc::new(move || spec.clone().into()));
        Self { nested, ..child }
    }

    fn initialized_supervisor(
        id: Label,
        init: Arc<dyn Fn() -> SupervisorInit + Send + Sync>,
    ) -> Self {
        Self::new(id, ChildKind::Supervisor, move |context| {
            let init = init.clone();
            supervisor::run_static(context, Box::new(move || init()), None)
        })
    }

    fn dynamic(id: Label, flags: DynamicSupervisorFlags) -> Self {
        let nested = validation::dynamic_flags(&flags).err();
        let child = Self::new(id, ChildKind::Supervisor, move |context| {
            supervisor::run_dynamic(context, flags, None)
        });
        Self { nested, ..child }
    }
}

impl fmt::Debug for ChildSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildSpec")
            .field("policy", &self.policy)
            .finish_non_exhaustive()
    }
}

/// Splits specs into the parts that a state machine stores.
pub(super) fn child_parts(children: Vec<ChildSpec>) -> Vec<(ChildPolicy, Factory)> {
    let parts = |child: ChildSpec| (child.policy, child.factory);
    children.into_iter().map(parts).collect()
}
