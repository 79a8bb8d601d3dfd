//! The processes of cluster children, on which a host performs the effects of its slots.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use super::activity::{Activity, Messages, OnStart, Remains, Status, Terms};
use super::child::{ChildType, StartArgs};
use super::directory::Directory;
use super::exit::{Ending, Exit};
use super::mail::Mail;
use super::record::StoredRecord;
use super::senders::Senders;
use super::slot::Observation;
use super::states::Fence;
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{Endpoint, Hub, Lane, Policy};
use crate::coordination::Session;
use crate::process::reply::{ReplyReceiver, reply};
use crate::process::{Context, ExitReason, ProcessId, ProcessSpec};
use crate::runtime::Clock as _;
use crate::types::{FencingToken, Key};

pub(crate) struct HostSettings {
    pub(crate) cluster: Cluster,
    pub(crate) directory: Arc<Directory>,
    pub(crate) session_ttl: Duration,
}

impl HostSettings {
    pub(super) fn hub(&self) -> &Arc<Hub> {
        &self.cluster.0.hub
    }
}

/// The parent of a host's instances.
pub(super) struct Parent<'a> {
    pub(super) context: &'a Context,
    pub(super) settings: &'a HostSettings,
    pub(super) session: Session,
    pub(super) final_saves: Arc<AtomicU64>,
}

/// Returns the callback for the end of an instance's start, if it needs one.
fn on_start(directory: &Arc<Directory>, key: &Key, stored: &StoredRecord) -> Option<OnStart> {
    let is_late = directory.view.lock().closing.takes_requests();
    if !is_late && !stored.record.awaits_start() {
        return None;
    }
    let (directory, key) = (directory.clone(), key.clone());
    Some(Box::new(move |hook_began_at| {
        directory.change(|view| {
            view.review(&key);
            if let Some(began_at) = hook_began_at.filter(|_| is_late) {
                view.closing
                    .exclude_hook(began_at, directory.runtime().now());
            }
        });
    }))
}

/// The process of one start of a child.
pub(super) struct Instance {
    endpoint: Arc<Endpoint>,
    returned: ReplyReceiver<Ending>,
    activity: Arc<Activity>,
    senders: Arc<Senders>,
}

impl Instance {
    /// Spawns the process, or returns its exit if it has failed before it had a mailbox.
    pub(super) fn start(
        parent: &Parent<'_>,
        child_type: &ChildType,
        key: &Key,
        stored: &StoredRecord,
        messages: Option<Messages>,
        mail: Option<Box<Mail>>,
    ) -> Result<Self, Box<Exit>> {
        let settings = parent.settings;
        let on_start = on_start(&settings.directory, key, stored);
        let activity = Activity::new(messages, on_start, parent.final_saves.clone());
        let hosts = settings.directory.view.lock().newest_hosts().1.clone();
        let unhandled = mail.as_ref().map_or(0, |mail| mail.count());
        let args = StartArgs {
            activity: activity.clone(),
            cluster: settings.cluster.clone(),
            name: key.name.clone(),
            // Each start follows a write of the record, so this exceeds the token of every earlier
            // one.
            token: FencingToken(stored.modified),
            directory: settings.directory.clone(),
            fence: Fence::of_instance(key, stored),
            was_interrupted: stored.record.extension.was_interrupted
                || child_type.kind().is_on_demand && hosts.may_be_marked(key),
            mail,
            state: stored.record.encoded_state(),
            mailbox: child_type.mailbox,
        };
        let (ending, returned) = reply();
        let mut endpoint = None;
        let spec = ProcessSpec::new(key.path());
        let spawned = parent.context.spawn_child(spec, |context| {
            let process = context.id();
            let (inlet, mut body) = (child_type.start)(context, args);
            endpoint = Some(Arc::new(Endpoint::new(key.clone(), process, inlet)));
            let session = parent.session.clone();
            let guarded = poll_fn(move |task| {
                // After a pause, the body must not run again before the host kills it.
                if !session.is_alive() {
                    return Poll::Pending;
                }
                body.as_mut().poll(task)
            });
            async move {
                // The host may have been killed.
                drop(ending.send(guarded.await?));
                Ok::<_, ExitReason>(())
            }
        });
        let Some(endpoint) = endpoint else {
            let reason = spawned.err().map(|error| ExitReason::error(&error));
            let has_dropped = activity.take_messages().is_some();
            return Err(Box::new(Exit {
                reason: reason.unwrap_or_else(|| "its mailbox could not be created".into()),
                ending: None,
                status: Status::NEW,
                remains: Remains {
                    has_dropped,
                    ..Remains::default()
                },
                packed: None,
                unhandled,
                is_handed_over: false,
            }));
        };
        let endpoints = &settings.hub().endpoints;
        endpoints.insert(Lane::of_child(key), endpoint.clone());
        Ok(Self {
            endpoint,
            returned,
            activity,
            senders: settings.cluster.0.senders.clone(),
        })
    }

    pub(super) fn process(&self) -> ProcessId {
        self.endpoint.process
    }

    pub(super) fn observe(&self) -> Observation {
        let mailbox = self.endpoint.inlet.status();
        Observation {
            status: self.activity.status(),
            terms: self.activity.terms(),
            queued: mailbox.len,
            is_handed_over: mailbox.is_handed_over,
            final_saves: self.activity.final_saves(),
        }
    }

    pub(super) fn request_handover(&self, hub: &Hub, terms: Terms, is_passive: bool) {
        self.activity.request_handover(terms);
        self.endpoint.inlet.hand_over_when_idle(true);
        self.set_policy(Some(Policy::DetachUnlessFull));
        if is_passive {
            self.endpoint.inlet.hand_over();
            hub.node.exit(self.process(), &ExitReason::SHUTDOWN);
        }
    }

    pub(super) fn insist(&self) {
        self.activity.set_terms(Terms::Mandatory);
    }

    pub(super) fn withdraw(&self) {
        self.endpoint.inlet.hand_over_when_idle(false);
        self.activity.set_terms(Terms::Mandatory);
    }

    pub(super) fn set_policy(&self, policy: Option<Policy>) {
        self.senders.set_policy(self.process(), policy);
    }

    pub(super) fn close(&self, policy: Policy) {
        self.endpoint.inlet.hand_over();
        self.set_policy(Some(policy));
    }

    pub(super) fn kill(&self, hub: &Hub) {
        self.endpoint.inlet.hand_over();
        hub.node.kill(self.process());
    }

    /// Makes the instance unreachable.
    pub(super) fn unpublish(&self, hub: &Hub) {
        let key = &self.endpoint.key;
        hub.endpoints.remove(Lane::of_child(key), key);
        self.set_policy(None);
    }

    /// Returns the facts about an instance that has exited, and the messages that it has left.
    pub(super) fn into_exit(mut self, hub: &Hub, reason: ExitReason) -> (Exit, Option<Messages>) {
        self.unpublish(hub);
        let mailbox = self.endpoint.inlet.status();
        let mut remains = self.activity.remains();
        // Another node sends one message first, so its others may not have reached the mailbox.
        remains.is_awaited |= self.endpoint.is_located.load(Ordering::Relaxed);
        let exit = Exit {
            reason,
            ending: self.returned.close(),
            status: self.activity.status(),
            remains,
            packed: None,
            unhandled: mailbox.dropped + mailbox.len,
            is_handed_over: mailbox.is_handed_over,
        };
        (exit, self.activity.take_messages())
    }
}
