//! Tests of races between individual operations.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use crate::registry::backend::Backend;
use crate::registry::data::{Key, Metadata, RegistryError, Removal, Update, Value};
use crate::registry::local::MemoryOptions;
use crate::registry::tests::mock_host::{
    assert_audit_passes, local_backends, named, process, ready,
};

/// A barrier that starts each round on all threads together.
struct Rounds(AtomicU64);

impl Rounds {
    fn begin(&self, round: u64, threads: u64) {
        self.0.fetch_add(1, Ordering::SeqCst);
        while self.0.load(Ordering::SeqCst) < (round + 1) * threads {
            std::thread::yield_now();
        }
    }
}

#[test]
fn one_concurrent_registration_wins_and_the_rest_see_the_holder() {
    const THREADS: u64 = 3;
    const NAMES: u64 = 1000;
    for (mock, backend) in local_backends(&MemoryOptions::new()) {
        let rounds = Rounds(AtomicU64::new(0));
        let race = |racer: u64| {
            let mut won = Vec::new();
            for name in 0..NAMES {
                let request = named(&format!("{name}"), racer);
                rounds.begin(name, THREADS);
                match ready(backend.register(request)) {
                    Ok(_) => won.push(name),
                    Err(RegistryError::AlreadyRegistered { holder, .. }) => {
                        let name = format!("{name}");
                        assert_eq!(backend.whereis("s", &name), Ok(Some(holder)));
                    }
                    Err(error) => panic!("{error}"),
                }
            }
            won
        };
        let race = &race;
        let mut won: Vec<u64> = std::thread::scope(|scope| {
            let racers = (1..=THREADS).map(|racer| scope.spawn(move || race(racer)));
            let racers: Vec<_> = racers.collect();
            let won = racers.into_iter().flat_map(|racer| racer.join().unwrap());
            won.collect()
        });
        won.sort_unstable();
        assert_eq!(won, Vec::from_iter(0..NAMES), "each name has one winner");
        assert_eq!(mock.changes().len() as u64, NAMES);
        assert_audit_passes(&backend);
    }
}

#[test]
fn name_stays_visible_during_updates() {
    const UPDATES: i64 = 10_000;
    for (_, backend) in local_backends(&MemoryOptions::new().indexed("n")) {
        ready(backend.register(named("a", 1))).unwrap();
        let running = AtomicBool::new(true);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for n in 1..=UPDATES {
                    let metadata = Metadata::new().with("n", n);
                    let update = Update::replace("s", "a", metadata);
                    ready(backend.update(update)).unwrap();
                }
                running.store(false, Ordering::SeqCst);
            });
            let mut last = 0;
            while running.load(Ordering::SeqCst) {
                assert_eq!(backend.whereis("s", "a"), Ok(Some(process(1))));
                let seen = backend.lookup("s", "a").unwrap().unwrap();
                if let Some(Value::Int(n)) = seen.metadata.get("n") {
                    assert!(*n >= last, "{n} after {last}");
                    last = *n;
                }
            }
        });
        assert!(ready(backend.unregister(Removal::new("s", "a"))).is_ok());
    }
}

#[test]
fn exit_locks_only_the_partitions_of_its_entries() {
    for (_, backend) in local_backends(&MemoryOptions::new()) {
        ready(backend.register(named("a", 1))).unwrap();
        let own = backend.index_of(&Key::new("s", "a"));
        let partitions = backend.partitions.iter().enumerate();
        let others = partitions.filter(|(number, _)| *number != own);
        let others: Vec<_> = others.map(|(_, partition)| partition.lock()).collect();
        let (ended, end) = sync_channel(1);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                backend.process_exited(process(1));
                ended.send(()).unwrap();
            });
            let end = end.recv_timeout(Duration::from_secs(10));
            drop(others);
            assert_eq!(end, Ok(()));
        });
        assert_eq!(backend.whereis("s", "a"), Ok(None));
    }
}

#[test]
fn exit_right_after_admission_removes_the_entry() {
    for (mock, backend) in local_backends(&MemoryOptions::new()) {
        let (go, begin) = sync_channel(1);
        let (exited, exit_signal) = sync_channel(1);
        mock.state().after_admission = Some(Box::new(move || {
            go.send(()).unwrap();
            // Long enough for the other thread to finish unless it is blocked.
            exit_signal.recv_timeout(Duration::from_millis(50)).ok();
        }));
        let mock = &mock;
        let backend = &backend;
        std::thread::scope(|scope| {
            scope.spawn(move || {
                begin.recv().unwrap();
                mock.state().dying.insert(process(1));
                backend.process_exited(process(1));
                exited.send(()).ok();
            });
            ready(backend.register(named("a", 1))).unwrap();
        });
        assert_eq!(backend.whereis("s", "a"), Ok(None));
        assert_eq!(backend.holders.len(), 0);
    }
}
