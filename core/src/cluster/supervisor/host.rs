//! The driver of a host under one lease. It collects the inputs of its mode and its slots, and
//! decides nothing.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{self, Poll, Waker};

use super::child::ChildType;
use super::children::Children;
use super::contacts::{CHECK_INTERVAL, Contacts};
use super::instances::{HostSettings, Parent};
use super::mode::{Cause, Facts, Mode};
use super::record::HostRecord;
use super::refresh::{self, RefreshFailed};
use super::slot::{Input, WriteOutcome};
use super::view::PendingChanges;
use super::writes::{Fenced, Writes};
use crate::cluster::deadline::Timer;
use crate::coordination::Session;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, Signal, StopExtension};
use crate::runtime::{BoxFuture, Clock as _, Observer as _, Timestamp};
use crate::store::{self, Revision};

#[derive(Debug, thiserror::Error)]
enum HostError {
    #[error("this node lost its lease and killed its {0} cluster children")]
    LeaseLost(usize),
    #[error("this node hands over its children, because its view of the store is not advancing")]
    Lagging,
    #[error("this node hands over its children, because it cannot reach other nodes")]
    Isolated,
    #[error("{0} cluster children were not handed over, and restart from their stored state")]
    Handover(usize),
}

/// The way in which a lease has ended.
pub(super) struct Left {
    pub(super) cause: Option<Cause>,
    /// The reason of the exit signal, if there was one.
    pub(super) exit: Option<ExitReason>,
}

/// The result of reading one page of a scan.
struct Page {
    /// The key after which it begins.
    after: Option<store::Key>,
    /// The key after which the next page begins, if there is one.
    next: Result<Option<store::Key>, RefreshFailed>,
}

/// The read of one page of a scan.
struct Scan<'a> {
    page: BoxFuture<'a, Page>,
    /// Whether an earlier attempt at this page has failed. Only the first failure is reported.
    is_retry: bool,
}

/// Returns a future that completes if the replica falls behind from now on.
type WatchLag<'a> = dyn Fn() -> BoxFuture<'a, ()> + Sync + 'a;

pub(super) struct Host<'a> {
    context: &'a Context,
    settings: &'a HostSettings,
    session: Session,
    mode: Mode,
    children: Children<'a>,
    /// The record that this host should have.
    record: HostRecord,
    /// The child types of that record while the host serves.
    offered: Vec<Label>,
    contacts: Contacts,
    is_isolated: bool,
    /// The revision as of which every record that names this host is due or was stepped.
    known_at: Revision,
    scan: Option<Scan<'a>>,
    timer: Timer,
    /// The exit signal. The stop of the node waits for the host from then on.
    exit: Option<(ExitReason, StopExtension)>,
}

impl<'a> Host<'a> {
    /// Runs children until the lease is lost, or they have been handed over. `joined_at` is the
    /// revision at which the host's key got `record`.
    pub(super) async fn run(
        context: &'a Context,
        settings: &'a HostSettings,
        session: Session,
        (joined_at, record): (Revision, HostRecord),
        watch_lag: &WatchLag<'a>,
    ) -> Left {
        let directory = &*settings.directory;
        let _hosting = directory.begin_hosting(session.id(), joined_at);
        let parent = Parent {
            context,
            settings,
            session: session.clone(),
            final_saves: Arc::default(),
        };
        let writes = Writes::new(directory, session.id(), joined_at, record.clone());
        let mut host = Self {
            context,
            settings,
            session,
            mode: Mode::Serving,
            children: Children::new(parent, joined_at, writes),
            offered: record.child_types.clone(),
            record,
            contacts: Contacts::default(),
            is_isolated: false,
            known_at: Revision::NONE,
            scan: None,
            timer: Timer::default(),
            exit: None,
        };
        host.serve(joined_at, watch_lag).await;
        host.end().await
    }

    async fn serve(&mut self, joined_at: Revision, watch_lag: &WatchLag<'a>) {
        let session = self.session.clone();
        let directory = &self.settings.directory;
        let suspension = directory.close_when_suspended(self.settings.hub());
        let mut suspension = Some(Box::pin(suspension));
        let mut ended = pin!(session.ended());
        let mut lag = None;
        poll_fn(|task| {
            let now = directory.runtime().now();
            if self.mode == Mode::Serving {
                lag.get_or_insert_with(watch_lag);
            }
            if let Some(timer) = &mut lag
                && timer.as_mut().poll(task).is_ready()
            {
                lag = None;
                self.leave(Cause::Lag, now);
            }
            let closed = suspension.take_if(|rounds| rounds.as_mut().poll(task).is_ready());
            if closed.is_some() && !directory.is_stopping() {
                self.leave(Cause::Suspension, now);
            }
            // After a pause, the lease can be past its deadline before the session reports its end.
            let has_lease = ended.as_mut().poll(task).is_pending() && session.is_alive();
            if !has_lease || self.turn(now, joined_at, task).is_err() {
                self.mode.abandon();
            }
            if self.mode.is_over() {
                return Poll::Ready(());
            }
            Poll::Pending
        })
        .await;
    }

    /// Kills the remaining children. Dropping the session revokes the lease, so they must exit first.
    async fn end(mut self) -> Left {
        self.attest_mode();
        let runtime = self.context.runtime();
        let was_serving = self.mode.cause().is_none();
        let has_children = was_serving && self.children.is_any_running();
        runtime.sometimes("steadfast.cluster.host_loses_its_lease", has_children);
        let slots = self.children.slots();
        let count = slots.filter(|slot| slot.has_work_before(None)).count();
        let count = count + self.children.abandoned_states;
        if was_serving && count > 0 {
            self.report(HostError::LeaseLost(count), Severity::Warning);
        }
        for key in self.children.keys() {
            let now = runtime.now();
            self.children.step(&mut self.mode, now, &key, Input::Review);
        }
        while self.children.is_any_running() {
            let signal = self.context.signal().await;
            self.signal(runtime.now(), signal);
        }
        let lost = self.children.abandoned_states;
        if !was_serving && lost > 0 {
            self.report(HostError::Handover(lost), Severity::Error);
        }
        let cause = self.mode.cause().cloned();
        let directory = &self.settings.directory;
        if cause == Some(Cause::Suspension) && directory.loses_casts(self.settings.hub()) {
            Box::pin(directory.mark_queued_casts()).await;
        }
        let exit = self.exit.take().map(|(reason, _)| reason);
        Left { cause, exit }
    }

    fn report(&self, error: HostError, severity: Severity) {
        self.context.node().failure(error).report(severity);
    }

    fn attest_mode(&self) {
        let runtime = self.context.runtime();
        runtime.attest_mode(format_args!("the host {}", self.mode));
    }

    /// Takes every input that is ready. The order matters: the mode must not end before the slots
    /// have seen what a scan or the view has delivered.
    fn turn(
        &mut self,
        now: Timestamp,
        joined_at: Revision,
        task: &mut task::Context<'_>,
    ) -> Result<(), Fenced> {
        let context = self.context;
        self.poll_scan(now, task);
        let behind_since = self.take_changes(now, joined_at, task.waker())?;
        // A host that can renew its lease but not follow the store cannot restart children.
        let lags_at = behind_since.map_or(Timestamp::MAX, |at| at + self.settings.session_ttl);
        if now >= lags_at {
            self.leave(Cause::Lag, now);
        }
        while let Poll::Ready(signal) = pin!(context.signal()).poll(task) {
            self.signal(now, signal);
        }
        self.check_contacts(now);
        if self.children.writes.publish(&self.record, task)? {
            self.mode.record_progress(now);
        }
        // Polling a batch sends it, and its result may make further writes due.
        let mut deadline = self.children.advance(&mut self.mode, now);
        for (key, input) in self.children.writes.poll(now, task.waker())? {
            if let Input::Written {
                outcome: WriteOutcome::Known | WriteOutcome::MailRejected,
                ..
            } = input
            {
                self.mode.record_progress(now);
            }
            self.children.step(&mut self.mode, now, &key, input);
            deadline = now;
        }
        if self.mode == Mode::Serving {
            deadline = deadline.min(lags_at);
        } else {
            deadline = deadline.min(self.step_mode(now));
        }
        if behind_since.is_some() && self.scan.is_none() && self.mode.needs_scan(self.known_at) {
            self.scan_page(None, false);
            deadline = now;
        }
        let deadline = deadline.min(self.contacts.check_at);
        let runtime = context.runtime();
        if deadline <= now || self.timer.poll(runtime, deadline, task).is_ready() {
            task.waker().wake_by_ref();
        }
        Ok(())
    }

    fn step_mode(&mut self, now: Timestamp) -> Timestamp {
        let children = &self.children;
        // Between rounds, the search would visit every instance in every turn.
        let completed = self.mode.completed_round();
        let mut slots = children.slots().take_while(|_| completed.is_none());
        let followed_at = self.settings.directory.view.lock().followed_at();
        let limits = self.settings.directory.limits;
        let facts = Facts {
            now,
            stop_limit: limits.stop_limit.max(limits.failover),
            withdrawn_at: children.writes.withdrawn_at(),
            known_at: self.known_at,
            followed_at,
            has_children: !children.due.is_empty() || children.slots().next().is_some(),
            has_work: slots.any(|slot| slot.has_work_before(self.mode.round())),
            is_removed: self.settings.hub().transport.is_removed(),
        };
        drop(slots);
        let was_withdrawing = matches!(self.mode, Mode::Withdrawing(_));
        let deadline = self.mode.step(&facts);
        if self.mode != Mode::Serving {
            self.context.runtime().mark("a cluster host is", &self.mode);
        }
        if self.mode == Mode::Serving {
            self.resume();
        } else if was_withdrawing && matches!(self.mode, Mode::Emptying(..)) {
            self.attest_mode();
        }
        if let (None, Some(number)) = (completed, self.mode.completed_round()) {
            let directory = &self.settings.directory;
            directory.change(|view| view.closing.complete(number));
        }
        deadline
    }

    fn scan_page(&mut self, after: Option<store::Key>, is_retry: bool) {
        let directory = &*self.settings.directory;
        let owner = self.session.id();
        let page = async move {
            if is_retry {
                directory.runtime().sleep(directory.retry_delay()).await;
            }
            let next = refresh::scan_page(directory, owner, after.as_ref()).await;
            Page { after, next }
        };
        self.scan = Some(Scan {
            page: Box::pin(page),
            is_retry,
        });
    }

    fn poll_scan(&mut self, now: Timestamp, task: &mut task::Context<'_>) {
        self.scan.take_if(|_| !self.mode.needs_scan(self.known_at));
        let Some(Scan { page, is_retry }) = &mut self.scan else {
            return;
        };
        let Poll::Ready(Page { after, next }) = page.as_mut().poll(task) else {
            return;
        };
        task.waker().wake_by_ref();
        match next {
            Ok(Some(last)) => self.scan_page(Some(last), false),
            Ok(None) => {
                self.scan = None;
                self.known_at = Revision(u64::MAX);
            }
            Err(error) => {
                if !*is_retry {
                    let failure = self.context.node().failure(error);
                    failure.report(Severity::Warning);
                }
                return self.scan_page(after, true);
            }
        }
        self.mode.record_progress(now);
    }

    fn signal(&mut self, now: Timestamp, signal: Signal) {
        match signal {
            Signal::ChildExited { process, reason } => {
                self.children.exited(&mut self.mode, now, process, reason);
            }
            Signal::Exit {
                reason,
                linked: false,
                ..
            } if self.exit.is_none() => {
                self.exit = Some((reason, self.context.node().stopping().extend()));
                self.leave(Cause::Exit, now);
            }
            Signal::Exit { .. } | Signal::Down { .. } => {}
        }
    }

    fn leave(&mut self, cause: Cause, now: Timestamp) {
        let is_lag = cause == Cause::Lag;
        if !self.mode.leave(cause, now) {
            return;
        }
        if is_lag {
            self.report(HostError::Lagging, Severity::Warning);
        }
        self.attest_mode();
        self.record.child_types.clear();
        self.children.rebalance_at(Timestamp::MAX);
        let keys = self.children.keys();
        self.children.due.extend(keys);
    }

    /// Undoes [`leave`](Self::leave). Handovers in progress continue, as after an undrain.
    fn resume(&mut self) {
        self.attest_mode();
        self.record.child_types.clone_from(&self.offered);
        // A scan shows what the host owns only for as long as nothing can be assigned to it.
        self.known_at = Revision::NONE;
        let keys = self.children.keys();
        self.children.due.extend(keys);
    }

    /// Takes the changes of the view, and returns the time since which its watch is behind.
    fn take_changes(
        &mut self,
        now: Timestamp,
        joined_at: Revision,
        task: &Waker,
    ) -> Result<Option<Timestamp>, Fenced> {
        let mut view = self.settings.directory.view.lock();
        let next = PendingChanges {
            waker: Some(task.clone()),
            ..PendingChanges::default()
        };
        let changed = view.changed.replace(next).unwrap_or_default();
        let (hosts_at, hosts) = view.newest_hosts();
        // Hosts that are older than this host's key lack it too, which does not show a lost lease.
        if hosts_at >= joined_at && !hosts.is_alive(self.session.id()) {
            return Err(Fenced);
        }
        let is_isolated = hosts.is_isolated(self.record.node);
        self.known_at = self.known_at.max(view.watched_at());
        self.children.due.extend(changed.children);
        // Until the hosts include this one, it is no candidate for any child.
        if changed.hosts && hosts_at >= joined_at {
            let records = &view.records;
            // A child of another live host concerns this one only if it has a slot here.
            let is_other = |owner| owner != self.session.id() && hosts.is_alive(owner);
            let watched = records.watched.iter();
            let watched = watched.filter(|(_, stored)| !stored.record.owner.is_some_and(is_other));
            let keys = watched.map(|(key, _)| key).chain(records.ahead.keys());
            let slots = self.children.keys();
            self.children.due.extend(keys.cloned().chain(slots));
            let child_types = self.settings.cluster.0.child_types.values();
            let singletons = child_types.filter_map(ChildType::singleton_key);
            self.children.due.extend(singletons);
            // Further changes often follow, and a node that has just started may stop again.
            if self.mode == Mode::Serving {
                self.children
                    .rebalance_at(now + self.settings.session_ttl / 2);
            }
        }
        self.record.extension.is_starting = !view.has_started;
        let due_round = view.closing.due_round();
        let behind_since = view.behind_since;
        drop(view);
        if let Some(number) = due_round.filter(|_| due_round != self.mode.round()) {
            let is_complete = false;
            self.leave(
                Cause::Round {
                    number,
                    is_complete,
                },
                now,
            );
        }
        let was_isolated = std::mem::replace(&mut self.is_isolated, is_isolated);
        if is_isolated && !was_isolated {
            self.report(HostError::Isolated, Severity::Warning);
        }
        Ok(behind_since)
    }

    /// Keeps links to the other hosts, and records those that it cannot reach.
    fn check_contacts(&mut self, now: Timestamp) {
        if now < self.contacts.check_at {
            return;
        }
        let runtime = self.settings.directory.runtime();
        self.contacts.check_at = now + runtime.interval("cluster.host.contacts", CHECK_INTERVAL);
        let hosts = self.settings.directory.view.lock().newest_hosts().1.clone();
        let others = hosts.nodes().filter(|node| *node != self.record.node);
        let links = others.map(|node| (node, self.settings.hub().transport.contact(node)));
        let unreachable = &mut self.record.extension.unreachable;
        let session_ttl = self.settings.session_ttl;
        self.contacts.check(now, session_ttl, links, unreachable);
    }
}
