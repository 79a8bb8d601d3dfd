//! The table of supported system calls.

use nix::errno::Errno;
use nix::libc::{self, AT_EMPTY_PATH};

use super::call::{Call, Outcome, fail, unsupported};
use super::paths::At;
use super::{
    address, descriptor, epoll, file, futex, identity, io, locks, options, paths, pipe, signal,
    socket, thread, time,
};
use crate::platform::mailbox::{Request, request};
use crate::platform::memory::Buffers;

/// Performs a system call.
#[expect(clippy::too_many_lines, reason = "a table with one entry per call")]
#[rustfmt::skip]
pub(super) async fn dispatch(call: Call<'_>, request: Request) -> Outcome {
    let Call { kernel, memory, .. } = call;
    let arguments @ [a, b, c, d, e, _] = request.arguments;
    // The first argument as an `int`, which is usually a descriptor.
    let fd = a as i32;
    match request.number {
        // Reading and writing
        libc::SYS_read => io::read(call, fd, Buffers::one(b, c), None).await,
        libc::SYS_pread64 => io::read(call, fd, Buffers::one(b, c), Some(d)).await,
        libc::SYS_readv => io::read(call, fd, memory.buffers(b, c)?, None).await,
        libc::SYS_preadv => io::read(call, fd, memory.buffers(b, c)?, Some(d)).await,
        libc::SYS_write => io::write(call, fd, Buffers::one(b, c), None).await,
        libc::SYS_pwrite64 => io::write(call, fd, Buffers::one(b, c), Some(d)).await,
        libc::SYS_writev => io::write(call, fd, memory.buffers(b, c)?, None).await,
        libc::SYS_pwritev => io::write(call, fd, memory.buffers(b, c)?, Some(d)).await,
        libc::SYS_recvfrom => io::recvfrom(call, arguments).await,
        libc::SYS_sendto => io::sendto(call, arguments).await,
        libc::SYS_recvmsg => io::recvmsg(call, a, b, c).await,
        libc::SYS_sendmsg => io::sendmsg(call, a, b, c).await,

        // Descriptors
        libc::SYS_close => descriptor::close(call, fd),
        libc::SYS_dup => descriptor::duplicate(call, fd, 0, 0),
        libc::SYS_dup2 => descriptor::duplicate_to(call, fd, b as i32, 0),
        libc::SYS_dup3 => descriptor::duplicate_to(call, fd, b as i32, c as i32),
        libc::SYS_fcntl => descriptor::fcntl(call, fd, b as i32, c).await,
        libc::SYS_ioctl => descriptor::ioctl(call, fd, b, c),
        libc::SYS_pipe => pipe::pipe(call, a, 0),
        libc::SYS_pipe2 => pipe::pipe(call, a, b as i32),
        libc::SYS_socketpair => pipe::socketpair(call, fd, b as i32, d),
        libc::SYS_eventfd2 => pipe::eventfd(call, a as u32, b as i32),

        // Waiting for descriptors
        libc::SYS_epoll_create => epoll::create(call, 0),
        libc::SYS_epoll_create1 => epoll::create(call, fd),
        libc::SYS_epoll_ctl => epoll::control(call, fd, b as i32, c as i32, d),
        libc::SYS_epoll_wait => epoll::wait(call, arguments, time::after_millis(kernel, d as i32)).await,
        libc::SYS_epoll_pwait => {
            epoll::without_mask(e)?;
            epoll::wait(call, arguments, time::after_millis(kernel, d as i32)).await
        }
        libc::SYS_epoll_pwait2 => {
            epoll::without_mask(e)?;
            let timeout = time::read_optional(call, d)?;
            epoll::wait(call, arguments, timeout.map(|it| time::after(kernel, it))).await
        }
        libc::SYS_poll => epoll::poll(call, a, b, time::after_millis(kernel, c as i32)).await,
        libc::SYS_ppoll => {
            epoll::without_mask(d)?;
            let timeout = time::read_optional(call, c)?;
            epoll::poll(call, a, b, timeout.map(|it| time::after(kernel, it))).await
        }

        // Sockets
        libc::SYS_socket => socket::socket(call, fd, b as i32, c as i32),
        libc::SYS_bind => socket::bind(call, fd, b, c),
        libc::SYS_listen => socket::listen(call, fd, b as i32),
        libc::SYS_accept => socket::accept(call, fd, b, c, 0).await,
        libc::SYS_accept4 => socket::accept(call, fd, b, c, d as i32).await,
        libc::SYS_connect => socket::connect(call, fd, b, c).await,
        libc::SYS_shutdown => socket::shutdown(call, fd, b as i32),
        libc::SYS_getsockname => socket::name(call, fd, false, b, c),
        libc::SYS_getpeername => socket::name(call, fd, true, b, c),
        libc::SYS_setsockopt => options::set(call, fd, (b as i32, c as i32), d, e as u32),
        libc::SYS_getsockopt => options::get(call, fd, (b as i32, c as i32), d, e),
        request::RESOLVE => address::resolve(call, a, b),

        // Open files
        libc::SYS_lseek => file::seek(call, fd, b as i64, c as i32).await,
        libc::SYS_fsync | libc::SYS_fdatasync => file::sync(call, fd).await,
        libc::SYS_ftruncate => file::truncate(call, fd, b as i64).await,
        libc::SYS_fallocate => file::allocate(call, fd, b as i32, c as i64, d as i64).await,
        libc::SYS_getdents64 => file::list(call, fd, b, c as u32).await,
        libc::SYS_flock => locks::whole_file_lock(call, fd, b as i32).await,
        libc::SYS_fstat => paths::status(call, At(fd, 0), AT_EMPTY_PATH, b).await,
        libc::SYS_fstatfs => paths::file_system(call, At(fd, 0), AT_EMPTY_PATH, b).await,
        // Hints, and attributes that are not stored. `sync_file_range` makes nothing durable.
        libc::SYS_fadvise64 | libc::SYS_readahead | libc::SYS_sync_file_range | libc::SYS_fchmod
        | libc::SYS_fchown => paths::exists(call, At(fd, 0), AT_EMPTY_PATH).await,

        // Paths
        libc::SYS_open => paths::open(call, At::cwd(a), b as i32).await,
        libc::SYS_openat => paths::open(call, At(fd, b), c as i32).await,
        libc::SYS_stat | libc::SYS_lstat => paths::status(call, At::cwd(a), 0, b).await,
        libc::SYS_newfstatat => paths::status(call, At(fd, b), d as i32, c).await,
        libc::SYS_statx => paths::extended_status(call, At(fd, b), c as i32, e).await,
        libc::SYS_statfs => paths::file_system(call, At::cwd(a), 0, b).await,
        libc::SYS_access | libc::SYS_chmod | libc::SYS_chown => paths::exists(call, At::cwd(a), 0).await,
        libc::SYS_faccessat | libc::SYS_faccessat2 | libc::SYS_fchmodat | libc::SYS_fchownat
        | libc::SYS_utimensat => paths::exists(call, At(fd, b), AT_EMPTY_PATH).await,
        libc::SYS_mkdir => paths::create_directory(call, At::cwd(a)).await,
        libc::SYS_mkdirat => paths::create_directory(call, At(fd, b)).await,
        libc::SYS_unlink => paths::remove(call, At::cwd(a), 0).await,
        libc::SYS_rmdir => paths::remove(call, At::cwd(a), libc::AT_REMOVEDIR).await,
        libc::SYS_unlinkat => paths::remove(call, At(fd, b), c as i32).await,
        libc::SYS_rename => paths::rename(call, At::cwd(a), At::cwd(b), 0).await,
        libc::SYS_renameat => paths::rename(call, At(fd, b), At(c as i32, d), 0).await,
        libc::SYS_renameat2 => paths::rename(call, At(fd, b), At(c as i32, d), e as u32).await,
        libc::SYS_readlink => paths::read_link(call, At::cwd(a), b, c).await,
        libc::SYS_readlinkat => paths::read_link(call, At(fd, b), c, d).await,
        libc::SYS_chdir => paths::change_directory(call, At::cwd(a)).await,
        libc::SYS_getcwd => paths::current_directory(call, a, b),

        // Time
        libc::SYS_clock_gettime => time::clock_gettime(call, fd, b),
        libc::SYS_clock_getres => Ok(memory.write_optional(b, &[0, 1]).map(|()| 0)?),
        libc::SYS_nanosleep => time::sleep(call, libc::CLOCK_MONOTONIC, 0, a, b).await,
        libc::SYS_clock_nanosleep => time::sleep(call, fd, b as i32, c, d).await,
        libc::SYS_timerfd_create => time::timerfd_create(call, fd, b as i32),
        libc::SYS_timerfd_settime => time::timerfd(call, fd, Some((b as i32, c)), d),
        libc::SYS_timerfd_gettime => time::timerfd(call, fd, None, b),

        // Threads and signals
        libc::SYS_futex => futex::futex(call, arguments).await,
        libc::SYS_clone => thread::clone(call, a, b),
        libc::SYS_prctl => thread::prctl(call, fd, b),
        libc::SYS_exit_group => thread::exit_process(call, a),
        request::PANIC => thread::panicked(call, arguments),
        libc::SYS_rt_sigaction => signal::sigaction(call, fd, b, c),
        libc::SYS_rt_sigprocmask => signal::sigprocmask(call, fd, b, c),
        libc::SYS_kill => signal::kill(call, fd, None, b as i32),
        libc::SYS_tgkill => signal::kill(call, fd, Some(b as i32), c as i32),

        // The machine
        libc::SYS_getrandom => identity::random(call, a, b),
        libc::SYS_getpid => Ok(kernel.id.into()),
        libc::SYS_gettid => Ok(call.thread.id.into()),
        libc::SYS_getppid => Ok(1),
        libc::SYS_getuid | libc::SYS_geteuid | libc::SYS_getgid | libc::SYS_getegid => Ok(identity::USER.into()),
        libc::SYS_umask => Ok(0o022),
        libc::SYS_uname => identity::uname(call, a),
        libc::SYS_sysinfo => identity::system_information(call, a),
        libc::SYS_getrusage => identity::output(call, b, &[0; size_of::<libc::rusage>()]),
        libc::SYS_sched_getaffinity => identity::affinity(call, b, c),
        libc::SYS_getrlimit => identity::limit(call, a as u32, b),
        libc::SYS_prlimit64 => identity::limit(call, b as u32, d),

        // Calls without effect while one thread runs at a time
        libc::SYS_sched_yield | libc::SYS_sched_setaffinity | libc::SYS_setpriority
        | libc::SYS_setrlimit | libc::SYS_membarrier | libc::SYS_mlock | libc::SYS_munlock => Ok(0),

        // Optimizations whose callers fall back to the calls above
        libc::SYS_clone3 | libc::SYS_rseq | libc::SYS_copy_file_range | libc::SYS_sendfile
        | libc::SYS_splice => fail(Errno::ENOSYS),

        libc::SYS_fork | libc::SYS_vfork | libc::SYS_execve => unsupported("child processes"),
        libc::SYS_link | libc::SYS_linkat | libc::SYS_symlink | libc::SYS_symlinkat => unsupported("links"),
        libc::SYS_mmap => unsupported("files that are mapped into memory"),
        libc::SYS_exit => unsupported("a main thread that exits before its process"),
        _ => unsupported("this system call"),
    }
}
