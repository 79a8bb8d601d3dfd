//! The waiting tasks that a report lists.

use std::collections::BTreeMap;

use super::tasks::Task;
use super::{Operation, Ownership};
use crate::trace::annotation::Source;

impl Ownership {
    /// Describes each distinct wait of the inspected tasks of a site, except for listening.
    pub(crate) fn waits(&self) -> Vec<(Source, String)> {
        let is_listening = |op: &Operation| matches!(op, Operation::Listen | Operation::Shutdown);
        let mut waits = BTreeMap::<_, Vec<&Source>>::new();
        for (number, Task { spawn, wait, .. }) in &self.tasks.running {
            if let Some(wait) = wait
                && !wait.observed.iter().any(is_listening)
            {
                // Programs have no site, and each has its own name.
                let key = (
                    spawn.host,
                    spawn.site.as_ref().ok_or(*number),
                    &wait.description,
                );
                waits.entry(key).or_default().push(&spawn.source);
            }
        }
        let described = waits.into_iter().map(|((.., wait), all)| match all.len() {
            1 => (all[0].clone(), wait.clone()),
            count => (all[0].clone(), format!("{wait} (one of {count})")),
        });
        described.collect()
    }
}
