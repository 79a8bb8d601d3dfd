//! An exhaustive search of one child on the host A, with the real slot, mode, closing, plan and
//! records.
//!
//! The host B, senders, operators and the store are the environment. Every order of their steps is
//! searched, with a bounded number of faults and requests besides the stop or suspension of A.
//! Time stands still, so no result depends on a timeout.
//! Batches of several children are not modelled.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::super::activity::{Origin, Remains, Report};
use super::super::closing::{Casts, Closing, Limits};
use super::super::exit::Ending;
use super::super::mode::Facts;
use super::super::placement::StoredHost;
use super::super::record::{HostExtension, HostRecord};
use super::super::records::Records;
use super::*;
use crate::__private::few_or_all;
use crate::supervision::Backoff;

const A: LeaseId = LeaseId(1);
const NODE: NodeId = NodeId(1);
const NOW: Timestamp = Timestamp::ZERO;
const POLICY: Policy = Policy {
    intensity: u32::MAX,
    backoff: Backoff {
        base: Duration::ZERO,
        ..Policy::DEFAULT.backoff
    },
    ..Policy::DEFAULT
};

/// The rule that a search ignores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Without {
    /// No start while a write is in doubt.
    Doubt,
    /// No end while a write is in doubt.
    Resolution,
    /// No claim unless the hosts are known as of the record.
    CurrentHosts,
    /// The loss is marked in the transaction that records the exit.
    AtomicMark,
    /// No end before the records are known as of the withdrawal.
    Completeness,
    /// A failed scan is repeated.
    Rescan,
    /// A scan is void once the host serves again.
    FreshScan,
    /// A sender's record is fetched if the watch has ended.
    Fetch,
    /// The newest knowledge wins, whatever its source.
    Newest,
    /// The rounds continue while a message is queued.
    Queued,
    /// The rounds continue while a child that has started again runs.
    Restarts,
    /// The slot remembers that an instance has received the mail.
    TakenMail,
}

/// The keys of the hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Offers {
    a_accepts: bool,
    b: Option<LeaseId>,
}

/// The store at one revision.
#[derive(Clone, Hash)]
struct Keys {
    revision: Revision,
    record: Option<StoredRecord>,
    offers: Offers,
}

/// The process of A's instance.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Process {
    Runs,
    HandsOver,
    Killed,
}

#[derive(Clone, Hash)]
struct Host {
    mode: Mode,
    closing: Closing,
    slot: Slot,
    is_due: bool,
    process: Option<Process>,
    has_messages: bool,
    /// The hosts of the watch, and those of the last fetch.
    offers: [(Revision, Offers); 2],
    withdrawn_at: Option<Revision>,
    has_scanned: bool,
    has_sender: bool,
    /// Whether a message has been queued since before the end of the rounds.
    has_cast: bool,
    in_flight: Vec<Write>,
    has_counted_loss: bool,
}

#[derive(Clone, Hash)]
struct World {
    store: Keys,
    is_drained: bool,
    is_marked: bool,
    b_runs: bool,
    /// The revisions that the watch has yet to deliver, or `None` if it has ended.
    watch: Option<VecDeque<Keys>>,
    /// The writes that have timed out, and may still arrive.
    late: Vec<Write>,
    has_lost: bool,
    /// Whether a drain must report a loss. One is exempt if it occurs outside a handover, on a
    /// drained node that runs the child because no other node can.
    needs_mark: bool,
    /// Whether a failed start has left sends that are neither with an instance nor reported.
    has_sends: bool,
    /// Whether an instance has started without them, or has received them a second time.
    is_misdelivered: bool,
    events: u8,
    a: Host,
}

/// A state of the search. The records are apart, because they have no hash.
#[derive(Clone)]
struct Node {
    world: World,
    records: Records,
}

struct Model {
    without: Option<Without>,
    key: Key,
    hosts: BTreeMap<(Offers, bool), Hosts>,
}

/// A step with its description. Only a fair one must eventually happen.
type Action = (&'static str, bool, Node);

fn hosts(offers: Offers, is_drained: bool) -> Hosts {
    let mut hosts = Hosts::default();
    let b = offers.b.map(|lease| (lease, NodeId(2), true));
    for (lease, node, accepts) in [(A, NODE, offers.a_accepts)].into_iter().chain(b) {
        let record = HostRecord {
            node,
            child_types: Vec::from_iter(accepts.then(|| "a".into())),
            extension: HostExtension::default(),
        };
        let host = StoredHost {
            created: Revision::NONE,
            modified: Revision::NONE,
            record: Some(record),
        };
        hosts.set(lease, Some(host));
    }
    hosts.set_drained(NODE, is_drained.then_some(Revision::NONE));
    hosts
}

fn exit(reports: &[Report], reason: ExitReason, ending: Option<Ending>) -> Exit {
    let mut status = Status::NEW;
    status.apply(Report::Started);
    reports.iter().for_each(|report| status.apply(*report));
    Exit {
        reason,
        ending,
        status,
        remains: Remains::default(),
        packed: None,
        unhandled: 0,
        is_handed_over: false,
    }
}

/// Returns the exit of an instance that has accepted a send, and has not completed its start.
fn failed_start() -> Exit {
    Exit {
        status: Status::NEW,
        remains: Remains {
            has_messages: true,
            has_sends: true,
            ..Remains::default()
        },
        packed: Mail::pack([()].iter(), usize::MAX),
        ..exit(&[], "bug".into(), None)
    }
}

impl Host {
    fn newest_offers(&self) -> (Revision, Offers) {
        self.offers[0].max(self.offers[1])
    }

    fn leave(&mut self, cause: Cause) {
        self.is_due |= self.mode.leave(cause, NOW) && !self.slot.is_vacant();
    }

    fn take_round(&mut self) {
        if let Some(number) = self.closing.due_round() {
            self.leave(Cause::Round {
                number,
                is_complete: false,
            });
        }
    }
}

impl World {
    fn commit(&mut self, change: impl FnOnce(&mut Keys)) {
        self.store.revision = self.store.revision.next();
        change(&mut self.store);
        if let Some(watch) = &mut self.watch {
            watch.push_back(self.store.clone());
        }
    }

    fn put(&mut self, record: Option<Record>) {
        self.commit(|keys| {
            let created = keys
                .record
                .as_ref()
                .map_or(keys.revision, |old| old.created);
            keys.record = record.map(|record| StoredRecord {
                record,
                created,
                modified: keys.revision,
            });
        });
    }

    /// Gives the child to a host for a new start, or releases it.
    fn assign(&mut self, owner: Option<LeaseId>) {
        let stored = self.store.record.clone();
        let mut record = stored.map_or_else(|| Record::new(Vec::new().into()), |old| old.record);
        record.starts += u64::from(owner.is_some());
        record.owner = owner;
        self.b_runs = owner.is_some_and(|owner| owner != A);
        if self.b_runs {
            self.is_misdelivered |=
                record.extension.mail.take().is_some() != std::mem::take(&mut self.has_sends);
        } else if self.has_sends {
            record.extension.mail = failed_start().packed.map(|packed| packed.mail);
        }
        self.put(Some(record));
    }

    fn apply(&mut self, write: &Write) {
        let stored = self.store.record.as_ref();
        if stored.map_or(Revision::NONE, |stored| stored.modified) == write.over {
            self.is_marked |= write.marks.contains(&NODE);
            self.put(write.record.clone());
        }
    }

    fn owner(&self) -> Option<LeaseId> {
        self.store.record.as_ref()?.record.owner
    }

    /// Returns `true` if A is drained, and knows of no other host.
    fn is_last_resort(&self) -> bool {
        self.is_drained && self.a.newest_offers().1.b.is_none() && self.a.mode.cause().is_none()
    }

    /// Returns the violation of safety, if there is one.
    fn violation(&self) -> Option<&'static str> {
        let a = &self.a;
        let is_abandoned = matches!(a.mode, Mode::Abandoned(_));
        let is_owner = self.owner() == Some(A);
        let is_live = a.process.is_some_and(|process| process != Process::Killed);
        let has_closed = matches!(a.mode.cause(), Some(Cause::Exit | Cause::Suspension));
        let stored = self.store.record.as_ref();
        let has_mail = stored.is_some_and(|stored| stored.record.extension.mail.is_some());
        let has_lost_send = self.has_sends && !has_mail && !a.has_messages;
        let is_killed = a.process == Some(Process::Killed);
        let has_ended = matches!(a.mode, Mode::Ended(_));
        let has_stray_messages = a.mode.is_over() && a.has_messages;
        let is_miscounted = self.has_lost != a.has_counted_loss;
        let lacks_mark = self.needs_mark && !self.is_marked && !is_owner && !is_abandoned;
        let has_false_mark = self.is_marked && !self.has_lost && !a.has_messages;
        let checks = [
            (self.is_misdelivered, "a send is repeated or overtaken"),
            (has_lost_send, "a send vanishes"),
            (has_closed && a.has_cast, "the rounds abandon a message"),
            (has_closed && is_live, "an instance outlives the rounds"),
            (is_live && self.b_runs, "two instances run"),
            (is_killed && !is_abandoned, "a healthy instance is killed"),
            (has_ended && is_owner, "a clean host leaves a child behind"),
            (has_stray_messages, "messages outlive their host"),
            (is_miscounted, "the result of the stop is wrong"),
            (lacks_mark, "a drain misses a loss"),
            (has_false_mark, "a drain invents a loss"),
        ];
        let violated = checks.iter().find(|(is_wrong, _)| *is_wrong);
        violated.map(|(_, text)| *text)
    }
}

impl Model {
    fn ignores(&self, rule: Without) -> bool {
        self.without == Some(rule)
    }

    /// Steps the slot, and performs its effects.
    fn step(&self, node: &mut Node, input: Input) {
        let (hosts_at, offers) = node.world.a.newest_offers();
        let world = &mut node.world;
        let hosts = &self.hosts[&(offers, world.is_drained)];
        let a = &mut world.a;
        let env = Env {
            now: NOW,
            key: &self.key,
            kind: Kind {
                is_on_demand: true,
                ..Kind::default()
            },
            policy: &POLICY,
            initial: None,
            stored: node.records.get(&self.key),
            awaits_mail: false,
            hosts,
            hosts_at: if self.ignores(Without::CurrentHosts) {
                Revision(u64::MAX)
            } else {
                hosts_at
            },
            children: 1,
            own: A,
            node: NODE,
            mode: &a.mode,
            stop_limit: Duration::ZERO,
            time_limit: &|_, usual| usual,
            has_sender: a.has_sender && hosts.candidates(&self.key.scope, &[]).is_empty(),
            may_write: true,
            lacks_reserve: &|| false,
            instance: a.process.map(|_| Observation {
                status: exit(&[], ExitReason::Normal, None).status,
                terms: Terms::Mandatory,
                queued: 0,
                is_handed_over: false,
                final_saves: 0,
            }),
            place: &|_, nodes| nodes.first().copied(),
            blocked_on: &|| None,
            unsettled_since: &|| None,
        };
        a.slot.has_taken_mail &= !self.ignores(Without::TakenMail);
        let is_writing = a.slot.write.is_some();
        let mut effects = Vec::new();
        a.is_due = a.slot.step(input, &env, &mut effects) <= NOW;
        // A host that gives up cannot know whether its release has passed the mail on.
        let reports_mail = |effect: &Effect| matches!(effect, Effect::Report(Problem::MailLost(_)));
        world.has_lost |= is_writing && a.mode.is_over() && effects.iter().any(reports_mail);
        let has_turn = effects
            .iter()
            .any(|effect| matches!(effect, Effect::QueueMove));
        self.perform(world, effects);
        if has_turn {
            self.step(node, Input::Turn { is_optional: false });
        }
    }

    fn perform(&self, world: &mut World, effects: Vec<Effect>) {
        let is_last_resort = world.is_last_resort();
        let a = &mut world.a;
        for effect in effects {
            match effect {
                Effect::Start(mail) => {
                    let needs_mail = std::mem::take(&mut world.has_sends) && !a.has_messages;
                    world.is_misdelivered |= mail.is_some() != needs_mail;
                    (a.process, a.has_messages, a.has_sender) = (Some(Process::Runs), false, false);
                    a.has_cast = false;
                    if a.mode.round().is_some() && !self.ignores(Without::Restarts) {
                        a.closing.on_start(&self.key);
                    }
                }
                Effect::Request { .. } => a.process = Some(Process::HandsOver),
                Effect::Kill => a.process = Some(Process::Killed),
                Effect::Write(mut write) => {
                    write.marks.retain(|_| !self.ignores(Without::AtomicMark));
                    a.in_flight.push(*write);
                }
                Effect::Report(Problem::MailLost(_)) => {
                    world.has_lost |= std::mem::take(&mut world.has_sends);
                }
                Effect::DropMessages { stored: 1.. } => a.has_messages = false,
                Effect::DropMessages { stored: 0 } => {
                    world.has_sends = false;
                    (a.has_messages, a.has_counted_loss, world.has_lost) = (false, true, true);
                    world.needs_mark |= !is_last_resort;
                }
                Effect::Lose(_) => a.has_counted_loss = true,
                Effect::QueueMove
                | Effect::Insist
                | Effect::Withdraw
                | Effect::Declined
                | Effect::Close
                | Effect::Abort
                | Effect::AwaitRoom
                | Effect::AwaitSends
                | Effect::Report(_)
                | Effect::Settled
                | Effect::NotExpected
                | Effect::Restarted
                | Effect::GivenUp => {}
            }
        }
    }

    /// Adds the store's current record to what A knows.
    fn fetch_record(&self, node: &mut Node) {
        let (revision, record) = (node.world.store.revision, node.world.store.record.clone());
        node.world.a.is_due |= node.records.merge(&self.key, revision, record);
    }

    fn fetch_hosts(node: &mut Node) {
        let World { a, store, .. } = &mut node.world;
        a.offers[1] = (store.revision, store.offers);
        a.is_due = true;
    }

    fn actions(&self, from: &Node) -> Vec<Action> {
        let mut actions = Vec::new();
        let has_events = from.world.events > 0;
        let mut add = |text, kind: Turn, change: &dyn Fn(&mut Node)| {
            if kind != Turn::Event || has_events {
                let mut node = from.clone();
                node.world.events -= u8::from(kind == Turn::Event);
                change(&mut node);
                actions.push((text, kind == Turn::Fair, node));
            }
        };
        self.instance_actions(&from.world, &mut add);
        // Its lease is revoked, so no write of A arrives any more.
        if !from.world.a.mode.is_over() {
            Self::environment_actions(&from.world, &mut add);
            self.store_actions(from, &mut add);
            self.host_actions(from, &mut add);
        }
        actions
    }

    fn environment_actions(world: &World, add: &mut Add<'_>) {
        let Keys { record, offers, .. } = &world.store;
        let b = offers.b;
        match record {
            None if offers.a_accepts => add("a sender assigns it to A", Turn::Event, &|node| {
                node.world.assign(Some(A));
            }),
            None => {}
            Some(stored) => add("an operator edits the record", Turn::Event, &|node| {
                node.world.put(Some(stored.record.clone()));
            }),
        }
        if b.is_some() && world.owner().is_none() {
            let kind = Turn::fair_if(record.is_some() || world.a.has_cast);
            add("B takes and starts it", kind, &|node| node.world.assign(b));
        }
        if world.b_runs {
            add("B hands over", Turn::Event, &|node| node.world.assign(None));
            add("B fails to start it", Turn::Event, &|node| {
                node.world.has_sends = true;
                node.world.assign(None);
            });
        } else if b == Some(LeaseId(2)) {
            add("B restarts", Turn::Event, &|node| {
                node.world.commit(|keys| keys.offers.b = Some(LeaseId(3)));
            });
            // Only then does it change a decision of A, and it enlarges the search.
            if world.is_drained {
                add("B stops", Turn::Event, &|node| {
                    node.world.commit(|keys| keys.offers.b = None);
                });
            }
        }
        add("A is drained or undrained", Turn::Event, &|node| {
            node.world.is_drained ^= true;
            node.world.a.is_due = true;
        });
        if !world.a.has_sender {
            add("a process on A sends to it", Turn::Event, &|node| {
                (node.world.a.has_sender, node.world.a.is_due) = (true, true);
                node.world.a.has_cast = node.world.a.mode.round().is_some();
            });
        }
        if world.a.has_cast && (world.b_runs || world.a.process == Some(Process::Runs)) {
            add("it accepts the message", Turn::Fair, &|node| {
                (node.world.a.has_sender, node.world.a.has_cast) = (false, false);
            });
        }
        if world.watch.is_some() {
            add("A's watch ends", Turn::Event, &|node| {
                node.world.watch = None;
            });
        }
    }

    fn store_actions(&self, from: &Node, add: &mut Add<'_>) {
        let world = &from.world;
        if let Some(keys) = world.watch.as_ref().and_then(VecDeque::front) {
            add("A's watch advances", Turn::Fair, &|node| {
                node.world.watch.as_mut().and_then(VecDeque::pop_front);
                node.world.a.offers[0] = (keys.revision, keys.offers);
                node.world.a.is_due = true;
                node.records.advance(keys.revision);
                node.records.apply(&self.key, keys.record.clone());
                if self.ignores(Without::Newest) {
                    node.records.ahead.clear();
                }
            });
        }
        for index in 0..world.late.len() {
            add("the late write arrives", Turn::Free, &|node| {
                let write = node.world.late.remove(index);
                node.world.apply(&write);
            });
        }
        for (index, write) in world.a.in_flight.iter().enumerate() {
            let written = |outcome| Input::Written {
                over: write.over,
                outcome,
                retry_at: NOW,
            };
            add("the write returns", Turn::Fair, &|node| {
                node.world.a.in_flight.remove(index);
                node.world.apply(write);
                self.fetch_record(node);
                self.step(node, written(WriteOutcome::Known));
            });
            add("the write times out", Turn::Event, &|node| {
                node.world.late.push(node.world.a.in_flight.remove(index));
                let outcome = match self.ignores(Without::Doubt) {
                    true => WriteOutcome::Known,
                    false => WriteOutcome::InDoubt,
                };
                self.step(node, written(outcome));
            });
            let stored = world.store.record.as_ref();
            if write.adds_mail && stored.is_some_and(|stored| stored.modified == write.over) {
                add("the store rejects the mail", Turn::Event, &|node| {
                    node.world.a.in_flight.remove(index);
                    self.step(node, written(WriteOutcome::MailRejected));
                });
            }
        }
        let known = from.records.get(&self.key);
        let has_stale_hosts = world.a.has_cast && world.a.newest_offers().1 != world.store.offers;
        let is_asked = world.a.has_sender
            && (known != world.store.record.as_ref() || has_stale_hosts)
            && !self.ignores(Without::Fetch);
        if world.watch.is_none() && (is_asked || world.a.newest_offers().0 < from.records.expected)
        {
            add("A fetches", Turn::Fair, &|node| {
                Self::fetch_hosts(node);
                if is_asked {
                    self.fetch_record(node);
                }
            });
        }
    }

    fn instance_actions(&self, world: &World, add: &mut Add<'_>) {
        let Some(process) = world.a.process else {
            return;
        };
        let is_exempt = process == Process::Runs && world.is_last_resort();
        let mut ends = |text, kind, has_lost, exit: Exit| {
            add(text, kind, &|node| {
                node.world.has_lost |= has_lost;
                node.world.needs_mark |= has_lost && !is_exempt;
                node.world.a.has_messages = exit.remains.has_messages;
                node.world.has_sends = exit.packed.is_some();
                node.world.a.process = None;
                let mut exit = exit.clone();
                exit.is_handed_over = process != Process::Runs;
                self.step(node, Input::Exited(exit));
            });
        };
        let handles = Report::Handles(Origin::Mailbox);
        if process == Process::Killed {
            let killed = |reports: &[Report]| exit(reports, ExitReason::Killed, None);
            let (idle, busy) = (killed(&[]), killed(&[handles]));
            ends("it is killed while idle", Turn::Fair, false, idle);
            return ends("it is killed in a handler", Turn::Fair, true, busy);
        }
        let returned = Some(Ending::Returned(Ok(Vec::new().into())));
        let kind = Turn::fair_if(process == Process::HandsOver);
        let normal = exit(&[], ExitReason::Normal, returned);
        ends("it returns", kind, false, normal);
        let failed = |reports: &[Report]| exit(reports, "bug".into(), None);
        let mut with_messages = failed(&[handles]);
        with_messages.remains = failed_start().remains;
        let with_change = failed(&[Report::Changed, handles]);
        for (text, has_lost, exit) in [
            ("it fails with a stored state", false, failed(&[handles])),
            ("it fails with a change", true, with_change),
            ("it fails to start", false, failed_start()),
            ("it fails with queued messages", false, with_messages),
        ] {
            ends(text, Turn::Event, has_lost, exit);
        }
    }

    fn host_actions(&self, from: &Node, add: &mut Add<'_>) {
        let a = &from.world.a;
        if a.is_due {
            add("A steps the slot", Turn::Fair, &|node| {
                self.step(node, Input::Review);
            });
        }
        add("A's lease ends, or it gives up", Turn::Free, &|node| {
            node.world.a.mode.abandon();
            self.step(node, Input::Review);
        });
        if let None | Some(Cause::Lag) = a.mode.cause() {
            add("A's node stops or is suspended", Turn::Free, &|node| {
                node.world.a.closing.begin(NOW);
                node.world.a.take_round();
            });
        }
        match a.mode.cause() {
            // The counterexamples of the other rules need no lag, which enlarges their searches.
            None if self.without.is_some_and(|rule| rule != Without::FreshScan) => return,
            None if from.world.store.offers.a_accepts => {
                return add("A's view lags", Turn::Event, &|node| {
                    node.world.a.leave(Cause::Lag);
                });
            }
            None => {
                return add("A offers its child types again", Turn::Fair, &|node| {
                    node.world.commit(|keys| keys.offers.a_accepts = true);
                    node.records.expect(node.world.store.revision);
                });
            }
            Some(Cause::Round {
                is_complete: true, ..
            }) => self.closing_actions(a, add),
            Some(Cause::Suspension) => add("A's suspended node stops", Turn::Free, &|node| {
                node.world.a.leave(Cause::Exit);
            }),
            Some(_) => {}
        }
        self.leaving_actions(from, add);
    }

    fn closing_actions(&self, a: &Host, add: &mut Add<'_>) {
        let casts = match a.has_cast && !self.ignores(Without::Queued) {
            true => Casts::Queued,
            false => Casts::None,
        };
        let limits = Limits::new(Duration::ZERO, Duration::ZERO);
        let pause = a.closing.clone().pause(NOW, casts, limits, u32::MAX);
        if pause.is_none() {
            add("A receives its exit signal", Turn::Fair, &|node| {
                node.world.a.leave(Cause::Exit);
            });
            // The counterexamples of the rules need no suspension, which enlarges their searches.
            if self.without.is_none() {
                add("A's suspended host leaves", Turn::Fair, &|node| {
                    node.world.a.leave(Cause::Suspension);
                });
            }
            return;
        }
        let mut next = a.clone();
        next.closing.next_round();
        next.take_round();
        if next.mode != a.mode {
            add("another round begins", Turn::Fair, &|node| {
                node.world.a = next.clone();
            });
        }
    }

    fn leaving_actions(&self, from: &Node, add: &mut Add<'_>) {
        let a = &from.world.a;
        if a.withdrawn_at.is_none() {
            add("A withdraws", Turn::Fair, &|node| {
                node.world.commit(|keys| keys.offers.a_accepts = false);
                node.world.a.withdrawn_at = Some(node.world.store.revision);
                node.records.expect(node.world.store.revision);
            });
        }
        let known_at = match a.has_scanned || self.ignores(Without::Completeness) {
            true => Revision(u64::MAX),
            false => from.records.watched_at(),
        };
        if a.mode.needs_scan(known_at) {
            add("A scans", Turn::Fair, &|node| {
                node.world.a.has_scanned = true;
                Self::fetch_hosts(node);
                if node.world.owner() == Some(A) {
                    self.fetch_record(node);
                }
            });
            if self.ignores(Without::Rescan) {
                add("the scan fails", Turn::Event, &|node| {
                    node.world.a.has_scanned = true;
                });
            }
        }
        let mut slot = a.slot.clone();
        slot.write
            .take_if(|write| write.is_in_doubt && self.ignores(Without::Resolution));
        let facts = Facts {
            now: NOW,
            stop_limit: Duration::ZERO,
            withdrawn_at: a.withdrawn_at,
            known_at,
            followed_at: from.world.watch.as_ref().and(from.records.revision),
            has_children: a.is_due || !slot.is_vacant(),
            has_work: slot.has_work_before(a.mode.round()),
            // A removal only makes the host give up, which the search allows in every state.
            is_removed: false,
        };
        let mut mode = a.mode.clone();
        mode.step(&facts);
        if mode != a.mode {
            add("A steps its mode", Turn::Fair, &|node| {
                let a = &mut node.world.a;
                a.mode = mode.clone();
                if let Some(round) = mode.completed_round() {
                    a.closing.complete(round);
                }
                if mode == Mode::Serving {
                    a.withdrawn_at = None;
                    a.has_scanned &= self.ignores(Without::FreshScan);
                    a.is_due |= !a.slot.is_vacant();
                }
            });
        }
    }

    /// Returns the problem with a state in which nothing more must happen.
    fn deadlock(&self, node: &Node) -> Option<&'static str> {
        let (world, a) = (&node.world, &node.world.a);
        let is_current = node.records.get(&self.key) == world.store.record.as_ref();
        let is_idle_owner =
            world.watch.is_some() && world.owner() == Some(A) && a.process.is_none();
        match a.mode {
            Mode::Withdrawing(_) | Mode::Emptying(..) => Some("the stop needs a timeout"),
            Mode::Serving if a.has_sender && !is_current => Some("a sender never finds the child"),
            Mode::Serving if is_idle_owner => Some("the owner never starts the child"),
            Mode::Serving | Mode::Ended(_) | Mode::Abandoned(_) => None,
        }
    }

    fn fingerprint(&self, node: &Node) -> u64 {
        let mut hasher = DefaultHasher::new();
        let records = &node.records;
        let known = (records.watched.get(&self.key), records.ahead.get(&self.key));
        (&node.world, known, records.expected).hash(&mut hasher);
        hasher.finish()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    /// It must eventually happen.
    Fair,
    /// It may happen.
    Free,
    /// A fault or a request, of which there is a bounded number.
    Event,
}

impl Turn {
    const fn fair_if(is_due: bool) -> Self {
        if is_due { Self::Fair } else { Self::Event }
    }
}

type Add<'a> = dyn FnMut(&'static str, Turn, &dyn Fn(&mut Node)) + 'a;

fn initial(b: Option<LeaseId>, events: u8) -> Node {
    let revision = Revision(1);
    let offers = Offers { a_accepts: true, b };
    let mut records = Records::default();
    records.advance(revision);
    let mut closing = Closing::default();
    closing.set_host(true);
    let a = Host {
        closing,
        mode: Mode::Serving,
        slot: Slot::VACANT,
        is_due: false,
        process: None,
        has_messages: false,
        offers: [(revision, offers); 2],
        withdrawn_at: None,
        has_scanned: false,
        has_sender: false,
        has_cast: false,
        in_flight: Vec::new(),
        has_counted_loss: false,
    };
    let world = World {
        store: Keys {
            revision,
            record: None,
            offers,
        },
        is_drained: false,
        is_marked: false,
        b_runs: false,
        watch: Some(VecDeque::new()),
        late: Vec::new(),
        has_lost: false,
        needs_mark: false,
        has_sends: false,
        is_misdelivered: false,
        events,
        a,
    };
    Node { world, records }
}

/// Returns the number of states, or the shortest counterexample. The search is breadth-first.
fn search(without: Option<Without>, events: u8) -> Result<usize, String> {
    let mut views = BTreeMap::new();
    for b in [None, Some(LeaseId(2)), Some(LeaseId(3))] {
        for offers in [true, false].map(|a_accepts| Offers { a_accepts, b }) {
            views.insert((offers, true), hosts(offers, true));
            views.insert((offers, false), hosts(offers, false));
        }
    }
    let model = Model {
        without,
        key: Key::new("a", "x"),
        hosts: views,
    };
    // Each state's predecessor and the step from there, and the fair steps from each state.
    let mut parents = vec![None, None];
    let mut fair: Vec<Vec<usize>> = Vec::new();
    let mut known = BTreeMap::new();
    // Without B, a stopping A must start the child again for its own senders.
    let mut queue = VecDeque::from([initial(Some(LeaseId(2)), events), initial(None, events)]);
    while let Some(node) = queue.pop_front() {
        let index = fair.len();
        let mut successors = Vec::new();
        for (text, is_fair, next) in model.actions(&node) {
            let next = *known.entry(model.fingerprint(&next)).or_insert_with(|| {
                parents.push(Some((index, text)));
                queue.push_back(next);
                parents.len() - 1
            });
            successors.extend(is_fair.then_some(next));
        }
        let deadlock = || model.deadlock(&node).filter(|_| successors.is_empty());
        if let Some(problem) = node.world.violation().or_else(deadlock) {
            let path = std::iter::successors(parents[index], |(parent, _)| parents[*parent]);
            let mut steps = Vec::from_iter(path.map(|(_, text)| text));
            steps.reverse();
            return Err(format!("{problem}: {}", steps.join("; ")));
        }
        fair.push(successors);
    }
    if has_cycle(&fair) {
        return Err("fair steps can repeat for ever".into());
    }
    Ok(fair.len())
}

fn has_cycle(edges: &[Vec<usize>]) -> bool {
    let mut incoming = vec![0_u32; edges.len()];
    for target in edges.iter().flatten() {
        incoming[*target] += 1;
    }
    let mut free = Vec::from_iter((0..edges.len()).filter(|node| incoming[*node] == 0));
    while let Some(node) = free.pop() {
        for target in &edges[node] {
            incoming[*target] -= 1;
            free.extend((incoming[*target] == 0).then_some(*target));
        }
    }
    incoming.iter().any(|count| *count > 0)
}

#[test]
fn every_order_of_events_is_safe_and_settles_without_a_timeout() {
    let states = search(None, few_or_all(1, 2)).unwrap_or_else(|problem| panic!("{problem}"));
    assert!(states > few_or_all(1_000, 30_000), "{states}");
}

#[test]
fn search_finds_a_counterexample_without_each_rule() {
    let left_behind = "a clean host leaves a child behind";
    for (rule, events, expected) in [
        (Without::Doubt, 4, "two instances run"),
        (Without::Resolution, 3, left_behind),
        (Without::CurrentHosts, 3, "two instances run"),
        (Without::AtomicMark, 2, "a drain misses a loss"),
        (Without::Completeness, 1, left_behind),
        (Without::Rescan, 2, left_behind),
        (Without::FreshScan, 2, left_behind),
        (Without::Queued, 1, "the rounds abandon a message"),
        (Without::Restarts, 1, "an instance outlives the rounds"),
        (Without::TakenMail, 3, "the result of the stop is wrong"),
        (Without::Fetch, 3, "a sender never finds the child"),
        (Without::Newest, 3, "a healthy instance is killed"),
    ] {
        // The number of states grows steeply with each event.
        if events > few_or_all(2, u8::MAX) {
            continue;
        }
        let problem = search(Some(rule), events).unwrap_err();
        assert!(problem.starts_with(expected), "{rule:?}: {problem}");
    }
}
