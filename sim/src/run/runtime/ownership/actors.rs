//! The evidence about the user's actors and workers.

use steadfast_base::__private::audit::ActorEvidence;
use steadfast_base::event::{Event, ProcessEvent, RegistryEvent, SupervisionEvent};
use steadfast_base::runtime::NodeId;

use super::{Problem, annotate_counts, report, source};
use crate::check::ownership::{Excuse, actor_site};
use crate::run::runtime::{Service, Shared, State};

pub(crate) fn on_evidence(state: &mut State, now: u64, node: NodeId, evidence: &ActorEvidence) {
    if let ActorEvidence::ErrorDropped { actor, error } = evidence {
        report(
            state,
            Problem::DroppedReply,
            &actor_site(actor),
            node,
            error,
        );
    } else if let ActorEvidence::Unsendable { actor, error } = evidence {
        report(
            state,
            Problem::FailedOperation,
            &actor_site(actor),
            node,
            error,
        );
    }
    state.journal.ownership.on_actor(now, node, evidence);
    annotate_counts(state, now);
}

/// Follows the processes of a test.
pub(crate) fn on_event(state: &mut State, now: u64, event: &Event) {
    let ownership = &mut state.journal.ownership;
    if let Event::Process(ProcessEvent::Spawned {
        process,
        parent,
        path,
    }) = event
    {
        ownership.on_spawn(*process, *parent, path);
    } else if let Event::Supervision(SupervisionEvent::SupervisorStarted {
        supervisor,
        dynamic: false,
        ..
    }) = event
    {
        ownership.actors.on_static_supervisor(*supervisor);
    } else if let Event::Registry(RegistryEvent::NameRegistered { process, .. }) = event {
        ownership.actors.on_register(*process);
    } else if let Event::Process(ProcessEvent::Exited { process, reason }) = event {
        let excuse = excuse_of_failure(state, now, process.node);
        let source = source(state, process.node, None);
        let ownership = &mut state.journal.ownership;
        ownership.on_exit(*process, source, reason, excuse);
    }
}

fn excuse_of_failure(state: &State, now: u64, node: NodeId) -> Excuse {
    let program = &state.node(node).program;
    let service = program.service.as_ref();
    let is_expected = service.is_some_and(Service::expects_failures);
    let is_snapshot = service.is_some_and(Service::is_of_snapshot);
    if program.system.is_none()
        || is_expected
        || state.progress.is_stopping
        || state.injector.explains_error(now)
    {
        Excuse::Full
    } else if is_snapshot || state.injector.faults_since(0).next().is_some() {
        Excuse::Partial
    } else {
        Excuse::None
    }
}

/// Reports the messages and replies that another node could not have received.
pub(crate) fn check_encodings(shared: &Shared) {
    let encoded = std::mem::take(&mut shared.lock().journal.ownership.actors.encoded);
    for (node, actor, value) in encoded {
        if let Some(error) = value.into_error() {
            let detail = format!(
                "{error}; `#[serde(tag)]`, `untagged`, `flatten`, `skip_serializing_if`, \
                 `skip_deserializing` and `serde_json::Value` need \
                 `const ENCODING: Encoding = Encoding::Named` in the `ClusterActor`"
            );
            let (state, site) = (&mut shared.lock(), actor_site(actor));
            report(state, Problem::Undecodable, &site, node, &detail);
        }
    }
}
