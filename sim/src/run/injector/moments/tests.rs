//! The choice of moments is fair to rare kinds, and repeatable.

use super::*;
use crate::fault::{FaultKind, Swarm};

const MILLISECOND: u64 = 1_000_000;

const DB: Subject<'static> = Subject {
    node: NodeId(1),
    name: "db1",
    incarnation: 1,
};

fn disk(operation: &'static str, path: &str) -> Moment {
    Moment::Disk(operation, path.into())
}

fn aimed_plan(seed: u64) -> Plan {
    let mut plan = Plan::new("moments", seed, 1);
    let swarm = Swarm::of(&[FaultKind::Crash, FaultKind::TornTail]).aimed(6.0);
    plan.episodes = swarm.draw(seed, &plan.topology);
    plan
}

/// Runs a server that appends 100 times per second, and compacts every 2.5 s with 200 writes.
fn serve(plan: &Plan) -> Moments {
    let mut moments = Moments::new(plan);
    moments.arm(0);
    for tick in 1..800 {
        let mut all = vec![
            disk("write", "/log"),
            disk("sync", "/log"),
            Moment::Reply(1),
        ];
        if tick % 250 == 0 {
            all.extend((0..200).map(|_| disk("write", &format!("/snapshot.{tick}"))));
            all.push(disk("truncate", "/log"));
        }
        for moment in all {
            moments.reach(tick * 10 * MILLISECOND, DB, &moment, |_| unreachable!());
        }
    }
    moments
}

fn kinds(incarnation: u32, moments: impl IntoIterator<Item = Moment>) -> Vec<String> {
    let mut classifier = Classifier::default();
    let kind = |moment| classifier.kind(0, incarnation, &moment, |_| "db2".to_owned());
    let kinds = moments.into_iter().filter_map(kind);
    kinds.map(|kind| kind.name().to_owned()).collect()
}

#[test]
fn rare_kind_is_hit_about_as_often_as_a_frequent_one() {
    let mut hits = BTreeMap::<Kind, u64>::new();
    for seed in 0..100 {
        for (kind, count) in &serve(&aimed_plan(seed)).hosts[&DB.node].kinds {
            *hits.entry(kind.clone()).or_default() += count.hit;
        }
    }
    let least = hits.values().min().unwrap();
    assert!(hits.len() == 5 && *least > 15, "{hits:?}");
    assert!(hits.values().all(|count| *count < 4 * least), "{hits:?}");
}

#[test]
fn plan_with_named_moments_starts_the_same_episodes() {
    for seed in 0..10 {
        let mut plan = aimed_plan(seed);
        let chosen = serve(&plan);
        chosen.name_in(&mut plan);
        assert_eq!(serve(&plan).started, chosen.started);
        for (episode, aim) in chosen.started {
            let mut alone = plan.clone();
            alone.seed += 1;
            alone.episodes = vec![plan.episodes[episode as usize].clone()];
            assert_eq!(serve(&alone).started, [(0, aim)]);
        }
    }
}

#[test]
fn numbers_and_random_words_of_a_path_are_generalized() {
    for (path, pattern) in [
        ("/data/binlog.12", "/data/binlog.*"),
        ("/db3/pg_wal/00000001000000000000000A", "/db*/pg_wal/*"),
        ("/data/base/5/1259_fsm", "/data/base/*/*_fsm"),
        ("/data/tmpx_qwerty", "/data/tmp*"),
        ("/data/state.aB3xYz.tmp", "/data/state.*.tmp"),
        ("/data/9f1c2d3e-4a5b.sst", "/data/*-*.sst"),
        ("/data/é\nCURRENT", "/data/é\\nCURRENT"),
    ] {
        let expected = format!("write of {pattern}");
        assert_eq!(kinds(1, [disk("write", path)]), [expected]);
    }
}

#[test]
fn kind_depends_on_the_recovery_and_on_the_change_before_a_reply() {
    let moments = [
        disk("rename", "/a"),
        Moment::Accept,
        Moment::Reply(80),
        disk("write", "/a"),
        Moment::Request(([10, 0, 0, 2], 5432).into()),
        Moment::Reply(80),
    ];
    let expected = [
        "rename of /a in recovery",
        "reply on port 80",
        "write of /a",
        "request to db*:5432",
        "reply on port 80 that follows write of /a",
    ];
    assert_eq!(kinds(2, moments), expected);
}

#[test]
fn number_of_kinds_is_bounded() {
    let names = ('g'..='z').map(|name| disk("write", &format!("/data/{name}")));
    assert_eq!(kinds(1, names)[8..], ["write of /data/*"; 12]);
    let mut moments = Moments::default();
    moments.arm(0);
    for port in 0..1_000 {
        moments.reach(0, DB, &Moment::Reply(port), |_| unreachable!());
    }
    assert_eq!(moments.hosts[&DB.node].kinds.len(), KINDS_MAX + 1);
}
