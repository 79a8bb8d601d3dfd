//! Files and directories.

use std::fs::{self, File, Permissions};
use std::io::{IsTerminal as _, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::thread;
use std::time::SystemTime;

use nix::errno::Errno;
use nix::sys::inotify::{AddWatchFlags as Event, InitFlags, Inotify};

use super::errno;
use crate::linux::MILLISECOND;

on_both_kernels! {
    fn duplicates_share_an_offset_that_positioned_calls_leave_alone(directory: &Path) {
        let path = directory.join("file");
        let mut file = File::options().read(true).write(true).create_new(true).open(&path)?;
        file.write_all(b"abc")?;
        file.try_clone()?.write_all(b"def")?;
        file.write_all_at(b"Z", 7)?;
        assert_eq!((file.stream_position()?, file.seek(SeekFrom::End(-3))?), (6, 5));
        assert_eq!(std::io::read_to_string(&mut file)?, "f\0Z");
        assert_eq!(errno(file.seek(SeekFrom::Current(-9))), Errno::EINVAL);
        file.set_len(2)?;
        file.sync_all()?;
        assert_eq!((fs::read(&path)?, file.read(&mut [0])?), (b"ab".to_vec(), 0));
    }

    fn concurrent_writes_do_not_overwrite_each_other(directory: &Path) {
        let appended = directory.join("appended");
        let shared = File::create(directory.join("shared"))?;
        thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    let mut own = File::options().append(true).create(true).open(&appended).unwrap();
                    for _ in 0..5 {
                        own.write_all(b"ab").and((&shared).write_all(b"ab")).unwrap();
                    }
                });
            }
        });
        assert_eq!((fs::metadata(&appended)?.len(), shared.metadata()?.len()), (30, 30));
    }

    fn invalid_operations_have_the_errors_of_linux(directory: &Path) {
        let file = directory.join("file");
        let inner = directory.join("inner");
        assert_eq!(errno(File::open(&file)), Errno::ENOENT);
        assert_eq!(errno(File::create(&file)?.read(&mut [0])), Errno::EBADF);
        assert_eq!(errno(File::open(&file)?.write(b"x")), Errno::EBADF);
        assert_eq!(errno(File::open(&file)?.set_len(1)), Errno::EINVAL);
        assert_eq!(errno(File::create_new(&file)), Errno::EEXIST);
        assert_eq!(errno(File::open(file.join("below"))), Errno::ENOTDIR);
        assert_eq!(errno(fs::read_dir(&file)), Errno::ENOTDIR);
        assert_eq!(errno(fs::read_link(&file)), Errno::EINVAL);
        fs::create_dir_all(inner.join("deeper"))?;
        assert_eq!(errno(fs::create_dir(&inner)), Errno::EEXIST);
        assert_eq!(errno(fs::read(&inner)), Errno::EISDIR);
        assert_eq!(errno(fs::remove_file(&inner)), Errno::EISDIR);
        assert_eq!(errno(fs::remove_dir(&inner)), Errno::ENOTEMPTY);
        assert_eq!(errno(fs::rename(&file, &inner)), Errno::EISDIR);
    }

    fn open_file_keeps_its_inode_through_rename_and_removal(directory: &Path) {
        let old = directory.join("old");
        let new = directory.join("new");
        fs::write(&old, "kept")?;
        fs::write(&new, "replaced")?;
        let mut file = File::open(&old)?;
        assert_ne!(file.metadata()?.ino(), fs::metadata(&new)?.ino());
        fs::rename(&old, &new)?;
        assert_eq!(file.metadata()?.ino(), fs::metadata(&new)?.ino());
        fs::remove_file(&new)?;
        File::open(directory)?.sync_all()?;
        assert_eq!((std::io::read_to_string(&mut file)?, old.exists()), ("kept".into(), false));
    }

    fn directory_lists_every_entry_once_and_is_removed_with_them(directory: &Path) {
        let inner = directory.join("inner");
        fs::create_dir_all(inner.join("folder"))?;
        // They do not fit in one call.
        for number in 0..150 {
            File::create(inner.join(format!("{number:0>250}")))?;
        }
        let entries = fs::read_dir(&inner)?.collect::<Result<Vec<_>, _>>()?;
        let folders = entries.iter().filter(|entry| entry.file_type().unwrap().is_dir());
        assert_eq!((entries.len(), folders.count()), (151, 1));
        assert_eq!(fs::canonicalize(inner.join("folder/.."))?, fs::canonicalize(&inner)?);
        fs::remove_dir_all(&inner)?;
        assert_eq!(fs::read_dir(directory)?.count(), 0);
    }

    fn copies_and_temporary_files_work(directory: &Path) {
        let first = directory.join("first");
        let second = directory.join("second");
        let mut named = tempfile::NamedTempFile::new_in(directory)?;
        named.write_all(b"text")?;
        named.persist_noclobber(&first)?;
        assert_eq!((fs::copy(&first, &second)?, fs::read(&second)?), (4, b"text".to_vec()));
        let refused = tempfile::NamedTempFile::new_in(directory)?.persist_noclobber(&first);
        assert_eq!(errno(refused.map_err(|failure| failure.error)), Errno::EEXIST);
        tempfile::tempfile_in(directory)?.write_all(b"anonymous")?;
        assert_eq!(fs::read_dir(directory)?.count(), 2);
    }

    fn devices_discard_and_produce_bytes() {
        fs::write("/dev/null", "gone")?;
        let mut random = File::open("/dev/urandom")?;
        let mut bytes = [[0; 16]; 2];
        random.read_exact(bytes.as_flattened_mut())?;
        assert!(bytes[0] != bytes[1] && fs::read("/dev/null")?.is_empty() && !random.is_terminal());
    }

    fn times_links_and_permissions_follow_changes(directory: &Path) {
        let path = directory.join("file");
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        let before = file.metadata()?;
        thread::sleep(20 * MILLISECOND);
        file.write_all(b"x")?;
        let after = file.metadata()?;
        assert!(after.modified()? > before.modified()? && after.created().ok() == before.created().ok());
        assert!(after.modified()?.elapsed()? < 60_000 * MILLISECOND);
        let invalid = nix::sys::time::TimeSpec::new(0, 1_000_000_000);
        assert_eq!(nix::sys::stat::futimens(&file, &invalid, &invalid), Err(Errno::EINVAL));
        file.set_modified(SystemTime::UNIX_EPOCH + MILLISECOND * 5_000)?;
        file.set_permissions(Permissions::from_mode(0o751))?;
        fs::remove_file(&path)?;
        let last = file.metadata()?;
        assert_eq!((before.mode(), before.nlink()), (0o100_600, 1));
        assert_eq!((last.mode(), last.nlink(), last.mtime()), (0o100_751, 0, 5));
    }

    fn every_component_of_a_path_must_be_a_directory(directory: &Path) {
        File::create(directory.join("file"))?;
        assert_eq!(errno(File::open(directory.join("missing/../file"))), Errno::ENOENT);
        for path in ["file/", "file/.", "file/../file"] {
            assert_eq!(errno(File::open(directory.join(path))), Errno::ENOTDIR);
        }
    }

    fn watcher_receives_the_changes_of_a_directory(directory: &Path) {
        let watcher = Inotify::init(InitFlags::IN_NONBLOCK)?;
        let wanted = [Event::IN_CREATE, Event::IN_MODIFY, Event::IN_CLOSE_WRITE, Event::IN_MOVED_FROM, Event::IN_MOVED_TO, Event::IN_DELETE];
        watcher.add_watch(directory, wanted.into_iter().collect())?;
        assert_eq!(watcher.read_events().unwrap_err(), Errno::EAGAIN);
        fs::write(directory.join("old"), "text")?;
        fs::rename(directory.join("old"), directory.join("new"))?;
        fs::remove_file(directory.join("new"))?;
        let events = watcher.read_events()?;
        assert_eq!(events.iter().map(|event| event.mask).collect::<Vec<_>>(), wanted);
        assert_eq!((events[3].cookie, &events[4].name), (events[4].cookie, &Some("new".into())));
    }

    fn watcher_of_a_file_sees_its_link_count_change_before_its_deletion(directory: &Path) {
        let (watcher, path) = (Inotify::init(InitFlags::IN_NONBLOCK)?, directory.join("file"));
        fs::write(&path, "text")?;
        watcher.add_watch(&path, Event::IN_ATTRIB | Event::IN_DELETE_SELF)?;
        let only_new = Event::from_bits_retain(nix::libc::IN_MASK_CREATE) | Event::IN_MODIFY;
        assert_eq!(watcher.add_watch(&path, only_new), Err(Errno::EEXIST));
        assert_eq!(watcher.add_watch(&path, Event::empty()), Err(Errno::EINVAL));
        fs::remove_file(&path)?;
        let events = Vec::from_iter(watcher.read_events()?.iter().map(|event| event.mask));
        assert_eq!(events, [Event::IN_ATTRIB, Event::IN_DELETE_SELF, Event::IN_IGNORED]);
    }
}
