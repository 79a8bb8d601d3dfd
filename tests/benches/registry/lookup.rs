//! Lookup cost by number of names and threads.

use std::hint::black_box;
use std::sync::Barrier;
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use steadfast::process::ProcessId;
use steadfast::registry::{RegistryEntry, RegistryError};

use crate::fixture::{Backend, Fixture, executor};
use crate::meter::{median, thread_time};
use crate::names::{Name, SCOPE, shuffled};
use crate::peers;
use crate::raw::{Dash, Locked, Map, Papaya, Scc, SccIndex, Stored, filled, hash};

/// Looks up a name and returns whether it was found.
type Find<'a> = Box<dyn Fn(&str) -> bool + Sync + 'a>;

/// The category of a contender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Ours,
    Raw,
    Peer,
}

struct Contender<'a> {
    name: &'static str,
    group: Group,
    find: Find<'a>,
}

/// Runs the benchmark and prints its results.
pub(crate) fn compare(thorough: bool, large: bool) {
    let (rounds, lookups) = if thorough { (9, 400_000) } else { (1, 2_000) };
    let mut counts = vec![1_000, 100_000];
    if thorough {
        counts.push(1_000_000);
    }
    let executor = executor();
    let _inside = executor.enter();
    for count in counts {
        let fixture = executor.block_on(Fixture::filled(Backend::Memory, count));
        let many = executor.block_on(Fixture::filled(Backend::Partitioned, count));
        let mut whereis = raw::<ProcessId>(count);
        whereis.extend(registries(&fixture, &many));
        let actor = peers::kameo_named(count);
        whereis.push(contender("kameo", Group::Peer, |name| {
            peers::kameo_find(name).is_some()
        }));
        // Each name costs an actor, which takes several kilobytes.
        let actors = if count <= 100_000 {
            whereis.push(contender("ractor", Group::Peer, |name| {
                peers::ractor_find(name).is_some()
            }));
            executor.block_on(peers::ractor_named(count))
        } else {
            Vec::new()
        };
        measure("whereis", count, &whereis, rounds, lookups);
        executor.block_on(peers::ractor_kill(actors));
        peers::kameo_clear();
        drop((actor, whereis));
        let mut lookup = raw::<RegistryEntry>(count);
        lookup.push(contender("memory", Group::Ours, |name| {
            is_found(fixture.registry.lookup(SCOPE, name))
        }));
        lookup.push(contender("partitioned", Group::Ours, |name| {
            is_found(many.registry.lookup(SCOPE, name))
        }));
        measure("lookup", count, &lookup, rounds, lookups);
    }
    if large {
        at_ten_million(&executor, rounds, lookups);
    }
}

/// Measures the contenders sequentially, because they do not fit into memory together.
fn at_ten_million(executor: &tokio::runtime::Runtime, rounds: usize, lookups: u32) {
    const COUNT: u32 = 10_000_000;
    for backend in Backend::ALL {
        let fixture = executor.block_on(Fixture::filled(backend, COUNT));
        let name = backend.name();
        let whereis = contender(name, Group::Ours, |name| {
            is_found(fixture.registry.whereis(SCOPE, name))
        });
        measure("whereis", COUNT, &[whereis], rounds, lookups);
        let lookup = contender(name, Group::Ours, |name| {
            is_found(fixture.registry.lookup(SCOPE, name))
        });
        measure("lookup", COUNT, &[lookup], rounds, lookups);
    }
    for build in Bare::<ProcessId>::ALL {
        measure("whereis", COUNT, &[build(COUNT)], rounds, lookups);
    }
    for build in Bare::<RegistryEntry>::ALL {
        measure("lookup", COUNT, &[build(COUNT)], rounds, lookups);
    }
}

/// Constructors of the bare maps.
struct Bare<V>(V);

impl<V: Stored> Bare<V> {
    const ALL: [fn(u32) -> Contender<'static>; 5] = [
        |count| bare("papaya", Papaya::<V>::with_hasher(hash()), count),
        |count| bare("dashmap", Dash::<V>::with_hasher(hash()), count),
        |count| bare("scc HashMap", Scc::<V>::with_hasher(hash()), count),
        |count| bare("scc HashIndex", SccIndex::<V>::with_hasher(hash()), count),
        |count| {
            let map = hashbrown::HashMap::with_hasher(hash());
            bare("RwLock of hashbrown", Locked::<V>::new(map), count)
        },
    ];
}

fn raw<V: Stored>(count: u32) -> Vec<Contender<'static>> {
    Bare::<V>::ALL.iter().map(|build| build(count)).collect()
}

fn bare<V: Stored>(
    name: &'static str,
    map: impl Map<V> + 'static,
    count: u32,
) -> Contender<'static> {
    let map = filled(map, count);
    contender(name, Group::Raw, move |name| {
        black_box(map.find(name)).is_some()
    })
}

fn registries<'a>(fixture: &'a Fixture, many: &'a Fixture) -> [Contender<'a>; 2] {
    let find =
        |fixture: &'a Fixture| move |name: &str| is_found(fixture.registry.whereis(SCOPE, name));
    [
        contender("memory", Group::Ours, find(fixture)),
        contender("partitioned", Group::Ours, find(many)),
    ]
}

/// Returns whether the lookup found an entry. The result is used unconverted, as for bare
/// maps.
#[inline(always)]
fn is_found<T>(result: Result<Option<T>, RegistryError>) -> bool {
    matches!(black_box(result), Ok(Some(_)))
}

fn contender<'a>(
    name: &'static str,
    group: Group,
    find: impl Fn(&str) -> bool + Sync + 'a,
) -> Contender<'a> {
    Contender {
        name,
        group,
        find: Box::new(find),
    }
}

/// Measures contenders in turns, with one thread and with two, and prints a table.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn measure(what: &str, count: u32, contenders: &[Contender<'_>], rounds: usize, lookups: u32) {
    for threads in [1, 2] {
        let mut costs = vec![Vec::new(); contenders.len()];
        for round in 0..rounds {
            for (contender, costs) in contenders.iter().zip(&mut costs) {
                let seed = 0x9e37_79b9_7f4a_7c15 + round as u64;
                costs.push(cost(&contender.find, count, threads, lookups, seed));
            }
        }
        let costs: Vec<f64> = costs.into_iter().map(median).collect();
        let raw = contenders.iter().zip(&costs);
        let raw = raw.filter(|(contender, _)| contender.group == Group::Raw);
        let fastest = raw.map(|(_, cost)| *cost).min_by(f64::total_cmp);
        println!(
            "\n{what}, {count} names, {threads} threads: ns of processor time, speed by the fastest bare map"
        );
        for (contender, cost) in contenders.iter().zip(&costs) {
            let name = contender.name;
            let group = contender.group;
            match fastest {
                Some(fastest) => {
                    let speed = fastest / cost;
                    println!("  {name:<22} {group:<8?} {cost:>8.1}   {speed:.2}");
                }
                None => println!("  {name:<22} {group:<8?} {cost:>8.1}"),
            }
        }
    }
}

/// Returns nanoseconds per lookup, averaged over all threads.
fn cost(find: &Find<'_>, count: u32, threads: u64, lookups: u32, seed: u64) -> f64 {
    let begin = Barrier::new(threads as usize);
    let run = |thread: u64| {
        // Build the names before timing starts. Reading a string that was just written byte
        // by byte waits for all earlier loads, which would serialize lookups on memory
        // latency.
        let order = shuffled(count, seed.wrapping_mul(2 * thread + 1));
        let names = order.take(lookups as usize).map(Name::numbered);
        let names: String = names.map(|name| name.as_str().to_owned()).collect();
        begin.wait();
        let before = thread_time();
        for begin in (0..names.len()).step_by(Name::LEN) {
            let name = &names[begin..begin + Name::LEN];
            assert!(find(name), "every name is there");
        }
        thread_time() - before
    };
    let total: Duration = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads)
            .map(|thread| scope.spawn(move || run(thread)))
            .collect();
        let ends = threads.into_iter().map(ScopedJoinHandle::join);
        ends.map(|time| time.expect("every name is there")).sum()
    });
    total.as_nanos() as f64 / (f64::from(lookups) * threads as f64)
}
