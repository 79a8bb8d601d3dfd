//! The default faults find classic bugs, and correct programs pass them.

#![expect(
    clippy::disallowed_types,
    reason = "an actor under test reads the wall clock"
)]

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor, Durability};
use steadfast::process::Context;

use super::{SECOND, assert_contains, assert_fails, idle, quick};
use crate::fault::names::kind_of;
use crate::fault::{Aim, Episode, Fault, FaultKind, Start, Swarm};
use crate::plan::Plan;
use crate::testing::{Test, test};

/// Returns a test whose nodes use a resource under a lock. They skip stale tokens if they are `fenced`.
fn clerks(name: &'static str, ttl: Duration, is_fenced: bool) -> Test {
    static NEWEST: AtomicU64 = AtomicU64::new(0);
    let clerk = move |context: Context| async move {
        loop {
            if let Ok(lock) = context.system()?.lock("resource", ttl * 2).await {
                context.sleep(SECOND / 2).await;
                let token = lock.token().0.0;
                let is_stale = NEWEST.fetch_max(token, Ordering::Relaxed) > token;
                assert!(is_fenced || !is_stale, "a stale holder has written");
            }
        }
        #[expect(unreachable_code, reason = "it determines the type of errors")]
        ActorResult::Ok(())
    };
    test(name).shrink(Duration::ZERO).system(move |system| {
        let system = system.configure(|config| config.session_ttl = ttl);
        system.store().worker("clerk", clerk)
    })
}

fn plans(test: Test, seeds: u64) -> Vec<Plan> {
    let scenario = test.into_program_scenario();
    (0..seeds).map(|seed| scenario.plan(seed)).collect()
}

fn pauses() -> Swarm {
    Swarm::of(&[FaultKind::Pause])
}

#[test]
fn default_faults_outlast_the_ttl_and_expose_missing_fencing() {
    let unfenced = |name| clerks(name, SECOND * 4, false);
    for test in [
        unfenced("plain").seeds(1..2).swarm(pauses()),
        unfenced("recommended")
            .seeds(27..28)
            .recommended_faults()
            .duration(SECOND * 15),
    ] {
        assert_contains(
            &test.failure(|_| async { Ok(()) }),
            &["a stale holder has written"],
        );
    }
}

#[test]
fn only_default_lengths_follow_the_ttl() {
    let ttl = SECOND * 30;
    let test = || clerks("lengths", ttl, true);
    for (test, outlasts) in [
        (test().swarm(pauses()), true),
        (test().recommended_faults(), true),
        (test().swarm(pauses().lengths(SECOND, SECOND * 3)), false),
        (test().swarm(pauses()).duration(ttl), false),
    ] {
        let plans = plans(test, 4);
        let is_long = |episode: &Episode| episode.duration > Some(ttl);
        let has_long_fault = |plan: &&Plan| plan.episodes.iter().any(is_long);
        let long = plans.iter().filter(has_long_fault);
        let shortest = long.map(|plan| plan.limits.safety).min();
        let is_extended = shortest.map(|duration| duration > ttl * 2);
        assert_eq!(is_extended, outlasts.then_some(true));
    }
}

#[test]
fn recommended_faults_are_survivable_and_end_in_time() {
    let tests = [test("programs"), clerks("system", SECOND * 10, true)];
    for test in tests {
        let plans = plans(test.recommended_faults(), 100);
        let episodes = Vec::from_iter(plans.into_iter().flat_map(|plan| plan.episodes));
        let is_reset = |episode: &Episode| episode.fault.word() == "reset";
        assert!(episodes.iter().any(is_reset));
        // Only a lost replica stays down.
        for episode in episodes
            .into_iter()
            .filter(|episode| !episode.is_permanent())
        {
            assert!(episode.fault != Fault::Crash { wipe_disk: true } && !episode.fault.corrupts());
            let start = match (&episode.start, episode.start.timing()) {
                (Start::At(at), _) => *at,
                (Start::On { .. }, Some(timing)) => timing.window.end + timing.delay,
                (Start::On { .. }, None) => Aim::of(&episode.start).unwrap().window.end,
            };
            assert!(
                start + episode.duration.unwrap() <= SECOND * 40,
                "{episode:?}"
            );
        }
    }
}

#[test]
fn body_may_outlast_only_the_default_duration_of_recommended_faults() {
    let body = |world| idle(world, SECOND * 100);
    quick().recommended_faults().run(body);
    let test = quick().recommended_faults().duration(SECOND * 60);
    assert_contains(&test.failure(body), &["stalled"]);
}

#[test]
fn each_kind_of_a_swarm_dominates_an_early_seed() {
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .and(FaultKind::NODES)
        .and(FaultKind::CLOCKS);
    let swarm = swarm.extended(1.0, &[FaultKind::Stop]).calm(0.0);
    let kind = |episode: &Episode| kind_of(episode.fault.word());
    let kinds = |plan: &Plan| BTreeSet::from_iter(plan.episodes.iter().map(kind));
    let seeds = Vec::from_iter(plans(test("kinds").swarm(swarm), 30).iter().map(kinds));
    for kind in seeds.iter().flatten() {
        assert!(seeds.contains(&BTreeSet::from([*kind])), "{kind}");
    }
}

/// Appends an even number, and counts an odd one. It saves after the multiples of `SAVED`, and replies
/// with a constant unless it is `OPEN`.
#[derive(Default, Serialize, Deserialize)]
struct Log<const SAVED: u64, const OPEN: bool> {
    items: Vec<(u64, SystemTime)>,
    counted: u64,
}

impl<const SAVED: u64, const OPEN: bool> Actor for Log<SAVED, OPEN> {
    type Message = u64;
    type Reply = usize;

    #[expect(
        clippy::disallowed_methods,
        reason = "the state must depend on the time"
    )]
    async fn handle(
        &mut self,
        number: u64,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<usize> {
        if number.is_multiple_of(2) {
            self.items.push((number, SystemTime::now()));
        } else {
            self.counted += 1;
        }
        if number.is_multiple_of(SAVED) {
            context.checkpoint();
        }
        Ok(if OPEN { self.items.len() } else { 0 })
    }
}

impl<const SAVED: u64, const OPEN: bool> ClusterActor for Log<SAVED, OPEN> {
    const NAME: &str = "log";

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

fn run_log<A: ClusterActor<Message = u64, Reply = usize>>(test: Test) {
    let test = test
        .nodes(1)
        .seeds(0..1)
        .shrink(Duration::ZERO)
        .duration(SECOND * 8);
    let test = test.system(|system| {
        let system = system.configure(|config| config.session_ttl = SECOND);
        system.raft().actors::<A>()
    });
    let crashes = |_| Vec::from_iter([1, 4].map(|at| super::crash(1, SECOND * at..SECOND * at)));
    test.faults(crashes).run_actor::<A>(|number| number);
}

#[test]
fn reading_the_ttl_leaves_the_statics_of_the_runs_unchanged() {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let test = test("statics")
        .allow_site("idle faults")
        .nodes(1)
        .seeds(0..1)
        .system(|system| {
            STARTS.fetch_add(1, Ordering::Relaxed);
            system
        });
    test.end_early().run(async |world| {
        world.system(crate::NodeId(1)).await;
        assert_eq!(STARTS.load(Ordering::Relaxed), 1);
        Ok(())
    });
}

#[test]
fn loss_behind_constant_replies_fails() {
    let parts = ["the actor log/", "before an acknowledged change"];
    assert_fails(&parts, || run_log::<Log<0, false>>(test("never")));
}

/// Replies with a constant. `Queue<0>` only rotates its items and never saves, `Queue<1>` saves a sum
/// that it does not load, and `Queue<2>` computes that sum again when it starts.
#[derive(Serialize, Deserialize)]
struct Queue<const KIND: u8> {
    created: SystemTime,
    items: Vec<u64>,
    #[serde(skip_deserializing)]
    sum: u64,
}

impl<const KIND: u8> Default for Queue<KIND> {
    #[expect(clippy::disallowed_methods, reason = "each new state must differ")]
    fn default() -> Self {
        let (created, items) = (SystemTime::now(), Vec::from_iter(0..100));
        Self {
            created,
            items,
            sum: 0,
        }
    }
}

impl<const KIND: u8> Actor for Queue<KIND> {
    type Message = u64;
    type Reply = usize;

    async fn start(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        self.sum = if KIND == 2 {
            self.items.iter().sum()
        } else {
            0
        };
        Ok(())
    }

    async fn handle(&mut self, item: u64, context: &mut ActorContext<Self>) -> ActorResult<usize> {
        self.items.rotate_left(1);
        if KIND > 0 {
            self.items.push(item);
            self.sum += item;
            context.checkpoint();
        }
        Ok(0)
    }
}

impl<const KIND: u8> ClusterActor for Queue<KIND> {
    const NAME: &str = "queue";

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

#[test]
fn lost_order_and_a_field_that_is_not_restored_fail() {
    for run in [run_log::<Queue<0>>, run_log::<Queue<1>>] {
        let parts = ["the actor queue/", "acknowledged change"];
        assert_fails(&parts, || run(test("lossy")));
    }
    run_log::<Queue<2>>(test("derived"));
}

#[test]
fn lost_statistic_fails_unless_its_actor_is_allowed() {
    run_log::<Log<1, false>>(test("saved"));
    let parts = [
        "the actor log/",
        "acknowledged change",
        "allow_site(\"log\")",
    ];
    assert_fails(&parts, || run_log::<Log<2, true>>(test("statistic")));
    run_log::<Log<2, true>>(test("statistic").allow_site("log"));
}

#[test]
fn faults_that_cannot_outlast_a_session_are_inconclusive() {
    let pausing = |name, longest| {
        let test = clerks(name, SECOND * 2, true)
            .seeds(0..1)
            .duration(SECOND * 3);
        test.swarm(pauses().lengths(SECOND, longest))
    };
    let parts = ["inconclusive", "no fault was long enough"];
    assert_fails(&parts, || pausing("short", SECOND).run_programs());
    pausing("allowed", SECOND)
        .allow_site("missed fencing")
        .run_programs();
    pausing("long", SECOND * 3).run_programs();
}

#[test]
fn each_order_of_tasks_meets_each_turn_of_the_faults() {
    let plans = plans(test("orders").no_faults(), 64);
    let orders = BTreeSet::from_iter(plans.iter().map(|plan| {
        let turn = plan.seed % 16;
        (plan.order.to_string(), turn)
    }));
    assert_eq!(orders.len(), 64);
}
