//! Runs operations of the socket layer, and applies their events to the world.

use std::io;
use std::task::Waker;

use steadfast_base::runtime::{Identity, NodeId};

use super::inspect::on_connection;
use crate::run::runtime::annotate::annotate;
use crate::run::runtime::network::stack::event::SocketEvent;
use crate::run::runtime::network::stack::kernel::{Kernel, crashed};
use crate::run::runtime::{QueuedEvent, SimRuntime, State};
use crate::trace::annotation::ProgramEvent;

/// Returns the host on which `runtime` opens sockets, or an error if its incarnation has ended.
pub(super) fn live_host(runtime: &SimRuntime) -> io::Result<NodeId> {
    if !runtime.0.is_alive() {
        return Err(crashed());
    }
    Ok(runtime.node())
}

/// Runs `work` under the world's lock, and afterwards wakes the wakers that it has collected.
pub(super) fn with_state<T>(
    runtime: &SimRuntime,
    work: impl FnOnce(&mut State, u64, &mut Vec<Waker>) -> T,
) -> T {
    let shared = &runtime.0.shared;
    let now = shared.now();
    let mut wakers = Vec::new();
    let result = work(&mut shared.lock(), now, &mut wakers);
    for waker in wakers {
        waker.wake();
    }
    result
}

/// Like [`with_state`], for an operation of the socket layer.
pub(super) fn with_kernel<T>(runtime: &SimRuntime, work: impl FnOnce(&mut Kernel<'_>) -> T) -> T {
    with_state(runtime, |state, now, wakers| {
        state.with_kernel(now, wakers, work)
    })
}

impl State {
    /// Runs an operation of the socket layer. The caller wakes or drops `wakers` outside the lock.
    pub(crate) fn with_kernel<T>(
        &mut self,
        now: u64,
        wakers: &mut Vec<Waker>,
        work: impl FnOnce(&mut Kernel<'_>) -> T,
    ) -> T {
        let result = work(&mut Kernel {
            sockets: &mut self.sockets,
            seed: self.seed,
            now,
            wakers,
        });
        while let Some(event) = self.sockets.events.pop_front() {
            self.on_socket_event(now, event);
        }
        result
    }

    fn on_socket_event(&mut self, now: u64, event: SocketEvent) {
        match event {
            SocketEvent::Packet { from, to, packet } => {
                self.transmit(now, from, to, packet, 0);
            }
            SocketEvent::Segment {
                from,
                to,
                packet,
                sender,
                arrival,
            } => {
                let not_before = self.sockets.get(sender).map_or(arrival, |end| end.arrival);
                let arrival = self.transmit(now, from, to, packet, not_before);
                if let Some(end) = self.sockets.end(sender) {
                    end.arrival = arrival;
                }
            }
            SocketEvent::Timer { end, due } => {
                let sequence = self
                    .event_queue
                    .push(now, due, QueuedEvent::Socket(end.slot));
                self.sockets.timer_is_set(end, due, sequence);
            }
            SocketEvent::Connection(end, event) => on_connection(self, now, &end, event),
            SocketEvent::Crashed(host, kind) => {
                annotate(self, now, host, || ProgramEvent::Crashed(kind));
            }
            SocketEvent::Effective(episode) => self.mark_effective(now, episode),
        }
    }
}
