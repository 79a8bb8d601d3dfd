//! Futures of a scenario as tasks of the simulation: their panics end the run, their
//! answers reach the phases.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::panics::catch;
use crate::runtime::{NodeInstance, boot_failed, run_on};
use crate::scenario::BoxFuture;

type Answer = Result<(), String>;

/// The boot of one incarnation, on its node.
pub(super) struct Boot {
    pub(super) instance: Arc<NodeInstance>,
    pub(super) future: BoxFuture<'static, Answer>,
}

impl Future for Boot {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let instance = &this.instance;
        {
            // A node may have stood still all the time until it was stopped: what it has
            // not begun by then it does not begin any more.
            let mut state = instance.shared.lock();
            if state.is_stopping && instance.is_alive() {
                state.node_mut(instance.node).booting = false;
                state.call_attention();
                return Poll::Ready(());
            }
        }
        let polled = run_on(instance, || catch(|| this.future.as_mut().poll(context)));
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            // What a dead incarnation answers has no effect.
            _ if !instance.is_alive() => return Poll::Ready(()),
            Ok(Poll::Ready(Ok(()))) => {}
            // A node that stops takes no more processes.
            Ok(Poll::Ready(Err(_))) if state.is_stopping => {}
            Ok(Poll::Ready(Err(text))) => boot_failed(&mut state, now, instance, text),
            Err(caught) => state.journal.end(caught.into()),
        }
        state.node_mut(instance.node).booting = false;
        state.call_attention();
        Poll::Ready(())
    }
}

/// The workload of a phase, on a host of its own.
pub(super) struct Workload {
    pub(super) host: Arc<NodeInstance>,
    pub(super) future: BoxFuture<'static, Answer>,
}

impl Future for Workload {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let polled = run_on(&this.host, || catch(|| this.future.as_mut().poll(context)));
        let mut state = this.host.shared.lock();
        match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(answer)) => state.workload = Some(answer),
            Err(caught) => state.journal.end(caught.into()),
        }
        state.call_attention();
        Poll::Ready(())
    }
}
