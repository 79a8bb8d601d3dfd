//! Workload that exercises the whole store API and records each request and response.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{Either, select};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Identity as _, timeout};
use steadfast::store::{Changes, KeepAlive, LeaseEnd, Limits, Read, Revision, Store, WatchError};
use steadfast_sim::{SimRuntime, Simulated as _};

use super::execute::{self, perform};
use crate::common::{Rng, WITHIN_TIMEOUT, ensure, fail, invariants};
use crate::store::reference::{
    AMPLE_LIMIT, Call, Condition, Keys, Note, Operator, Property, ReadRequest, Response, Row,
    SortBy, Step, Transaction, WatchEvent,
};

invariants! {
    LEASE_END = "a renewed lease ends as it is told": "a renewed lease ends as its handle reports";
}

/// The key space. The last keys start with the highest byte.
const KEYS: [&str; 11] = [
    "a", "a/1", "a/2", "a/3", "b", "b/1", "b/2", "c", "d/1", "\u{ff}", "\u{ff}1",
];

/// Prefixes for range requests.
const PREFIXES: [&str; 7] = ["", "a", "a/", "b/", "d", "x", "\u{ff}"];

/// Number of leases that are requested with an explicit ID.
const NAMED_LEASES: u64 = 3;

/// Maximum delay between two calls of a client, in milliseconds.
const PAUSE_MAX: u64 = 120;

/// The revision up to which all changes have been delivered to some watch.
#[derive(Default)]
pub(crate) struct Progress(AtomicU64);

impl Progress {
    /// Returns the revision.
    pub(crate) fn revision(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn reach(&self, revision: u64) {
        self.0.fetch_max(revision, Ordering::Relaxed);
    }
}

/// A store client with a unique name.
struct Client<'a> {
    runtime: &'a SimRuntime,
    store: Store,
    name: String,
    rng: EntropyStream,
    calls: u64,
    /// The last row that the client read for each key.
    seen: BTreeMap<String, Row>,
    leases: Vec<u64>,
    newest: u64,
}

impl<'a> Client<'a> {
    fn new(runtime: &'a SimRuntime, store: Store, name: String) -> Self {
        Self {
            runtime,
            store,
            rng: runtime.stream(&name),
            name,
            calls: 0,
            seen: BTreeMap::new(),
            leases: Vec::new(),
            newest: 1,
        }
    }
}

/// Makes random calls forever.
pub(crate) async fn run_api_client(context: Context, name: &'static str, store: Store) {
    let runtime = context.simulator();
    let mut client = Client::new(runtime, store, format!("{}/{name}", context.id()));
    loop {
        let pause = 1 + client.below(PAUSE_MAX);
        runtime.sleep(Duration::from_millis(pause)).await;
        match client.below(24) {
            0 => client.watch_briefly().await,
            1 => client.keep_lease_alive().await,
            _ => {
                let call = client.next_call();
                client.perform(call).await;
            }
        }
    }
}

impl Client<'_> {
    fn below(&mut self, end: u64) -> u64 {
        self.rng.below(end)
    }

    /// Returns `true` with a probability of one in `count`.
    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn one_of<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }

    /// Records a request and returns its unique name.
    fn invoke(&mut self, request: Call) -> String {
        self.calls += 1;
        let call = format!("{}/{}", self.name, self.calls);
        self.runtime.fact(Note::Invoked {
            call: call.clone(),
            request,
        });
        call
    }

    /// Makes a call and records the request and the response. Some calls are cancelled
    /// while in flight.
    async fn perform(&mut self, request: Call) -> Option<Response> {
        let call = self.invoke(request.clone());
        let is_cancelled = matches!(request, Call::Change(_) | Call::Read(_)) && self.one_in(20);
        let cancel_after = if is_cancelled {
            Duration::from_micros(self.below(4_000))
        } else {
            self.store.limit() * 3
        };
        let response = timeout(self.runtime, cancel_after, perform(&self.store, &request)).await;
        let Ok(response) = response else {
            ensure!(self.runtime, is_cancelled, WITHIN_TIMEOUT: "{call} has not returned");
            return None;
        };
        self.remember(&response);
        let delivered = response.clone();
        self.runtime.fact(Note::Returned { call, response });
        Some(delivered)
    }

    fn remember(&mut self, response: &Response) {
        if let Response::Found(found) = response {
            self.newest = self.newest.max(found.revision);
            for row in &found.rows {
                self.seen.insert(row.key.clone(), row.clone());
            }
        }
        if let Response::Changed { revision, .. } = response {
            self.newest = self.newest.max(*revision);
        }
        if let Response::Granted { lease, .. } = response {
            self.leases.push(*lease);
        }
    }

    fn keys(&mut self) -> Keys {
        if self.one_in(40) {
            // The maximum key length, or one byte more.
            let long = "k".repeat(16 + self.below(2) as usize);
            return match self.below(3) {
                0 => Keys::One(long),
                1 => Keys::Since(long),
                _ => Keys::Between("a".to_owned(), long),
            };
        }
        match self.below(8) {
            0..=3 => Keys::One(self.one_of(&KEYS).to_owned()),
            4 | 5 => Keys::Prefix(self.one_of(&PREFIXES).to_owned()),
            6 => {
                let first = self.one_of(&KEYS);
                let end = self.one_of(&KEYS);
                Keys::Between(first.to_owned(), end.to_owned())
            }
            _ => Keys::Since(self.one_of(&KEYS).to_owned()),
        }
    }

    /// Generates a revision near the newest one that the client knows, or an older one.
    fn revision(&mut self) -> u64 {
        match self.below(4) {
            0 => self.newest + self.rng.below(3),
            1 => self.newest.saturating_sub(self.rng.below(200)),
            _ => self.newest.saturating_sub(self.rng.below(20)),
        }
    }

    fn read_request(&mut self, in_transaction: bool) -> ReadRequest {
        ReadRequest {
            keys: self.keys(),
            at: (!in_transaction && self.one_in(3)).then(|| self.revision()),
            created_until: self.one_in(4).then(|| self.revision()),
            limit: self.one_in(3).then(|| self.rng.below(5) as usize),
            by: self.one_of(&[SortBy::Key, SortBy::Key, SortBy::Created, SortBy::Changed]),
            descending: self.one_in(3),
            local: !in_transaction && self.one_in(4),
        }
    }

    fn lease(&mut self) -> u64 {
        match self.leases.len() as u64 {
            0 => 1 + self.below(8),
            _ if self.one_in(8) => 1 + self.below(8),
            count => {
                let recent = self.below(count.min(4));
                self.leases[(count - 1 - recent) as usize]
            }
        }
    }

    /// Generates a condition that usually holds according to the client's last reads.
    fn condition(&mut self) -> Condition {
        let keys = self.keys();
        let row = match &keys {
            Keys::One(key) => self.seen.get(key).cloned(),
            Keys::Prefix(_) | Keys::Between(..) | Keys::Since(_) => None,
        };
        let near = |client: &mut Self, number: u64| match client.below(4) {
            0 => number + 1,
            1 => number.saturating_sub(1),
            _ => number,
        };
        let field = |number: fn(&Row) -> u64| row.as_ref().map_or(0, number);
        let property = match self.below(5) {
            0 => Property::Value(
                row.as_ref()
                    .map_or_else(String::new, |row| row.value.clone()),
            ),
            1 => Property::Version(near(self, field(|row| row.version))),
            2 => Property::Created(near(self, field(|row| row.created))),
            3 => Property::Changed(near(self, field(|row| row.changed))),
            _ => Property::Lease(row.as_ref().and_then(|row| row.lease)),
        };
        let operator = self.one_of(&[
            Operator::Equal,
            Operator::Equal,
            Operator::Equal,
            Operator::NotEqual,
            Operator::Less,
            Operator::Greater,
        ]);
        Condition {
            keys,
            operator,
            property,
        }
    }

    /// Generates transaction steps with unique values.
    fn steps(&mut self, list: char) -> Vec<Step> {
        let count = self.below(4);
        let call = self.calls + 1;
        let mut steps = Vec::new();
        for step in 0..count {
            steps.push(match self.below(8) {
                0..=3 => {
                    let filler = self.below(16) as usize;
                    Step::Put {
                        key: self.one_of(&KEYS).to_owned(),
                        value: format!("{}.{call}{list}{step}{:filler$}", self.name, ""),
                        lease: self.one_in(4).then(|| self.lease()),
                    }
                }
                4 => Step::Delete(self.keys()),
                5 => Step::Delete(Keys::One(self.one_of(&KEYS).to_owned())),
                _ => Step::Read(self.read_request(true)),
            });
        }
        steps
    }

    /// Generates the next call.
    fn next_call(&mut self) -> Call {
        match self.below(30) {
            0..=7 => Call::Read(self.read_request(false)),
            8..=19 => Call::Change(Transaction {
                conditions: (0..self.below(3)).map(|_| self.condition()).collect(),
                then: self.steps('t'),
                otherwise: self.steps('o'),
            }),
            20..=22 => {
                let lease = match self.below(6) {
                    0 | 1 => Some(1_000 + self.below(NAMED_LEASES)),
                    2 if self.one_in(4) => Some(self.one_of(&[0, u64::MAX, i64::MAX as u64])),
                    _ => None,
                };
                let long = 100 + self.below(2_000);
                let ttl_ms = self.one_of(&[0, 1, 50, long, long, long, long, 5_000, 5_001]);
                Call::Grant { lease, ttl_ms }
            }
            23 | 24 => Call::Renew(self.lease()),
            25 => Call::Revoke(self.lease()),
            26 => Call::Lease(self.lease()),
            27 => Call::Leases,
            28 => {
                // Do not compact revisions that the watch on all keys has yet to deliver.
                let delivered = self.runtime.shared_state::<Progress>().revision();
                Call::Compact(self.revision().min(delivered))
            }
            _ => self.boundary_call(),
        }
    }

    /// Generates a call that is invalid or exactly at a limit.
    fn boundary_call(&mut self) -> Call {
        let put = |key: String, value: usize| Step::Put {
            key,
            value: "x".repeat(value),
            lease: None,
        };
        let then = match self.below(7) {
            0 => vec![put(String::new(), 1)],
            1 => vec![put("k".repeat(16 + self.below(2) as usize), 1)],
            2 => vec![put("a".to_owned(), 100 + self.below(2) as usize)],
            3 => (0..8 + self.below(2))
                .map(|key| put(key.to_string(), 1))
                .collect(),
            4 => vec![put("a".to_owned(), 1), put("a".to_owned(), 1)],
            5 => vec![
                put("a/1".to_owned(), 1),
                Step::Delete(Keys::Prefix("a".to_owned())),
            ],
            _ => {
                // The maximum transaction size, or one byte more.
                let last = 98 + self.below(2) as usize;
                let puts = [("aa", 98), ("bb", 98), ("cc", 98), ("dd", last)];
                puts.map(|(key, len)| put(key.to_owned(), len)).into()
            }
        };
        Call::write(then)
    }

    /// Briefly watches a key range, starting at a current or past revision.
    async fn watch_briefly(&mut self) {
        let keys = self.keys();
        let from = self.revision().max(2);
        let call = self.invoke(Call::Watch(keys.clone(), from));
        let watch = self.store.watch_from(execute::range(&keys), Revision(from));
        let mut watch = match watch.await {
            Ok(watch) => watch,
            Err(error) => {
                let response = execute::watch_error(error);
                return self.runtime.fact(Note::Returned { call, response });
            }
        };
        let response = Response::Watching(watch.position().0);
        self.runtime.fact(Note::Returned { call, response });
        let mut from = from;
        for _ in 0..self.below(5) {
            let cancel_after = Duration::from_millis(self.below(200));
            let Ok(Ok(delivered)) = timeout(self.runtime, cancel_after, watch.next()).await else {
                return;
            };
            record_changes(self.runtime, &keys, from, &delivered);
            from = delivered.revision.0 + 1;
        }
    }

    /// Keeps a lease alive for a while, then closes or orphans it.
    async fn keep_lease_alive(&mut self) {
        let ttl_ms = 300 + self.below(1_000);
        let lease = None;
        let ttl = Duration::from_millis(ttl_ms);
        let call = self.invoke(Call::Grant { lease, ttl_ms });
        let keep = match KeepAlive::grant(&self.store, self.runtime.clone(), ttl).await {
            Ok(keep) => keep,
            Err(error) => {
                let response = execute::lease_error(error);
                return self.runtime.fact(Note::Returned { call, response });
            }
        };
        let handle = keep.handle();
        let lease = handle.lease().0;
        let response = Response::KeptAlive(lease);
        self.runtime.fact(Note::Returned { call, response });
        self.leases.push(lease);
        let key = self.one_of(&KEYS).to_owned();
        let put = Step::Put {
            key: key.clone(),
            value: format!("{}.{}k", self.name, self.calls),
            lease: Some(lease),
        };
        let time = Duration::from_millis(self.below(2_500));
        let (runtime, mut run) = (self.runtime, pin!(keep.run()));
        let put_and_renew = async {
            match select(run.as_mut(), pin!(self.perform(Call::write(vec![put])))).await {
                Either::Left((end, _)) => end,
                Either::Right((_, renewals)) => renewals.await,
            }
        };
        if let Ok(end) = timeout(runtime, time, put_and_renew).await {
            let agrees = !handle.is_valid_at(self.runtime.now()) && handle.ended().await == end;
            ensure!(self.runtime, agrees, LEASE_END:
                "lease {lease} ended with {end:?}, but its handle disagrees");
            return self.runtime.fact(Note::Lapsed(lease));
        }
        let wanted = if self.one_in(2) {
            handle.orphan();
            LeaseEnd::Orphaned
        } else {
            if handle.close().await.is_ok() {
                self.check_key_removed(key, lease).await;
            }
            LeaseEnd::Closed
        };
        let end = run.await;
        ensure!(self.runtime, [wanted, LeaseEnd::Lapsed, LeaseEnd::Gone].contains(&end), LEASE_END:
            "lease {lease} ended with {end:?}, expected {wanted:?}");
    }

    /// Checks that a key is not attached to a closed lease.
    async fn check_key_removed(&mut self, key: String, lease: u64) {
        if let Some(Response::Found(found)) = self.perform(Call::read(key, None)).await
            && let Some(row) = found.rows.iter().find(|row| row.lease == Some(lease))
        {
            let detail = format!("lease {lease} was closed, but {row} is still attached");
            fail(self.runtime, LEASE_END, detail);
        }
    }
}

/// Timeout for the final lease of a run to expire and for a watch to report the expiry.
const FINAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns whether the store accepts a leased write, delivers it to a watch, and deletes it
/// when the lease expires.
pub(crate) async fn lease_lifecycle_works(runtime: SimRuntime, store: Store) -> bool {
    let attempt = runtime
        .shared_state::<Attempts>()
        .0
        .fetch_add(1, Ordering::Relaxed);
    let mut client = Client::new(
        &runtime,
        store,
        format!("last/{}/{attempt}", runtime.node()),
    );

    // Delete all keys first, because the store may be full.
    let all = Keys::Prefix(String::new());
    client.perform(Call::write(vec![Step::Delete(all)])).await;
    let lease = None;
    let ttl_ms = 200;
    let Some(Response::Granted { lease, .. }) = client.perform(Call::Grant { lease, ttl_ms }).await
    else {
        return false;
    };
    let put = Step::Put {
        key: "last".to_owned(),
        value: format!("last/{attempt}"),
        lease: Some(lease),
    };
    let Some(Response::Changed { revision, .. }) = client.perform(Call::write(vec![put])).await
    else {
        return false;
    };
    let progress = runtime.shared_state::<Progress>();
    let limit = runtime.now() + FINAL_TIMEOUT;
    while runtime.now() < limit {
        let read = client.perform(Call::Lease(lease)).await;
        let is_gone = matches!(read, Some(Response::Rejected(_)));
        if is_gone && progress.revision() > revision {
            return true;
        }
        runtime.sleep(Duration::from_millis(50)).await;
    }
    false
}

/// Number of attempts at the final check in this run.
#[derive(Default)]
struct Attempts(AtomicU64);

/// Records the changes that a watch has delivered from the position `from`.
fn record_changes(runtime: &SimRuntime, keys: &Keys, from: u64, delivered: &Changes) {
    runtime.fact(Note::Watched(WatchEvent {
        keys: keys.clone(),
        from,
        revision: delivered.revision.0,
        changes: execute::changes(delivered),
    }));
}

/// Watches all keys forever and records every change.
pub(crate) async fn watch_all_keys(context: Context, store: Store) {
    let runtime = context.simulator();
    let progress = runtime.shared_state::<Progress>();
    let keys = Keys::Prefix(String::new());
    loop {
        let next = Revision(progress.revision().max(1) + 1);
        let error = match store.watch_from(execute::range(&keys), next).await {
            Err(error) => error,
            Ok(mut watch) => loop {
                let from = watch.position().0;
                match watch.next().await {
                    Err(error) => break error,
                    Ok(delivered) => {
                        record_changes(runtime, &keys, from, &delivered);
                        progress.reach(delivered.revision.0);
                    }
                }
            },
        };
        if matches!(error, WatchError::Compacted { .. }) && progress.revision() < next.0 {
            resync(runtime, &store, &progress).await;
        }
        runtime.sleep(Duration::from_millis(20)).await;
    }
}

/// Resynchronizes after compaction by reading all keys, page by page.
async fn resync(runtime: &SimRuntime, store: &Store, progress: &Progress) {
    let mut rows: Vec<Row> = Vec::new();
    let mut revision = None;
    loop {
        let keys = match rows.last() {
            Some(last) => Keys::Since(format!("{}\0", last.key)),
            None => Keys::Prefix(String::new()),
        };
        let mut read = Read::new(execute::range(&keys));
        if let Some(revision) = revision {
            read = read.at(revision);
        }
        let Ok(reading) = store.read(read).await else {
            return;
        };
        revision.get_or_insert(reading.revision);
        rows.extend(reading.entries.iter().map(execute::row));
        if !reading.more {
            break;
        }
    }
    if let Some(Revision(revision)) = revision {
        runtime.fact(Note::Resynced { revision, rows });
        progress.reach(revision);
    }
}

/// Generates store limits that are small enough to be reached.
pub(crate) fn small_limits(seed: u64) -> Limits {
    let mut rng = Rng::new(seed, "limits");
    let mut limits = Limits::default()
        .history_len_max(rng.one_of(&[30, 150, 100_000]))
        .bytes_max(rng.one_of(&[900, 1 << 30]))
        .leases_max(rng.one_of(&[4, 100_000]));
    limits.key_len_max = 16;
    limits.value_len_max = 100;
    limits.transaction_len_max = 8;
    limits.transaction_bytes_max = 400;
    limits.read_len_max = rng.one_of(&[4, 10_000]);
    limits.history_bytes_max = rng.one_of(&[1_500, usize::MAX, usize::MAX]);
    limits.lease_ttl_max = Duration::from_secs(5);
    limits.sessions_max = rng.one_of(&[3, AMPLE_LIMIT]);
    limits.session_answers_max = rng.one_of(&[2, AMPLE_LIMIT]);
    limits
}
