//! A member's client state: connections, the requests seen on each, and open watches.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::runtime::Timestamp;

use super::rpc::{ConnectionId, WatchId};

/// Maximum number of connections. The least recently used one is evicted.
const CONNECTIONS_MAX: usize = 1_024;

/// Size of a connection's deduplication window, in requests.
const SERIALS_MAX: usize = 4_096;

/// Maximum number of watches per connection.
const WATCHES_MAX: usize = 4_096;

/// Idle time after which a watch that is not polled is considered abandoned.
const WATCH_IDLE: Duration = Duration::from_secs(10);

/// The classification of an incoming request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    /// A new request, which must be executed.
    New,
    /// A duplicate.
    Duplicate,
    /// The connection does not exist.
    NotConnected,
}

/// A watch's slot. It is empty while a request is waiting on the watch.
struct Slot<W> {
    watch: Option<W>,
    used: Timestamp,
}

struct Connection<W> {
    serials: BTreeSet<u64>,
    /// Serials up to this one are treated as duplicates.
    floor: u64,
    watches: BTreeMap<WatchId, Slot<W>>,
    /// The auth revision (number of user changes) when the connection was opened.
    users: u64,
    used: Timestamp,
}

/// The connections of one incarnation of a member.
pub(super) struct Connections<W> {
    next: u64,
    open: BTreeMap<ConnectionId, Connection<W>>,
}

impl<W> Connections<W> {
    /// Creates an empty table. `first` must exceed every ID that this member has used.
    pub(super) const fn new(first: u64) -> Self {
        let open = BTreeMap::new();
        Self { next: first, open }
    }

    pub(super) fn connect(&mut self, users: u64, now: Timestamp) -> ConnectionId {
        if self.open.len() >= CONNECTIONS_MAX {
            let oldest = self
                .open
                .iter()
                .min_by_key(|(_, connection)| connection.used);
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.open.remove(&oldest);
            }
        }
        let id = ConnectionId(self.next);
        self.next += 1;
        let connection = Connection {
            serials: BTreeSet::new(),
            floor: 0,
            watches: BTreeMap::new(),
            users,
            used: now,
        };
        self.open.insert(id, connection);
        id
    }

    /// Returns the auth revision at which a connection was opened.
    pub(super) fn users(&self, id: ConnectionId) -> Option<u64> {
        self.open.get(&id).map(|connection| connection.users)
    }

    /// Classifies an incoming request. Serials start at 1.
    pub(super) fn arrive(&mut self, id: ConnectionId, serial: u64, now: Timestamp) -> Arrival {
        let Some(connection) = self.open.get_mut(&id) else {
            return Arrival::NotConnected;
        };
        connection.used = now;
        let gone = |slot: &Slot<W>| slot.watch.is_some() && now.since(slot.used) > WATCH_IDLE;
        connection.watches.retain(|_, slot| !gone(slot));
        if serial <= connection.floor || !connection.serials.insert(serial) {
            return Arrival::Duplicate;
        }
        if connection.serials.len() > SERIALS_MAX
            && let Some(oldest) = connection.serials.pop_first()
        {
            connection.floor = oldest;
        }
        Arrival::New
    }

    /// Adds a watch. Returns `None` if there are too many or the connection does not exist.
    pub(super) fn begin(&mut self, id: ConnectionId, watch: W, now: Timestamp) -> Option<WatchId> {
        let connection = self.open.get_mut(&id)?;
        if connection.watches.len() >= WATCHES_MAX {
            return None;
        }
        let number = WatchId(self.next);
        self.next += 1;
        let watch = Some(watch);
        connection.watches.insert(number, Slot { watch, used: now });
        Some(number)
    }

    /// Takes a watch out of its slot in order to wait on it.
    pub(super) fn take(&mut self, id: ConnectionId, watch: WatchId) -> Option<W> {
        let connection = self.open.get_mut(&id)?;
        connection.watches.get_mut(&watch)?.watch.take()
    }

    /// Returns a watch to its slot, unless it has been removed.
    pub(super) fn put_back(&mut self, id: ConnectionId, number: WatchId, watch: W, now: Timestamp) {
        let connection = self.open.get_mut(&id);
        if let Some(slot) = connection.and_then(|connection| connection.watches.get_mut(&number)) {
            slot.watch = Some(watch);
            slot.used = now;
        }
    }

    /// Removes a watch.
    pub(super) fn end(&mut self, id: ConnectionId, watch: WatchId) {
        if let Some(connection) = self.open.get_mut(&id) {
            connection.watches.remove(&watch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn duplicate_request_is_detected() {
        let mut connections = Connections::<()>::new(1);
        let one = connections.connect(0, at(0));
        let two = connections.connect(0, at(0));
        assert_eq!(connections.arrive(one, 1, at(0)), Arrival::New);
        assert_eq!(connections.arrive(one, 1, at(0)), Arrival::Duplicate);
        assert_eq!(connections.arrive(two, 1, at(0)), Arrival::New);
        // A request older than the window cannot be distinguished from a duplicate.
        for serial in 2..=SERIALS_MAX as u64 + 2 {
            assert_eq!(connections.arrive(one, serial, at(0)), Arrival::New);
        }
        assert_eq!(connections.arrive(one, 1, at(0)), Arrival::Duplicate);
        assert_eq!(connections.arrive(one, 2, at(0)), Arrival::Duplicate);
    }

    #[test]
    fn connection_of_an_earlier_incarnation_is_unknown() {
        let old = Connections::<()>::new(1).connect(0, at(0));
        let mut connections = Connections::<()>::new(2);
        connections.connect(0, at(0));
        assert_eq!(connections.arrive(old, 9, at(0)), Arrival::NotConnected);
    }

    #[test]
    fn least_recently_used_connection_is_evicted() {
        let mut connections = Connections::<()>::new(1);
        let all: Vec<_> = (0..CONNECTIONS_MAX)
            .map(|_| connections.connect(0, at(0)))
            .collect();
        for used in &all[1..] {
            assert_eq!(connections.arrive(*used, 1, at(1)), Arrival::New);
        }
        connections.connect(0, at(2));
        assert_eq!(connections.arrive(all[0], 1, at(2)), Arrival::NotConnected);
        assert_eq!(connections.arrive(all[1], 2, at(2)), Arrival::New);
    }

    #[test]
    fn idle_watch_is_removed() {
        let mut connections = Connections::new(1);
        let id = connections.connect(0, at(0));
        let kept = connections.begin(id, "kept", at(0)).unwrap();
        let left = connections.begin(id, "left", at(0)).unwrap();
        let waits = connections.begin(id, "waits", at(0)).unwrap();
        assert_eq!(connections.take(id, waits), Some("waits"));
        assert_eq!(connections.take(id, kept), Some("kept"));
        connections.put_back(id, kept, "kept", at(9));
        assert_eq!(connections.arrive(id, 1, at(12)), Arrival::New);
        assert_eq!(connections.take(id, left), None);
        assert_eq!(connections.take(id, kept), Some("kept"));
        connections.put_back(id, waits, "waits", at(12));
        assert_eq!(connections.take(id, waits), Some("waits"));
    }
}
