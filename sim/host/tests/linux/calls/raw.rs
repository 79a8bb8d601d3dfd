//! Signals, mappings and other calls that have no safe wrapper.

#![expect(unsafe_code, reason = "the programs under test call the C library")]

use std::fs::{self, File};
use std::io::{self, Seek as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::ptr::null_mut;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicU8, AtomicU32, AtomicUsize};
use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, raise, sigaction};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, alarm, pause};

use crate::linux::MILLISECOND;

const PAGE: usize = 4_096;

fn handle(signal: Signal, handler: SigHandler, flags: SaFlags) -> nix::Result<()> {
    // SAFETY: the handlers of these tests only use atomics and make system calls.
    unsafe { sigaction(signal, &SigAction::new(handler, flags, SigSet::empty())) }.map(drop)
}

/// Runs `body` in a child process, which exits with its result.
fn fork(body: impl FnOnce() -> i32) -> nix::Result<Pid> {
    // SAFETY: no other thread of these tests holds a lock.
    match unsafe { nix::unistd::fork() }? {
        ForkResult::Parent { child } => Ok(child),
        // SAFETY: the function has no preconditions.
        ForkResult::Child => unsafe { libc::_exit(body()) },
    }
}

/// Maps the first two pages of a file, or anonymous memory, until the process ends.
pub(in crate::linux) fn map_shared(file: Option<&File>) -> io::Result<&'static [AtomicU8]> {
    let flags = libc::MAP_SHARED | file.map_or(libc::MAP_ANONYMOUS, |_| 0);
    let descriptor = file.map_or(-1, File::as_raw_fd);
    let access = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: the mapping is new, is never removed, and holds atomics.
    unsafe {
        let start = libc::mmap(null_mut(), 2 * PAGE, access, flags, descriptor, 0);
        Errno::result(start)?;
        Ok(std::slice::from_raw_parts(start.cast(), 2 * PAGE))
    }
}

pub(in crate::linux) fn sync_first_page(memory: &[AtomicU8]) -> nix::Result<()> {
    // SAFETY: the call changes no memory.
    Errno::result(unsafe { libc::msync(memory.as_ptr().cast_mut().cast(), PAGE, libc::MS_SYNC) })
        .map(drop)
}

/// Returns the bytes of `AT_RANDOM`, the time stamp counter and the C library's thread ID.
pub(in crate::linux) fn hidden_inputs() -> ([u8; 16], u64, i32) {
    let mut clock = 0;
    // SAFETY: `AT_RANDOM` is the address of 16 bytes, and `clock` is valid for writes.
    unsafe {
        libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock);
        let random = *(libc::getauxval(libc::AT_RANDOM) as *const [u8; 16]);
        (random, std::arch::x86_64::_rdtsc(), clock)
    }
}

/// Returns a number from the CPU's own generator, if it has one.
pub(in crate::linux) fn hardware_random() -> Option<u64> {
    is_x86_feature_detected!("rdrand").then(unchecked_hardware_random)
}

/// Returns a number from the CPU's own generator, or raises `SIGILL`.
pub(in crate::linux) fn unchecked_hardware_random() -> u64 {
    let number;
    // SAFETY: the instruction changes only this register and the flags.
    unsafe { std::arch::asm!("rdrand {}", out(reg) number) };
    number
}

/// Returns whether the machine can trap `cpuid`.
pub(in crate::linux) fn can_trap_cpuid() -> bool {
    // SAFETY: `ARCH_SET_CPUID` with this argument enables the instruction, as it is already.
    unsafe { libc::syscall(libc::SYS_arch_prctl, 0x1012, 1_u64) == 0 }
}

/// Raises a signal whose handler runs on an alternate stack with room for less than its frame.
pub(in crate::linux) fn overflow_the_alternate_stack() {
    extern "C" fn handler(_: i32) {}
    let memory = vec![0_u8; 1 << 16].leak();
    let stack = libc::stack_t {
        ss_sp: memory[1 << 15..].as_mut_ptr().cast(),
        ss_flags: 0,
        ss_size: 512,
    };
    // SAFETY: the stack is leaked.
    unsafe { libc::sigaltstack(&raw const stack, null_mut()) };
    let handler = SigHandler::Handler(handler);
    handle(Signal::SIGUSR1, handler, SaFlags::SA_ONSTACK).unwrap();
    raise(Signal::SIGUSR1).unwrap();
}

/// Causes a segmentation fault, whose handler aborts.
pub(in crate::linux) fn crash_with_a_handler() {
    extern "C" fn handler(_: i32) {
        std::process::abort();
    }
    let handler = SigHandler::Handler(handler);
    handle(Signal::SIGSEGV, handler, SaFlags::empty()).unwrap();
    // SAFETY: the instruction only raises the signal.
    unsafe { std::arch::asm!("mov byte ptr [{}], 0", in(reg) 8_usize) };
}

/// Increments a counter without changing any register or flag.
pub(in crate::linux) fn increment(counter: &std::sync::atomic::AtomicU64) {
    // SAFETY: the instruction is an atomic increment of a valid word.
    unsafe { std::arch::asm!("lock inc qword ptr [{0}]; cmp {0}, {0}", in(reg) counter.as_ptr()) };
}

/// Makes a system call fail in the calling thread and its descendants, as a container's filter does.
pub(in crate::linux) fn forbid(number: i64) {
    forbid_with(number, libc::EPERM);
}

/// Like [`forbid`], with another error number.
pub(in crate::linux) fn forbid_with(number: i64, error: i32) {
    let instruction = |code: u32, k: u32, jf: u8| libc::sock_filter {
        code: code as u16,
        jt: 0,
        jf,
        k,
    };
    let mut filter = [
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        instruction(libc::BPF_JMP | libc::BPF_JEQ, number as u32, 1),
        instruction(libc::BPF_RET, libc::SECCOMP_RET_ERRNO | error as u32, 0),
        instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let program = libc::sock_fprog {
        len: 4,
        filter: filter.as_mut_ptr(),
    };
    nix::sys::prctl::set_no_new_privs().unwrap();
    let mode = libc::SECCOMP_MODE_FILTER;
    // SAFETY: the kernel copies the program, which outlives the call.
    let result = unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) };
    assert_eq!(result, 0);
}

fn futex(word: *const AtomicU32, operation: i32, value: u32, other: *const AtomicU32) -> i64 {
    let moved = usize::from(operation == libc::FUTEX_CMP_REQUEUE);
    // SAFETY: the kernel only reads the words. The fourth argument is a null timeout or a count.
    unsafe { libc::syscall(libc::SYS_futex, word, operation, value, moved, other, 0) }
}

on_both_kernels! {
    fn signal_is_blocked_while_its_handler_runs() {
        static DEPTH: AtomicI32 = AtomicI32::new(0);
        static CALLS: AtomicI32 = AtomicI32::new(0);
        extern "C" fn handler(_: i32) {
            let depth = DEPTH.fetch_add(1, SeqCst);
            if CALLS.fetch_add(1 + 100 * depth, SeqCst) == 0 {
                raise(Signal::SIGUSR1).unwrap();
            }
            DEPTH.fetch_sub(1, SeqCst);
        }
        handle(Signal::SIGUSR1, SigHandler::Handler(handler), SaFlags::empty())?;
        raise(Signal::SIGUSR1)?;
        assert_eq!(CALLS.load(SeqCst), 2);
    }

    fn fault_handler_runs_on_the_alternate_stack_and_resumes_the_instruction() {
        static STACK: AtomicUsize = AtomicUsize::new(0);
        extern "C" fn handler(_: i32, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
            STACK.store((&raw const info).addr(), SeqCst);
            // SAFETY: the address is the start of the test's own page.
            unsafe { libc::mprotect((*info).si_addr(), PAGE, libc::PROT_READ | libc::PROT_WRITE) };
        }
        let memory = map_shared(None)?;
        let stack = vec![0_u8; 1 << 16].leak();
        let alternate = libc::stack_t { ss_sp: stack.as_mut_ptr().cast(), ss_flags: 0, ss_size: stack.len() };
        // SAFETY: the stack is leaked, and the handler restores the access to the page.
        unsafe {
            libc::sigaltstack(&raw const alternate, null_mut());
            libc::mprotect(memory.as_ptr().cast_mut().cast(), PAGE, libc::PROT_NONE);
        }
        handle(Signal::SIGSEGV, SigHandler::SigAction(handler), SaFlags::SA_ONSTACK)?;
        memory[0].store(7, SeqCst);
        assert!(STACK.load(SeqCst).wrapping_sub(stack.as_ptr().addr()) < stack.len());
        assert_eq!(memory[0].load(SeqCst), 7);
    }

    fn handler_preserves_vector_registers() {
        extern "C" fn handler(_: i32) {
            // SAFETY: the register is declared as clobbered.
            unsafe { std::arch::asm!("xorps xmm5, xmm5", out("xmm5") _) };
        }
        handle(Signal::SIGUSR2, SigHandler::Handler(handler), SaFlags::empty())?;
        let mut value = 1.5_f64;
        // SAFETY: the call sends a handled signal to this thread.
        unsafe {
            std::arch::asm!(
                "syscall",
                inout("rax") libc::SYS_tkill => _, in("rdi") libc::gettid(), in("rsi") libc::SIGUSR2,
                out("rcx") _, out("r11") _, inout("xmm5") value,
            );
        }
        assert_eq!(value.to_bits(), 1.5_f64.to_bits());
    }

    fn alarm_interrupts_a_pause() {
        extern "C" fn handler(_: i32) {}
        let child = fork(|| {
            handle(Signal::SIGALRM, SigHandler::Handler(handler), SaFlags::SA_RESTART).unwrap();
            alarm::set(100);
            let left = alarm::set(1);
            pause();
            i32::from(left == Some(100) && Errno::last() == Errno::EINTR)
        })?;
        assert_eq!(waitpid(child, None)?, WaitStatus::Exited(child, 1));
    }

    fn write_to_a_closed_pipe_kills_a_process_that_does_not_ignore_it() {
        let (_, writer) = io::pipe()?;
        let child = fork(|| {
            handle(Signal::SIGPIPE, SigHandler::SigDfl, SaFlags::empty()).unwrap();
            i32::from(nix::unistd::write(&writer, b"x").is_ok())
        })?;
        assert_eq!(waitpid(child, None)?, WaitStatus::Signaled(child, Signal::SIGPIPE, false));
        assert_eq!(waitpid(child, None), Err(Errno::ECHILD));
    }

    fn mapping_and_file_show_each_other_their_changes(directory: &Path) {
        let path = directory.join("file");
        fs::write(&path, [1; 2 * PAGE])?;
        assert_eq!(super::errno(map_shared(Some(&File::open(&path)?))), Errno::EACCES);
        let file = File::options().read(true).write(true).open(&path)?;
        let memory = map_shared(Some(&file))?;
        file.write_all_at(&[2], 1)?;
        memory[PAGE].store(3, SeqCst);
        assert_eq!([memory[0].load(SeqCst), memory[1].load(SeqCst)], [1, 2]);
        assert_eq!(fs::read(&path)?[PAGE - 1..=PAGE], [1, 3]);
        sync_first_page(memory)?;
    }

    fn futex_in_shared_memory_wakes_another_process() {
        let word = map_shared(None)?.as_ptr().cast::<AtomicU32>();
        let child = fork(|| futex(word, libc::FUTEX_WAIT, 0, word) as i32)?;
        while futex(word, libc::FUTEX_WAKE, 1, word) == 0 {
            thread::sleep(MILLISECOND);
        }
        assert_eq!(waitpid(child, None)?, WaitStatus::Exited(child, 0));
    }

    fn futex_waiter_stays_asleep_until_its_word_is_woken() {
        static WORDS: [AtomicU32; 2] = [AtomicU32::new(0), AtomicU32::new(0)];
        let waiter = thread::spawn(|| futex(&WORDS[0], libc::FUTEX_WAIT, 0, &WORDS[0]));
        while futex(&WORDS[0], libc::FUTEX_CMP_REQUEUE, 0, &WORDS[1]) == 0 {
            thread::sleep(MILLISECOND);
        }
        WORDS.iter().for_each(|word| word.store(1, SeqCst));
        thread::spawn(|| ()).join().unwrap();
        assert_eq!(futex(&WORDS[0], libc::FUTEX_WAKE, 1, &WORDS[0]), 0);
        assert_eq!(futex(&WORDS[1], libc::FUTEX_WAKE, 1, &WORDS[1]), 1);
        assert_eq!(waiter.join().unwrap(), 0);
    }

    fn segment_is_shared_and_counts_its_attachments() {
        // SAFETY: the segment has a page, and the structure is valid for writes.
        unsafe {
            let id = Errno::result(libc::shmget(libc::IPC_PRIVATE, PAGE, 0o600))?;
            let [one, other] = [(); 2].map(|()| libc::shmat(id, null_mut(), 0).cast::<u8>());
            one.write_volatile(7);
            let mut status = std::mem::zeroed();
            Errno::result(libc::shmdt(one.cast()))?;
            Errno::result(libc::shmctl(id, libc::IPC_STAT, &raw mut status))?;
            Errno::result(libc::shmctl(id, libc::IPC_RMID, null_mut()))?;
            assert_eq!((other.read_volatile(), status.shm_nattch, status.shm_segsz), (7, 1, PAGE));
        }
    }

    fn robust_mutex_reports_that_its_owner_has_ended() {
        let mutex = map_shared(None)?.as_ptr().cast_mut().cast::<libc::pthread_mutex_t>();
        // SAFETY: the mutex is in memory that is never unmapped, and is initialized first.
        unsafe {
            let mut attributes = std::mem::zeroed();
            libc::pthread_mutexattr_setrobust(&raw mut attributes, libc::PTHREAD_MUTEX_ROBUST);
            libc::pthread_mutexattr_setpshared(&raw mut attributes, libc::PTHREAD_PROCESS_SHARED);
            libc::pthread_mutex_init(mutex, &raw const attributes);
            waitpid(fork(|| libc::pthread_mutex_lock(mutex))?, None)?;
            assert_eq!(libc::pthread_mutex_trylock(mutex), libc::EOWNERDEAD);
        }
    }

    fn killed_child_has_closed_its_listener_when_it_is_reaped() {
        for _ in 0..8 {
            let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
            let address = listener.local_addr()?;
            let child = fork(move || i32::from(listener.accept().is_ok()))?;
            thread::sleep(MILLISECOND);
            nix::sys::signal::kill(child, Signal::SIGKILL)?;
            waitpid(child, None)?;
            std::net::TcpListener::bind(address)?;
        }
    }

    fn exit_of_the_only_thread_ends_its_process() {
        // SAFETY: the call does not return.
        let child = fork(|| unsafe { libc::syscall(libc::SYS_exit, 9) } as i32)?;
        assert_eq!(waitpid(child, None)?, WaitStatus::Exited(child, 9));
    }

    fn asynchronous_requests_complete_as_events(directory: &Path) {
        let file = File::options().read(true).write(true).create_new(true).open(directory.join("file"))?;
        let counter = nix::sys::eventfd::EventFd::new()?;
        let mut read = [0_u8; 8];
        let request = |data: u64, command: u64, buffer: *const u8, len: u64, offset: u64| {
            let (command, notice) = (command | (file.as_raw_fd() as u64) << 32, 1 | (counter.as_raw_fd() as u64) << 32);
            [data, 0, command, buffer as u64, len, offset, 0, notice]
        };
        let mut context = 0_u64;
        let mut event = [0_u64; 4];
        // SAFETY: the buffers outlive their requests, each of which is awaited.
        unsafe {
            Errno::result(libc::syscall(libc::SYS_io_setup, 1, &raw mut context))?;
            for (mut request, result) in [(request(7, 1, b"text".as_ptr(), 4, 2), 4), (request(8, 3, null_mut(), 0, 0), 0), (request(9, 0, read.as_mut_ptr(), 8, 0), 6)] {
                let pointer = &raw mut request;
                assert_eq!(libc::syscall(libc::SYS_io_submit, context, 1_i64, &raw const pointer), 1);
                assert_eq!(counter.read()?, 1);
                assert_eq!(libc::syscall(libc::SYS_io_getevents, context, 1_i64, 1_i64, &raw mut event, 0_u64), 1);
                assert_eq!(event, [request[0], pointer as u64, result, 0]);
            }
            assert_eq!(libc::syscall(libc::SYS_io_getevents, context, 1_i64, 1_i64, &raw mut event, &[0_u64, 1_000]), 0);
            assert_eq!([(); 2].map(|()| libc::syscall(libc::SYS_io_destroy, context)), [0, -1]);
        }
        assert_eq!(&read[..6], b"\0\0text");
    }

    fn sendfile_advances_one_offset_by_the_bytes_that_were_sent(directory: &Path) {
        let text = "0123456".repeat(30_000);
        fs::write(directory.join("file"), &text)?;
        let mut file = File::open(directory.join("file"))?;
        let input = file.as_raw_fd();
        // SAFETY: the offset is null or valid for writes.
        let send = |output, offset, len| Errno::result(unsafe { libc::sendfile(output, input, offset, len) });
        let (client, server) = super::connection()?;
        let reader = thread::spawn(|| io::read_to_string(server));
        let mut offset = 3;
        assert_eq!((send(client.as_raw_fd(), &raw mut offset, 1 << 20)?, offset), (209_997, 210_000));
        drop(client);
        assert_eq!(reader.join().unwrap()?, text[3..]);
        let (_reader, writer) = nix::unistd::pipe2(nix::fcntl::OFlag::O_NONBLOCK)?;
        let sent = send(writer.as_raw_fd(), null_mut(), 1 << 20)?;
        assert_eq!(send(writer.as_raw_fd(), null_mut(), 1), Err(Errno::EAGAIN));
        assert_eq!(file.stream_position()?, sent as u64);
        assert_eq!(send(input, null_mut(), 1), Err(Errno::EBADF));
    }

    fn append_mode_can_be_changed(directory: &Path) {
        use nix::fcntl::{FcntlArg, OFlag, fcntl};
        let mut file = File::options().create(true).append(true).open(directory.join("file"))?;
        for (flags, text) in [(OFlag::O_APPEND, "ab"), (OFlag::empty(), "c"), (OFlag::O_APPEND, "d")] {
            fcntl(&file, FcntlArg::F_SETFL(flags))?;
            file.rewind()?;
            file.write_all(text.as_bytes())?;
        }
        assert_eq!(fs::read(directory.join("file"))?, b"cbd");
    }

    fn asynchronous_mode_owner_and_pipe_size_are_accepted() {
        let (reader, _writer) = io::pipe()?;
        let pipe = reader.as_raw_fd();
        // SAFETY: the only pointer is valid for reads.
        unsafe {
            assert_eq!(libc::ioctl(pipe, libc::FIOASYNC, &1), 0);
            assert_eq!(libc::fcntl(pipe, libc::F_GETFL), libc::O_ASYNC);
            assert_eq!(libc::fcntl(pipe, libc::F_SETFL, 0), 0);
            assert_eq!(libc::fcntl(pipe, libc::F_SETOWN, libc::getpid()), 0);
            assert_eq!(libc::fcntl(pipe, libc::F_GETOWN), libc::getpid());
            assert!(libc::fcntl(pipe, libc::F_SETPIPE_SZ, 5_000) >= 5_000);
        }
    }

    fn ioctl_describes_the_loopback_interface() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0")?;
        let mut entry = [0_u8; 50];
        let mut list = [entry.len(), entry.as_mut_ptr() as usize];
        // SAFETY: the arrays have the layouts of `ifconf` and `ifreq`.
        unsafe {
            Errno::result(libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFCONF, &raw mut list))?;
            assert_eq!((list[0], &entry[..3], &entry[20..24]), (40, &b"lo\0"[..], &[127, 0, 0, 1][..]));
            Errno::result(libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFNETMASK, &raw mut entry))?;
            assert_eq!(entry[20..24], [255, 0, 0, 0]);
            Errno::result(libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFFLAGS, &raw mut entry))?;
            assert_eq!(i32::from(entry[16]), libc::IFF_UP | libc::IFF_LOOPBACK | libc::IFF_RUNNING);
        }
        assert_eq!(nix::net::if_::if_indextoname(nix::net::if_::if_nametoindex("lo")?)?.to_str()?, "lo");
        assert_eq!(nix::net::if_::if_nametoindex("none"), Err(Errno::ENODEV));
    }
}
