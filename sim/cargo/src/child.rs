//! Runs Cargo as a child, for the commands that have something to print after it.

use std::io;
use std::process::{Command, ExitStatus};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use signal_hook::consts::{SIGCHLD, SIGTERM};
use signal_hook::iterator::Signals;

/// Runs a command to its end, and passes `SIGTERM` on to it. A terminal sends its signals to both
/// processes, but an editor or a CI service may terminate only the one that it has started.
pub(crate) fn run(command: &mut Command) -> io::Result<ExitStatus> {
    let mut signals = Signals::new([SIGCHLD, SIGTERM])?;
    let mut child = command.spawn()?;
    // The child keeps this ID until `try_wait` has returned its status.
    let id = Pid::from_raw(child.id().cast_signed());
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if signals.wait().any(|signal| signal == SIGTERM) {
            kill(id, Signal::SIGTERM)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn termination_reaches_the_child() {
        let script = "kill -TERM $PPID; exec sleep 60";
        let status = run(Command::new("sh").args(["-c", script])).unwrap();
        assert_eq!(status.signal(), Some(SIGTERM));
    }
}
