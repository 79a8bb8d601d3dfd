//! Renders registry events.

use steadfast_base::event::RegistryEvent;
use steadfast_base::types::{Cause, Key as RegistryKey, Metadata, ProcessId};

use super::core::{CoreRenderer, health};
use super::template::{optional, templates};
use super::text::OneLine;

/// Renders an event as `registry R ...`, or as `registry R s:name ...` if it concerns a
/// name.
pub(super) fn event(renderer: &CoreRenderer<'_>, event: &RegistryEvent) -> String {
    use RegistryEvent as E;
    let style = renderer.style;
    let entry = |registry: &str, key: &RegistryKey| {
        let key = style.name(&key.to_string());
        format!("registry {} {key}", style.name(registry))
    };
    let holder = |process: &ProcessId| holder(renderer, *process);
    templates! { event;
        E::RegistryStarted { registry, backend } =>
            "registry {} started: {}", style.name(registry), OneLine(backend);
        E::ScopeOpened { registry, scope, keys } =>
            "registry {} scope {} opened: {keys} keys", style.name(registry), style.name(scope);
        E::ScopeClosed { registry, scope } =>
            "registry {} scope {} closed", style.name(registry), style.name(scope);
        E::NameRegistered { registry, key, process, metadata, revision } =>
            "{} held by {}, revision {revision}{}", entry(registry, key), holder(process),
            optional(": ", (!metadata.is_empty()).then(|| one_line(metadata)));
        E::NameUpdated { registry, key, process, metadata, revision } =>
            "{} updated by {}, revision {revision}: {}",
            entry(registry, key), holder(process), one_line(metadata);
        E::NameUnregistered { registry, key, process, revision, cause } =>
            "{} left by {}, revision {revision}: {}",
            entry(registry, key), holder(process), describe_cause(renderer, cause);
        E::NameRefused { registry, key, process, holder: other } =>
            "{} refused to {}: held by {}", entry(registry, key), holder(process), holder(other);
        E::ConflictLost { registry, key, winner, loser, rule } =>
            "{} lost by {} to {} by {rule}", entry(registry, key), holder(loser), holder(winner);
        E::ResolverFailed { registry, key, what } =>
            "{} resolver failed: {}", entry(registry, key), OneLine(what);
        E::PeerSynced { registry, peer, peer_incarnation, entries } =>
            "registry {} synced with {peer}.{peer_incarnation}: {entries} entries",
            style.name(registry);
        E::PeerDropped { registry, peer, peer_incarnation, entries } =>
            "registry {} dropped {peer}.{peer_incarnation}: {entries} entries",
            style.name(registry);
        E::WatcherResynced { registry, missed } =>
            "registry {} watcher resynced: {missed} batches missed", style.name(registry);
        E::BackendSwitched { registry, from, to, entries } =>
            "registry {} switched from {} to {}: {entries} entries",
            style.name(registry), OneLine(from), OneLine(to);
        E::SwitchRefused { registry, from, to, why } =>
            "registry {} stays {}, not {}: {}",
            style.name(registry), OneLine(from), OneLine(to), OneLine(why);
        E::BackendHealthChanged { registry, backend, from, to, detail } =>
            "registry {} backend {} {} to {}: {}",
            style.name(registry), OneLine(backend), health(*from), health(*to), OneLine(detail);
    }
}

/// Renders a holder. Without its ID it is prefixed with its node, because the same path may
/// exist on every node.
fn holder(renderer: &CoreRenderer<'_>, process: ProcessId) -> String {
    let name = renderer.process(process);
    if renderer.ids {
        name
    } else {
        format!("{}.{} {name}", process.node, process.incarnation)
    }
}

fn describe_cause(renderer: &CoreRenderer<'_>, cause: &Cause) -> String {
    match cause {
        Cause::Conflict { winner, rule } => {
            format!("lost to {} by {rule}", holder(renderer, *winner))
        }
        Cause::Unregistered | Cause::Exited | Cause::NodeGone | Cause::ScopeClosed => {
            cause.to_string()
        }
    }
}

fn one_line(metadata: &Metadata) -> String {
    OneLine(&metadata.to_string()).to_string()
}
