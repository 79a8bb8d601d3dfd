//! The controller's handle to the process of one node incarnation.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::mpsc::SyncSender;
use std::{io, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use steadfast::runtime::{Incarnation, NodeId};

use super::figures::Resources;
use super::protocol::{NodeCommand, NodeConfig};
use crate::record::Build;
use crate::run::os::{read_frame, write_frame};
use crate::run::runtime::Report;

/// A message from a node process.
pub(super) struct NodeMessage {
    pub(super) node: NodeId,
    pub(super) incarnation: Incarnation,
    /// The report, or `None` once the process has exited.
    pub(super) report: Option<Report>,
}

/// A running process. Dropping the handle kills it.
pub(super) struct Process {
    child: std::process::Child,
    commands: ChildStdin,
    log: PathBuf,
}

impl Process {
    /// Starts the current executable as a node.
    pub(super) fn start(
        arguments: &[String],
        config: &NodeConfig,
        log: PathBuf,
        messages: SyncSender<NodeMessage>,
    ) -> io::Result<Self> {
        let mut child = Command::new(Build::executable_file()?)
            .arg0(format!("{}.{}", config.node, config.incarnation))
            .args(arguments)
            .env("RUST_BACKTRACE", "0")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            // Use a separate process group, so that interrupting the controller does not
            // signal the nodes.
            .process_group(0)
            .spawn()?;
        let pipes = (child.stdin.take(), child.stdout.take());
        let (Some(commands), Some(output)) = pipes else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        let mut process = Self {
            child,
            commands,
            log,
        };
        process.send(config)?;
        let node = config.node;
        let incarnation = config.incarnation;
        thread::Builder::new()
            .name(format!("reports of {node}"))
            .spawn(move || forward_reports(output, node, incarnation, &messages))?;
        Ok(process)
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    fn send(&mut self, message: &impl serde::Serialize) -> io::Result<()> {
        let frame = postcard::to_vec(message).map_err(io::Error::other)?;
        write_frame(&mut self.commands, &frame)
    }

    /// Sends a command. Errors are ignored, because an exit is detected on the process's
    /// output.
    pub(super) fn command(&mut self, command: &NodeCommand) {
        drop(self.send(command));
    }

    /// Sends a signal.
    pub(super) fn signal(&self, signal: Signal) {
        let process = i32::try_from(self.child.id()).map(Pid::from_raw);
        match process.map(|process| kill(process, signal)) {
            // The process id stays valid until the process is reaped.
            Ok(Ok(()) | Err(_)) | Err(_) => {}
        }
    }

    /// Waits for the process, which is about to exit.
    pub(super) fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait()
    }

    /// Returns the last lines of the process's standard error.
    pub(super) fn log_tail(&self) -> String {
        const LINES: usize = 8;
        let text = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(LINES)..].join("\n")
    }

    /// Samples the current resource usage.
    pub(super) fn sample(&self) -> Option<Resources> {
        const PAGE: u64 = 4_096;
        let folder = PathBuf::from(format!("/proc/{}", self.child.id()));
        let pages = fs::read_to_string(folder.join("statm")).ok()?;
        let pages: u64 = pages.split(' ').nth(1)?.parse().ok()?;
        Some(Resources {
            memory: pages * PAGE,
            descriptors: count(&folder.join("fd"))?,
        })
    }
}

fn count(folder: &Path) -> Option<u64> {
    Some(fs::read_dir(folder).ok()?.count() as u64)
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
        // A killed process always exits.
        drop(self.child.wait());
    }
}

/// Forwards a process's reports until it exits.
fn forward_reports(
    mut output: ChildStdout,
    node: NodeId,
    incarnation: Incarnation,
    messages: &SyncSender<NodeMessage>,
) {
    loop {
        let frame = read_frame(&mut output, None).ok();
        let report = frame.and_then(|frame| postcard::from_bytes(&frame).ok());
        let is_last = report.is_none();
        let report = NodeMessage {
            node,
            incarnation,
            report,
        };
        if messages.send(report).is_err() || is_last {
            return;
        }
    }
}
