//! A seed determines everything that a process can observe.

use std::collections::{BTreeSet, HashSet};
use std::hash::BuildHasher as _;
use std::thread;
use std::time::{Instant, SystemTime};

use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::__private::isolation::relay;
use steadfast_sim::Test;

use super::calls::raw::{
    can_trap_cpuid, hardware_random, hidden_inputs, unchecked_hardware_random,
};
use super::libraries::http;
use super::{SECOND, as_client, assert_fails, deterministic, has_random_addresses, seeds, test};

/// Prints values that differ between executions on a real machine.
fn observer() {
    let observe = || {
        let stack = 0;
        let heap = Box::new(0);
        let code = observer as *const ();
        println!("{:p} {heap:p} {code:p}", &raw const stack);
        println!("{:?} {:?}", Instant::now(), SystemTime::now());
        let (process, thread) = (std::process::id(), nix::unistd::gettid());
        println!("{process} {thread} {:?}", nix::sched::sched_getcpu());
        println!("{:?}", hidden_inputs());
        println!("{:?}", (0..8).collect::<HashSet<_>>());
        println!("{}", foldhash::fast::RandomState::default().hash_one(0));
    };
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(observe);
        }
    });
    observe();
}

fn workload() -> Test {
    http::service().process_host("observer", Process::new(observer))
}

#[test]
fn digest_is_the_same_alone_in_a_batch_and_in_another_process() {
    if has_random_addresses() {
        return;
    }
    let seeds = seeds(3);
    let digests = |test: Test| test.digests(|_| async { Ok(()) });
    // Each relayed call runs in a new execution of the test.
    let batch = digests(workload().seeds(seeds.clone()).jobs(2));
    assert_eq!(batch, digests(workload().seeds(seeds.clone()).jobs(1)));
    let run_alone = |seed| digests(workload().seeds(seed..seed + 1));
    let alone = relay(|_| Vec::from_iter(seeds.clone().flat_map(run_alone)));
    assert_eq!(batch, alone.unwrap());
    let distinct: BTreeSet<_> = batch.iter().map(|run| run.0).collect();
    assert_eq!(distinct.len(), batch.len());
}

#[test]
fn payloads_do_not_depend_on_the_environment_of_the_test() {
    deterministic(workload()).seeds(0..1).run_programs();
}

#[test]
fn divergence_names_the_hardware_generator() {
    if hardware_random().is_some() {
        let process = Process::new(|| println!("{}", unchecked_hardware_random()));
        let test = as_client(process).check_determinism();
        assert_fails(test, &["not deterministic", "`rdrand`"]);
    }
}

#[test]
fn program_that_checks_for_the_hardware_generator_finds_none() {
    if can_trap_cpuid() {
        let process = Process::new(|| assert_eq!(hardware_random(), None));
        as_client(process).run_programs();
    }
}

#[test]
fn seeds_explore_different_orders_of_threads() {
    fn main() {
        thread::scope(|scope| {
            for name in ["a", "b"] {
                scope.spawn(move || print!("{name}"));
            }
        });
    }
    let host = || test().process_host("s", Process::new(main));
    let log = |seed| host().duration(SECOND).event_log(seed);
    let logs: String = relay(|_| (0..20).map(log).collect()).unwrap();
    assert!(logs.contains("[s] ab") && logs.contains("[s] ba"), "{logs}");
}
