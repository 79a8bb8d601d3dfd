//! Files and directories.

use std::fs::{self, File};
use std::io::{IsTerminal as _, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::thread;

use nix::errno::Errno;

use super::errno;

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
        let (appended, shared) = (directory.join("appended"), File::create(directory.join("shared"))?);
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
        let (file, inner) = (directory.join("file"), directory.join("inner"));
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
        let (old, new) = (directory.join("old"), directory.join("new"));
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
        let folders = entries.iter().filter(|it| it.file_type().unwrap().is_dir());
        assert_eq!((entries.len(), folders.count()), (151, 1));
        assert_eq!(fs::canonicalize(inner.join("folder/.."))?, fs::canonicalize(&inner)?);
        fs::remove_dir_all(&inner)?;
        assert_eq!(fs::read_dir(directory)?.count(), 0);
    }

    fn copies_and_temporary_files_work(directory: &Path) {
        let (first, second) = (directory.join("first"), directory.join("second"));
        let mut named = tempfile::NamedTempFile::new_in(directory)?;
        named.write_all(b"text")?;
        named.persist_noclobber(&first)?;
        assert_eq!((fs::copy(&first, &second)?, fs::read(&second)?), (4, b"text".to_vec()));
        let refused = tempfile::NamedTempFile::new_in(directory)?.persist_noclobber(&first);
        assert_eq!(errno(refused.map_err(|it| it.error)), Errno::EEXIST);
        tempfile::tempfile_in(directory)?.write_all(b"anonymous")?;
        assert_eq!(fs::read_dir(directory)?.count(), 2);
    }

    fn devices_discard_and_produce_bytes() {
        fs::write("/dev/null", "gone")?;
        let (mut random, mut bytes) = (File::open("/dev/urandom")?, [[0; 16]; 2]);
        random.read_exact(bytes.as_flattened_mut())?;
        assert!(bytes[0] != bytes[1] && fs::read("/dev/null")?.is_empty() && !random.is_terminal());
    }
}
