//! Checks after each removal or replacement of a file that a Raft store would recover from a power
//! failure.
//!
//! Each file can keep or lose its unsynced changes independently, so the store's own recovery runs
//! on several images of the disk. Each must yield all that the store's events reported as durable.

use steadfast::__private::Recovery;
use steadfast::__private::collections::SortedMap;
use steadfast::Label;
use steadfast::event::{Event, LogPosition, StoreEvent};
use steadfast::runtime::{FileName, NodeId};
use steadfast_sim::__private::{DiskChange, FileVersions};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

use super::disk_image::{Inputs, Recovered, load};
use crate::common::{Rng, invariants};

invariants! {
    RECOVERS = "a store would recover from a power failure after each change of its files";
}

/// The share of the changes, routine or not, that are checked with all images.
const THOROUGH: f64 = 0.125;

/// The size of a disk up to which each removal is checked at once. With small segments, a compaction
/// removes many files in a row, and each check reads all that remain.
const DISK_LEN_MAX: usize = 4 << 20;

/// The checker.
#[derive(Default)]
pub(crate) struct Recoverable(SortedMap<(NodeId, Label), Replica>);

/// One node's copy of a store.
#[derive(Default)]
struct Replica {
    /// The data that recovery must find.
    durable: Recovery,
    /// Whether the node has joined a cluster. Until then, it may wait for a snapshot instead.
    has_joined: bool,
    /// The last value of [`DiskChange::damages`].
    damages: u64,
    /// Its value when the last snapshot was installed.
    repaired: u64,
    /// Set from a wipe or corruption until undamaged files have all the durable data.
    is_damaged: bool,
    /// The inputs of the last check, if it covered the synced data. No other file affects it.
    inputs: Vec<Inputs>,
    checks: u64,
    /// Whether a removal has not been checked. Its loss would still show at the next other change.
    has_deferred: bool,
    /// The number of replacements of each file since the store was opened.
    replacements: SortedMap<FileName, u32>,
}

impl Replica {
    /// Describes the durable data that a recovery lacks.
    fn loss(&self, recovered: &Recovered) -> Option<String> {
        let found = match recovered {
            Ok(Some(found)) => found,
            // A node also abandons its data if the leader reveals that a fault has removed some.
            Ok(None) if !self.has_joined || self.damages > self.repaired => return None,
            Ok(None) => return Some("the node has abandoned its data".to_owned()),
            Err(error) => return Some(error.to_string()),
        };
        let durable = &self.durable;
        if let Some((term, _)) = durable.vote.filter(|vote| Some(*vote) > found.vote) {
            return Some(format!("the vote of term {term} is lost"));
        }
        let is_kept = |entry: &LogPosition| {
            found.snapshot.is_some_and(|last| entry.index <= last.index)
                || found.entries.binary_search(entry).is_ok()
        };
        let mut needed = durable.snapshot.iter().chain(&durable.entries);
        let lost = needed.find(|entry| !is_kept(entry))?;
        Some(format!("entry {} is lost", lost.index))
    }

    /// Counts a write, and returns whether a sample of its kind suffices. Replaying the whole log for
    /// each would take quadratic time.
    fn is_routine(&mut self, file: &FileVersions<'_>) -> bool {
        // A new file destroys nothing.
        if file.synced.bytes.is_none() {
            return true;
        }
        // The mark is replaced again and again.
        let count = self.replacements.entry(file.name.clone()).or_default();
        *count += 1;
        !count.is_power_of_two()
    }

    /// Returns whether a change of an undamaged disk with `len` bytes must be checked.
    fn is_due(&mut self, file: &FileVersions<'_>, len: usize, is_sampled: bool) -> bool {
        if file.latest.bytes.is_none() {
            let interval = len.div_ceil(DISK_LEN_MAX).pow(2).max(1);
            self.has_deferred = !self.checks.is_multiple_of(interval as u64);
            return !self.has_deferred;
        }
        let has_deferred = std::mem::take(&mut self.has_deferred);
        !self.is_routine(file) || is_sampled || has_deferred
    }

    /// Returns the description of an image that does not recover.
    fn check(&mut self, store: &Label, change: &DiskChange<'_>) -> Option<String> {
        self.is_damaged |= self.damages != change.damages;
        self.damages = change.damages;
        let is_input = |inputs: &Inputs| inputs.contains(change.file);
        if !self.inputs.is_empty() && !self.inputs.iter().any(is_input) {
            return None;
        }
        self.inputs.clear();
        self.checks += 1;
        let files = (change.files)();
        let changed = files.iter().find(|file| file.name == change.file)?;
        let mut rng = Rng::new(self.checks, change.file.as_str());
        let is_sampled = rng.chance(THOROUGH);
        let remaining = files.iter().filter_map(|file| file.latest.bytes);
        let len = remaining.map(<[u8]>::len).sum();
        // After a fault, any change can make recovery depend on a damaged file.
        if self.damages == 0 && !self.is_due(changed, len, is_sampled) {
            return None;
        }
        let [least, worst, random] = images(&files, change, &mut rng);
        let is_thorough = self.damages > 0 || !self.has_joined || is_sampled;
        let mut images = if is_thorough {
            vec![&least, &worst, &random]
        } else {
            vec![&worst]
        };
        images.dedup();
        for undone in images {
            let versions = files.iter().zip(undone).map(|(file, is_undone)| {
                (
                    file.name,
                    if *is_undone { file.synced } else { file.latest },
                )
            });
            let copies = versions
                .clone()
                .filter_map(|(name, version)| Some((name.clone(), version.bytes?.to_vec())));
            let (recovered, inputs) = load(store, copies.collect());
            let mut damaged = versions.filter(|(_, version)| version.is_damaged);
            let reads_damage = damaged.any(|(name, _)| inputs.contains(name));
            if is_thorough || least == worst {
                self.inputs.push(inputs);
            }
            let loss = self.loss(&recovered);
            if reads_damage {
                self.is_damaged = true;
            } else if let Some(loss) = loss {
                if !self.is_damaged {
                    return Some(describe(&files, undone, &loss));
                }
            } else if *undone == least {
                self.is_damaged = false;
                // No event reports these, but this image has only synced data.
                let vote = recovered.ok().flatten().and_then(|found| found.vote);
                self.has_joined |= vote.is_some();
                self.durable.vote = self.durable.vote.max(vote);
            }
        }
        None
    }
}

/// Returns the images to check. Each states for every file whether it loses its unsynced changes.
///
/// The first has the least data: only removals survive. In the second, the latest change also
/// overtakes all other writes. The third is random, and brings back a few removed files.
fn images(files: &[FileVersions<'_>], change: &DiskChange<'_>, rng: &mut Rng) -> [Vec<bool>; 3] {
    let is_removed = |file: &FileVersions<'_>| file.latest.bytes.is_none();
    let removed = files.iter().filter(|file| is_removed(file)).count();
    let mut images = [const { Vec::new() }; 3];
    for file in files {
        let is_changed = file.name == change.file;
        let undone = if file.synced == file.latest {
            [false; 3]
        } else if is_removed(file) {
            [false, false, rng.chance(2.0 / (removed + 3) as f64)]
        } else {
            [true, !is_changed, rng.chance(0.5)]
        };
        for (image, is_undone) in images.iter_mut().zip(undone) {
            image.push(is_undone);
        }
    }
    images
}

fn describe(files: &[FileVersions<'_>], undone: &[bool], loss: &str) -> String {
    let undone = files
        .iter()
        .zip(undone)
        .filter(|(_, is_undone)| **is_undone);
    let names = Vec::from_iter(undone.map(|(file, _)| file.name.as_str()));
    if names.is_empty() {
        return format!("after a power failure, {loss}");
    }
    let names = names.join(", ");
    format!("after a power failure that undoes the changes of {names}, {loss}")
}

impl Checker for Recoverable {
    fn name(&self) -> &'static str {
        "raft_recovery"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, _findings: &mut Findings) {
        let (Some(node), TraceEvent::Core(Event::Store(event))) = (record.node, &record.event)
        else {
            return;
        };
        match event {
            StoreEvent::Opened {
                store,
                term,
                snapshot,
                entries,
            } => {
                let replica = self.replica(node, store);
                replica.durable = Recovery {
                    vote: (*term > 0).then_some((*term, NodeId(0))),
                    snapshot: *snapshot,
                    entries: entries.iter().map(|entry| entry.at).collect(),
                };
                replica.has_joined = *term > 0;
                replica.inputs.clear();
                replica.replacements.clear();
            }
            StoreEvent::Voted {
                store,
                term,
                candidate,
            } => {
                self.replica(node, store).durable.vote = Some((*term, *candidate));
            }
            StoreEvent::Stored { store, entries } => {
                let durable = &mut self.replica(node, store).durable;
                durable.entries.extend(entries.iter().map(|entry| entry.at));
            }
            StoreEvent::Truncated { store, since } => {
                let durable = &mut self.replica(node, store).durable;
                durable.entries.retain(|entry| entry.index < *since);
            }
            StoreEvent::Installed { store, last } => {
                let replica = self.replica(node, store);
                replica.durable.snapshot = Some(*last);
                // A node that has abandoned its data joins again only after this event.
                replica.has_joined &= replica.repaired == replica.damages;
                replica.repaired = replica.damages;
            }
            StoreEvent::Led { .. } | StoreEvent::Applied { .. } => {}
        }
    }

    fn inspect_disk(&mut self, change: &DiskChange<'_>, findings: &mut Findings) {
        for ((node, store), replica) in &mut self.0 {
            if *node == change.node
                && let Some(problem) = replica.check(store, change)
            {
                let file = change.file;
                let detail = format!("{node} has removed or replaced {file}, and {problem}");
                findings.violated(RECOVERS, detail);
            }
        }
    }
}

impl Recoverable {
    fn replica(&mut self, node: NodeId, store: &Label) -> &mut Replica {
        self.0.entry((node, store.clone())).or_default()
    }
}

#[cfg(test)]
mod tests {
    use steadfast_sim::__private::FileVersion;

    use super::*;

    #[test]
    fn removal_from_a_large_disk_is_checked_by_the_next_write_at_the_latest() {
        let name = FileName::new("log").unwrap();
        let [absent, present] = [None, Some(&[][..])].map(|bytes| FileVersion {
            bytes,
            is_damaged: false,
        });
        let change = |synced, latest| FileVersions {
            name: &name,
            synced,
            latest,
        };
        let (removal, creation) = (change(present, absent), change(absent, present));
        let mut replica = Replica::default();
        let mut bytes_read = 0;
        for len in (0..1_000).rev().map(|files| files << 16) {
            replica.checks += 1;
            let is_checked = replica.is_due(&removal, len, false);
            assert!(is_checked || len > DISK_LEN_MAX);
            assert_eq!(replica.is_due(&creation, len, false), !is_checked);
            bytes_read += len * usize::from(is_checked);
        }
        assert!(bytes_read < 1_000 * DISK_LEN_MAX, "{bytes_read}");
    }
}
