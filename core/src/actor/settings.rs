//! The settings of a type of cluster actors.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::checkpoint::{CheckpointStore, Database};
use super::definition::ClusterActor;
use super::inheritance::packer;
use super::instance::{self, Prepare, Shared};
use super::local::BACKOFF;
use super::reminding::Successors;
use super::saver::Saver;
use super::survey;
use crate::cluster::{ChildType, ClusterSpec, Survey};

/// Adds a type of actors to the spec of one node.
pub(crate) type AddActorType = Arc<dyn Fn(&mut ClusterSpec) + Send + Sync>;

/// The settings of the cluster actors of type `A`, for
/// [`SystemBuilder::actors_with`](crate::SystemBuilder::actors_with).
///
/// An active actor is a [cluster child](ChildType) of the type [`A::NAME`](ClusterActor::NAME), so
/// the methods of [`Cluster`](crate::cluster::Cluster) list, move and restart it.
#[must_use = "the settings do nothing until they are added to a builder"]
pub struct ActorType<A> {
    children: ChildType,
    idle_limit: Duration,
    prepare: Option<Prepare<A>>,
    database: Option<Arc<dyn Database>>,
}

impl<A: ClusterActor> ActorType<A> {
    /// Returns the default settings.
    pub fn new() -> Self {
        let children = ChildType::on_demand(A::NAME.into());
        let children = children.intensity(10, BACKOFF.reset_after);
        Self {
            children: children.backoff(BACKOFF.base, BACKOFF.cap),
            idle_limit: Duration::from_secs(120),
            prepare: None,
            database: None,
        }
    }

    /// Sets the time without a message after which an actor is passivated, or up to half as much
    /// later. Defaults to 2 minutes.
    pub const fn passivate_after(mut self, idle: Duration) -> Self {
        self.idle_limit = idle;
        self
    }

    /// Sets a function that completes each new or loaded state, for example by putting a connection
    /// pool into a field with `#[serde(skip)]`.
    pub fn prepare(mut self, prepare: impl Fn(&mut A) + Send + Sync + 'static) -> Self {
        self.prepare = Some(Arc::new(prepare));
        self
    }

    /// Keeps the states in a database of your own, instead of the system's store. All nodes must use
    /// the same one. Once they do, each existing state moves to it when its actor next starts.
    ///
    /// The system's store issues the fencing tokens, so a node with a memory store fails to start,
    /// unless it sets [`allow_fencing_token_reset`](crate::SystemConfig::allow_fencing_token_reset).
    pub fn checkpoints(mut self, database: impl CheckpointStore) -> Self {
        self.database = Some(Arc::new(database));
        self
    }

    /// See [`ChildType::intensity`]. Defaults to 10 restarts and 5 seconds.
    pub fn intensity(mut self, restarts: u32, period: Duration) -> Self {
        self.children = self.children.intensity(restarts, period);
        self
    }

    /// See [`ChildType::backoff`]. Defaults to 50 milliseconds and 5 seconds.
    ///
    /// A local actor from [`System::spawn`](crate::System::spawn) uses the same defaults.
    pub fn backoff(mut self, first: Duration, longest: Duration) -> Self {
        self.children = self.children.backoff(first, longest);
        self
    }

    /// See [`ChildType::rebalance`].
    pub fn rebalance(mut self, actors_per_second: u32) -> Self {
        self.children = self.children.rebalance(actors_per_second);
        self
    }

    pub(crate) fn into_adder(self) -> AddActorType {
        Arc::new(move |spec| {
            let (saver, service) = Saver::new(A::NAME, self.database.clone());
            let mut children = self.children.clone();
            children.survey = Some(Survey {
                #[cfg(all(unix, feature = "control"))]
                codec: Arc::new(super::repair::Codec::new::<A>(saver.clone())),
                visit: survey::visitor::<A>(saver.clone()),
            });
            children.packer = Some(packer::<A>());
            children.has_database = self.database.is_some();
            let shared = Arc::new(Shared {
                saver,
                idle_limit: self.idle_limit,
                prepare: self.prepare.clone(),
                first_default: OnceLock::new(),
                failed: Successors::default(),
                places: Successors::default(),
                has_reported_legacy: false.into(),
                has_reported_unstored: false.into(),
            });
            let start = move |context, args| instance::start(&shared, context, args);
            spec.child_types.push(children.with_start(start));
            spec.services.push(service);
        })
    }
}

impl<A: ClusterActor> Default for ActorType<A> {
    fn default() -> Self {
        Self::new()
    }
}

impl<A> fmt::Debug for ActorType<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ActorType")
            .field("children", &self.children)
            .field("idle_limit", &self.idle_limit)
            .finish_non_exhaustive()
    }
}
