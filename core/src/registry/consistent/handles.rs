//! The handles of registrations that the watch has not yet delivered.

use super::encoding::Row;
use crate::process::ProcessId;
use crate::registry::data::{Handle, Metadata, Registration};
use crate::store;

/// Maximum number of requests with an indeterminate result that keep their handles.
const INDETERMINATE_MAX: usize = 1_024;

struct Request {
    process: ProcessId,
    store_key: store::Key,
    metadata: Metadata,
    handle: Option<Handle>,
    /// Whether another write of this key has taken effect since.
    is_superseded: bool,
}

impl Request {
    fn is_for(&self, store_key: &store::Key, process: ProcessId) -> bool {
        self.process == process && self.store_key == *store_key
    }
}

/// The requests, oldest first. One with an indeterminate result can take effect at any time, so it
/// stays until its process exits, the session ends, or it is [evicted](Self::evict).
///
/// Removed handles are returned, because their destructors must not run under the view's lock.
#[derive(Default)]
pub(super) struct PendingHandles(Vec<Request>);

impl PendingHandles {
    pub(super) fn add(&mut self, store_key: &store::Key, row: &Registration) {
        self.0.push(Request {
            process: row.process,
            store_key: store_key.clone(),
            metadata: row.metadata.clone(),
            handle: row.handle.clone(),
            is_superseded: false,
        });
    }

    /// Removes the latest request, which has had no effect.
    pub(super) fn cancel(&mut self, store_key: &store::Key, process: ProcessId) -> Option<Handle> {
        let latest = self.0.iter().rposition(|it| it.is_for(store_key, process));
        let index = latest.filter(|index| !self.0[*index].is_superseded)?;
        self.0.remove(index).handle
    }

    /// Removes the request that has written `row`, if there is one, and returns its handle. An
    /// update or a resync can also deliver a row that is not new.
    pub(super) fn take(
        &mut self,
        store_key: &store::Key,
        row: &Row,
        is_new: bool,
    ) -> Option<Option<Handle>> {
        let index = self.0.iter().rposition(|it| {
            it.is_for(store_key, row.process)
                && it.metadata == row.metadata
                && (is_new || !it.is_superseded)
        })?;
        for earlier in &mut self.0[..index] {
            earlier.is_superseded |= earlier.is_for(store_key, row.process);
        }
        Some(self.0.remove(index).handle)
    }

    /// Records that no request can replace the current row of a key.
    pub(super) fn supersede(&mut self, store_key: &store::Key) {
        for request in &mut self.0 {
            request.is_superseded |= request.store_key == *store_key;
        }
    }

    /// Removes the oldest requests beyond the limit, but none of the latest batch.
    pub(super) fn evict(&mut self, batch_len: usize) -> impl Iterator<Item = Handle> {
        let excess = self
            .0
            .len()
            .saturating_sub(INDETERMINATE_MAX.max(batch_len));
        self.0.drain(..excess).filter_map(|it| it.handle)
    }

    /// Removes the requests of a process.
    pub(super) fn remove_process(&mut self, process: ProcessId) -> Vec<Handle> {
        let removed = self.0.extract_if(.., |it| it.process == process);
        removed.filter_map(|it| it.handle).collect()
    }

    pub(super) fn remove_all(&mut self) -> Vec<Handle> {
        self.0.drain(..).filter_map(|it| it.handle).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Incarnation, NodeId};

    fn row(local: u64) -> Row {
        Row {
            process: ProcessId {
                node: NodeId(1),
                incarnation: Incarnation(1),
                local,
            },
            metadata: Metadata::new(),
            priority: 0,
        }
    }

    #[test]
    fn indeterminate_request_keeps_its_handle_for_its_own_process() {
        let [own, other] = [1, 2].map(row);
        let key = store::Key::from(b"k".to_vec());
        let request = Registration::new("s", "k", own.process);
        let mut handles = PendingHandles::default();
        handles.add(&key, &request.clone().handle(Handle::new(())));
        handles.add(&key, &request);
        assert!(handles.cancel(&key, own.process).is_none());
        assert!(handles.take(&key, &other, false).is_none());
        assert!(handles.take(&key, &own, true).flatten().is_some());
    }

    #[test]
    fn oldest_requests_beyond_the_limit_are_evicted_unless_they_are_in_the_latest_batch() {
        let request = Registration::new("s", "k", row(1).process);
        let mut handles = PendingHandles::default();
        for number in 0..INDETERMINATE_MAX + 2 {
            let key = store::Key::from(number.to_be_bytes().to_vec());
            handles.add(&key, &request.clone().handle(Handle::new(number)));
        }
        let mut evict = |batch_len| -> Vec<usize> {
            let evicted = handles.evict(batch_len);
            evicted.map(|it| *it.get::<usize>().unwrap()).collect()
        };
        assert_eq!(evict(INDETERMINATE_MAX + 1), [0]);
        assert_eq!(evict(1), [1]);
        assert_eq!(handles.remove_all().len(), INDETERMINATE_MAX);
    }
}
