//! Termination signals from the operating system.

use std::io;

/// Waits for Ctrl-C or SIGTERM, which service managers and container runtimes send. After
/// the first poll, neither signal terminates the program by default.
///
/// # Errors
///
/// Returns an error if the signal handlers cannot be installed.
#[cfg(unix)]
pub async fn termination_requested() -> io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    crate::sync::first(interrupt.recv(), terminate.recv()).await;
    Ok(())
}

/// Waits for Ctrl-C. After the first poll, it does not terminate the program by default.
///
/// # Errors
///
/// Returns an error if the signal handler cannot be installed.
#[cfg(not(unix))]
pub async fn termination_requested() -> io::Result<()> {
    tokio::signal::ctrl_c().await
}
