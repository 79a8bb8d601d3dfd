//! Corruption of synced data, through both interfaces to a disk.

use std::collections::BTreeSet;
use std::path::Path;

use steadfast::runtime::{FileName, Storage};

use super::{CRASH, episode, ms, node, plan, runtime, seeded};
use crate::fault::{Corruption, Episode, Fault};
use crate::run::runtime::{OpenFlags, SimRuntime};
use crate::run::scenario::TestError;
use crate::run::script::{run_workload, script};
use crate::trace::Record;

/// The size of each synced append. It is not a multiple of the page size.
const APPEND: usize = 3_000;

/// The size of each file.
const LEN: usize = 4 * APPEND;

const SEEDS: u64 = 40;

#[derive(Debug, Clone, Copy)]
enum Interface {
    Storage,
    Paths,
}

impl Interface {
    async fn append_synced(self, runtime: &SimRuntime, name: &str) -> Result<(), TestError> {
        let data = [0xff; APPEND];
        if matches!(self, Self::Storage) {
            return Ok(runtime.append_synced(&FileName::new(name)?, &data).await?);
        }
        let files = runtime.files();
        files.create_folder(Path::new("data"), true).await?;
        let flags = OpenFlags {
            append: true,
            create: true,
            ..OpenFlags::default()
        };
        let file = files.open(Path::new(name), flags).await?;
        file.write_at(0, &data).await?;
        file.sync().await?;
        for directory in ["data", "/"] {
            let directory = files.open(Path::new(directory), reading()).await?;
            directory.sync().await?;
        }
        Ok(())
    }

    async fn read(self, runtime: &SimRuntime, name: &str) -> Option<Vec<u8>> {
        if matches!(self, Self::Storage) {
            return runtime.read(&FileName::new(name).unwrap()).await.ok();
        }
        let files = runtime.files();
        let file = files.open(Path::new(name), reading()).await.ok()?;
        file.read_at(0, 2 * LEN).await.ok()
    }
}

fn reading() -> OpenFlags {
    OpenFlags {
        read: true,
        ..OpenFlags::default()
    }
}

fn corrupt(how: Corruption) -> Episode {
    episode(Fault::Corrupt(how), node(1), 200, 210)
}

/// Writes an older and a newer file on two nodes, and corrupts the first node. Checks that
/// exactly one file changed, at once and for good. Returns whether it is the newer one, and
/// its contents.
fn damage(interface: Interface, how: Corruption, seed: u64) -> (bool, Option<Vec<u8>>) {
    const NAMES: [&str; 2] = ["data/older", "data/newer"];
    let plan = seeded(seed, [corrupt(how), episode(CRASH, node(1), 500, 600)]);
    let (run, found) = run_workload(&plan, move |world| async move {
        let files = [1, 2].map(|id| NAMES.map(|name| (id, name))).concat();
        for &(id, name) in &files {
            for _ in 0..LEN / APPEND {
                interface.append_synced(&runtime(&world, id), name).await?;
            }
        }
        let mut found = Vec::new();
        for time in [300, 700] {
            world.sleep_until(ms(time)).await;
            for &(id, name) in &files {
                found.push(interface.read(&runtime(&world, id), name).await);
            }
        }
        Ok(found)
    });
    assert!(run.report.episodes[0].effective);
    let (before_crash, after_crash) = found.split_at(4);
    assert_eq!(before_crash, after_crash);
    let is_damaged = |index: &usize| after_crash[*index] != Some(vec![0xff; LEN]);
    let [index @ (0 | 1)] = (0..4).filter(is_damaged).collect::<Vec<_>>()[..] else {
        panic!("{interface:?}, seed {seed}: not exactly one file of n1 is damaged");
    };
    let mut notes = run.trace.iter().filter_map(Record::note);
    assert!(notes.any(|text| text.contains(NAMES[index])));
    (index == 1, after_crash[index].clone())
}

/// Returns the results of many seeds for each interface.
fn damages(how: Corruption) -> [Vec<(bool, Option<Vec<u8>>)>; 2] {
    let of_seeds = |interface| Vec::from_iter((0..SEEDS).map(|seed| damage(interface, how, seed)));
    [Interface::Storage, Interface::Paths].map(of_seeds)
}

#[test]
fn flip_inverts_one_bit_and_favors_the_latest_sync() {
    for damages in damages(Corruption::FlipBit) {
        let mut positions = Vec::new();
        for (is_newer, content) in damages {
            let content = content.unwrap();
            let flipped: u32 = content.iter().map(|byte| byte.count_zeros()).sum();
            assert_eq!((content.len(), flipped), (LEN, 1));
            let at = content.iter().position(|byte| *byte != 0xff).unwrap();
            positions.push((is_newer, at / APPEND));
        }
        // A uniform choice would hit the last append in one of eight cases.
        let latest = positions.iter().filter(|position| **position == (true, 3));
        assert!(latest.count() * 4 > positions.len(), "{positions:?}");
        let is_early = |&(is_newer, append): &(bool, usize)| !is_newer && append < 3;
        assert!(positions.iter().any(is_early), "{positions:?}");
    }
}

#[test]
fn zeroing_clears_one_aligned_page() {
    for (_, content) in damages(Corruption::ZeroPage).concat() {
        let content = content.unwrap();
        let is_zero = |page: &[u8]| page.iter().all(|byte| *byte == 0);
        let changed = content.chunks(4_096).filter(|page| page.contains(&0));
        assert_eq!(changed.map(is_zero).collect::<Vec<_>>(), [true]);
        assert_eq!(content.len(), LEN);
    }
}

#[test]
fn truncation_leaves_a_prefix_at_or_between_syncs() {
    for damages in damages(Corruption::Truncate) {
        let contents = damages.into_iter().map(|(_, content)| content.unwrap());
        let lens: BTreeSet<_> = contents
            .inspect(|content| assert!(content.iter().all(|byte| *byte == 0xff)))
            .map(|content| content.len())
            .collect();
        assert!(lens.contains(&(LEN - APPEND)), "{lens:?}");
        assert!(lens.iter().any(|len| len % APPEND != 0), "{lens:?}");
    }
}

#[test]
fn removal_deletes_one_file() {
    for (_, content) in damages(Corruption::RemoveFile).concat() {
        assert_eq!(content, None);
    }
}

#[test]
fn corruption_without_synced_data_has_no_effect() {
    let script = script().drive(|world| async move {
        let runtime = runtime(&world, 1);
        let file = FileName::new("log")?;
        runtime.append(&file, b"not synced").await?;
        world.sleep_until(ms(300)).await;
        assert_eq!(runtime.read(&file).await?, b"not synced");
        Ok(())
    });
    let run = script.run_passing(&plan(Corruption::ALL.iter().copied().map(corrupt)));
    for report in &run.report.episodes {
        assert!(report.fired && !report.effective, "{report:?}");
    }
}
