//! The actors from `System::spawn`, and the order in which they stop.
//!
//! An actor usually receives the addresses of the actors that it uses, so these exist before it.
//! Types therefore stop in the reverse order of their first actors. The actors of one type stop
//! together, because there may be very many.

use std::any::{TypeId, type_name};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::address::{ActorRef, short_name};
use super::definition::Actor;
use super::local::Shared;
use super::tether::{Stoppable, Tethers};
use crate::cluster::STOP_GRACE;
use crate::process::{Node, ProcessId};
use crate::runtime::audit::{ActorEvidence, Evidence, Owner};
use crate::runtime::{Observer as _, timeout};
use crate::supervision::ChildSpec;
use crate::sync::{Mutex, Notify};

/// The position of an actor's type, and the actor's number.
type Position = (usize, u64);

#[derive(Default)]
struct State {
    types: Vec<TypeId>,
    actors: BTreeMap<Position, Weak<dyn Stoppable>>,
    last_number: u64,
}

/// The spawned actors of a node.
pub(crate) struct Spawned {
    state: Mutex<State>,
    tethers: Arc<Tethers>,
    removed: Notify,
}

/// A guard that removes an actor when its supervisor drops its spec.
pub(super) struct Registration {
    spawned: Arc<Spawned>,
    position: Position,
    spawner: Option<ProcessId>,
    /// Emits [`ActorEvidence::Stopped`] when dropped, in an audited run.
    _stopped: Owner,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.spawned.state.lock().actors.remove(&self.position);
        if let Some(spawner) = self.spawner {
            let (_, number) = self.position;
            self.spawned.tethers.remove(spawner, number);
        }
        self.spawned.removed.notify_all();
    }
}

impl Spawned {
    pub(crate) fn new(node: &Node) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            tethers: Tethers::new(node),
            removed: Notify::default(),
        })
    }

    pub(crate) fn child_spec<A: Actor>(
        self: &Arc<Self>,
        node: &Node,
        new: impl Fn() -> A + Send + Sync + 'static,
    ) -> (ChildSpec, ActorRef<A>) {
        let shared = Shared::new(new);
        // A call may precede the first poll of its process, and needs a deadline.
        shared.set_node(node);
        let actor = Arc::downgrade(&shared);
        let position = self.register(TypeId::of::<A>(), actor.clone());
        let (_, number) = position;
        let spawner = node.current_process();
        let tether = spawner.map(|spawner| self.tethers.add(spawner, number, actor));
        let runtime = node.runtime();
        // Creates a guard that emits the evidence when it is dropped.
        let audit_guard = |evidence| Owner::attesting(runtime, Evidence::Actor(evidence));
        let registration = Registration {
            spawned: self.clone(),
            position,
            spawner,
            _stopped: audit_guard(ActorEvidence::Stopped(number)),
        };
        let name = short_name::<A>();
        let (spec, mut address) = shared.into_spec(name.into(), Some(registration));
        if let Some(tether) = tether {
            address.set_tether(tether);
        }
        if runtime.is_audited()
            && let Some(by) = spawner
        {
            let actor = type_name::<A>();
            runtime.audit(&Evidence::Actor(ActorEvidence::Spawned {
                actor,
                number,
                by,
            }));
            address.owner = Some(Arc::new(audit_guard(ActorEvidence::Unreferenced(number))));
        }
        (spec, address)
    }

    fn register(&self, actor_type: TypeId, actor: Weak<dyn Stoppable>) -> Position {
        let mut state = self.state.lock();
        let known = state.types.iter().position(|known| *known == actor_type);
        state.last_number += 1;
        let position = (known.unwrap_or(state.types.len()), state.last_number);
        if known.is_none() {
            state.types.push(actor_type);
        }
        state.actors.insert(position, actor);
        position
    }

    /// Stops the actors, and kills those that take longer than `limit`. Any that are spawned
    /// meanwhile may be left to their supervisor.
    pub(crate) async fn stop(&self, node: &Node, limit: Duration) {
        let types = self.state.lock().types.len();
        for index in (0..types).rev() {
            let range = (index, 0)..=(index, self.state.lock().last_number);
            let actors = || {
                let state = self.state.lock();
                let actors = state.actors.range(range.clone());
                Vec::from_iter(actors.filter_map(|(_, actor)| actor.upgrade()))
            };
            let is_empty = || {
                let state = self.state.lock();
                state.actors.range(range.clone()).next().is_none()
            };
            actors().into_iter().for_each(|actor| actor.close());
            let stopped = self.removed.until(is_empty);
            let wait_max = limit.saturating_add(STOP_GRACE);
            if timeout(node.runtime(), wait_max, stopped).await.is_err() {
                for actor in actors() {
                    actor.kill(node, limit);
                }
            }
        }
    }
}
