//! The threads of this process, read from `/proc` or, on macOS, with `proc_pidinfo`.

pub(super) use self::platform::{count, is_main_asleep};

#[cfg(not(target_os = "macos"))]
mod platform {
    use std::{fs, io};

    use crate::run::os::Stat;

    pub(crate) fn count() -> io::Result<usize> {
        Ok(fs::read_dir("/proc/self/task")?.count())
    }

    /// Returns whether the main thread is asleep, which implies that it is not the caller.
    pub(crate) fn is_main_asleep() -> io::Result<bool> {
        let main = format!("/proc/self/task/{}", std::process::id());
        Ok(Stat::read(main.as_ref())?.state == 'S')
    }
}

#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "macOS has no /proc")]
mod platform {
    use std::io;
    use std::mem::MaybeUninit;

    use nix::libc::{self, proc_taskinfo};

    pub(crate) fn count() -> io::Result<usize> {
        usize::try_from(task_info()?.pti_threadnum).map_err(io::Error::other)
    }

    /// Returns whether the caller is not the main thread and is the only running one.
    pub(crate) fn is_main_asleep() -> io::Result<bool> {
        // SAFETY: the function has no preconditions.
        let is_main = unsafe { libc::pthread_main_np() } == 1;
        Ok(!is_main && task_info()?.pti_numrunning == 1)
    }

    fn task_info() -> io::Result<proc_taskinfo> {
        let mut info = MaybeUninit::<proc_taskinfo>::uninit();
        let size = size_of::<proc_taskinfo>() as libc::c_int;
        let process = nix::unistd::getpid().as_raw();
        let buffer = info.as_mut_ptr().cast();
        // SAFETY: the buffer is writable and has the given size.
        if unsafe { libc::proc_pidinfo(process, libc::PROC_PIDTASKINFO, 0, buffer, size) } != size {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the call wrote all of the structure.
        Ok(unsafe { info.assume_init() })
    }
}
