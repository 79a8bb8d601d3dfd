//! The outcomes of crashes on ext4. `litmus.txt` has those that are also checked on real ext4.

use super::*;
use crate::trace::annotation::{OnExt4, Remainder};
use Op::{
    Allocate, Append, Close, Create, Direct, Overwrite, Remove, Rename, Sync, Truncate, Wait,
};

const SECOND: u64 = 1_000_000_000;

/// The number of torn crashes after each operation.
const SEEDS: u64 = 400;

/// An operation on files whose names are letters. Its data is one repeated letter.
#[derive(Debug, Clone, Copy)]
enum Op {
    Create(char),
    Append(char, char, usize),
    /// A write at the offset that precedes the data.
    Overwrite(char, usize, char, usize),
    /// The same with `O_DIRECT`.
    Direct(char, usize, char, usize),
    /// An `fallocate` that extends the file to this length.
    Allocate(char, usize),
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

impl Op {
    fn parse(text: &str) -> Self {
        match *text.split(' ').collect::<Vec<_>>() {
            ["create", name] => Create(letter(name)),
            ["append", name, data] => Append(letter(name), letter(data), number(data)),
            ["overwrite", name, at, data] => {
                Overwrite(letter(name), number(at), letter(data), number(data))
            }
            ["direct", name, at, data] => {
                Direct(letter(name), number(at), letter(data), number(data))
            }
            ["allocate", name, len] => Allocate(letter(name), number(len)),
            ["truncate", name] => Truncate(letter(name)),
            ["close"] => Close,
            ["rename", from, to] => Rename(letter(from), letter(to)),
            ["remove", name] => Remove(letter(name)),
            ["sync", name] => Sync(letter(name)),
            ["wait", second] => Wait(second.parse().unwrap()),
            _ => panic!("unknown operation: {text}"),
        }
    }
}

fn letter(word: &str) -> char {
    word.chars().next_back().unwrap()
}

fn number(word: &str) -> usize {
    match word.trim_end_matches(char::is_alphabetic) {
        "" => 0,
        digits => digits.parse().unwrap(),
    }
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
    // These files are durable, so they must leave nothing to commit.
    tree.journal = Journal::new();
    let mut now = 0;
    let mut open = Arc::new(());
    for op in program {
        let file = |tree: &FileTree, name| tree.find(&path(name)).unwrap();
        let tree = tree.at(now);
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
            Allocate(name, len) => {
                tree.resize(&file(tree, name), len);
                file(tree, name).content().unwrap().allocated = len;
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
    tree.at(now);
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

/// An entry of `litmus.txt`.
struct Litmus(&'static str);

impl Litmus {
    fn with(key: &str) -> Vec<Self> {
        let all = include_str!("litmus.txt").split("\n\n").map(Self);
        let found: Vec<_> = all.filter(|case| case.field(key).is_some()).collect();
        assert!(!found.is_empty());
        found
    }

    fn field(&self, key: &str) -> Option<&'static str> {
        let mut lines = self.0.lines();
        lines.find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
    }

    fn program(&self) -> Vec<Op> {
        let text = self.field("program").unwrap();
        text.split("; ").map(Op::parse).collect()
    }

    fn states(&self, key: &str) -> Vec<String> {
        let states = self.field(key).unwrap().split(" | ");
        states.map(|state| state.replace('-', "")).collect()
    }

    fn crash(&self, program: &[Op], torn: Option<Key>) -> String {
        let files = self.field("files").unwrap_or_default().split_whitespace();
        let files = Vec::from_iter(files.map(|file| (letter(&file[..1]), number(&file[2..]))));
        let mut tree = run(FileSystem::Ext4, &files, program);
        tree.crash(torn, Detailed);
        state(&tree)
    }

    fn torn_states(&self, program: &[Op]) -> BTreeSet<String> {
        let keys = (0..SEEDS).map(|seed| Some(Key::new(seed, "crash").with(program.len() as u64)));
        let keys = keys.chain([None]);
        keys.map(|torn| self.crash(program, torn)).collect()
    }
}

#[test]
fn torn_crashes_leave_exactly_the_listed_states() {
    for litmus in Litmus::with("torn") {
        let program = litmus.program();
        let found: BTreeSet<_> = (1..=program.len())
            .flat_map(|end| litmus.torn_states(&program[..end]))
            .collect();
        let allowed = litmus.states("torn").into_iter().collect();
        assert_eq!(found, allowed, "{}", litmus.0);
    }
}

#[test]
fn plain_crash_keeps_what_commits_and_writeback_have_stored() {
    for litmus in Litmus::with("plain") {
        let program = litmus.program();
        let states = litmus.states("plain");
        let found = litmus.crash(&program, None);
        assert_eq!(found, states[0], "{}", litmus.0);
        for state in &states[1..] {
            let torn = litmus.torn_states(&program);
            assert!(torn.contains(state), "{}", litmus.0);
        }
    }
}

#[test]
fn commits_and_writeback_come_exactly_at_their_intervals() {
    for (second, expected) in [(4, ""), (5, "f="), (39, "f="), (40, "f=2a")] {
        let program = [Create('f'), Append('f', 'a', 2), Wait(second)];
        let mut tree = run(FileSystem::Ext4, &[], &program);
        tree.crash(None, Detailed);
        assert_eq!(state(&tree), expected, "{second}");
    }
}

#[test]
fn posix_disk_reports_whether_ext4_allows_a_loss() {
    use OnExt4::{Impossible, Partly, Possible};
    use Remainder::{Earlier, Empty, Missing};

    let new: &[Op] = &[Create('g'), Append('g', 'a', 2)];
    let replace: &[Op] = &[Create('g'), Append('g', 'a', 2), Rename('g', 'f')];
    let append: &[Op] = &[Append('f', 'a', 2)];
    let cases: &[(&[Op], &[Op], OnExt4, Remainder)] = &[
        (new, &[], Possible, Missing),
        (new, &[Sync('g')], Impossible, Missing),
        (new, &[Wait(5)], Partly, Missing),
        (replace, &[], Possible, Earlier),
        (replace, &[Wait(5)], Impossible, Earlier),
        (replace, &[Sync('/')], Possible, Empty),
        (replace, &[Sync('/'), Wait(6)], Impossible, Empty),
        (new, &[Sync('/')], Possible, Empty),
        (append, &[Wait(39)], Possible, Earlier),
        (append, &[Wait(40)], Impossible, Earlier),
        (append, &[Wait(40), Append('f', 'b', 1)], Partly, Earlier),
    ];
    for (start, rest, on_ext4, remainder) in cases {
        let mut tree = run(FileSystem::Posix, &[('f', 1)], &[*start, *rest].concat());
        let losses = tree.crash(None, Detailed).into_iter();
        let details = losses.map(|loss| loss.details.unwrap());
        let found: Vec<_> = details
            .map(|detail| (detail.on_ext4, detail.remainder))
            .collect();
        assert_eq!(found, [(Some(*on_ext4), *remainder)], "{start:?} {rest:?}");
    }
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
    assert_eq!(tree.crash(None, Detailed), []);
    assert_eq!(state(&tree), "f=10o2a3_");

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
