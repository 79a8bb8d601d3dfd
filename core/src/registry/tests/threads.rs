//! Tests that need parallel threads.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use super::faulty_backend::FaultyBackend;
use super::fixture::{Fixture, Kind, WITHIN, drain, follow, for_seeds};
use crate::Label;
use crate::process::{ExitHook as _, ExitReason, ProcessId};
use crate::registry::Registry;
use crate::registry::data::{Query, Registration, RegistryEntry, Removal};
use crate::registry::facade::RegistrySubscription;

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

fn block_on<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut context = Context::from_waker(&waker);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
            return output;
        }
        thread::park();
    }
}

/// Registers and unregisters its own names, and asserts that held names always resolve.
fn write(registry: &Registry, writer: usize, process: ProcessId) -> Vec<Label> {
    let mut held: Vec<Label> = Vec::new();
    for step in 0..600 {
        let name: Label = format!("{writer}/{}", step % 40).into();
        if let Some(at) = held.iter().position(|known| *known == name) {
            let removal = Removal::new("names", held.remove(at)).of(process);
            block_on(registry.unregister(removal)).unwrap();
        } else {
            let registration = Registration::new("names", &name, process);
            assert!(block_on(registry.register(registration)).unwrap().fresh);
            let found = registry.whereis("names", &name);
            assert_eq!(found, Ok(Some(process)), "{name} was lost");
            held.push(name);
        }
    }
    held
}

/// A table maintained from a subscription. Any inconsistency is a missed or duplicate
/// notice.
struct Follower {
    subscription: RegistrySubscription,
    table: Vec<RegistryEntry>,
}

impl Follower {
    fn new(registry: &Registry) -> Self {
        Self {
            subscription: registry.watch("names", Query::all()).unwrap(),
            table: Vec::new(),
        }
    }

    fn catch_up(&mut self) {
        follow(&mut self.table, drain(&mut self.subscription));
    }

    fn names(mut self) -> Vec<Label> {
        self.catch_up();
        let names = self.table.iter().map(|entry| entry.key.name.clone());
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    }
}

/// Runs writers, short-lived watchers and switches concurrently.
fn run_concurrently(fixture: &Fixture) {
    let processes: Vec<_> = (0..3).map(|_| fixture.idle_process()).collect();
    let registry = &fixture.registry;
    let done = &AtomicBool::new(false);
    let constant = Follower::new(registry);
    let held = thread::scope(|scope| {
        let start = |(writer, process)| scope.spawn(move || write(registry, writer, process));
        let writers: Vec<_> = processes.into_iter().enumerate().map(start).collect();
        scope.spawn(move || {
            while !done.load(Ordering::SeqCst) {
                Follower::new(registry).catch_up();
            }
        });
        scope.spawn(move || {
            let kinds = [Kind::Memory, Kind::Partitioned, Kind::Faulty];
            for kind in kinds.into_iter().cycle() {
                if done.load(Ordering::SeqCst) {
                    break;
                }
                let spec = fixture.spec(kind);
                block_on(registry.switch_to(spec, WITHIN)).unwrap();
            }
        });
        let held = writers.into_iter().map(thread::ScopedJoinHandle::join);
        let held: Vec<_> = held.collect();
        done.store(true, Ordering::SeqCst);
        held
    });
    let mut held: Vec<Label> = held.into_iter().flat_map(Result::unwrap).collect();
    held.sort();
    assert_eq!(registry.names("names").unwrap(), held);
    assert_eq!(constant.names(), held);
    assert_eq!(registry.audit(), Vec::<Label>::new());
}

#[test]
fn switches_lose_nothing_while_threads_write() {
    for_seeds(12, async |fixture| run_concurrently(&fixture));
}

#[test]
fn exit_during_import_reaches_the_new_backend() {
    for_seeds(3, async |fixture| {
        let registry = &fixture.registry;
        let ending = fixture.idle_process();
        let living = fixture.idle_process();
        fixture.register("names", "a", ending).await;
        fixture.register("names", "b", living).await;
        let (faults, spec) = FaultyBackend::spec("next");
        let (go, begin) = sync_channel(1);
        let (exited, exit_signal) = sync_channel(1);
        *faults.during_import.lock().unwrap() = Some(Box::new(move || {
            go.send(()).unwrap();
            // Long enough for the other thread to finish unless it is blocked.
            exit_signal.recv_timeout(Duration::from_millis(50)).ok();
        }));
        thread::scope(|scope| {
            scope.spawn(move || {
                begin.recv().unwrap();
                registry
                    .shared()
                    .process_exited(ending, &ExitReason::Normal);
                exited.send(()).ok();
            });
            block_on(registry.switch_to(spec, WITHIN)).unwrap();
        });
        assert_eq!(registry.backend_kind(), "next");
        assert_eq!(registry.names("names").unwrap(), ["b"]);
    });
}
