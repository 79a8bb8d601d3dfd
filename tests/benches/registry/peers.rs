//! The registries of ractor and kameo.

use std::convert::Infallible;

use kameo::actor::{ActorRef, Spawn as _};
use kameo::registry::ACTOR_REGISTRY;
use ractor::{ActorCell, ActorProcessingErr};

use crate::names::Name;

/// An actor of either library that does nothing.
pub(crate) struct Idle;

impl ractor::Actor for Idle {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ractor::ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }
}

impl kameo::Actor for Idle {
    type Args = Self;
    type Error = Infallible;

    async fn on_start(idle: Self, _: ActorRef<Self>) -> Result<Self, Infallible> {
        Ok(idle)
    }
}

/// Starts named actors. ractor names an actor only at spawn.
pub(crate) async fn ractor_named(count: u32) -> Vec<ActorCell> {
    ractor_started(count, |number| {
        Some(Name::numbered(number).as_str().to_owned())
    })
    .await
}

/// Starts unnamed actors.
pub(crate) async fn ractor_unnamed(count: u32) -> Vec<ActorCell> {
    ractor_started(count, |_| None).await
}

async fn ractor_started(count: u32, name: impl Fn(u32) -> Option<String>) -> Vec<ActorCell> {
    let mut actors = Vec::new();
    for number in 0..count {
        let started = ractor::Actor::spawn(name(number), Idle, ()).await;
        let (actor, _) = started.expect("the name is free");
        actors.push(actor.get_cell());
    }
    actors
}

/// Kills ractor actors and waits for them to exit.
pub(crate) async fn ractor_kill(actors: Vec<ActorCell>) {
    for actor in &actors {
        actor.kill();
    }
    for actor in actors {
        let ended = actor.wait(None).await;
        ended.expect("it was killed");
    }
}

/// Looks up a name in ractor.
pub(crate) fn ractor_find(name: &str) -> Option<ActorCell> {
    ractor::registry::where_is(name)
}

/// Registers one kameo actor under `count` names.
pub(crate) fn kameo_named(count: u32) -> ActorRef<Idle> {
    let actor = Idle::spawn(Idle);
    let mut registry = ACTOR_REGISTRY.lock().expect("the lock is not poisoned");
    for number in 0..count {
        let name = Name::numbered(number).as_str().to_owned();
        assert!(registry.insert(name, actor.clone()), "the name is free");
    }
    actor
}

/// Looks up a name in kameo.
pub(crate) fn kameo_find(name: &str) -> Option<ActorRef<Idle>> {
    let mut registry = ACTOR_REGISTRY.lock().expect("the lock is not poisoned");
    let found = registry.get::<Idle, str>(name);
    found.expect("all actors are of one type")
}

/// Clears kameo's registry.
pub(crate) fn kameo_clear() {
    let mut registry = ACTOR_REGISTRY.lock().expect("the lock is not poisoned");
    registry.clear();
}
