//! The instances of cluster children that run on this node.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use super::child::{ChildType, StartArgs};
use super::directory::StoredRecord;
use super::plan::Termination;
use crate::cluster::message::truncated;
use crate::cluster::messaging::{Endpoint, Hub, Lane};
use crate::coordination::Session;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::reply::{ReplyReceiver, reply};
use crate::process::{Context, ExitReason, ProcessId, ProcessSpec};
use crate::runtime::Timestamp;
use crate::store::{Revision, Value};
use crate::types::{FencingToken, Key};

#[derive(Debug, thiserror::Error)]
enum InstanceError {
    #[error("the cluster child {0} failed: {1}")]
    Failed(Key, ExitReason),
    #[error("the cluster child {0} did not hand over its state, which is lost: {1}")]
    Handover(Key, Label),
}

/// One start of a child. It is kept after its exit until the record reflects that.
pub(super) struct Instance {
    /// The creation revision of the record, and its count of starts.
    pub(super) start: (Revision, u64),
    /// The end of the restart period, unless the instance has exited before that.
    pub(super) stable_at: Timestamp,
    /// The time at which it is killed, once it has been requested to stop.
    pub(super) kill_at: Option<Timestamp>,
    pub(super) termination: Option<Termination>,
    endpoint: Option<Arc<Endpoint>>,
    returned: ReplyReceiver<Result<Value, Label>>,
    is_passive: bool,
    is_singleton: bool,
}

pub(super) struct Instances {
    hub: Arc<Hub>,
    pub(super) by_key: BTreeMap<Key, Instance>,
    running: BTreeMap<ProcessId, Key>,
}

impl Instances {
    pub(super) const fn new(hub: Arc<Hub>) -> Self {
        Self {
            hub,
            by_key: BTreeMap::new(),
            running: BTreeMap::new(),
        }
    }

    pub(super) fn is_any_running(&self) -> bool {
        !self.running.is_empty()
    }

    pub(super) fn start(
        &mut self,
        (context, session): (&Context, &Session),
        child_type: &ChildType,
        (key, stored): (&Key, &StoredRecord),
        now: Timestamp,
    ) {
        let args = StartArgs {
            name: key.name.clone(),
            token: FencingToken(stored.modified),
            state: stored.record.state.clone(),
            mailbox: child_type.mailbox,
        };
        let ((state, returned), mut endpoint) = (reply(), None);
        let spec = ProcessSpec::new(format!("{}/{}", key.scope, key.name));
        let spawned = context.spawn_child(spec, |context| {
            let (key, process, session) = (key.clone(), context.id(), session.clone());
            let (inlet, mut body) = (child_type.start)(context, args);
            endpoint = Some(Arc::new(Endpoint {
                key,
                process,
                inlet,
            }));
            let guarded = poll_fn(move |task| match session.is_alive() {
                true => body.as_mut().poll(task),
                // After a pause, the body must not run again before the host kills it.
                false => Poll::Pending,
            });
            async move {
                // The host may have been killed.
                drop(state.send(guarded.await?));
                Ok::<_, ExitReason>(())
            }
        });
        let mut instance = Instance {
            start: (stored.created, stored.record.starts),
            stable_at: now + child_type.limit.period,
            kill_at: None,
            termination: None,
            endpoint,
            returned,
            is_passive: child_type.is_passive,
            is_singleton: child_type.singleton.is_some(),
        };
        if let Some(endpoint) = instance.endpoint.clone() {
            self.running.insert(endpoint.process, key.clone());
            self.hub.endpoints.insert(Lane::of_child(key), endpoint);
        }
        if let Err(error) = spawned {
            instance.stable_at = Timestamp::MAX;
            instance.termination = Some(self.failed(key, ExitReason::error(&error)));
        }
        self.by_key.insert(key.clone(), instance);
    }

    /// Requests that an instance returns its state by `kill_at`. Later calls have no effect.
    pub(super) fn stop(&mut self, key: &Key, kill_at: Timestamp) {
        if let Some(instance) = self.by_key.get_mut(key)
            && let (Some(endpoint), None) = (&instance.endpoint, instance.kill_at)
        {
            instance.kill_at = Some(kill_at);
            if instance.is_passive {
                self.hub.node.exit(endpoint.process, &ExitReason::SHUTDOWN);
            }
            endpoint.inlet.close();
        }
    }

    pub(super) fn kill(&self, key: &Key) {
        if let Some(endpoint) = self.by_key.get(key).and_then(|it| it.endpoint.as_ref()) {
            endpoint.inlet.close();
            self.hub.node.kill(endpoint.process);
        }
    }

    /// Kills all instances, and returns the number that were running or had returned a
    /// state that is not yet stored.
    pub(super) fn kill_all(&mut self) -> usize {
        self.by_key.keys().for_each(|key| self.kill(key));
        std::mem::take(&mut self.by_key).len()
    }

    /// Records the exit of a process, reports it if it is a failure, and returns its child.
    pub(super) fn exited(
        &mut self,
        process: ProcessId,
        reason: ExitReason,
        now: Timestamp,
    ) -> Option<Key> {
        let key = self.running.remove(&process)?;
        self.hub.endpoints.remove(Lane::of_child(&key), &key);
        let Some(mut instance) = self.by_key.remove(&key) else {
            if reason.is_abnormal() && reason != ExitReason::Killed {
                self.failed(&key, reason);
            }
            return None;
        };
        let lost = |problem| {
            let error = InstanceError::Handover(key.clone(), problem);
            self.hub.node.failure(error).report(Severity::Error);
            Termination::Stopped(None)
        };
        let termination = match (instance.kill_at, instance.returned.close()) {
            (Some(_), Some(Ok(state))) => Termination::Stopped(Some(state)),
            (Some(_), Some(Err(problem))) => lost(problem),
            (Some(_), None) if instance.is_passive && !reason.is_abnormal() => {
                Termination::Stopped(None)
            }
            (Some(at), None) if now >= at && reason == ExitReason::Killed => {
                lost("it did not return within half of `stop_limit`".into())
            }
            (Some(_), None) => {
                lost(reason.to_string().into());
                Termination::Failed(truncated(&reason.to_string()))
            }
            (None, Some(_)) if !instance.is_singleton => Termination::Finished,
            (None, Some(_)) => self.failed(&key, "a singleton must not return".into()),
            (None, None) => self.failed(&key, reason),
        };
        if now < instance.stable_at {
            instance.stable_at = Timestamp::MAX;
        }
        (instance.endpoint, instance.termination) = (None, Some(termination));
        self.by_key.insert(key.clone(), instance);
        Some(key)
    }

    fn failed(&self, key: &Key, reason: ExitReason) -> Termination {
        let text = truncated(&reason.to_string());
        let error = InstanceError::Failed(key.clone(), reason);
        self.hub.node.failure(error).report(Severity::Warning);
        Termination::Failed(text)
    }
}

impl Drop for Instances {
    fn drop(&mut self) {
        for key in self.running.values() {
            self.hub.endpoints.remove(Lane::of_child(key), key);
        }
    }
}
