//! Ranks the losses of crashes by how likely they are to have caused a failure.

use std::collections::BTreeMap;

use steadfast_base::runtime::StorageOperation;

use super::Entry;
use crate::trace::annotation::{ProgramEvent, Remainder};
use crate::trace::{DiskEvent, TraceEvent};

/// The effect of a loss on its program, most suspicious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    /// The program has opened a file that the crash left empty or torn.
    Damage,
    /// The program may have found an earlier state.
    Rollback,
    /// The program has not looked at the file again, or another entry describes the loss.
    Unread,
}

/// The next use of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Read,
    Write,
}

/// Returns the effect of each loss, by its position in `entries`.
pub(super) fn rank_losses(entries: &[Entry<'_>]) -> BTreeMap<usize, Effect> {
    let mut next_uses = BTreeMap::new();
    let mut names_undone_changes = false;
    let mut effects = BTreeMap::new();
    for (position, entry) in entries.iter().enumerate().rev() {
        match entry {
            Entry::Record(record) => {
                if let TraceEvent::Disk(
                    DiskEvent::Done {
                        operation, file, ..
                    }
                    | DiskEvent::Failed {
                        operation, file, ..
                    },
                ) = &record.event
                {
                    // An open that creates or truncates is neither: the call after it decides.
                    let file = (record.node, file.as_str());
                    if *operation == StorageOperation::Read {
                        next_uses.insert(file, Use::Read);
                    } else if *operation == StorageOperation::Append {
                        next_uses.insert(file, Use::Write);
                    }
                }
            }
            Entry::Annotation(annotation) => {
                if let ProgramEvent::Lost {
                    path, remainder, ..
                } = &annotation.event
                {
                    let next_use = next_uses.get(&(annotation.source.node, path.as_str()));
                    let is_read = next_use == Some(&Use::Read);
                    effects.insert(position, effect(*remainder, is_read, names_undone_changes));
                } else if let ProgramEvent::Undone(_) = annotation.event {
                    names_undone_changes = true;
                    effects.insert(position, Effect::Rollback);
                }
            }
        }
    }
    effects
}

const fn effect(remainder: Remainder, is_read: bool, names_undone_changes: bool) -> Effect {
    use Remainder::{Earlier, Empty, Missing, Renamed, Torn, Zeros};
    match remainder {
        Empty | Zeros | Torn if is_read => Effect::Damage,
        Earlier | Missing if is_read => Effect::Rollback,
        // The trace does not show every search for a file.
        Missing | Renamed if !names_undone_changes => Effect::Rollback,
        Earlier | Empty | Missing | Renamed | Torn | Zeros => Effect::Unread,
    }
}
