//! Signals from the simulated service manager or from the operating system.
//!
//! A simulated program receives one shutdown request, at the end of the run. It is
//! delivered to `ctrl_c` and as `SIGTERM`, `SIGINT`, `SIGQUIT` and `SIGHUP`. No other
//! signal is ever delivered.

use std::io;

use steadfast_sim::__tokio::asked_to_end;
use steadfast_sim::SimRuntime;

/// Waits for a Ctrl-C notification.
///
/// # Errors
///
/// Returns an error if the signal handler cannot be registered.
///
/// # Cancel safety
///
/// A signal that arrives after the future is dropped is lost.
pub async fn ctrl_c() -> io::Result<()> {
    match SimRuntime::current() {
        Some(node) => {
            asked_to_end(&node).await;
            Ok(())
        }
        None => tokio::signal::ctrl_c().await,
    }
}

/// Unix signals.
#[cfg(unix)]
pub mod unix {
    use std::future::{Future, poll_fn};
    use std::io;
    use std::pin::Pin;
    use std::task::{Context, Poll, ready};

    use steadfast_sim::__tokio::asked_to_end;
    use steadfast_sim::SimRuntime;
    pub use tokio::signal::unix::SignalKind;

    /// Creates a listener for signals of the given kind.
    ///
    /// # Errors
    ///
    /// Returns an error if a handler cannot be registered for this kind.
    pub fn signal(kind: SignalKind) -> io::Result<Signal> {
        let Some(node) = SimRuntime::current() else {
            return tokio::signal::unix::signal(kind).map(|signal| Signal(Source::System(signal)));
        };
        let asks = [
            SignalKind::terminate(),
            SignalKind::interrupt(),
            SignalKind::quit(),
            SignalKind::hangup(),
        ];
        let to_come = asks
            .contains(&kind)
            .then(|| Box::pin(asked_to_end(&node)) as _);
        Ok(Signal(Source::Simulated(to_come)))
    }

    /// A listener for one kind of signal, created by [`signal`].
    #[derive(Debug)]
    pub struct Signal(Source);

    enum Source {
        /// `None` after delivery, and for signals that are never delivered.
        Simulated(Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>),
        System(tokio::signal::unix::Signal),
    }

    impl Signal {
        /// Waits for the next signal.
        ///
        /// # Cancel safety
        ///
        /// This method is cancel safe: dropping the future loses no signal.
        pub async fn recv(&mut self) -> Option<()> {
            poll_fn(|context| self.poll_recv(context)).await
        }

        /// Polling version of [`recv`](Self::recv).
        pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<()>> {
            match &mut self.0 {
                Source::Simulated(None) => Poll::Pending,
                Source::Simulated(to_come) => {
                    if let Some(asked) = to_come {
                        ready!(asked.as_mut().poll(context));
                    }
                    *to_come = None;
                    Poll::Ready(Some(()))
                }
                Source::System(signal) => signal.poll_recv(context),
            }
        }
    }

    impl std::fmt::Debug for Source {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            match self {
                Self::Simulated(_) => f.write_str("Simulated"),
                Self::System(signal) => signal.fmt(f),
            }
        }
    }
}
