//! The handles of registrations that the watch has not yet delivered.

use std::collections::BTreeMap;

use super::encoding::Row;
use crate::process::ProcessId;
use crate::registry::data::{Handle, Metadata, Registration};
use crate::store;

struct Request {
    metadata: Metadata,
    handle: Option<Handle>,
    /// Whether a later request has taken effect.
    is_superseded: bool,
}

/// The requests of each process for each key, oldest first. One with an indeterminate result can
/// take effect at any time, so it stays until its process exits or the session ends.
#[derive(Default)]
pub(super) struct PendingHandles(BTreeMap<ProcessId, BTreeMap<store::Key, Vec<Request>>>);

impl PendingHandles {
    pub(super) fn add(&mut self, store_key: &store::Key, row: &Registration) {
        let keys = self.0.entry(row.process).or_default();
        keys.entry(store_key.clone()).or_default().push(Request {
            metadata: row.metadata.clone(),
            handle: row.handle.clone(),
            is_superseded: false,
        });
    }

    /// Removes the latest request, which has had no effect. Its job still has a clone of the
    /// handle, so no destructor runs.
    pub(super) fn cancel(&mut self, store_key: &store::Key, process: ProcessId) {
        self.remove(store_key, process, |all| all.pop_if(|it| !it.is_superseded));
    }

    /// Removes the request that has written `row`, if there is one, and returns its handle. An
    /// update or a resync can also deliver a row that is not new.
    pub(super) fn take(
        &mut self,
        store_key: &store::Key,
        row: &Row,
        is_new: bool,
    ) -> Option<Option<Handle>> {
        let matches = |it: &Request| it.metadata == row.metadata && (is_new || !it.is_superseded);
        let request = self.remove(store_key, row.process, |all| {
            let index = all.iter().rposition(matches)?;
            for earlier in &mut all[..index] {
                earlier.is_superseded = true;
            }
            Some(all.remove(index))
        });
        request.map(|request| request.handle)
    }

    /// Removes and returns the requests of a process.
    pub(super) fn split_off(&mut self, process: ProcessId) -> Self {
        Self(self.0.remove_entry(&process).into_iter().collect())
    }

    fn remove(
        &mut self,
        store_key: &store::Key,
        process: ProcessId,
        select: impl FnOnce(&mut Vec<Request>) -> Option<Request>,
    ) -> Option<Request> {
        let keys = self.0.get_mut(&process)?;
        let all = keys.get_mut(store_key)?;
        let request = select(all);
        if all.is_empty() {
            keys.remove(store_key);
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Incarnation, NodeId};

    #[test]
    fn indeterminate_request_keeps_its_handle_for_its_own_process() {
        let [own, other] = [1, 2].map(|local| Row {
            process: ProcessId {
                node: NodeId(1),
                incarnation: Incarnation(1),
                local,
            },
            metadata: Metadata::new(),
            priority: 0,
        });
        let key = store::Key::from(b"k".to_vec());
        let request = Registration::new("s", "k", own.process);
        let mut handles = PendingHandles::default();
        handles.add(&key, &request.clone().handle(Handle::new(())));
        handles.add(&key, &request);
        handles.cancel(&key, own.process);
        assert!(handles.take(&key, &other, false).is_none());
        assert!(handles.take(&key, &own, true).flatten().is_some());
    }
}
