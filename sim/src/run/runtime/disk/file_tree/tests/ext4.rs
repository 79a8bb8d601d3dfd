//! The outcomes of crashes on ext4, compared with those that two studies have published:
//!
//! - ALICE: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014. Its Table 1 lists
//!   the persistence properties of `ext4-ordered`.
//! - Ferrite: Bornholt et al., "Specifying and Checking File System Crash-Consistency Models",
//!   ASPLOS 2016, with its litmus tests.

use super::*;
use crate::trace::annotation::{OnExt4, Remainder};
use Op::{Append, Close, Create, Direct, Overwrite, Remove, Rename, Sync, Truncate, Wait};

const SECOND: u64 = 1_000_000_000;

/// The number of torn crashes after each operation.
const SEEDS: u64 = 100;

/// An operation on files whose names are letters. Its data is one repeated letter.
#[derive(Debug, Clone, Copy)]
enum Op {
    Create(char),
    Append(char, char, usize),
    /// A write at the offset that precedes the data.
    Overwrite(char, usize, char, usize),
    /// The same with `O_DIRECT`.
    Direct(char, usize, char, usize),
    /// An open with `O_TRUNC`.
    Truncate(char),
    /// The close of all files.
    Close,
    Rename(char, char),
    Remove(char),
    /// A sync of a file, or of the directory for `/`.
    Sync(char),
    /// A wait until this second.
    Wait(u64),
}

fn path(name: char) -> PathBuf {
    absolute(Path::new(&name.to_string()))
}

/// Runs a program on a disk that has durable files of `o`s with these lengths.
fn run(file_system: FileSystem, files: &[(char, usize)], program: &[Op]) -> FileTree {
    let mut tree = FileTree::new();
    tree.file_system = file_system;
    for (name, len) in files {
        tree.install(&path(*name), Some(&vec![b'o'; *len])).unwrap();
    }
    let mut now = 0;
    let mut open = Arc::new(());
    for op in program {
        let file = |tree: &FileTree, name| tree.find(&path(name)).unwrap();
        let tree = tree.at(now, SimulationModel::V3);
        match *op {
            Create(name) => drop(tree.open(&path(name), WRITE).unwrap()),
            Append(name, data, len) => tree.write(&file(tree, name), None, &vec![data as u8; len]),
            Overwrite(name, at, data, len) => {
                tree.write(&file(tree, name), Some(at), &vec![data as u8; len]);
            }
            Direct(name, at, data, len) => {
                tree.write(&file(tree, name), Some(at), &vec![data as u8; len]);
                tree.order_direct_write(&file(tree, name), at..at + len);
            }
            Truncate(name) => {
                tree.resize(&file(tree, name), 0);
                tree.order_data_on_close(&file(tree, name), &open);
            }
            Close => open = Arc::new(()),
            Rename(from, to) => tree.rename(&path(from), &path(to)).unwrap(),
            Remove(name) => tree.remove_file(&path(name)).unwrap(),
            Sync(name) => sync(tree, path(name).to_str().unwrap()),
            Wait(second) => now = second * SECOND,
        }
    }
    tree.at(now, SimulationModel::V3);
    tree
}

/// Describes all files by their runs of equal bytes, with `_` for zeros, as in `f=3o2_ g=`.
fn state(tree: &FileTree) -> String {
    let runs = |bytes: &[u8]| -> String {
        let run = |run: &[u8]| format!("{}{}", run.len(), run[0].max(b'_') as char);
        bytes.chunk_by(u8::eq).map(run).collect()
    };
    let files = tree.list(Path::new("/")).unwrap().into_iter();
    let files = files.map(|(name, file)| format!("{}={}", name.display(), file.with_bytes(runs)));
    files.collect::<Vec<_>>().join(" ")
}

/// A program, and every state in which a crash after one of its operations may leave the disk.
struct Litmus {
    name: &'static str,
    files: &'static [(char, usize)],
    program: &'static [Op],
    allowed: &'static [&'static str],
    /// States that the study allows and the model does not produce.
    gaps: &'static [&'static str],
}

const ALICE: &[Litmus] = &[
    Litmus {
        name: "a single-sector overwrite is atomic",
        files: &[('f', 512)],
        program: &[Overwrite('f', 0, 'a', 512)],
        allowed: &["f=512o", "f=512a"],
        gaps: &[],
    },
    Litmus {
        name: "a single-sector append is atomic",
        files: &[('f', 4096)],
        program: &[Append('f', 'a', 512)],
        allowed: &["f=4096o", "f=4096o512a"],
        gaps: &[],
    },
    Litmus {
        name: "an overwrite within a block is not atomic",
        files: &[('f', 1024)],
        program: &[Overwrite('f', 0, 'a', 1024)],
        allowed: &["f=1024o", "f=512a512o", "f=512o512a", "f=1024a"],
        gaps: &[],
    },
    Litmus {
        name: "a single-block append is atomic",
        files: &[('f', 0)],
        program: &[Append('f', 'a', 4096)],
        allowed: &["f=", "f=4096a"],
        gaps: &[],
    },
    Litmus {
        name: "a multi-block append is not atomic, but leaves a prefix",
        files: &[('f', 0)],
        program: &[Append('f', 'a', 8200)],
        allowed: &["f=", "f=4096a", "f=8192a", "f=8200a"],
        gaps: &[],
    },
    Litmus {
        name: "a directory operation is atomic",
        files: &[('f', 1), ('g', 2)],
        program: &[Rename('f', 'g')],
        allowed: &["f=1o g=2o", "g=1o"],
        gaps: &[],
    },
    Litmus {
        name: "an overwrite is not ordered before later operations",
        files: &[('f', 1)],
        program: &[Overwrite('f', 0, 'a', 1), Create('g')],
        allowed: &["f=1o", "f=1a", "f=1o g=", "f=1a g="],
        gaps: &[],
    },
    Litmus {
        name: "an append and a rename over a file are ordered before later operations",
        files: &[('f', 1), ('t', 0)],
        program: &[Append('t', 'a', 2), Rename('t', 'f'), Create('g')],
        allowed: &["f=1o t=", "f=1o t=2a", "f=2a", "f=2a g="],
        gaps: &[],
    },
    Litmus {
        name: "an append after O_TRUNC is ordered before operations after the close",
        files: &[('f', 1)],
        program: &[Truncate('f'), Append('f', 'a', 2), Close, Create('g')],
        allowed: &["f=1o", "f=", "f=2a", "f=2a g="],
        gaps: &[],
    },
    Litmus {
        name: "appends of blocks to one file are ordered",
        files: &[('f', 0)],
        program: &[Append('f', 'a', 4096), Append('f', 'b', 4096)],
        allowed: &["f=", "f=4096a", "f=4096a4096b"],
        gaps: &[],
    },
    Litmus {
        name: "an append is not ordered before later operations",
        files: &[('f', 0)],
        program: &[Append('f', 'a', 1), Create('g')],
        allowed: &["f=", "f=1a", "f= g=", "f=1a g="],
        gaps: &[],
    },
    Litmus {
        name: "a directory operation is ordered before later operations",
        files: &[('f', 1), ('g', 0)],
        program: &[Remove('g'), Create('h'), Overwrite('f', 0, 'a', 1)],
        allowed: &["f=1o g=", "f=1o", "f=1o h=", "f=1a h="],
        gaps: &[],
    },
];

const FERRITE: &[Litmus] = &[
    // Ferrite's disk writes whole blocks, so the rest of the first block is within one sector.
    Litmus {
        name: "prefix append: the rest of a block can be zeros",
        files: &[('f', 4000)],
        program: &[Append('f', 'a', 13), Append('f', 'b', 2500)],
        allowed: &[
            "f=4000o",
            "f=4000o13_",
            "f=4000o13a",
            "f=4000o96_",
            "f=4000o13a83_",
            "f=4000o13a83b",
            "f=4000o13a2500b",
        ],
        gaps: &[],
    },
    Litmus {
        name: "overwrites of two blocks of one file are not ordered",
        files: &[('f', 4097)],
        program: &[Overwrite('f', 4096, 'a', 1), Overwrite('f', 0, 'b', 1)],
        allowed: &["f=4097o", "f=4096o1a", "f=1b4096o", "f=1b4095o1a"],
        gaps: &[],
    },
    Litmus {
        name: "overwrites of two files are not ordered",
        files: &[('f', 1), ('g', 1)],
        program: &[Overwrite('f', 0, 'a', 1), Overwrite('g', 0, 'b', 1)],
        allowed: &["f=1o g=1o", "f=1a g=1o", "f=1o g=1b", "f=1a g=1b"],
        gaps: &[],
    },
    Litmus {
        name: "a sync of a file implies one of its directory",
        files: &[('g', 1)],
        program: &[
            Create('f'),
            Append('f', 'a', 1),
            Sync('f'),
            Overwrite('g', 0, 'b', 1),
        ],
        allowed: &["g=1o", "f= g=1o", "f=1a g=1o", "f=1a g=1b"],
        gaps: &[],
    },
    Litmus {
        name: "create via rename is not atomic",
        files: &[],
        program: &[Create('t'), Append('t', 'a', 2), Rename('t', 'f')],
        allowed: &["", "t=", "t=2a", "f=", "f=2a"],
        gaps: &[],
    },
    Litmus {
        name: "create via rename is atomic with a sync",
        files: &[],
        program: &[
            Create('t'),
            Append('t', 'a', 2),
            Sync('t'),
            Rename('t', 'f'),
        ],
        allowed: &["", "t=", "t=2a", "f=2a"],
        gaps: &[],
    },
    // The model follows the kernel's documentation of `auto_da_alloc`, and ALICE.
    Litmus {
        name: "replace via rename is not atomic",
        files: &[('f', 1)],
        program: &[Create('t'), Append('t', 'a', 2), Rename('t', 'f')],
        allowed: &["f=1o", "f=1o t=", "f=1o t=2a", "f=2a"],
        gaps: &["f="],
    },
];

/// Neither study covers direct writes. These follow the kernel's "Explicit volatile write back cache
/// control", and the barriers of ext4's journal.
const DIRECT: &[Litmus] = &[
    Litmus {
        name: "a direct write is not atomic",
        files: &[('f', 1024)],
        program: &[Direct('f', 0, 'a', 1024)],
        allowed: &["f=1024o", "f=512a512o", "f=512o512a", "f=1024a"],
        gaps: &[],
    },
    Litmus {
        name: "a direct write is ordered before a later change to a directory",
        files: &[('f', 0)],
        program: &[Direct('f', 0, 'a', 512), Rename('f', 'g')],
        allowed: &["f=", "f=512a", "g=512a"],
        gaps: &[],
    },
];

#[test]
fn crashes_leave_exactly_the_published_states() {
    for litmus in ALICE.iter().chain(FERRITE).chain(DIRECT) {
        let mut found = SortedSet::new();
        for end in 1..=litmus.program.len() {
            let torn = (0..SEEDS).map(|seed| Some(Key::new(seed, "crash").with(end as u64)));
            for torn in torn.chain([None]) {
                let mut tree = run(FileSystem::Ext4, litmus.files, &litmus.program[..end]);
                tree.crash(torn, Detailed);
                found.insert(state(&tree));
            }
        }
        let found: SortedSet<&str> = found.iter().map(String::as_str).collect();
        let allowed = litmus.allowed.iter().copied().collect();
        assert_eq!(found, allowed, "{}", litmus.name);
        assert!(!litmus.gaps.iter().any(|gap| found.contains(gap)));
    }
}

#[test]
fn plain_crash_keeps_what_commits_and_writeback_have_stored() {
    let new: &[Op] = &[Create('t'), Append('t', 'a', 2), Rename('t', 'g')];
    let replace: &[Op] = &[Create('t'), Append('t', 'a', 2), Rename('t', 'f')];
    let rewrite: &[Op] = &[Truncate('f'), Append('f', 'a', 2)];
    let append: &[Op] = &[Append('f', 'a', 2)];
    let direct: &[Op] = &[Overwrite('f', 0, 'b', 1), Direct('f', 1, 'a', 2)];
    let cases: &[(&[Op], &[Op], &str)] = &[
        (direct, &[Wait(4)], "f=1o"),
        (direct, &[Wait(5)], "f=1o2a"),
        (direct, &[Create('g'), Sync('g')], "f=1o2a g="),
        (new, &[Wait(4)], "f=1o"),
        (new, &[Wait(5)], "f=1o g="),
        (new, &[Wait(34)], "f=1o g="),
        (new, &[Wait(35)], "f=1o g=2a"),
        (new, &[Sync('/')], "f=1o g="),
        (new, &[Sync('f')], "f=1o"),
        (new, &[Append('f', 'b', 1), Sync('f')], "f=1o1b g="),
        (replace, &[Wait(4)], "f=1o"),
        (replace, &[Wait(5)], "f=2a"),
        (replace, &[Sync('/')], "f=2a"),
        (rewrite, &[Close, Wait(4)], "f=1o"),
        (rewrite, &[Close, Wait(5)], "f=2a"),
        (rewrite, &[Wait(5)], "f="),
        (
            rewrite,
            &[Wait(5), Append('f', 'b', 1), Sync('f')],
            "f=2a1b",
        ),
        (append, &[Wait(5)], "f=1o2_"),
        (
            append,
            &[Wait(5), Append('f', 'b', 1), Wait(35)],
            "f=1o2a1_",
        ),
        (append, &[Wait(20), Truncate('f'), Wait(35)], "f="),
    ];
    for (start, rest, expected) in cases {
        for file_system in [FileSystem::Ext4, FileSystem::Ext4Flushing] {
            let mut tree = run(file_system, &[('f', 1)], &[*start, *rest].concat());
            tree.crash(None, Detailed);
            assert_eq!(state(&tree), *expected, "{start:?} {rest:?}");
        }
    }
}

#[test]
fn posix_disk_reports_whether_ext4_allows_a_loss() {
    use OnExt4::{Impossible, Partly, Possible};
    use Remainder::{Earlier, Missing};

    let new: &[Op] = &[Create('g'), Append('g', 'a', 2)];
    let append: &[Op] = &[Append('f', 'a', 2)];
    let cases: &[(&[Op], &[Op], OnExt4, Remainder)] = &[
        (new, &[], Possible, Missing),
        (new, &[Sync('g')], Impossible, Missing),
        (new, &[Wait(5)], Partly, Missing),
        (new, &[Rename('g', 'f')], Possible, Earlier),
        (new, &[Rename('g', 'f'), Wait(5)], Impossible, Earlier),
        (
            new,
            &[Rename('g', 'f'), Sync('/')],
            Impossible,
            Remainder::Empty,
        ),
        (new, &[Sync('/')], Possible, Remainder::Empty),
        (append, &[Wait(34)], Possible, Earlier),
        (append, &[Wait(35)], Impossible, Earlier),
        (append, &[Wait(35), Append('f', 'b', 1)], Partly, Earlier),
    ];
    for (start, rest, on_ext4, remainder) in cases {
        let mut tree = run(FileSystem::Posix, &[('f', 1)], &[*start, *rest].concat());
        let losses = tree.crash(None, Detailed).into_iter();
        let details = losses.map(|loss| loss.details.unwrap());
        let found: Vec<_> = details.map(|it| (it.on_ext4, it.remainder)).collect();
        assert_eq!(found, [(Some(*on_ext4), *remainder)], "{start:?} {rest:?}");
    }
}

#[test]
fn second_model_has_no_journal() {
    let mut tree = v2();
    tree.file_system = FileSystem::Ext4Flushing;
    write(&mut tree, "/f", b"o");
    sync(&mut tree, "/f");
    write(&mut tree, "/t", b"a");
    rename(&mut tree, "/t", "/f");
    sync(&mut tree, "/");
    write(&mut tree, "/g", b"a");
    tree.at(34 * SECOND, SimulationModel::V2)
        .crash(None, Detailed);
    assert_eq!(state(&tree), "f=");
}

/// Random programs reach combinations of truncations, commits and writeback that no table lists.
#[test]
fn synced_file_survives_any_crash_after_any_program() {
    for seed in 0..200 {
        let op = |index: u64| {
            let key = Key::new(seed, "program").with(index);
            let data = (b'a' + index as u8) as char;
            let size = |coordinate| key.with(coordinate).below(600) as usize * 8 + 1;
            match key.below(8) {
                0 | 1 => Append('f', data, size(0)),
                2 | 3 => Overwrite('f', size(1), data, size(0)),
                4 => Truncate('f'),
                5 => Close,
                6 => Sync('/'),
                _ => Wait(index * 9),
            }
        };
        let program: Vec<Op> = (0..12).map(op).chain([Sync('f')]).collect();
        let mut tree = run(FileSystem::Ext4, &[('f', 100)], &program);
        let losses = tree.crash(Some(Key::new(seed, "crash")), Detailed);
        assert_eq!(losses, [], "{program:?}");
    }
}

#[test]
fn committed_truncations_discard_the_writes_beyond_them() {
    let program = [Append('f', 'a', 20), Overwrite('f', 15, 'b', 9)];
    let mut tree = run(FileSystem::Ext4, &[('f', 10)], &program);
    let file = tree.find(&path('f')).unwrap();
    for len in [20, 12, 15] {
        tree.resize(&file, len);
        sync(&mut tree, "/");
    }
    sync(&mut tree, "/f");
    assert_eq!(
        (tree.crash(None, Detailed), state(&tree)),
        (vec![], "f=10o2a3_".into())
    );

    // Each later truncation would visit the changes that remain.
    let mut tree = run(FileSystem::Ext4, &[('f', 10)], &program);
    let file = tree.find(&path('f')).unwrap();
    for _ in 0..1_000 {
        tree.write(&file, None, b"tail");
        tree.resize(&file, 10);
    }
    sync(&mut tree, "/");
    assert!(!file.content().unwrap().has_changes());
}

#[test]
fn unsynced_overwrites_are_written_back_at_a_limit_even_without_a_name() {
    let data = vec![b'a'; 1 << 20];
    for file_system in [FileSystem::Posix, FileSystem::Ext4] {
        let mut tree = run(file_system, &[('f', 1), ('g', 1)], &[]);
        let files = ['f', 'g'].map(|name| tree.find(&path(name)).unwrap());
        tree.remove_file(&path('g')).unwrap();
        let count = writeback::DIRTY_MAX / data.len() + 2;
        for file in files.iter().cycle().take(count) {
            tree.write(file, Some(0), &data);
        }
        let unsynced = files.map(|file| file.content().unwrap().unsynced_len());
        assert_eq!(unsynced, [data.len() as u64; 2]);
    }
}
