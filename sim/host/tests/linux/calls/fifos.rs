//! Named pipes.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use super::errno;

fn is_ready(file: &File) -> bool {
    let mut entries = [PollFd::new(file.as_fd(), PollFlags::POLLIN)];
    poll(&mut entries, PollTimeout::ZERO) == Ok(1)
}

on_both_kernels! {
    fn opening_a_fifo_waits_for_the_other_end(directory: &Path) {
        let path = directory.join("fifo");
        mkfifo(&path, Mode::S_IRWXU)?;
        assert_eq!(mkfifo(&path, Mode::S_IRWXU), Err(Errno::EEXIST));
        assert!(path.metadata()?.file_type().is_fifo());
        thread::scope(|scope| {
            scope.spawn(|| fs::write(&path, "text").unwrap());
            assert_eq!(fs::read(&path).unwrap(), b"text");
        });
    }

    fn fifo_hangs_up_between_writers_and_is_emptied_by_the_last_close(directory: &Path) {
        let path = directory.join("fifo");
        mkfifo(&path, Mode::S_IRWXU)?;
        let open = |reads, writes| File::options().read(reads).write(writes).custom_flags(libc::O_NONBLOCK).open(&path);
        assert_eq!(errno(open(false, true)), Errno::ENXIO);
        let mut reader = open(true, false)?;
        assert_eq!(reader.metadata()?.ino(), path.metadata()?.ino());
        assert_eq!((is_ready(&reader), reader.read(&mut [0])?), (false, 0));
        drop(open(false, true)?);
        assert!(is_ready(&reader));
        let mut writer = open(false, true)?;
        assert_eq!(errno(reader.read(&mut [0])), Errno::EAGAIN);
        writer.write_all(b"unread")?;
        drop(reader);
        assert_eq!(errno(writer.write(b"x")), Errno::EPIPE);
        drop(writer);
        assert_eq!(errno(open(true, true)?.read(&mut [0])), Errno::EAGAIN);
    }
}
