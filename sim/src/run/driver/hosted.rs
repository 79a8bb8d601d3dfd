//! Runs a scenario's futures as simulation tasks. Panics end the run, and results are
//! passed to the director.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::run::panic::catch;
use crate::run::runtime::{NodeInstance, WakerId, boot_failed, run_on};
use crate::run::scenario::BoxFuture;

type HostedResult = Result<(), String>;

/// The boot task of one incarnation, which runs on its node.
pub(super) struct Boot {
    pub(super) instance: Arc<NodeInstance>,
    pub(super) future: BoxFuture<'static, HostedResult>,
}

impl Future for Boot {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let instance = &this.instance;
        {
            // A node may have been paused until the stop phase. Abandon its boot in that
            // case.
            let mut state = instance.shared.lock();
            if state.progress.is_stopping && instance.is_alive() {
                state.node_mut(instance.node).booting = false;
                state.wake_director();
                return Poll::Ready(());
            }
            // The program has exited, and the end of its incarnation is queued.
            if instance.is_alive() && !state.node(instance.node).booting {
                return Poll::Pending;
            }
        }
        let polled = run_on(instance, || catch(|| this.future.as_mut().poll(context)));
        instance.shared.finish_spin();
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            // Ignore the result of a dead incarnation.
            _ if !instance.is_alive() => return Poll::Ready(()),
            Ok(Poll::Ready(Ok(()))) => {}
            // A stopping node rejects new processes, so errors are expected.
            Ok(Poll::Ready(Err(_))) if state.progress.is_stopping => {}
            Ok(Poll::Ready(Err(text))) => boot_failed(&mut state, now, instance, &text),
            Err(caught) => state.journal.end(caught.into()),
        }
        state.node_mut(instance.node).booting = false;
        state.wake_director();
        Poll::Ready(())
    }
}

/// The workload of a phase, which runs on its own host.
pub(super) struct Workload {
    pub(super) host: Arc<NodeInstance>,
    pub(super) future: BoxFuture<'static, HostedResult>,
}

impl Future for Workload {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let polled = run_on(&this.host, || catch(|| this.future.as_mut().poll(context)));
        this.host.shared.finish_spin();
        let mut state = this.host.shared.lock();
        match polled {
            Ok(Poll::Pending) => {
                state.progress.workload_waker = WakerId::new(context.waker());
                return Poll::Pending;
            }
            Ok(Poll::Ready(result)) => state.progress.workload = Some(result),
            Err(caught) => state.journal.end(caught.into()),
        }
        state.wake_director();
        Poll::Ready(())
    }
}
