//! Checks after each removal or replacement of a file that a Raft store would recover from a power
//! failure.
//!
//! Each file can keep or lose its unsynced changes independently, so the store's own recovery runs
//! on several images of the disk. Each must yield all that the store's events reported as durable.

use std::collections::BTreeMap;

use steadfast::__private::Recovery;
use steadfast::Label;
use steadfast::event::{Event, LogPosition, StoreEvent};
use steadfast::runtime::{FileName, NodeId};
use steadfast_sim::__private::{DiskChange, FileVersions};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

use super::disk_image::{Copies, Files, Inputs, Recovered, load};
use crate::common::{Rng, checker_metadata, invariants};

invariants! {
    RECOVERS = "a store would recover from a power failure after each change of its files";
}

/// The share of the changes, routine or not, that are checked with all images.
const THOROUGH: f64 = 0.125;

/// The size of a disk above which removals are deferred and routine writes are sampled less often.
/// With small segments, many files are created or removed in a row, and each check compares all files.
const DISK_LEN_MAX: usize = 4 << 20;

/// The number of bytes that the recoveries of one replica may read in a run. After that, a series of
/// removals is checked only at its start, at its end and at the [`THOROUGH`] samples.
const READ_BUDGET: usize = 1 << 20;

/// The checker.
#[derive(Default)]
pub(crate) struct Recoverable(BTreeMap<(NodeId, Label), Replica>);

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
    copies: Copies,
    checks: u64,
    bytes_read: usize,
    /// Whether the last change was a removal.
    is_in_series: bool,
    deferred: Option<Deferred>,
    /// The number of replacements of each file since the store was opened.
    replacements: BTreeMap<FileName, u32>,
}

/// Describes the durable data that a recovery lacks. With `may_wait`, it may wait for a snapshot.
fn loss(durable: &Recovery, may_wait: bool, recovered: &Recovered) -> Option<String> {
    let found = match recovered {
        Ok(Some(found)) => found,
        Ok(None) if may_wait => return None,
        Ok(None) => return Some("the node has abandoned its data".to_owned()),
        Err(error) => return Some(error.to_string()),
    };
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

/// The synced data after a series of unchecked removals. A needed file is still missing after the
/// last of them, so one recovery at the end of the series suffices.
#[derive(Default)]
struct Deferred {
    image: Files,
    /// The files with an unsynced replacement. Its sync could hide a loss, so it ends the series.
    replaced: Vec<FileName>,
    durable: Recovery,
    may_wait: bool,
}

impl Deferred {
    fn new(files: &[FileVersions<'_>]) -> Self {
        let replaced = files.iter().filter(|file| is_replaced(file));
        Self {
            replaced: replaced.map(|file| file.name.clone()).collect(),
            ..Self::default()
        }
    }

    fn can_continue(&self, files: &[FileVersions<'_>]) -> bool {
        let mut replaced = files
            .iter()
            .filter(|file| self.replaced.contains(file.name));
        replaced.all(is_replaced)
    }

    /// Updates the image. Within a series, a file with the same length has the same contents.
    fn copy(&mut self, store: &Label, files: &[FileVersions<'_>], copies: &mut Copies) {
        for file in files {
            let Some(bytes) = file.latest.bytes.and(file.synced.bytes) else {
                self.image.remove(file.name);
                continue;
            };
            if self.image.get(file.name).map(|copy| copy.len()) != Some(bytes.len())
                && let Some(copy) = copies.get(store, file, true)
            {
                self.image.insert(file.name.clone(), copy);
            }
        }
    }
}

/// Returns whether the creation or replacement of a file is not synced.
fn is_replaced(file: &FileVersions<'_>) -> bool {
    let differs = |latest: &[u8]| file.synced.bytes.is_none_or(|old| !latest.starts_with(old));
    file.latest.bytes.is_some_and(differs)
}

impl Replica {
    const fn may_wait(&self) -> bool {
        // A node also abandons its data if the leader reveals that a fault has removed some.
        !self.has_joined || self.damages > self.repaired
    }

    fn defer(&mut self, store: &Label, files: &[FileVersions<'_>]) {
        let may_wait = self.may_wait();
        let deferred = self.deferred.get_or_insert_with(|| Deferred::new(files));
        deferred.copy(store, files, &mut self.copies);
        deferred.durable.clone_from(&self.durable);
        deferred.may_wait = may_wait;
    }

    /// Ends a series of removals, and checks those that were deferred.
    fn end_series(&mut self, node: NodeId, store: &Label, findings: &mut Findings) {
        let Some(deferred) = self.deferred.take() else {
            return;
        };
        let (recovered, _) = load(store, deferred.image);
        if let Some(loss) = loss(&deferred.durable, deferred.may_wait, &recovered) {
            let detail =
                format!("{node} has removed a series of files, and after a power failure, {loss}");
            findings.violated(RECOVERS, detail);
        }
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

    /// Returns whether a change of an undamaged disk with `len` bytes must be checked at once.
    fn is_due(&mut self, file: &FileVersions<'_>, len: usize, is_sampled: bool) -> bool {
        let interval = len.div_ceil(DISK_LEN_MAX).max(1) as u64;
        let continues = std::mem::replace(&mut self.is_in_series, file.latest.bytes.is_none());
        if self.is_in_series {
            if continues && self.has_joined && !is_sampled && self.bytes_read > READ_BUDGET {
                return false;
            }
            return self.checks.is_multiple_of(interval.pow(2));
        }
        !self.is_routine(file) || is_sampled && self.checks.is_multiple_of(interval)
    }

    /// Returns the description of an image that does not recover. Reports the loss of a series of
    /// removals that the change ends.
    fn check(
        &mut self,
        store: &Label,
        change: &DiskChange<'_>,
        findings: &mut Findings,
    ) -> Option<String> {
        self.is_damaged |= self.damages != change.damages;
        self.damages = change.damages;
        self.copies.remove(change.file);
        let is_input = |inputs: &Inputs| inputs.contains(change.file);
        if !self.inputs.is_empty() && !self.inputs.iter().any(is_input) {
            return None;
        }
        self.inputs.clear();
        self.checks += 1;
        let files = (change.files)();
        let changed = files.iter().find(|file| file.name == change.file)?;
        let is_removal = changed.latest.bytes.is_none();
        let can_continue = |deferred: &Deferred| deferred.can_continue(&files);
        if !is_removal || self.damages > 0 || !self.deferred.as_ref().is_some_and(can_continue) {
            self.end_series(change.node, store, findings);
        }
        let mut rng = Rng::new(self.checks, change.file.as_str());
        let is_sampled = rng.chance(THOROUGH);
        let remaining = files.iter().filter_map(|file| file.latest.bytes);
        let len = remaining.map(<[u8]>::len).sum();
        // After a fault, any change can make recovery depend on a damaged file.
        if self.damages == 0 && !self.is_due(changed, len, is_sampled) {
            if is_removal {
                self.defer(store, &files);
            }
            return None;
        }
        // This check covers the earlier removals of its series.
        self.deferred = None;
        let [least, worst, random] = images(&files, change, &mut rng);
        let is_thorough = self.damages > 0 || !self.has_joined || is_sampled;
        let mut images = if is_thorough {
            vec![&least, &worst, &random]
        } else {
            vec![&worst]
        };
        images.dedup();
        for undone in images {
            let mut versions = files.iter().zip(undone);
            let copies = versions.clone().filter_map(|(file, is_undone)| {
                let copy = self.copies.get(store, file, *is_undone)?;
                Some((file.name.clone(), copy))
            });
            let (recovered, inputs) = load(store, copies.collect());
            self.bytes_read += inputs.bytes_read;
            let reads_damage = versions.any(|(file, is_undone)| {
                let version = if *is_undone { file.synced } else { file.latest };
                version.is_damaged && inputs.contains(file.name)
            });
            if is_thorough || least == worst {
                self.inputs.push(inputs);
            }
            let loss = loss(&self.durable, self.may_wait(), &recovered);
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
    checker_metadata!(name: "raft_recovery", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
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
                replica.end_series(node, store, findings);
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
                && let Some(problem) = replica.check(store, change, findings)
            {
                let file = change.file;
                let detail = format!("{node} has removed or replaced {file}, and {problem}");
                findings.violated(RECOVERS, detail);
            }
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        for ((node, store), replica) in &mut self.0 {
            replica.end_series(*node, store, findings);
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

    const NODE: NodeId = NodeId(1);

    /// A log in format 1 whose only record is a vote for `NODE` in term 1.
    const LOG: &[u8] = b"\xa5rl\x5a\x04\0\0\0\x77\xb4\x64\x86\xda\x51\xc5\x51\0\x01\x01\x01";

    fn version(bytes: Option<&[u8]>) -> FileVersion<'_> {
        FileVersion {
            bytes,
            is_damaged: false,
        }
    }

    fn file<'a>(
        name: &'a FileName,
        synced: Option<&'a [u8]>,
        latest: Option<&'a [u8]>,
    ) -> FileVersions<'a> {
        FileVersions {
            name,
            synced: version(synced),
            latest: version(latest),
        }
    }

    fn exhausted() -> Replica {
        Replica {
            has_joined: true,
            bytes_read: READ_BUDGET + 1,
            ..Replica::default()
        }
    }

    /// Returns whether steps on a disk of about `len` bytes pass. Each removes (`-`), writes (`+`) or
    /// syncs (`=`) a file. Only `log` has the vote at first.
    fn passes(steps: &str, len: usize, mut replica: Replica) -> bool {
        let name = |name: &str| FileName::new(format!("store/{name}")).unwrap();
        let names = ["a", "b", "large", "log", "log-1"].map(name);
        let large = vec![0_u8; len];
        let contents = [Some(LOG), Some(LOG), Some(&large[..]), Some(LOG), None];
        let files = names.iter().zip(contents);
        let mut files = Vec::from_iter(files.map(|(name, bytes)| file(name, bytes, bytes)));
        let mut checker = Recoverable::default();
        let mut findings = Findings::new();
        replica.durable.vote = Some((1, NODE));
        *checker.replica(NODE, &Label::from("store")) = replica;
        for step in steps.split(' ') {
            let (action, changed) = (&step[..1], name(&step[1..]));
            let file = files.iter_mut().find(|file| *file.name == changed).unwrap();
            if action == "=" {
                file.synced = file.latest;
                continue;
            }
            file.latest = version((action == "+").then_some(LOG));
            let change = DiskChange {
                node: NODE,
                file: &changed,
                damages: 0,
                files: &|| files.clone(),
            };
            checker.inspect_disk(&change, &mut findings);
        }
        checker.finish(&mut findings);
        findings.violations().is_empty()
    }

    #[test]
    fn removal_of_a_needed_file_fails_anywhere_in_a_series() {
        for (steps, expected) in [
            ("-a -b", true),
            ("-a -log -b", false),
            ("-a -b -log", false),
            ("-a -log +log-1", false),
            ("+log-1 -a -log =log-1 -b", false),
            ("+log-1 -a =log-1 -log -b", true),
        ] {
            for (len, replica) in [(2 * DISK_LEN_MAX + 1, Replica::default()), (0, exhausted())] {
                assert_eq!(passes(steps, len, replica), expected, "{steps} {len}");
            }
        }
    }

    #[test]
    fn exhausted_budget_defers_all_removals_but_the_first_and_the_samples() {
        let name = FileName::new("log").unwrap();
        let removal = file(&name, Some(LOG), None);
        let mut replica = exhausted();
        let due = [false, false, true].map(|is_sampled| replica.is_due(&removal, 1, is_sampled));
        assert_eq!(due, [true, false, true]);
    }

    #[test]
    fn copy_is_shared_until_its_file_changes() {
        let (store, name) = (Label::from("store"), FileName::new("store/log").unwrap());
        let mut copies = Copies::default();
        let damaged = [b"?", &LOG[1..]].concat();
        for bytes in [&LOG[..9], LOG, &damaged[..], LOG, &LOG[..9]] {
            let file = file(&name, Some(bytes), Some(bytes));
            let [copy, again] =
                [true, false].map(|is_undone| copies.get(&store, &file, is_undone).unwrap());
            assert!(std::sync::Arc::ptr_eq(&copy, &again));
            let (recovered, _) = load(&store, Files::from([(name.clone(), copy)]));
            let vote = recovered.ok().flatten().and_then(|found| found.vote);
            assert_eq!(vote.is_some(), bytes == LOG);
        }
    }

    #[test]
    fn checks_of_a_long_series_of_removals_take_linear_time() {
        let name = FileName::new("log").unwrap();
        let removal = file(&name, Some(LOG), None);
        let mut replica = Replica::default();
        let mut bytes_read = 0;
        for len in (0..1_000).rev().map(|files| files << 16) {
            replica.checks += 1;
            let is_checked = replica.is_due(&removal, len, false);
            assert!(is_checked || len > DISK_LEN_MAX);
            bytes_read += len * usize::from(is_checked);
        }
        assert!(bytes_read < 1_000 * DISK_LEN_MAX, "{bytes_read}");
    }
}
