//! Signals from the simulated service manager or from the operating system.
//!
//! A simulated program receives one signal, at a graceful stop or at the end of the run: `SIGTERM`
//! if it has ever listened for it, and otherwise `SIGINT`, which `ctrl_c` waits for. A program that
//! listens for neither is terminated. No other signal is ever delivered.

use std::collections::BTreeMap;
use std::future::{Future, pending};
use std::io;
use std::sync::{Mutex, PoisonError};

use steadfast_base::runtime::{Identity as _, Incarnation, NodeId};
use steadfast_sim::__private::tokio::asked_to_end;
use steadfast_sim::SimRuntime;

/// A signal that ends a simulated program.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Shutdown {
    #[default]
    Interrupt,
    Terminate,
}

/// The shutdown signal of one incarnation.
#[derive(Default)]
struct Delivery {
    signal: Shutdown,
    is_delivered: bool,
}

/// The shutdown signals of all incarnations in a run.
#[derive(Default)]
struct Deliveries(Mutex<BTreeMap<(NodeId, Incarnation), Delivery>>);

fn with_delivery<T>(node: &SimRuntime, work: impl FnOnce(&mut Delivery) -> T) -> T {
    let all = node.shared_state::<Deliveries>();
    let mut all = all.0.lock().unwrap_or_else(PoisonError::into_inner);
    work(all.entry((node.node(), node.incarnation())).or_default())
}

/// Registers a listener and returns a future that completes when `signal` is delivered. As
/// on tokio, a listener does not receive a signal that was delivered before it was created.
fn listen(node: SimRuntime, signal: Shutdown) -> impl Future<Output = ()> + Send + Sync {
    let is_late = with_delivery(&node, |delivery| {
        if signal == Shutdown::Terminate && !delivery.is_delivered {
            delivery.signal = signal;
        }
        delivery.is_delivered
    });
    async move {
        asked_to_end(&node).await;
        let receives = with_delivery(&node, |delivery| {
            delivery.is_delivered |= delivery.signal == signal;
            delivery.signal == signal && !is_late
        });
        if !receives {
            pending::<()>().await;
        }
    }
}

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
            listen(node, Shutdown::Interrupt).await;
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

    use steadfast_sim::SimRuntime;
    pub use tokio::signal::unix::SignalKind;

    use super::{Shutdown, listen};

    /// Creates a listener for signals of the given kind.
    ///
    /// # Errors
    ///
    /// Returns an error if a handler cannot be registered for this kind.
    pub fn signal(kind: SignalKind) -> io::Result<Signal> {
        let Some(node) = SimRuntime::current() else {
            return tokio::signal::unix::signal(kind).map(|signal| Signal(Source::System(signal)));
        };
        let shutdown = if kind == SignalKind::terminate() {
            Some(Shutdown::Terminate)
        } else if kind == SignalKind::interrupt() {
            Some(Shutdown::Interrupt)
        } else {
            None
        };
        let pending = shutdown.map(|signal| Box::pin(listen(node, signal)) as _);
        Ok(Signal(Source::Simulated(pending)))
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
                Source::Simulated(pending) => {
                    let Some(signal) = pending else {
                        return Poll::Pending;
                    };
                    ready!(signal.as_mut().poll(context));
                    *pending = None;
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
