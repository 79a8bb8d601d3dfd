//! Tests of path operations and of the states that a crash can leave.

mod ext4;

use std::collections::BTreeSet;

use nix::errno::Errno::{EEXIST, EINVAL, EISDIR, ENOENT, ENOTDIR, ENOTEMPTY};
use steadfast::runtime::FileName;

use super::crash::trace_name;
use super::*;
use crate::plan::Key;
use crate::run::disk::LossReport::Detailed;

const WRITE: OpenFlags = OpenFlags {
    read: true,
    write: true,
    append: false,
    truncate: false,
    create: true,
    create_new: false,
};

fn write(tree: &mut FileTree, path: &str, data: &[u8]) -> Entry {
    let entry = tree.open(Path::new(path), WRITE).unwrap();
    entry.content().unwrap().write(Some(0), data);
    entry
}

fn sync(tree: &mut FileTree, path: &str) {
    let path = Path::new(path);
    let entry = tree.find(path).unwrap();
    let point = tree.begin_sync(path, &entry);
    tree.finish_sync(&entry, point);
}

fn read(tree: &FileTree, path: &str) -> Option<String> {
    let entry = tree.find(Path::new(path)).ok()?;
    let bytes = entry.content().unwrap().read().unwrap().to_vec();
    Some(String::from_utf8(bytes).unwrap())
}

#[test]
fn rename_is_durable_after_a_sync_of_its_directory_or_on_ext4_of_its_file() {
    let cases = [
        (FileSystem::Posix, None, false),
        (FileSystem::Posix, Some("/state"), false),
        (FileSystem::Posix, Some("/"), true),
        (FileSystem::Ext4, None, false),
        (FileSystem::Ext4, Some("/state"), true),
        (FileSystem::Ext4, Some("/"), true),
    ];
    for (file_system, synced, is_durable) in cases {
        let mut tree = with_replacement(file_system);
        sync(&mut tree, "/new");
        sync(&mut tree, "/");
        rename(&mut tree, "/new", "/state");
        assert_eq!(read(&tree, "/state").unwrap(), "new");
        if let Some(synced) = synced {
            sync(&mut tree, synced);
        }
        let losses = tree.crash(None, Detailed);
        let state = read(&tree, "/state").unwrap();
        let new = read(&tree, "/new");
        if is_durable {
            assert_eq!((state.as_str(), new), ("new", None));
            assert!(losses.is_empty());
        } else {
            assert_eq!((state.as_str(), new.as_deref()), ("old", Some("new")));
            assert_eq!((losses[0].file.as_str(), losses[0].len), ("state", 3));
        }
    }
}

#[test]
fn torn_crash_may_keep_a_rename_without_the_data() {
    let mut seen = BTreeSet::new();
    for seed in 0..2_000 {
        let mut tree = with_replacement(FileSystem::Posix);
        rename(&mut tree, "/new", "/state");
        tree.crash(Some(Key::new(seed, "crash")), Detailed);
        // The length can survive without the data.
        seen.insert(
            read(&tree, "/state")
                .unwrap()
                .trim_end_matches('\0')
                .to_owned(),
        );
    }
    let seen: Vec<_> = seen.iter().map(String::as_str).collect();
    assert_eq!(seen, ["", "n", "ne", "new", "old"]);
}

#[test]
fn entries_become_durable_in_order_on_ext4() {
    let mut tree = FileTree::new();
    tree.file_system = FileSystem::Ext4;
    write(&mut tree, "/log", b"1");
    sync(&mut tree, "/log");
    rename(&mut tree, "/log", "/log.1");
    write(&mut tree, "/log", b"2");
    sync(&mut tree, "/log");
    tree.crash(None, Detailed);
    assert_eq!(read(&tree, "/log.1").as_deref(), Some("1"));
    assert_eq!(read(&tree, "/log").as_deref(), Some("2"));
}

/// Returns a tree with `old` in the durable file `/state`, and `new` in the unsynced file `/new`.
fn with_replacement(file_system: FileSystem) -> FileTree {
    let mut tree = FileTree::new();
    tree.file_system = file_system;
    write(&mut tree, "/state", b"old");
    sync(&mut tree, "/state");
    sync(&mut tree, "/");
    write(&mut tree, "/new", b"new");
    tree
}

fn rename(tree: &mut FileTree, from: &str, to: &str) {
    tree.rename(Path::new(from), Path::new(to)).unwrap();
}

fn paths(tree: &FileTree) -> String {
    Vec::from_iter(tree.names.keys().map(|path| path.to_str().unwrap())).join(" ")
}

/// Returns the distinct states that torn crashes leave after `prepare`.
fn outcomes<T: Ord>(prepare: impl Fn(&mut FileTree), state: impl Fn(&FileTree) -> T) -> Vec<T> {
    let states = (0..300).map(|seed| {
        let mut tree = FileTree::new();
        prepare(&mut tree);
        tree.crash(Some(Key::new(seed, "crash")), Detailed);
        state(&tree)
    });
    states.collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn entry_survives_only_if_every_directory_on_its_path_is_synced() {
    let cases: [(&[&str], _); 5] = [
        (&["/a/file"], ""),
        (&["/a/file", "/a"], ""),
        (&["/a/file", "/"], "/a /b"),
        (&["/b", "/"], "/a /b /b/file"),
        (&["/", "/a"], "/a /a/file /b"),
    ];
    for (synced, expected) in cases {
        let mut tree = FileTree::new();
        for folder in ["/a", "/b"] {
            tree.create_folder(Path::new(folder)).unwrap();
            write(&mut tree, &format!("{folder}/file"), b"x");
        }
        for path in synced {
            sync(&mut tree, path);
        }
        tree.crash(None, Detailed);
        assert_eq!(paths(&tree), expected, "{synced:?}");
    }
}

#[test]
fn directory_sync_covers_only_changes_made_before_it_started() {
    let mut tree = FileTree::new();
    let root = Entry::Folder(ROOT);
    write(&mut tree, "/early", b"");
    let point = tree.begin_sync(Path::new("/"), &root);
    write(&mut tree, "/late", b"");
    tree.finish_sync(&root, point);
    tree.crash(None, Detailed);
    assert_eq!(paths(&tree), "/early");
}

#[test]
fn synced_entries_follow_a_renamed_directory() {
    let mut tree = FileTree::new();
    tree.create_folder(Path::new("/old")).unwrap();
    write(&mut tree, "/old/file", b"");
    sync(&mut tree, "/");
    rename(&mut tree, "/old", "/new");
    sync(&mut tree, "/new");
    tree.crash(None, Detailed);
    assert_eq!(paths(&tree), "/old /old/file");
}

#[test]
fn torn_crash_reorders_changes_only_between_different_names() {
    let prepare = |tree: &mut FileTree| {
        write(tree, "/a", b"");
        rename(tree, "/a", "/b");
        write(tree, "/c", b"");
    };
    let expected = ["", "/a", "/a /c", "/b", "/b /c", "/c"];
    assert_eq!(outcomes(prepare, paths), expected);
}

#[test]
fn crash_never_loses_a_durable_file_that_is_being_moved() {
    for synced in [None, Some("/"), Some("/new")] {
        let prepare = |tree: &mut FileTree| {
            tree.create_folder(Path::new("/old")).unwrap();
            write(tree, "/old/file", b"");
            sync(tree, "/old");
            sync(tree, "/");
            tree.create_folder(Path::new("/new")).unwrap();
            rename(tree, "/old/file", "/new/file");
            tree.remove_folder(Path::new("/old"), false).unwrap();
            if let Some(path) = synced {
                sync(tree, path);
            }
        };
        let copies = |tree: &FileTree| paths(tree).matches("file").count();
        assert_eq!(outcomes(prepare, copies), [1], "{synced:?}");
    }
}

#[test]
fn torn_crash_keeps_any_subset_of_pages_and_all_synced_data() {
    let prepare = |tree: &mut FileTree| {
        let file = write(tree, "/file", &[b'o'; 3 * 4096]);
        sync(tree, "/file");
        sync(tree, "/");
        file.content().unwrap().write(Some(4096), &[b'n'; 2 * 4096]);
    };
    let pages = |tree: &FileTree| {
        let content = read(tree, "/file").unwrap();
        content.chars().step_by(4096).collect::<String>()
    };
    assert_eq!(outcomes(prepare, pages), ["onn", "ono", "oon", "ooo"]);
}

#[test]
fn torn_crash_never_mixes_data_from_before_and_after_a_truncation() {
    let prepare = |tree: &mut FileTree| {
        let file = write(tree, "/file", b"old");
        sync(tree, "/file");
        sync(tree, "/");
        file.content().unwrap().resize(0);
        file.content().unwrap().write(None, b"n");
    };
    let content = |tree: &FileTree| read(tree, "/file").unwrap();
    assert_eq!(outcomes(prepare, content), ["", "\0", "n", "old"]);
}

#[test]
fn renamed_directory_keeps_its_contents() {
    let mut tree = FileTree::new();
    tree.create_folders(Path::new("/a/b")).unwrap();
    write(&mut tree, "/a/b/file", b"x");
    tree.rename(Path::new("/a"), Path::new("/c")).unwrap();
    assert_eq!(read(&tree, "/c/b/file").as_deref(), Some("x"));
    assert!(matches!(tree.find(Path::new("/a/b")), Err(ENOENT)));
    let names = tree.list(Path::new("/c")).unwrap();
    assert_eq!(names.len(), 1);
    assert_eq!(tree.remove_folder(Path::new("/c"), false), Err(ENOTEMPTY));
    tree.remove_folder(Path::new("/c"), true).unwrap();
    assert!(tree.list(Path::new("/")).unwrap().is_empty());
}

#[test]
fn errors_match_linux() {
    let mut tree = FileTree::new();
    let read_only = OpenFlags {
        read: true,
        ..OpenFlags::default()
    };
    let path = Path::new;
    write(&mut tree, "/file", b"x");
    tree.create_folder(path("/folder")).unwrap();
    let open = |tree: &mut FileTree, at, flags| tree.open(path(at), flags).err();
    assert_eq!(open(&mut tree, "/none", read_only), Some(ENOENT));
    assert_eq!(open(&mut tree, "/none/x", WRITE), Some(ENOENT));
    assert_eq!(open(&mut tree, "/file/x", WRITE), Some(ENOTDIR));
    assert_eq!(open(&mut tree, "/folder", WRITE), Some(EISDIR));
    assert_eq!(open(&mut tree, "/file", OpenFlags::default()), Some(EINVAL));
    assert_eq!(tree.create_folder(path("/file")), Err(EEXIST));
    assert_eq!(tree.remove_file(path("/folder")), Err(EISDIR));
    assert_eq!(tree.rename(path("/file"), path("/folder")), Err(EISDIR));
    assert_eq!(tree.rename(path("/folder"), path("/folder/x")), Err(EINVAL));
}

#[test]
fn paths_are_normalized() {
    let cases = [
        ("a/b", "/a/b"),
        ("/a/../b/./c", "/b/c"),
        ("..", "/"),
        ("", "/"),
    ];
    for (path, plain) in cases {
        assert_eq!(absolute(Path::new(path)), Path::new(plain));
    }
    assert_eq!(trace_name(Path::new("/ä b/c")).as_str(), "__b/c");
    // A long path is truncated to the limit, and then loses its leading slash.
    let truncated = trace_name(Path::new(&"/x".repeat(300)));
    assert_eq!(truncated.as_str().len(), FileName::LEN_MAX - 1);
}
