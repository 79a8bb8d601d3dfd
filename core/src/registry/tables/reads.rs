//! Read methods for backends that have a single table behind a lock.

/// Implements the [`Backend`](crate::registry::Backend) methods that read registrations,
/// for a backend with `self.shared.readers` and a table in `self.shared.lock()`.
macro_rules! table_reads {
    () => {
        fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
            self.shared.readers.holder(scope, name)
        }

        fn lookup(&self, scope: &str, name: &str) -> Result<Option<Entry>, RegistryError> {
            self.shared.readers.entry(scope, name)
        }

        fn members(&self, scope: &str, name: &str) -> Result<Vec<Entry>, RegistryError> {
            self.shared.readers.entries(scope, name)
        }

        fn select(&self, scope: &str, query: &Query) -> Result<Vec<Entry>, RegistryError> {
            self.frozen(scope, query, &mut || ())
        }

        fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
            let candidates = self.shared.lock().table.frozen(scope, query, || ())?;
            Ok(candidates.count(scope, query))
        }

        fn frozen(
            &self,
            scope: &str,
            query: &Query,
            act: &mut dyn FnMut(),
        ) -> Result<Vec<Entry>, RegistryError> {
            // The lock is held only while the candidates are copied.
            let candidates = self.shared.lock().table.frozen(scope, query, act)?;
            Ok(candidates.select(scope, query))
        }

        fn held_by(&self, process: ProcessId) -> Vec<Key> {
            let (held, hidden) = {
                let table = &self.shared.lock().table;
                (table.held_by(process), table.hidden)
            };
            let seen = |entry: &&Entry| hidden.is_none_or(|hidden| !hidden.has(entry));
            keys_held(held.iter().filter(seen))
        }
    };
}

pub(crate) use table_reads;
