//! The system calls after which an aimed fault can start.

use nix::libc;
use steadfast_sim::__private::host::Moment;

use super::call::Call;
use super::descriptor::Object;
use super::paths::{At, Follow, Place};
use super::socket::Protocol;
use crate::platform::tracer::SystemCall;

/// Returns the moment that a call reaches if it succeeds. It must not have been performed yet,
/// because it may change the meaning of its arguments.
pub(super) fn of(call: Call<'_>, request: SystemCall) -> Option<Moment> {
    if !call.kernel.machine.has_moments {
        return None;
    }
    let [a, b, c, d, ..] = request.arguments;
    let fd = a as i32;
    let on_path = |operation, at: At| {
        let path = at.resolve(call, Follow::Never).ok()?;
        Some(Moment::Disk(operation, path))
    };
    match request.number {
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_pwrite64
        | libc::SYS_pwritev
        | libc::SYS_pwritev2
        | libc::SYS_sendfile
        | libc::SYS_sendto
        | libc::SYS_sendmsg
        | libc::SYS_sendmmsg => on_descriptor(call, "write", fd),
        libc::SYS_fsync | libc::SYS_fdatasync => on_descriptor(call, "sync", fd),
        libc::SYS_ftruncate => on_descriptor(call, "truncate", fd),
        libc::SYS_fallocate => on_descriptor(call, "allocation", fd),
        libc::SYS_sync | libc::SYS_syncfs => Some(Moment::Disk("sync", "the disk".into())),
        libc::SYS_msync => Some(Moment::Disk("sync", "mapped memory".into())),
        libc::SYS_io_submit => Some(Moment::Disk("submission", "asynchronous I/O".into())),
        libc::SYS_open => open(call, At::cwd(a), b as i32),
        libc::SYS_openat => open(call, At::new(fd, b), c as i32),
        libc::SYS_creat => open(call, At::cwd(a), libc::O_CREAT | libc::O_TRUNC),
        libc::SYS_truncate => on_path("truncate", At::cwd(a)),
        libc::SYS_mkdir => on_path("creation", At::cwd(a)),
        libc::SYS_mkdirat => on_path("creation", At::new(fd, b)),
        libc::SYS_link | libc::SYS_symlink => on_path("creation", At::cwd(b)),
        libc::SYS_linkat => on_path("creation", At::new(c as i32, d)),
        libc::SYS_symlinkat => on_path("creation", At::new(b as i32, c)),
        libc::SYS_unlink | libc::SYS_rmdir => on_path("unlink", At::cwd(a)),
        libc::SYS_unlinkat => on_path("unlink", At::new(fd, b)),
        libc::SYS_rename => on_path("rename", At::cwd(a)),
        libc::SYS_renameat | libc::SYS_renameat2 => on_path("rename", At::new(fd, b)),
        libc::SYS_accept | libc::SYS_accept4 => Some(Moment::Accept),
        _ => None,
    }
}

fn on_descriptor(call: Call<'_>, operation: &'static str, descriptor: i32) -> Option<Moment> {
    let description = call.description(descriptor).ok()?;
    if let Object::Socket(socket) = &description.object {
        return match &socket.protocol {
            Protocol::Tcp(tcp) => tcp.moment_of_write(),
            Protocol::Udp(_) => Some(Moment::Datagram),
            Protocol::Local(_) | Protocol::Netlink(_) => None,
        };
    }
    Some(Moment::Disk(operation, description.path()?))
}

fn open(call: Call<'_>, at: At, flags: i32) -> Option<Moment> {
    if flags & (libc::O_CREAT | libc::O_TRUNC) == 0 {
        return None;
    }
    let path = at.resolve(call, Follow::Always).ok()?;
    if call.kernel.runtime.files().peek(&path).is_some() {
        return (flags & libc::O_TRUNC != 0).then_some(Moment::Disk("truncate", path));
    }
    let place = Place::locate(call.kernel, &path, Follow::Always);
    matches!(place, Place::Disk | Place::Absent).then_some(Moment::Disk("creation", path))
}
