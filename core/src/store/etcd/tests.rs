//! Tests of the engine over a scripted transport.

use std::collections::VecDeque;
use std::future::ready;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::future::join_all;

use self::Reaction::{Fail, Hang, Serve};
use super::WireRefusal::{Compacted, Full, Future, LeaseNotFound};
use super::{Call, EtcdOptions, EtcdStore, Wire, WireError, WireEvent, WireRefusal, WireWatch};
use crate::process::Node;
use crate::runtime::{Clock, timeout};
use crate::store::{
    Change, Changes, Class, CompactError, Compare, Consistency, Granted, Invalid, KeepAlive,
    KeyRange, LeaseError, LeaseId, LeaseInfo, LeaseState, Limits, Operation, Read, ReadError,
    Reading, Revision, Store, TransactError, Transacted, Transaction, Unavailable, Unknown, Watch,
    WatchError,
};
use crate::sync::join;
use crate::testing::{assert_matches, millis, run};

/// A member's reaction to the next request.
#[derive(Debug, Clone)]
enum Reaction {
    Serve,
    Fail(WireError),
    /// Never responds.
    Hang,
}

/// Returns the reaction of a member that refuses a request.
fn refuse(refusal: WireRefusal) -> Reaction {
    Fail(refusal.into())
}

#[derive(Debug, Default)]
struct Script {
    reactions: VecDeque<Reaction>,
    /// The revisions of the next reads and transactions.
    revisions: VecDeque<Revision>,
    /// The events and final error of each watch.
    watches: VecDeque<VecDeque<Result<WireEvent, WireError>>>,
    /// The endpoint and description of each request.
    requests: Vec<(usize, String)>,
}

/// Two endpoints that follow a script and then serve normally.
#[derive(Debug, Clone, Default)]
struct Scripted(Arc<Mutex<Script>>);

impl Scripted {
    fn new(reactions: impl IntoIterator<Item = Reaction>) -> Self {
        let scripted = Self::default();
        scripted.0.lock().unwrap().reactions.extend(reactions);
        scripted
    }

    fn with_watch(self, events: impl IntoIterator<Item = Result<WireEvent, WireError>>) -> Self {
        let events = events.into_iter().collect();
        self.0.lock().unwrap().watches.push_back(events);
        self
    }

    fn with_revisions(self, revisions: impl IntoIterator<Item = u64>) -> Self {
        self.0.lock().unwrap().revisions = revisions.into_iter().map(Revision).collect();
        self
    }

    fn next_revision(&self) -> Option<Revision> {
        self.0.lock().unwrap().revisions.pop_front()
    }

    fn react<T: Send + 'static>(
        &self,
        endpoint: usize,
        description: String,
        response: T,
    ) -> Call<'_, T> {
        let mut script = self.0.lock().unwrap();
        script.requests.push((endpoint, description));
        match script.reactions.pop_front().unwrap_or(Serve) {
            Serve => Box::pin(ready(Ok(response))),
            Fail(error) => Box::pin(ready(Err(error))),
            Hang => Box::pin(std::future::pending()),
        }
    }

    fn requests(&self) -> Vec<(usize, String)> {
        self.0.lock().unwrap().requests.clone()
    }

    fn store(&self, node: &Node) -> Store {
        self.store_with(node, EtcdOptions::default())
    }

    fn store_with(&self, node: &Node, options: EtcdOptions) -> Store {
        let wire = Arc::new(self.clone());
        let store = EtcdStore::over(node.runtime().clone(), wire, options);
        store.within(Duration::from_secs(5))
    }
}

impl Wire for Scripted {
    fn endpoints(&self) -> usize {
        2
    }

    fn range(&self, endpoint: usize, read: Read) -> Call<'_, Reading> {
        let reading = Reading {
            revision: self.next_revision().unwrap_or(Revision(7)),
            entries: Vec::new(),
            count: 0,
            more: false,
        };
        self.react(endpoint, format!("range {}", read.range), reading)
    }

    fn txn(&self, endpoint: usize, _transaction: Transaction) -> Call<'_, Transacted> {
        let done = Transacted {
            succeeded: true,
            revision: self.next_revision().unwrap_or(Revision(8)),
            done: Vec::new(),
        };
        self.react(endpoint, "txn".into(), done)
    }

    fn lease_grant(
        &self,
        endpoint: usize,
        lease: Option<LeaseId>,
        ttl: Duration,
    ) -> Call<'_, Granted> {
        let granted = Granted {
            lease: lease.unwrap_or(LeaseId(1)),
            ttl: ttl.max(Duration::from_secs(1)),
            revision: Revision(7),
        };
        self.react(endpoint, "grant".into(), granted)
    }

    fn lease_keep_alive(&self, endpoint: usize, _lease: LeaseId) -> Call<'_, Duration> {
        self.react(endpoint, "keep_alive".into(), Duration::from_secs(1))
    }

    fn lease_revoke(&self, endpoint: usize, _lease: LeaseId) -> Call<'_, Revision> {
        self.react(endpoint, "revoke".into(), Revision(8))
    }

    fn lease_time_to_live(&self, endpoint: usize, lease: LeaseId) -> Call<'_, LeaseInfo> {
        let info = LeaseInfo {
            lease,
            ttl: Duration::from_secs(1),
            remaining: Duration::from_secs(1),
            keys: Vec::new(),
        };
        self.react(endpoint, format!("time_to_live {}", lease.0), info)
    }

    fn lease_leases(&self, endpoint: usize) -> Call<'_, Vec<LeaseId>> {
        self.react(endpoint, "leases".into(), Vec::new())
    }

    fn watch(
        &self,
        endpoint: usize,
        range: KeyRange,
        from: Revision,
    ) -> Call<'_, Box<dyn WireWatch>> {
        let events = self.0.lock().unwrap().watches.pop_front();
        let watch: Box<dyn WireWatch> = Box::new(ScriptedWatch(events.unwrap_or_default()));
        self.react(endpoint, format!("watch {range} {from}"), watch)
    }

    fn compact(&self, endpoint: usize, _revision: Revision) -> Call<'_, ()> {
        self.react(endpoint, "compact".into(), ())
    }
}

/// A watch that yields its scripted events and then stays pending.
struct ScriptedWatch(VecDeque<Result<WireEvent, WireError>>);

/// `Progress(Revision::NONE)` stands for silence until the next poll.
impl WireWatch for ScriptedWatch {
    fn poll_next(&mut self, _context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>> {
        let event = self
            .0
            .pop_front()
            .filter(|event| !matches!(event, Ok(WireEvent::Progress(Revision::NONE))));
        event.map_or(Poll::Pending, Poll::Ready)
    }
}

fn not_taken() -> WireError {
    let reason = "connection refused".into();
    WireError::NotTaken { reason }
}

fn lost() -> WireError {
    let reason = "connection reset".into();
    WireError::Lost { reason }
}

fn denied() -> Reaction {
    let reason = "permission denied".into();
    refuse(WireRefusal::Other { reason })
}

fn changes(revision: u64) -> Changes {
    let change = Change::Deleted {
        key: "a".into(),
        previous: None,
    };
    Changes {
        revision: Revision(revision),
        changes: vec![change],
    }
}

fn changed(revisions: &[u64]) -> Result<WireEvent, WireError> {
    let changes = revisions.iter().copied().map(changes);
    Ok(WireEvent::Changes(changes.collect()))
}

fn progress(revision: u64) -> Result<WireEvent, WireError> {
    Ok(WireEvent::Progress(Revision(revision)))
}

/// Watches all keys from revision 2.
async fn watch_all(store: &Store) -> Watch {
    let watch = store.watch_from(KeyRange::all(), Revision(2));
    watch.await.unwrap()
}

fn requests(description: &str, endpoints: &[usize]) -> Vec<(usize, String)> {
    let description = |endpoint: &usize| (*endpoint, description.to_owned());
    endpoints.iter().map(description).collect()
}

#[test]
fn transaction_with_a_lost_response_is_not_retried() {
    run(1, |node| async move {
        let wire = Scripted::new([Fail(lost())]);
        let put = wire.store(&node).put("a", "1").await;
        let unknown = matches!(
            put,
            Err(TransactError::Unknown(Unknown::ConnectionLost { .. }))
        );
        assert!(unknown, "{put:?}");
        assert_eq!(wire.requests(), requests("txn", &[0]));
    });
}

#[test]
fn transaction_that_times_out_has_an_unknown_outcome() {
    run(1, |node| async move {
        let wire = Scripted::new([Hang]);
        let started_at = node.runtime().now();
        let put = wire.store(&node).put("a", "1").await;
        let limit = Duration::from_secs(5);
        assert_eq!(put, Err(Unknown::TimedOut { limit }.into()));
        assert_eq!(node.runtime().now().since(started_at), limit);
        assert_eq!(wire.requests(), requests("txn", &[0]));
    });
}

#[test]
fn unaccepted_request_fails_over_and_later_requests_follow() {
    run(1, |node| async move {
        let wire = Scripted::new([Fail(not_taken())]);
        let store = wire.store(&node);
        assert_eq!(store.put("a", "1").await, Ok(Revision(8)));
        assert_eq!(store.put("a", "1").await, Ok(Revision(8)));
        assert_eq!(wire.requests(), requests("txn", &[0, 1, 1]));
    });
}

#[test]
fn read_fails_over_when_an_endpoint_hangs() {
    run(1, |node| async move {
        let wire = Scripted::new([Hang, Fail(lost())]);
        assert_eq!(wire.store(&node).get("a").await, Ok(None));
        assert_eq!(wire.requests(), requests("range a", &[0, 1, 0]));
    });
}

#[test]
fn unaccepted_request_times_out_with_the_last_error() {
    run(1, |node| async move {
        let wire = Scripted::new(std::iter::repeat_n(Fail(not_taken()), 1_000));
        let started_at = node.runtime().now();
        let put = wire.store(&node).put("a", "1").await;
        let limit = Duration::from_secs(5);
        let reason = "connection refused".to_owned();
        assert_eq!(put, Err(Unavailable::Unreachable { limit, reason }.into()));
        assert_eq!(node.runtime().now().since(started_at), limit);
    });
}

#[test]
fn denied_request_is_not_retried() {
    run(1, |node| async move {
        let wire = Scripted::new([denied()]);
        let reason = "permission denied".to_owned();
        let get = wire.store(&node).get("a").await;
        assert_eq!(get, Err(ReadError::from(Unavailable::Failed { reason })));
        assert_eq!(wire.requests(), requests("range a", &[0]));
    });
}

#[test]
fn write_rejected_over_quota_has_an_unknown_outcome() {
    run(1, |node| async move {
        let wire = Scripted::new([refuse(Full), refuse(Full)]);
        let store = wire.store(&node);
        let put = store.put("a", "1").await.unwrap_err();
        assert_matches!(put, TransactError::Unknown(Unknown::Full { .. }));
        for advice in ["compacted", "defragmented", "disarmed"] {
            assert!(put.to_string().contains(advice), "{put}");
        }
        let granted = store.grant(Duration::from_secs(1)).await;
        assert_matches!(granted, Err(LeaseError::Unknown(Unknown::Full { .. })));
        assert_eq!(wire.requests(), [(0, "txn".into()), (0, "grant".into())]);
    });
}

#[test]
fn missing_lease_of_a_transaction_is_identified() {
    run(1, |node| async move {
        let rejected = || refuse(LeaseNotFound);
        let wire = Scripted::new([rejected(), Serve, rejected()]);
        let steps = [
            Operation::put_leased("a", "1", LeaseId(9)),
            Operation::put_leased("b", "1", LeaseId(4)),
            Operation::put_leased("c", "1", LeaseId(9)),
        ];
        let done = wire.store(&node).transact(Transaction::of(steps)).await;
        let lease = LeaseId(9);
        assert_eq!(done, Err(TransactError::LeaseNotFound { lease }));
        let mut requests = requests("txn", &[0]);
        requests.extend([(0, "time_to_live 4".into()), (0, "time_to_live 9".into())]);
        assert_eq!(wire.requests(), requests);
    });
}

#[test]
fn broken_watch_resumes_after_the_last_delivered_revision() {
    run(1, |node| async move {
        let wire = Scripted::new([])
            .with_watch([changed(&[3, 5]), Err(lost())])
            .with_watch([changed(&[5, 6]), progress(11), Err(lost())])
            .with_watch([changed(&[12])]);
        let store = wire.store(&node);
        let mut watch = watch_all(&store).await;
        let mut events = Vec::new();
        for _ in 0..4 {
            events.push(watch.next().await.unwrap().revision.0);
        }
        assert_eq!(events, [3, 5, 6, 12]);
        assert_eq!(watch.position(), Revision(13));
        let expected = [(0, "watch .. r2"), (1, "watch .. r6"), (0, "watch .. r12")];
        let expected = expected.map(|(endpoint, description)| (endpoint, description.to_owned()));
        assert_eq!(wire.requests(), expected);
    });
}

#[test]
fn compacted_watch_fails_at_its_position() {
    run(1, |node| async move {
        let wire =
            Scripted::new([]).with_watch([changed(&[3]), Ok(WireEvent::Compacted(Revision(9)))]);
        let store = wire.store(&node);
        let mut watch = watch_all(&store).await;
        assert_eq!(watch.next().await.unwrap().revision, Revision(3));
        let error = WatchError::Compacted {
            requested: Revision(4),
            compacted: Revision(9),
        };
        assert_eq!(watch.next().await, Err(error));
        assert_eq!(watch.position(), Revision(4));
    });
}

#[test]
fn auxiliary_requests_stay_within_the_requested_range() {
    run(1, |node| async move {
        let wire = Scripted::new([Serve, Serve, refuse(Compacted), Serve, refuse(Future)])
            .with_watch([])
            .with_watch([Ok(WireEvent::Compacted(Revision(5)))]);
        let store = wire.store(&node);
        let mine = KeyRange::prefix("mine/");
        store.watch(mine.clone()).await.unwrap();
        let read = |revision| Read::new(mine.clone()).at(Revision(revision));
        let past = ReadError::Compacted {
            requested: Revision(2),
            compacted: Revision(5),
        };
        assert_eq!(store.read(read(2)).await, Err(past));
        let future = ReadError::Future {
            requested: Revision(99),
            current: Revision(7),
        };
        assert_eq!(store.read(read(99)).await, Err(future));
        assert_eq!(store.leases().await, Ok(Vec::new()));
        let (_, requests): (Vec<_>, Vec<_>) = wire.requests().into_iter().unzip();
        let expected = [
            "range mine/",
            "watch mine/..mine0 r8",
            "range mine/..mine0",
            "watch mine/ r1",
            "range mine/..mine0",
            "range mine/",
            "revoke",
            "leases",
        ];
        assert_eq!(requests, expected);
    });
}

#[test]
fn lower_revision_is_a_restore_only_if_the_request_is_linearizable() {
    run(1, |node| async move {
        let wire = Scripted::new([]).with_watch([changed(&[20]), progress(3), changed(&[21])]);
        let store = wire.store(&node);
        let mut watch = watch_all(&store).await;
        watch.next().await.unwrap();
        watch.next().await.unwrap();
        let local = Read::new(KeyRange::key("a")).consistency(Consistency::Local);
        store.read(local.clone()).await.unwrap();
        for operations in [vec![], vec![Operation::Read(local.clone())]] {
            store.transact(Transaction::of(operations)).await.unwrap();
        }

        assert_eq!(store.put("a", "").await, Err(Unknown::Restored.into()));
        let sent = wire.requests();
        let restored = Unavailable::Restored {
            seen: Revision(21),
            current: Revision(8),
        };
        assert_eq!(watch.next().await, Err(restored.clone().into()));
        assert_eq!(store.read(local).await, Err(restored.clone().into()));
        assert_eq!(store.put("a", "").await, Err(restored.into()));
        assert_eq!(wire.requests(), sent);
    });
}

#[test]
fn stale_read_is_repeated_after_the_member_has_caught_up() {
    run(1, |node| async move {
        let wire = Scripted::new([]).with_revisions([9, 8, 9, 8, 9]);
        let store = wire.store(&node);
        store.put("a", "").await.unwrap();
        let reading = store.read(Read::new(KeyRange::key("a"))).await;
        assert_eq!(reading.unwrap().revision, Revision(9));
        let transacted = store.transact(Transaction::when([Compare::exists("a")]));
        assert_eq!(transacted.await.unwrap().revision, Revision(9));
        let expected = [
            "txn", "range a", "revoke", "range a", "txn", "revoke", "txn",
        ];
        assert_eq!(wire.requests(), expected.map(|name| (0, name.to_owned())));
    });
}

#[test]
fn stale_read_fails_over_if_the_member_cannot_catch_up() {
    run(1, |node| async move {
        let reactions = [Serve, Serve, Hang];
        let wire = Scripted::new(reactions).with_revisions([9, 8, 9]);
        let store = wire.store(&node);
        store.put("a", "").await.unwrap();
        assert_eq!(store.get("a").await, Ok(None));
        assert_eq!(wire.requests()[3..], requests("range a", &[1]));
    });
}

#[test]
fn read_that_stays_stale_is_a_restore() {
    run(1, |node| async move {
        let store = Scripted::new([]).with_revisions([9, 8, 8]).store(&node);
        let seen = store.put("a", "").await.unwrap();
        let current = Revision(8);
        let restored = Unavailable::Restored { seen, current };
        assert_eq!(store.get("a").await, Err(restored.into()));
    });
}

#[test]
fn idle_watches_of_a_member_share_their_probes() {
    run(1, |node| async move {
        let wire = Scripted::new([]);
        let store = wire.store(&node);
        let idle = async || {
            let watch = store.watch_from(KeyRange::key("a"), Revision(2)).await;
            watch.unwrap().next().await
        };
        let limit = Duration::from_millis(1_900);
        let both = join(idle(), idle());
        timeout(node.runtime(), limit, both).await.unwrap_err();
        let mut sent = wire.requests();
        sent.retain(|(_, description)| !description.starts_with("watch"));
        assert_eq!(sent, requests("range a", &[0; 4]));
    });
}

#[test]
fn compaction_errors_need_no_read_permission() {
    run(1, |node| async move {
        let wire = Scripted::new([refuse(Compacted), denied(), refuse(Future)]);
        let store = wire.store(&node);
        let requested = Revision(3);
        let before = CompactError::Compacted {
            requested,
            compacted: requested,
        };
        assert_eq!(store.compact(requested).await, Err(before));
        let requested = Revision(99);
        let later = CompactError::Future {
            requested,
            current: Revision(8),
        };
        assert_eq!(store.compact(requested).await, Err(later));
    });
}

#[test]
fn ttl_is_limited_to_the_maximum_of_etcd() {
    run(1, |node| async move {
        let limits = Limits {
            lease_ttl_max: Duration::MAX,
            ..Limits::default()
        };
        let options = EtcdOptions::default().limits(limits);
        let store = Scripted::new([]).store_with(&node, options);
        let ttl_max = EtcdOptions::TTL_MAX;
        assert!(store.grant(ttl_max).await.is_ok());
        let ttl = ttl_max + Duration::from_secs(1);
        let rejected = store.grant(ttl).await;
        assert_eq!(rejected, Err(Invalid::Ttl { ttl, ttl_max }.into()));
    });
}

#[test]
fn reconnection_times_out_even_with_maximal_delays() {
    run(1, |node| async move {
        let limit = Duration::from_secs(30);
        let options = EtcdOptions::default()
            .attempt(Duration::MAX)
            .pause(Duration::MAX);
        for served in [Hang, Fail(not_taken())] {
            let wire = Scripted::new([Serve, served]).with_watch([Err(lost())]);
            let store = wire.store_with(&node, options.clone());
            let mut watch = watch_all(&store).await;
            let started_at = node.runtime().now();
            let error = watch.next().await;
            assert_matches!(
                error,
                Err(WatchError::Unavailable(Unavailable::Unreachable { .. }))
            );
            assert!(node.runtime().now().since(started_at) <= limit);
        }
    });
}

#[test]
fn watch_fails_if_its_connections_keep_breaking_before_any_event() {
    run(1, |node| async move {
        let break_often =
            |wire: Scripted| (0..400).fold(wire, |wire, _| wire.with_watch([Err(lost())]));
        // Each series lasts 20 s, so only the last two together exceed the timeout.
        let wire = break_often(Scripted::new([])).with_watch([changed(&[3]), Err(lost())]);
        let wire = break_often(wire).with_watch([changed(&[4]), Err(lost())]);
        let store = break_often(break_often(wire)).store(&node);
        let mut watch = watch_all(&store).await;
        for revision in [3, 4] {
            assert_eq!(watch.next().await, Ok(changes(revision)));
        }
        let next = timeout(node.runtime(), Duration::from_secs(31), watch.next()).await;
        let error = next.unwrap().unwrap_err().to_string();
        assert!(error.contains("connection reset"), "{error}");
    });
}

#[test]
fn lease_is_renewed_while_other_requests_are_at_their_limit() {
    run(1, |node| async move {
        let options = EtcdOptions {
            in_flight_max: 1,
            ..EtcdOptions::default()
        };
        let store = Scripted::new([Hang]).store_with(&node, options);
        let others = join(store.get("a"), store.keep_alive(LeaseId(1)));
        let (_, (read, renewed)) = join(store.put("a", ""), others).await;
        assert_eq!(read, Err(Unavailable::TooManyInFlight { limit: 1 }.into()));
        assert_eq!(renewed, Ok(Duration::from_secs(1)));
    });
}

#[test]
fn renewals_of_the_application_wait_and_leave_room_for_that_of_a_session() {
    run(1, |node| async move {
        let store = Scripted::new(vec![Hang; 512]).store(&node);
        let mut flood = Vec::from_iter((0..700).map(|_| Box::pin(store.keep_alive(LeaseId(1)))));
        for renewal in &mut flood {
            assert!(futures_util::poll!(renewal).is_pending());
        }
        let own = store.in_class(Class::Coordination).within(millis(1));
        assert_eq!(own.keep_alive(LeaseId(1)).await, Ok(millis(1_000)));
        assert_eq!(join_all(flood).await, vec![Ok(millis(1_000)); 700]);
    });
}

#[test]
fn margin_for_clock_drift_grows_with_a_rounded_ttl() {
    run(1, |node| async move {
        // The TTL is raised to one second, of which a fifth is the margin.
        let (store, clock) = (Scripted::new([]).store(&node), node.runtime().clone());
        let granted = KeepAlive::grant_beyond(&store, clock, millis(400), millis(100));
        let lease = granted.await.unwrap();
        let until = node.runtime().now() + millis(800);
        assert_eq!(lease.handle().state(), LeaseState::Valid { until });
    });
}

#[test]
fn quiet_watch_survives_connections_that_are_closed_after_some_seconds() {
    run(1, |node| async move {
        let quiet = || [Ok(WireEvent::Progress(Revision::NONE)), Err(lost())];
        let wire = (0..20).fold(Scripted::new([]), |wire, _| wire.with_watch(quiet()));
        let mut watch = watch_all(&wire.store(&node)).await;
        for _ in 0..20 {
            let next = pin!(watch.next()).poll(&mut Context::from_waker(Waker::noop()));
            assert!(next.is_pending(), "{next:?}");
            node.runtime().sleep(Duration::from_secs(5)).await;
        }
    });
}
