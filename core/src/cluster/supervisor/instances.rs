//! The instances of cluster children that run on this node.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use super::child::{Activity, ChildType, Ending, Leftover, StartArgs};
use super::handover::{Handover, Progress, Reason, Stage};
use super::plan::{Run, Termination};
use super::states::Fence;
use super::tenure::HostSettings;
use super::view::StoredRecord;
use crate::cluster::message::truncated;
use crate::cluster::messaging::{Endpoint, Lane, Urgency};
use crate::collections::SortedMap;
use crate::coordination::Session;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::reply::{ReplyReceiver, reply};
use crate::process::{Context, ExitReason, Loss, ProcessId, ProcessSpec, QueueStatus};
use crate::runtime::{Observer as _, Timestamp};
use crate::store::{Revision, Value};
use crate::telemetry::ChildChange;
use crate::types::{FencingToken, Key};

#[derive(Debug, thiserror::Error)]
enum InstanceError {
    #[error("the cluster child {0} failed: {1}")]
    Failed(Key, ExitReason),
    #[error("the cluster child {0} did not hand over its state, which is lost: {1}")]
    Handover(Key, Label),
    #[error("the cluster child {0} exited without handling {1} messages that it had accepted")]
    Unhandled(Key, usize),
    #[error("this node leaves the cluster child {0} to one that can decode its state: {1}")]
    Undecodable(Key, Label),
}

/// One start of a child. It is kept after its exit until the view reflects that.
pub(super) struct Instance {
    /// See [`StoredRecord::start`].
    pub(super) start: (Revision, u64),
    /// The end of the restart period, unless the instance has exited before that.
    pub(super) stable_at: Timestamp,
    pub(super) termination: Option<Termination>,
    /// Whether the store is known to reflect its exit.
    pub(super) is_settled: bool,
    /// Its record as a write found it, which may be newer than the view.
    pub(super) found: Option<Box<StoredRecord>>,
    /// The round of a stopping node in which it started; see `closing.rs`.
    pub(super) round: u32,
    /// Whether it has exited without its final state, its cleanup or some of its messages.
    pub(super) has_lost_work: bool,
    stop: Option<Box<Handover>>,
    endpoint: Option<Arc<Endpoint>>,
    returned: ReplyReceiver<Ending>,
    activity: Arc<Activity>,
    /// The state with which it started.
    state: Value,
    is_passive: bool,
    is_singleton: bool,
}

impl Instance {
    pub(super) fn run(&self) -> Run {
        Run {
            has_run: !self.activity.is_starting.load(Ordering::Relaxed),
            has_taken: self.activity.has_taken.load(Ordering::Relaxed),
            is_awaited: self.activity.is_awaited.load(Ordering::Relaxed),
            has_served: self.activity.has_served.load(Ordering::Relaxed),
            is_repeat: self.activity.is_repeat.load(Ordering::Relaxed),
        }
    }

    /// Returns `true` if killing it may lose a state.
    fn has_state(&self) -> bool {
        !self.is_passive && !self.activity.is_saved.load(Ordering::Relaxed)
    }

    /// Records that the changes of a handler that has failed are not meant to be stored.
    fn discard_failed_changes(&self, reason: &ExitReason) {
        if matches!(reason, ExitReason::Error(_) | ExitReason::Panic(_))
            && self.activity.was_saved.load(Ordering::Relaxed)
        {
            self.activity.is_saved.store(true, Ordering::Relaxed);
        }
    }

    /// Returns `true` if it has a state that may differ from the stored one.
    fn is_unsaved(&self) -> bool {
        match &self.termination {
            None => self.has_state(),
            Some(Termination::Stopped(Some(state))) => !self.is_settled && *state != self.state,
            Some(_) => false,
        }
    }
}

pub(super) struct Instances<'a> {
    settings: &'a HostSettings,
    pub(super) by_key: SortedMap<Key, Instance>,
    /// The messages of failed instances, each for the start that follows on this host.
    pub(super) leftovers: SortedMap<Key, ((Revision, u64), Leftover)>,
    running: SortedMap<ProcessId, (Key, Arc<Endpoint>)>,
    /// The number of running instances that have a request to stop.
    pub(super) stopping: usize,
    /// Whether one was too busy for an optional move.
    pub(super) has_declined: bool,
    /// The current round, if the node is stopping, and otherwise zero.
    pub(super) round: u32,
    /// See [`StartArgs::progress`].
    progress: Arc<AtomicU64>,
}

impl<'a> Instances<'a> {
    pub(super) fn new(settings: &'a HostSettings) -> Self {
        Self {
            settings,
            by_key: SortedMap::new(),
            leftovers: SortedMap::new(),
            running: SortedMap::new(),
            stopping: 0,
            has_declined: false,
            round: 0,
            progress: Arc::default(),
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
        let activity = Arc::new(Activity::default());
        // After any other start, later messages may have been handled.
        let leftover = self.leftovers.remove(key);
        let leftover = leftover.filter(|(start, _)| *start == stored.start());
        *activity.leftover.lock() = leftover.map(|(_, leftover)| leftover);
        let args = StartArgs {
            activity: activity.clone(),
            cluster: self.settings.cluster.clone(),
            name: key.name.clone(),
            token: FencingToken(stored.modified),
            directory: self.settings.directory.clone(),
            fence: Fence::of_instance(key, stored),
            was_interrupted: stored.record.extension.was_interrupted,
            progress: self.progress.clone(),
            state: stored.record.state.clone(),
            mailbox: child_type.mailbox,
        };
        let (ending, returned) = reply();
        let mut endpoint = None;
        let spec = ProcessSpec::new(format!("{}/{}", key.scope, key.name));
        let spawned = context.spawn_child(spec, |context| {
            let process = context.id();
            let (inlet, mut body) = (child_type.start)(context, args);
            endpoint = Some(Arc::new(Endpoint::new(key.clone(), process, inlet)));
            let session = session.clone();
            let guarded = poll_fn(move |task| match session.is_alive() {
                true => body.as_mut().poll(task),
                // After a pause, the body must not run again before the host kills it.
                false => Poll::Pending,
            });
            async move {
                // The host may have been killed.
                drop(ending.send(guarded.await?));
                Ok::<_, ExitReason>(())
            }
        });
        let mut instance = Instance {
            start: stored.start(),
            stable_at: now + child_type.policy.period,
            termination: None,
            is_settled: false,
            found: None,
            round: self.round,
            has_lost_work: false,
            stop: None,
            endpoint,
            returned,
            activity,
            state: stored.record.state.clone(),
            is_passive: child_type.is_passive,
            is_singleton: child_type.singleton.is_some(),
        };
        if let Some(endpoint) = instance.endpoint.clone() {
            self.running
                .insert(endpoint.process, (key.clone(), endpoint.clone()));
            self.settings
                .hub()
                .endpoints
                .insert(Lane::of_child(key), endpoint);
        } else {
            // Without a mailbox, the process has panicked before its body.
            let reason = spawned.err().map(|error| ExitReason::error(&error));
            let reason = reason.unwrap_or_else(|| "its mailbox could not be created".into());
            instance.stable_at = Timestamp::MAX;
            instance.termination = Some(self.failed(key, reason));
        }
        self.by_key.insert(key.clone(), instance);
    }

    /// Requests that an instance returns its state, and returns the time of the next call to
    /// [`enforce`](Self::enforce). A later request can only make the first one mandatory.
    pub(super) fn stop(
        &mut self,
        key: &Key,
        is_optional: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let instance = self.by_key.get_mut(key)?;
        let endpoint = instance.endpoint.as_ref()?;
        if let Some(stop) = &mut instance.stop {
            stop.is_optional &= is_optional;
            instance
                .activity
                .may_decline
                .fetch_and(is_optional, Ordering::Relaxed);
            return None;
        }
        let may_decline = &instance.activity.may_decline;
        may_decline.store(is_optional, Ordering::Relaxed);
        endpoint.inlet.hand_over_when_idle(true);
        let outbox = &self.settings.hub().outbox;
        outbox.set_urgency(endpoint.process, Some(Urgency::Continue));
        if instance.is_passive {
            endpoint.inlet.hand_over();
            self.settings
                .hub()
                .node
                .exit(endpoint.process, &ExitReason::SHUTDOWN);
        }
        let stop = instance
            .stop
            .insert(Box::new(Handover::new(now, is_optional)));
        self.stopping += 1;
        Some(stop.check_at)
    }

    /// Advances the request that an instance stops, if that is due. Returns the time of the next
    /// call.
    pub(super) fn enforce(
        &mut self,
        key: &Key,
        now: Timestamp,
        reason: Reason,
    ) -> Option<Timestamp> {
        let instance = self.by_key.get_mut(key)?;
        let endpoint = instance.endpoint.as_ref()?;
        let stop = instance.stop.as_mut().filter(|stop| now >= stop.check_at)?;
        let inlet = &endpoint.inlet;
        let hub = self.settings.hub();
        if stop.stage == Stage::Open && stop.is_optional {
            inlet.hand_over_when_idle(false);
            let may_decline = &instance.activity.may_decline;
            may_decline.store(false, Ordering::Relaxed);
            if !inlet.status().is_handed_over {
                hub.outbox.set_urgency(endpoint.process, None);
                instance.stop = None;
                self.stopping -= 1;
                self.has_declined = true;
                return None;
            }
        }
        inlet.hand_over();
        let is_saving = instance.activity.is_saving.load(Ordering::Relaxed);
        let progress = Progress {
            queued: inlet.status().len,
            steps: instance.activity.steps.load(Ordering::Relaxed),
            saves: is_saving.then(|| self.progress.load(Ordering::Relaxed)),
        };
        // Unless the node must stop, only its own timeout ends a save.
        let limit = if is_saving && reason != Reason::Stop {
            Duration::MAX
        } else {
            reason.limit(self.settings.stop_limit)
        };
        stop.advance(now, progress, limit, || {
            hub.outbox.is_awaited_by(endpoint.process)
        });
        hub.runtime().sometimes(
            "steadfast.cluster.busy_child_is_closed",
            progress.queued > 0,
        );
        match stop.stage {
            Stage::Open | Stage::Closed => hub
                .outbox
                .set_urgency(endpoint.process, Some(Urgency::Continue)),
            Stage::Aborting => hub
                .outbox
                .set_urgency(endpoint.process, Some(Urgency::Fail)),
            Stage::Killed(_) => {
                hub.node.kill(endpoint.process);
                return None;
            }
        }
        Some(stop.check_at)
    }

    /// Limits a new instance to the messages that it has inherited. A stopping node waits for it as
    /// it would have for its predecessor.
    pub(super) fn close(&mut self, key: &Key) {
        if let Some(instance) = self.by_key.get_mut(key)
            && let Some(endpoint) = &instance.endpoint
        {
            endpoint.inlet.hand_over();
            instance.round = instance.round.saturating_sub(1);
        }
    }

    pub(super) fn kill(&self, key: &Key) {
        if let Some(endpoint) = self
            .by_key
            .get(key)
            .and_then(|instance| instance.endpoint.as_ref())
        {
            endpoint.inlet.hand_over();
            self.settings.hub().node.kill(endpoint.process);
        }
    }

    /// Kills all instances, and returns the number whose state is lost.
    pub(super) fn kill_all(&mut self) -> usize {
        self.by_key.keys().for_each(|key| self.kill(key));
        let unsaved = self.lose_unsaved();
        self.by_key.clear();
        unsaved
    }

    fn lose_unsaved(&self) -> usize {
        let node = &self.settings.hub().node;
        let unsaved = self.by_key.iter().filter(|(_, it)| it.is_unsaved());
        let lose = |(key, _): (&Key, _)| node.lose(&key.path(), Loss::STATE);
        unsaved.map(lose).count()
    }

    /// Records the exit of a process, reports it if it is a failure, and returns its child.
    pub(super) fn exited(
        &mut self,
        process: ProcessId,
        reason: ExitReason,
        now: Timestamp,
    ) -> Option<Key> {
        let hub = self.settings.hub();
        let Some((key, endpoint)) = self.running.remove(&process) else {
            let failed = InstanceError::Failed(Key::new("process", process.to_string()), reason);
            self.report(failed, Severity::Warning);
            return None;
        };
        hub.endpoints.remove(Lane::of_child(&key), &key);
        hub.outbox.set_urgency(process, None);
        hub.node
            .reporter()
            .count_cluster_child(ChildChange::Exited(&reason));
        let mailbox = endpoint.inlet.status();
        let unhandled = mailbox.dropped + mailbox.len;
        if unhandled > 0 {
            hub.node.lose(&key.path(), Loss::messages(unhandled));
            self.report(
                InstanceError::Unhandled(key.clone(), unhandled),
                Severity::Warning,
            );
        }
        let Some(mut instance) = self.by_key.remove(&key) else {
            if reason.is_abnormal() && reason != ExitReason::Killed {
                self.failed(&key, reason);
            }
            return None;
        };
        self.stopping -= usize::from(instance.stop.is_some());
        instance.discard_failed_changes(&reason);
        let termination = self.termination(&key, &mut instance, mailbox, reason);
        let is_interrupted = matches!(
            termination,
            Termination::Failed(_) | Termination::Stopped(None)
        );
        if is_interrupted && instance.has_state() {
            hub.node.lose(&key.path(), Loss::STATE);
        }
        // Another node sends one message first, so its others may not have reached the mailbox.
        let is_located = endpoint.is_located.load(Ordering::Relaxed);
        instance
            .activity
            .is_awaited
            .fetch_or(is_located, Ordering::Relaxed);
        let leftover = instance.activity.leftover.lock().take();
        instance.has_lost_work = unhandled > 0
            || leftover.as_ref().is_some_and(|leftover| leftover.has_sends)
            || instance.activity.has_dropped.load(Ordering::Relaxed)
            || is_interrupted && instance.run().has_run && !instance.is_passive;
        if let (Termination::Failed(_), Some(leftover)) = (&termination, leftover) {
            let (created, starts) = instance.start;
            let next = (created, starts + 1);
            self.leftovers.insert(key.clone(), (next, leftover));
        }
        instance.termination = Some(termination);
        if now < instance.stable_at {
            instance.stable_at = Timestamp::MAX;
        }
        instance.endpoint = None;
        self.by_key.insert(key.clone(), instance);
        Some(key)
    }

    fn termination(
        &self,
        key: &Key,
        instance: &mut Instance,
        mailbox: QueueStatus,
        mut reason: ExitReason,
    ) -> Termination {
        let stop = instance.stop.take();
        let mut is_overdue = false;
        if let Some(Stage::Killed(limit)) = stop.as_ref().map(|stop| stop.stage)
            && reason == ExitReason::Killed
        {
            is_overdue = true;
            reason = format!("it was killed after {limit:?} without progress").into();
        }
        let is_stopped = stop.is_some() && (mailbox.is_handed_over || instance.is_passive);
        let is_passive = instance.is_passive;
        let has_state = instance.has_state();
        let lost = |problem| {
            self.report(
                InstanceError::Handover(key.clone(), problem),
                Severity::Error,
            );
            Termination::Stopped(None)
        };
        match instance.returned.close() {
            Some(Ending::Undecodable(problem)) => {
                self.report(
                    InstanceError::Undecodable(key.clone(), problem.clone()),
                    Severity::Warning,
                );
                Termination::Undecodable(problem)
            }
            Some(Ending::Returned(Ok(state))) if is_stopped => Termination::Stopped(Some(state)),
            Some(Ending::Returned(Err(problem))) if is_stopped => lost(problem),
            Some(Ending::Returned(_)) if instance.is_singleton => {
                self.failed(key, "a singleton must not return".into())
            }
            Some(Ending::Returned(_)) => Termination::Finished,
            None if is_stopped && is_passive && !reason.is_abnormal() => {
                Termination::Stopped(Some(instance.state.clone()))
            }
            // An actor whose state is stored has nothing to hand over.
            None if is_stopped && !has_state && !is_passive => self.failed(key, reason),
            None if is_overdue => lost(reason.to_string().into()),
            None if is_stopped => {
                lost(reason.to_string().into());
                Termination::Failed(truncated(&reason.to_string()))
            }
            None => self.failed(key, reason),
        }
    }

    fn failed(&self, key: &Key, reason: ExitReason) -> Termination {
        let text = truncated(&reason.to_string());
        self.report(
            InstanceError::Failed(key.clone(), reason),
            Severity::Warning,
        );
        Termination::Failed(text)
    }

    fn report(&self, error: InstanceError, severity: Severity) {
        let (InstanceError::Failed(child, _)
        | InstanceError::Handover(child, _)
        | InstanceError::Unhandled(child, _)
        | InstanceError::Undecodable(child, _)) = &error;
        let node = &self.settings.hub().node;
        node.runtime().attest_concern(child);
        node.failure(error).report(severity);
    }
}

impl Drop for Instances<'_> {
    fn drop(&mut self) {
        let directory = &self.settings.directory;
        self.lose_unsaved();
        directory.view.lock().changed = None;
        directory.changed.notify_all();
        for (key, _) in self.running.values() {
            self.settings
                .hub()
                .endpoints
                .remove(Lane::of_child(key), key);
        }
    }
}
