//! The table of supported system calls, apart from those that [`container`](super::container) refuses.

use nix::errno::Errno;
use nix::libc::{self, AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW, F_OK};

use super::call::{Call, Failure, Outcome, fail, unsupported};
use super::paths::At;
use super::time::Layout;
use super::{
    Exit, aio, descriptor, directory, epoll, execution, family, file, futex, identity, inotify, io,
    links, locks, mapping, metadata, options, paths, pipe, report, signal, socket, thread, time,
};
use crate::platform::linked::request;
use crate::platform::memory::Buffers;
use crate::platform::tracer::SystemCall;

/// A call that the `libc` crate does not name.
const SYS_IO_PGETEVENTS: i64 = 333;

/// Performs a system call.
#[expect(clippy::too_many_lines, reason = "a table with one entry per call")]
#[rustfmt::skip]
pub(super) async fn dispatch(call: Call<'_>, request: SystemCall) -> Outcome {
    let Call { kernel, memory, .. } = call;
    let arguments @ [a, b, c, d, e, f] = request.arguments;
    // The first argument as an `int`, which is usually a descriptor.
    let fd = a as i32;
    let failing = &kernel.program.process.failing_calls;
    if !failing.is_empty() && let Some(error) = failing.get(&request.name()) {
        return fail(Errno::from_raw(*error));
    }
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
        libc::SYS_sendfile => io::sendfile(call, arguments).await,
        libc::SYS_recvfrom => io::recvfrom(call, arguments).await,
        libc::SYS_sendto => io::sendto(call, arguments).await,
        libc::SYS_recvmsg => io::recvmsg(call, a, b, c).await,
        libc::SYS_sendmsg => io::sendmsg(call, a, b, c).await,
        libc::SYS_recvmmsg if e != 0 => unsupported("its timeout"),
        libc::SYS_recvmmsg => io::each_message(call, arguments, async |header, flags| io::recvmsg(call, a, header, flags).await).await,
        libc::SYS_sendmmsg => io::each_message(call, arguments, async |header, flags| io::sendmsg(call, a, header, flags).await).await,

        // Asynchronous I/O
        libc::SYS_io_setup => aio::setup(call, a as u32, b),
        libc::SYS_io_destroy => aio::destroy(call, a),
        libc::SYS_io_submit => aio::submit(call, a, b as i64, c).await,
        libc::SYS_io_getevents => aio::get_events(call, arguments).await,
        libc::SYS_io_cancel => fail(Errno::EINVAL),

        // Descriptors
        libc::SYS_close => descriptor::close(call, fd),
        libc::SYS_close_range => descriptor::close_range(call, a as u32, b as u32, c as u32),
        libc::SYS_dup => descriptor::duplicate(call, fd, 0, 0),
        libc::SYS_dup2 => descriptor::duplicate_to(call, fd, b as i32, 0),
        libc::SYS_dup3 => descriptor::duplicate_to(call, fd, b as i32, c as i32),
        libc::SYS_fcntl => descriptor::fcntl(call, fd, b as i32, c).await,
        libc::SYS_ioctl => descriptor::ioctl(call, fd, b, c),
        libc::SYS_pipe => pipe::pipe(call, a, 0),
        libc::SYS_pipe2 => pipe::pipe(call, a, b as i32),
        libc::SYS_eventfd2 => pipe::eventfd(call, a as u32, b as i32),

        // Waiting for descriptors
        libc::SYS_epoll_create => epoll::create(call, 0),
        libc::SYS_epoll_create1 => epoll::create(call, fd),
        libc::SYS_epoll_ctl => epoll::control(call, fd, b as i32, c as i32, d),
        libc::SYS_epoll_wait => epoll::wait(call, arguments, time::after_millis(kernel, d as i32)).await,
        libc::SYS_epoll_pwait => {
            signal::mask_during_call(call, e)?;
            epoll::wait(call, arguments, time::after_millis(kernel, d as i32)).await
        }
        libc::SYS_epoll_pwait2 => {
            signal::mask_during_call(call, e)?;
            epoll::wait(call, arguments, time::after_timespec(call, d)?).await
        }
        libc::SYS_poll => epoll::poll(call, a, b, time::after_millis(kernel, c as i32)).await,
        libc::SYS_ppoll => {
            signal::mask_during_call(call, d)?;
            time::count_down(call, c, Layout::Timespec, async |deadline| epoll::poll(call, a, b, deadline).await).await
        }
        libc::SYS_select => time::count_down(call, e, Layout::Timeval, async |deadline| epoll::select(call, fd, [b, c, d], deadline).await).await,
        libc::SYS_pselect6 => {
            let [mask] = if f == 0 { [0] } else { memory.words(f)? };
            signal::mask_during_call(call, mask)?;
            time::count_down(call, e, Layout::Timespec, async |deadline| epoll::select(call, fd, [b, c, d], deadline).await).await
        }

        // Sockets
        libc::SYS_socket => socket::socket(call, fd, b as i32, c as i32),
        libc::SYS_socketpair => socket::socketpair(call, fd, b as i32, d),
        libc::SYS_bind => socket::bind(call, fd, b, c).await,
        libc::SYS_listen => socket::listen(call, fd, b as i32),
        libc::SYS_accept => socket::accept(call, fd, b, c, 0).await,
        libc::SYS_accept4 => socket::accept(call, fd, b, c, d as i32).await,
        libc::SYS_connect => socket::connect(call, fd, b, c).await,
        libc::SYS_shutdown => socket::shutdown(call, fd, b as i32),
        libc::SYS_getsockname => socket::own_name(call, fd, b, c),
        libc::SYS_getpeername => socket::peer_name(call, fd, b, c),
        libc::SYS_setsockopt => options::set(call, fd, (b as i32, c as i32), d, e as u32),
        libc::SYS_getsockopt => options::get(call, fd, (b as i32, c as i32), d, e),

        // Open files
        libc::SYS_lseek => file::seek(call, fd, b as i64, c as i32).await,
        libc::SYS_fsync | libc::SYS_fdatasync => file::sync(call, fd).await,
        libc::SYS_sync => file::sync_disk(call, None).await,
        libc::SYS_syncfs => file::sync_disk(call, Some(fd)).await,
        libc::SYS_ftruncate => file::truncate(call, fd, b as i64).await,
        libc::SYS_fallocate => file::allocate(call, fd, b as i32, c as i64, d as i64).await,
        libc::SYS_getdents64 => directory::list(call, fd, b, c as u32).await,
        libc::SYS_flock => locks::whole_file_lock(call, fd, b as i32).await,
        libc::SYS_fstat => metadata::status(call, At::new(fd, 0), AT_EMPTY_PATH, b).await,
        libc::SYS_fstatfs => metadata::file_system(call, At::new(fd, 0), AT_EMPTY_PATH, b).await,
        libc::SYS_fchmod => metadata::set_mode(call, At::open(call, fd)?, AT_EMPTY_PATH, b as u32).await,
        // Hints, and owners, which are not stored. `sync_file_range` makes nothing durable.
        libc::SYS_fadvise64 | libc::SYS_readahead | libc::SYS_sync_file_range
        | libc::SYS_fchown => metadata::access(call, At::open(call, fd)?, F_OK, AT_EMPTY_PATH).await,

        // Paths
        libc::SYS_open => paths::open(call, At::cwd(a), b as i32, c as u32 & 0o7777).await,
        libc::SYS_openat => paths::open(call, At::new(fd, b), c as i32, d as u32 & 0o7777).await,
        libc::SYS_creat => paths::open(call, At::cwd(a), libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, b as u32 & 0o7777).await,
        libc::SYS_truncate => paths::truncate(call, At::cwd(a), b as i64).await,
        libc::SYS_mkdir => paths::create_directory(call, At::cwd(a), b as u32).await,
        libc::SYS_mkdirat => paths::create_directory(call, At::new(fd, b), c as u32).await,
        libc::SYS_unlink => paths::remove(call, At::cwd(a), 0).await,
        libc::SYS_rmdir => paths::remove(call, At::cwd(a), libc::AT_REMOVEDIR).await,
        libc::SYS_unlinkat => paths::remove(call, At::new(fd, b), c as i32).await,
        libc::SYS_rename => paths::rename(call, At::cwd(a), At::cwd(b), 0).await,
        libc::SYS_renameat => paths::rename(call, At::new(fd, b), At::new(c as i32, d), 0).await,
        libc::SYS_renameat2 => paths::rename(call, At::new(fd, b), At::new(c as i32, d), e as u32).await,
        libc::SYS_link => links::link(call, At::cwd(a), At::cwd(b), 0).await,
        libc::SYS_linkat => links::link(call, At::new(fd, b), At::new(c as i32, d), e as i32).await,
        libc::SYS_symlink => links::symlink(call, a, At::cwd(b)).await,
        libc::SYS_symlinkat => links::symlink(call, a, At::new(b as i32, c)).await,
        libc::SYS_mknod => links::create_node(call, At::cwd(a), b as u32).await,
        libc::SYS_mknodat => links::create_node(call, At::new(fd, b), c as u32).await,
        libc::SYS_readlink => links::read(call, At::cwd(a), b, c).await,
        libc::SYS_readlinkat => links::read(call, At::new(fd, b), c, d).await,
        libc::SYS_chdir => paths::change_directory(call, At::cwd(a)).await,
        libc::SYS_fchdir => paths::change_to_open_directory(call, fd),
        libc::SYS_getcwd => paths::current_directory(call, a, b),

        // Metadata
        libc::SYS_stat => metadata::status(call, At::cwd(a), 0, b).await,
        libc::SYS_lstat => metadata::status(call, At::cwd(a), AT_SYMLINK_NOFOLLOW, b).await,
        libc::SYS_newfstatat => metadata::status(call, At::new(fd, b), d as i32, c).await,
        libc::SYS_statx => metadata::extended_status(call, At::new(fd, b), c as i32, e).await,
        libc::SYS_statfs => metadata::file_system(call, At::cwd(a), 0, b).await,
        libc::SYS_access => metadata::access(call, At::cwd(a), b as i32, 0).await,
        libc::SYS_faccessat => metadata::access(call, At::new(fd, b), c as i32, 0).await,
        libc::SYS_faccessat2 => metadata::access(call, At::new(fd, b), c as i32, d as i32).await,
        libc::SYS_chown => metadata::access(call, At::cwd(a), F_OK, 0).await,
        libc::SYS_lchown => metadata::access(call, At::cwd(a), F_OK, AT_SYMLINK_NOFOLLOW).await,
        libc::SYS_fchownat => metadata::access(call, At::new(fd, b), F_OK, e as i32).await,
        libc::SYS_chmod => metadata::set_mode(call, At::cwd(a), 0, b as u32).await,
        libc::SYS_fchmodat => metadata::set_mode(call, At::new(fd, b), 0, c as u32).await,
        libc::SYS_utimensat => metadata::set_times(call, At::new(fd, b), c, d as i32).await,
        libc::SYS_umask => Ok(kernel.umask.replace(a as u32 & 0o777).into()),
        libc::SYS_inotify_init => inotify::create(call, 0),
        libc::SYS_inotify_init1 => inotify::create(call, fd),
        libc::SYS_inotify_add_watch => inotify::add_watch(call, fd, b, c as u32),
        libc::SYS_inotify_rm_watch => inotify::remove_watch(call, fd, b as i32),

        // Memory
        libc::SYS_mmap => mapping::map(call, arguments),
        libc::SYS_msync => mapping::sync(call, a, b, c as i32).await,
        libc::SYS_shmget => mapping::get_segment(call, fd, b, c as i32),
        libc::SYS_shmat => mapping::attach_segment(call, fd, b, c as i32),
        libc::SYS_shmdt => mapping::detach_segment(call, a),
        libc::SYS_shmctl => mapping::control_segment(call, fd, b as i32, c),

        // Time
        libc::SYS_clock_gettime => time::clock_gettime(call, fd, b),
        libc::SYS_clock_getres => Ok(memory.write_optional(b, &[0, 1]).map(|()| 0)?),
        libc::SYS_gettimeofday => time::gettimeofday(call, a),
        libc::SYS_time => time::seconds(call, a),
        libc::SYS_times => time::times(call, a),
        libc::SYS_nanosleep => time::sleep(call, libc::CLOCK_MONOTONIC, 0, a, b).await,
        libc::SYS_clock_nanosleep => time::sleep(call, fd, b as i32, c, d).await,
        libc::SYS_timerfd_create => time::timerfd_create(call, fd, b as i32),
        libc::SYS_timerfd_settime => time::timerfd(call, fd, Some((b as i32, c)), d),
        libc::SYS_timerfd_gettime => time::timerfd(call, fd, None, b),
        libc::SYS_setitimer => time::interval_timer(call, fd, b, c),
        libc::SYS_getitimer => time::interval_timer(call, fd, 0, b),
        libc::SYS_alarm => Ok(time::alarm(kernel, a as u32)),

        // Threads and processes
        libc::SYS_futex => futex::futex(call, arguments).await,
        libc::SYS_clone => family::clone(call, arguments).await,
        libc::SYS_fork => family::clone(call, [0; 6]).await,
        libc::SYS_vfork => family::clone(call, [(libc::CLONE_VM | libc::CLONE_VFORK) as u64, 0, 0, 0, 0, 0]).await,
        libc::SYS_execve => execution::execute(call, a, b, c).await,
        libc::SYS_wait4 => family::wait4(call, arguments).await,
        libc::SYS_waitid => family::waitid(call, arguments).await,
        libc::SYS_setsid => family::start_session(kernel),
        libc::SYS_setpgid => family::set_group(call, fd, b as i32),
        libc::SYS_getsid => Ok(family::process(call, fd)?.family.session.get().into()),
        libc::SYS_getpgid => Ok(family::process(call, fd)?.family.group.get().into()),
        libc::SYS_getpgrp => Ok(kernel.family.group.get().into()),
        libc::SYS_getppid => Ok(kernel.family.parent.get().into()),
        libc::SYS_getpid => Ok(kernel.id.into()),
        libc::SYS_gettid => Ok(call.thread.id.into()),
        libc::SYS_set_tid_address => Ok(thread::set_exit_word(call, a)),
        libc::SYS_prctl => thread::prctl(call, fd, b),
        libc::SYS_exit => thread::exit(call, a as u8),
        libc::SYS_set_robust_list => {
            call.thread.robust_list.set(a);
            Ok(0)
        }
        libc::SYS_exit_group => {
            kernel.end(Exit::Code(a as u8));
            Err(Failure::Ended)
        }

        // Signals
        libc::SYS_rt_sigaction => signal::sigaction(call, fd, b, c),
        libc::SYS_rt_sigprocmask => signal::sigprocmask(call, fd, b, c),
        libc::SYS_rt_sigpending => signal::sigpending(call, a),
        libc::SYS_rt_sigreturn => signal::sigreturn(call),
        libc::SYS_rt_sigsuspend => signal::suspend(call, a).await,
        libc::SYS_rt_sigtimedwait => signal::sigtimedwait(call, a, b, c).await,
        libc::SYS_pause => signal::suspend(call, 0).await,
        libc::SYS_sigaltstack => signal::sigaltstack(call, a, b),
        libc::SYS_signalfd4 => signal::signalfd(call, fd, b, d as i32),
        libc::SYS_kill => signal::kill(call, fd, None, b as i32),
        libc::SYS_tkill => signal::kill(call, kernel.id, Some(fd), b as i32),
        libc::SYS_tgkill => signal::kill(call, fd, Some(b as i32), c as i32),

        // The machine and the user
        libc::SYS_getrandom => identity::random(call, a, b),
        libc::SYS_getuid | libc::SYS_geteuid | libc::SYS_getgid | libc::SYS_getegid => Ok(identity::USER.into()),
        libc::SYS_getresuid | libc::SYS_getresgid => identity::user_ids(call, [a, b, c]),
        libc::SYS_setuid | libc::SYS_setgid => identity::set_user_ids(&[a]),
        libc::SYS_setreuid | libc::SYS_setregid => identity::set_user_ids(&[a, b]),
        libc::SYS_setresuid | libc::SYS_setresgid => identity::set_user_ids(&[a, b, c]),
        libc::SYS_uname => identity::uname(call, a),
        libc::SYS_sysinfo => identity::system_information(call, a),
        libc::SYS_getrusage => identity::usage(call, fd, b),
        libc::SYS_sched_getaffinity => identity::affinity(call, b, c),
        libc::SYS_sched_getparam => identity::output(call, b, &[0; 4]),
        libc::SYS_getpriority => Ok(20),
        libc::SYS_getrlimit => identity::limit(call, a as u32, 0, b),
        libc::SYS_setrlimit => identity::limit(call, a as u32, b, 0),
        libc::SYS_prlimit64 => identity::limit(call, b as u32, c, d),

        // The requests of a linked program
        request::LOADED => {
            kernel.executable.borrow_mut().backtrace = Some(a);
            Ok(0)
        }
        request::DIVERT => {
            kernel.executable.borrow_mut().diversion = Some(a);
            Ok(0)
        }
        request::PANIC => report::panicked(call, arguments),

        // Calls without effect while one thread runs at a time, and those whose result is 0
        libc::SYS_sched_yield | libc::SYS_sched_setaffinity | libc::SYS_setpriority
        | libc::SYS_membarrier | libc::SYS_mlock | libc::SYS_munlock | libc::SYS_mlockall
        | libc::SYS_munlockall | libc::SYS_getgroups | libc::SYS_sched_getscheduler
        | libc::SYS_sched_get_priority_min | libc::SYS_sched_get_priority_max => Ok(0),

        // The default policy needs no privilege. Threads with explicit attributes set it.
        libc::SYS_sched_setscheduler if b as i32 == libc::SCHED_OTHER => Ok(0),

        // Calls that a kernel may lack, and whose callers must fall back to others
        libc::SYS_capget | libc::SYS_capset | libc::SYS_copy_file_range | libc::SYS_getcpu
        | libc::SYS_ioprio_get | SYS_IO_PGETEVENTS | libc::SYS_ioprio_set
        | libc::SYS_landlock_create_ruleset | libc::SYS_memfd_create | libc::SYS_mincore
        | libc::SYS_openat2 | libc::SYS_pidfd_open | libc::SYS_pidfd_send_signal
        | libc::SYS_pkey_alloc | libc::SYS_preadv2 | libc::SYS_process_vm_readv | libc::SYS_pwritev2
        | libc::SYS_rseq | libc::SYS_sched_getattr | libc::SYS_seccomp
        | libc::SYS_timer_create => fail(Errno::ENOSYS),

        // Calls that need a privilege, or a feature of the file system
        libc::SYS_ptrace | libc::SYS_sched_setscheduler | libc::SYS_setgroups => fail(Errno::EPERM),
        libc::SYS_splice => fail(Errno::EINVAL),
        libc::SYS_setxattr..=libc::SYS_fremovexattr => fail(Errno::EOPNOTSUPP),

        _ => unsupported("this system call"),
    }
}
