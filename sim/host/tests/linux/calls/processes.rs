//! Child processes, signals that are waited for, and the properties of a process.

use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Stdio};
use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigSet, Signal, killpg, raise};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{Pid, User, getpgid, getuid};

use super::errno;
use crate::linux::MILLISECOND;

on_both_kernels! {
    fn child_has_its_pipes_directory_environment_and_exit_code(directory: &Path) {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "cat /dev/stdin | tr a-z A-Z | tee copy; echo $MODE >&2; exit 3"]);
        command.env("MODE", "fast").current_dir(directory);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        child.stdin.take().unwrap().write_all(b"text")?;
        let output = child.wait_with_output()?;
        assert_eq!((output.status.code(), &*output.stdout, &*output.stderr), (Some(3), &b"TEXT"[..], &b"fast\n"[..]));
        assert_eq!(std::fs::read(directory.join("copy"))?, b"TEXT");
    }

    fn missing_or_plain_file_cannot_be_executed(directory: &Path) {
        let path = directory.join("plain");
        assert_eq!(errno(Command::new(&path).status()), Errno::ENOENT);
        std::fs::write(&path, "")?;
        assert_eq!(errno(Command::new(&path).status()), Errno::EACCES);
    }

    fn signal_to_a_group_reaches_the_grandchild() {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "sleep 100 & echo; wait"]).process_group(0);
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let id = Pid::from_raw(child.id() as i32);
        let mut output = child.stdout.take().unwrap();
        output.read_exact(&mut [0])?;
        assert_eq!((child.try_wait()?, getpgid(Some(id))?), (None, id));
        killpg(id, Signal::SIGTERM)?;
        // The pipe ends only when both are gone.
        assert_eq!(output.read(&mut [0])?, 0);
        let peeked = waitid(Id::Pid(id), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT)?;
        assert_eq!(peeked, WaitStatus::Signaled(id, Signal::SIGTERM, false));
        assert_eq!(child.wait()?.signal(), Some(libc::SIGTERM));
    }

    fn blocked_signal_is_read_or_waited_for() {
        let mask = SigSet::from(Signal::SIGUSR1);
        mask.thread_block()?;
        let reader = SignalFd::with_flags(&mask, SfdFlags::SFD_NONBLOCK)?;
        assert!(reader.read_signal()?.is_none());
        raise(Signal::SIGUSR1)?;
        let signal = reader.read_signal()?.unwrap();
        assert_eq!((signal.ssi_signo, signal.ssi_pid), (libc::SIGUSR1 as u32, std::process::id()));
        raise(Signal::SIGUSR1)?;
        assert_eq!(mask.wait()?, Signal::SIGUSR1);
    }

    fn lowered_descriptor_limit_applies() {
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
        setrlimit(Resource::RLIMIT_NOFILE, 3, hard)?;
        assert_eq!(errno(std::fs::File::open("/dev/null")), Errno::EMFILE);
        setrlimit(Resource::RLIMIT_NOFILE, soft, hard)?;
    }

    fn cpu_time_stands_still_during_a_sleep() {
        let before = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)?;
        thread::sleep(200 * MILLISECOND);
        let used = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)? - before;
        assert!(used < (100 * MILLISECOND).into());
    }

    fn user_executable_and_interfaces_exist() {
        assert!(User::from_uid(getuid())?.is_some() && std::env::home_dir().is_some());
        assert!(std::env::current_exe()?.is_file());
        let loopback = nix::ifaddrs::getifaddrs()?.filter(|interface| interface.interface_name == "lo");
        let mut addresses = loopback.filter_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip()));
        assert_eq!(addresses.next(), Some([127, 0, 0, 1].into()));
    }

    fn written_script_runs_with_its_interpreter(directory: &Path) {
        let run = |name: &str, text: &str| {
            let path = directory.join(name);
            std::fs::write(&path, text)?;
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))?;
            Command::new(path).arg("last").output().map(|output| String::from_utf8(output.stdout).unwrap())
        };
        let root = directory.display();
        assert_eq!(run("inner", "#! /bin/echo  a  b \n")?, format!("a  b {root}/inner last\n"));
        assert_eq!(run("outer", &format!("#!{root}/inner"))?, format!("a  b {root}/inner {root}/outer last\n"));
        assert_eq!(errno(run("cycle", &format!("#!{root}/cycle"))), Errno::ELOOP);
        assert_eq!(errno(run("windows", "#!/bin/sh\r\n")), Errno::ENOENT);
        for text in ["echo", "#!\n", "\x7fELF"] {
            assert_eq!(errno(run("invalid", text)), Errno::ENOEXEC);
        }
    }

    fn copied_binary_runs(directory: &Path) {
        let path = directory.canonicalize()?.join("readlink");
        std::fs::copy("/bin/readlink", &path)?;
        let output = Command::new(&path).args(["-n", "/proc/self/exe"]).output()?;
        assert_eq!(output.stdout, path.as_os_str().as_encoded_bytes());
    }
}
