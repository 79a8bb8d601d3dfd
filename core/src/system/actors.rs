//! The methods through which actors use the registry and monitors.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::SystemError;
use super::handle::System;
use crate::actor::{Actor, ActorContext, ActorRef, ActorResult};
use crate::cluster::{Down, Message};
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::{Metadata, Registration, RegistryEntry, Removal};
use crate::runtime::{BoxFuture, Clock as _};
use crate::types::Key;

/// The least duration of a watch of a process that is already gone. A registry lists the holder on a lost
/// node for seconds, so an actor that watches the holder again after each exit would otherwise spin.
const WATCH_MIN: Duration = Duration::from_millis(100);

impl System {
    /// Returns the address of whichever actor has [published](ActorContext::publish) a name, on any
    /// node. `A` must be its type.
    ///
    /// The name is resolved on each use, and an operation waits within its timeout while the name has
    /// no holder. A message that arrives just after its holder has exited fails with `NotDelivered`.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if this node has no registry or no messaging.
    pub fn actor_named<A>(
        &self,
        scope: impl Into<Label>,
        name: impl Into<Label>,
    ) -> Result<ActorRef<A>, SystemError>
    where
        A: Actor<Message: Message, Reply: Serialize + DeserializeOwned>,
    {
        self.registry()?;
        Ok(ActorRef::published(
            self.cluster()?,
            Key::new(scope, name),
            None,
        ))
    }

    /// Returns the address of the instance that has [published](ActorContext::publish) an entry, such
    /// as a result of a query or a member of a group.
    ///
    /// Once that instance has exited, messages fail with `NotDelivered`, even if the actor restarts.
    /// Its next instance still handles those that the mailbox had accepted.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if this node has no messaging.
    pub fn actor_at<A>(&self, entry: &RegistryEntry) -> Result<ActorRef<A>, SystemError>
    where
        A: Actor<Message: Message, Reply: Serialize + DeserializeOwned>,
    {
        Ok(ActorRef::published(
            self.cluster()?,
            entry.key.clone(),
            Some(entry.process),
        ))
    }
}

impl<A: Actor> ActorContext<A> {
    /// Registers this instance under a name or in a group, so that any node can reach it through
    /// [`System::actor_named`] or [`System::actor_at`]. Calling it again replaces the metadata. In
    /// a group, the instance then briefly has both memberships.
    ///
    /// The registration ends with the instance, so call this in [`Actor::start`]. An actor that loses
    /// its name fails, and restarts. A name does not keep a cluster actor active.
    ///
    /// # Errors
    ///
    /// Fails if this node has no registry or no messaging, or if the registry refuses the name.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the name may or may not be registered.
    pub async fn publish(
        &mut self,
        scope: impl Into<Label>,
        name: impl Into<Label>,
        metadata: Metadata,
    ) -> Result<(), SystemError>
    where
        A: Actor<Message: Message, Reply: Serialize + DeserializeOwned>,
    {
        let system = self.system()?;
        let registration = Registration::new(scope, name, self.id()).metadata(metadata);
        self.accept_as(system.cluster()?, registration.key.clone());
        let (registry, process) = (system.registry()?, self.id());
        let Key { scope, name } = registration.key.clone();
        registry.register(registration).await?;
        // Each registration in a group adds a membership, and each removal takes the oldest.
        let members = registry.members(&scope, &name)?;
        let own = members.iter().filter(|member| member.process == process);
        for _ in 1..own.count() {
            registry
                .unregister(Removal::new(&scope, &name).of(process))
                .await?;
        }
        Ok(())
    }

    /// Monitors a process on any node. When it exits or its node becomes unreachable, this instance
    /// handles the message that `message` returns, once, after those that its mailbox has accepted
    /// by then. For a process that is already gone, that takes at least 100 ms. This replaces an
    /// earlier watch of the same process.
    ///
    /// Like a timer, a watch keeps a cluster actor from being passivated, and is cancelled when the
    /// instance stops, moves or fails. Keep the process in the state, and watch it again in
    /// [`Actor::start`].
    ///
    /// Use this instead of [`Context::monitor`](crate::Context::monitor), whose signals an actor
    /// discards between its messages.
    ///
    /// # Errors
    ///
    /// Fails if the process is on another node and this one has no messaging, or if 65,536 timers,
    /// watches and messages to itself are pending. Also fails at this node's limits of
    /// [monitors](crate::cluster::Cluster::monitor).
    pub fn watch(
        &mut self,
        process: ProcessId,
        message: impl FnOnce(Down) -> A::Message + Send + 'static,
    ) -> ActorResult {
        let down: BoxFuture<'static, Down> = if process.node == self.id().node {
            let exit = self.node().monitor_exit(process);
            Box::pin(async { Down::Exited(exit.await) })
        } else {
            // An earlier watch must not count against the limit of its replacement.
            self.unwatch(process);
            Box::pin(self.system()?.cluster()?.try_monitor(process)?)
        };
        let runtime = self.runtime().clone();
        let earliest = runtime.now() + WATCH_MIN;
        let exit = async move {
            let down = down.await;
            if let Down::Unreachable | Down::Exited(ExitReason::NoProcess) = down {
                runtime.sleep_until(earliest).await;
            }
            message(down)
        };
        Ok(self.add_watch(process, Box::pin(exit))?)
    }
}
