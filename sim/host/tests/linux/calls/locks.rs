//! File locks.

use std::fs::File;
use std::thread;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{self, F_RDLCK, F_UNLCK, F_WRLCK};

use crate::linux::MILLISECOND;

const fn range(kind: i32, start: i64, len: i64) -> libc::flock {
    libc::flock {
        l_type: kind as i16,
        l_whence: 0,
        l_start: start,
        l_len: len,
        l_pid: 0,
    }
}

fn open(directory: &std::path::Path) -> File {
    let mut options = File::options();
    options.read(true).append(true).create(true);
    options.open(directory.join("lock")).unwrap()
}

/// Returns the lock that prevents a write lock on one byte.
fn conflict(file: &File, byte: i64) -> Option<(i32, i64, i64)> {
    let mut lock = range(F_WRLCK, byte, 1);
    fcntl(file, FcntlArg::F_OFD_GETLK(&mut lock)).unwrap();
    Some((lock.l_type.into(), lock.l_start, lock.l_len)).filter(|range| range.0 != F_UNLCK)
}

on_both_kernels! {
    fn whole_file_lock_excludes_other_handles_until_it_is_closed(directory: &Path) {
        let one = open(directory);
        let other = open(directory);
        one.lock_shared()?;
        other.try_lock_shared()?;
        other.unlock()?;
        assert!(other.try_lock().is_err());
        let waiter = thread::spawn(move || other.lock());
        thread::sleep(5 * MILLISECOND);
        assert!(!waiter.is_finished());
        drop(one);
        waiter.join().unwrap()?;
    }

    fn unlocking_the_middle_splits_a_range(directory: &Path) {
        let one = open(directory);
        let other = open(directory);
        fcntl(&one, FcntlArg::F_OFD_SETLK(&range(F_WRLCK, 10, 0)))?;
        fcntl(&one, FcntlArg::F_OFD_SETLK(&range(F_UNLCK, 20, 5)))?;
        let found = [9, 19, 20, 25].map(|byte| conflict(&other, byte));
        assert_eq!(found, [None, Some((F_WRLCK, 10, 10)), None, Some((F_WRLCK, 25, 0))]);
        let refused = fcntl(&other, FcntlArg::F_OFD_SETLK(&range(F_RDLCK, 0, 11)));
        assert_eq!(refused, Err(Errno::EAGAIN));
    }

    fn closing_any_descriptor_releases_the_record_locks_of_the_process(directory: &Path) {
        let one = open(directory);
        let other = open(directory);
        fcntl(&one, FcntlArg::F_SETLK(&range(F_WRLCK, 0, 1)))?;
        fcntl(&other, FcntlArg::F_SETLK(&range(F_RDLCK, 0, 1)))?;
        assert_eq!(conflict(&other, 0), Some((F_RDLCK, 0, 1)));
        drop(open(directory));
        assert_eq!(conflict(&other, 0), None);
    }
}
