//! Operating-system processes. Starting one fails on a simulated node.

use std::ffi::OsStr;
use std::future::Future;
use std::io;
use std::path::Path;
use std::process::{ExitStatus, Output, Stdio};

pub use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout};

use crate::node::refuse;

const NO_PROCESSES: &str = "it cannot run operating-system processes";

/// A process builder; see [`tokio::process::Command`].
#[derive(Debug)]
pub struct Command(tokio::process::Command);

/// Defines methods that forward to tokio's builder.
macro_rules! settings {
    ($($(#[$attribute:meta])* $name:ident $([$($generics:tt)*])? ($($argument:ident: $type:ty),*);)*) => {
        $(
            #[doc = concat!("See [`tokio::process::Command::", stringify!($name), "`].")]
            $(#[$attribute])*
            pub fn $name $(<$($generics)*>)? (&mut self, $($argument: $type),*) -> &mut Self {
                self.0.$name($($argument),*);
                self
            }
        )*
    };
}

impl Command {
    /// Creates a builder for `program`.
    pub fn new<S: AsRef<OsStr>>(program: S) -> Self {
        Self(tokio::process::Command::new(program))
    }

    settings! {
        arg[S: AsRef<OsStr>](argument: S);
        args[I: IntoIterator<Item = S>, S: AsRef<OsStr>](arguments: I);
        env[K: AsRef<OsStr>, V: AsRef<OsStr>](key: K, value: V);
        envs[I: IntoIterator<Item = (K, V)>, K: AsRef<OsStr>, V: AsRef<OsStr>](variables: I);
        env_remove[K: AsRef<OsStr>](key: K);
        env_clear();
        current_dir[P: AsRef<Path>](directory: P);
        stdin[T: Into<Stdio>](stream: T);
        stdout[T: Into<Stdio>](stream: T);
        stderr[T: Into<Stdio>](stream: T);
        kill_on_drop(kill: bool);
        #[cfg(unix)]
        uid(id: u32);
        #[cfg(unix)]
        gid(id: u32);
        #[cfg(unix)]
        arg0[S: AsRef<OsStr>](argument: S);
        #[cfg(unix)]
        process_group(group: i32);
    }

    /// Returns the standard library's builder.
    #[must_use]
    pub fn as_std(&self) -> &std::process::Command {
        self.0.as_std()
    }

    /// Returns the standard library's builder, for settings that this type lacks.
    pub fn as_std_mut(&mut self) -> &mut std::process::Command {
        self.0.as_std_mut()
    }

    /// Converts to the standard library's builder.
    #[must_use]
    pub fn into_std(self) -> std::process::Command {
        self.0.into_std()
    }

    /// Returns whether dropping the child kills it.
    #[must_use]
    pub fn get_kill_on_drop(&self) -> bool {
        self.0.get_kill_on_drop()
    }

    /// Starts the process.
    ///
    /// # Errors
    ///
    /// See [`tokio::process::Command::spawn`]. Always fails on a simulated node.
    #[track_caller]
    pub fn spawn(&mut self) -> io::Result<Child> {
        refuse("Command::spawn", NO_PROCESSES)?;
        self.0.spawn()
    }

    /// Starts the process and waits for its exit status.
    ///
    /// # Errors
    ///
    /// See [`spawn`](Self::spawn).
    #[track_caller]
    pub fn status(&mut self) -> impl Future<Output = io::Result<ExitStatus>> + use<> {
        let started = refuse("Command::status", NO_PROCESSES).map(|()| self.0.status());
        async { started?.await }
    }

    /// Starts the process and collects its output.
    ///
    /// # Errors
    ///
    /// See [`spawn`](Self::spawn).
    #[track_caller]
    pub fn output(&mut self) -> impl Future<Output = io::Result<Output>> + use<> {
        let started = refuse("Command::output", NO_PROCESSES).map(|()| self.0.output());
        async { started?.await }
    }
}

impl From<std::process::Command> for Command {
    fn from(command: std::process::Command) -> Self {
        Self(command.into())
    }
}
