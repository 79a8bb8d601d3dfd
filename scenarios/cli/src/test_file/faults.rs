//! The faults of a test file.

use std::time::Duration;

use steadfast_sim::fault::{
    Delay, Episode, ExtendedFault, ExtendedFaultKind, Fault, FaultKind, Swarm, Target,
};
use steadfast_sim::{Key, NodeId, Test};

use super::format::{FaultsTable, TestFile, Text};
use super::names::Names;
use super::source::Mistake;

const DEFAULT_KINDS: [FaultKind; 3] = [FaultKind::Crash, FaultKind::Pause, FaultKind::Cut];

/// The average number of random faults per second, and the bounds of that number for a run.
const RATE: f64 = 0.6;
const INTENSITY_MIN: f64 = 3.0;
const INTENSITY_MAX: f64 = 30.0;

const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// The share of crashes that are extended to all hosts. Replication hides the others.
const POWER_FAILURES: f64 = 0.2;

const SCHEDULED_MAX: usize = 64;

const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The way in which a swarm draws a kind of fault.
#[derive(Clone, Copy)]
enum Random {
    Basic(FaultKind),
    Extended(ExtendedFaultKind),
}

/// Returns the names of the kinds, each with its random and its scheduled form.
fn kinds() -> [(&'static str, Random, Fault); 12] {
    let basic = |name, kind, fault| (name, Random::Basic(kind), fault);
    let extended = |name, kind, fault: ExtendedFault| (name, Random::Extended(kind), fault.into());
    let delay = Delay::Uniform {
        min: Duration::ZERO,
        max: Duration::from_millis(200),
    };
    [
        basic("crash", FaultKind::Crash, CRASH),
        basic(
            "crash_wiped",
            FaultKind::CrashWiped,
            Fault::Crash { wipe_disk: true },
        ),
        extended("kill", ExtendedFaultKind::Kill, ExtendedFault::Kill),
        extended("stop", ExtendedFaultKind::Stop, ExtendedFault::Stop),
        basic("pause", FaultKind::Pause, Fault::Pause),
        basic("partition", FaultKind::Cut, Fault::Cut { in_flight: true }),
        basic("drop", FaultKind::Drop, Fault::Drop { probability: 0.2 }),
        basic("delay", FaultKind::Delay, Fault::Delay(delay)),
        basic(
            "clock_offset",
            FaultKind::ClockOffset,
            Fault::ClockOffset { offset_ms: 60_000 },
        ),
        basic("torn_tail", FaultKind::TornTail, Fault::TornTail),
        basic(
            "disk_error",
            FaultKind::DiskError,
            Fault::DiskError { probability: 0.1 },
        ),
        basic("disk_full", FaultKind::DiskFull, Fault::DiskFull),
    ]
}

fn kind(name: &Text) -> Result<(Random, Fault), Mistake> {
    let found = kinds()
        .into_iter()
        .find(|(known, ..)| known == name.get_ref());
    let unknown = || Mistake::unknown(name, "kind of fault", &kinds().map(|(known, ..)| known));
    found
        .map(|(_, random, fault)| (random, fault))
        .ok_or_else(unknown)
}

/// Adds the faults of a file to its test.
pub(super) fn add(mut test: Test, file: &TestFile, names: &Names<'_>) -> Result<Test, Mistake> {
    let table = &file.faults;
    let duration = file.workload.duration();
    if let Some(excess) = table.schedule.get(SCHEDULED_MAX) {
        let message = format!("a `schedule` has at most {SCHEDULED_MAX} entries");
        return Err(Mistake::at(&excess.kind, message, "use random faults"));
    }
    for scheduled in &table.schedule {
        let (_, fault) = kind(&scheduled.kind)?;
        let start = scheduled.at.get_ref().0;
        let end = start + scheduled.length.0;
        if end > duration {
            let message = format!("the fault ends at {end:?}, but all faults end at {duration:?}");
            return Err(Mistake::at(
                &scheduled.at,
                message,
                "raise `duration` in [workload]",
            ));
        }
        for host in names.resolve(&scheduled.host)? {
            test = test.inject(fault, host, start..end);
        }
    }
    if table.restart_on_failure > 0 {
        test = test.restart_on_failure(table.restart_on_failure.into(), RESTART_DELAY);
    }
    let targets = targets(table, names)?;
    let swarm = swarm(table, duration)?.nodes(targets.clone());
    if !names.hosts().is_empty() {
        test = test.plan(move |plan| {
            let episodes = swarm.draw(plan.seed, &plan.topology);
            plan.episodes
                .extend(retarget(episodes, &targets, plan.seed));
        });
    } else if let Some(kind) = table.kinds.iter().flatten().next() {
        let message = "faults affect only hosts, and the file has none";
        return Err(Mistake::at(kind, message, "add a [hosts.NAME] table"));
    }
    Ok(test)
}

/// Returns the nodes of `hosts`, or none if it is not set.
fn targets(table: &FaultsTable, names: &Names<'_>) -> Result<Vec<NodeId>, Mistake> {
    let Some(hosts) = &table.hosts else {
        return Ok(Vec::new());
    };
    let mut chosen = Vec::new();
    for name in hosts.get_ref() {
        chosen.extend(names.resolve(name)?);
    }
    if chosen.is_empty() {
        return Err(Mistake::at(
            hosts,
            "`hosts` is empty",
            "for no faults, set `kinds = []`",
        ));
    }
    let nodes = (1..).map(NodeId).zip(names.hosts());
    let nodes = nodes.filter(|(_, host)| chosen.contains(&host.name));
    Ok(nodes.map(|(node, _)| node).collect())
}

fn swarm(table: &FaultsTable, duration: Duration) -> Result<Swarm, Mistake> {
    let mut basic = Vec::new();
    let mut extended = Vec::new();
    if table.kinds.is_none() && (table.schedule.is_empty() || table.hosts.is_some()) {
        basic.extend(DEFAULT_KINDS);
    }
    for name in table.kinds.iter().flatten() {
        match kind(name)? {
            (Random::Basic(kind), _) => basic.push(kind),
            (Random::Extended(kind), _) => extended.push(kind),
        }
    }
    let intensity = (RATE * duration.as_secs_f64()).clamp(INTENSITY_MIN, INTENSITY_MAX);
    let per_kind = intensity / (basic.len() + extended.len()).max(1) as f64;
    let latest = duration.mul_f64(0.8);
    Ok(Swarm::of(&basic)
        .intensity(per_kind * basic.len() as f64)
        .extended(per_kind * extended.len() as f64, &extended)
        .between(Duration::ZERO, latest)
        .lengths(duration / 100, latest)
        .calm(0.0))
}

/// Adjusts the targets of random faults. `targets` is empty if every host is one.
fn retarget(mut episodes: Vec<Episode>, targets: &[NodeId], seed: u64) -> Vec<Episode> {
    // A swarm of few kinds often repeats an episode exactly.
    episodes.dedup();
    for (index, episode) in (0..).zip(&mut episodes) {
        let key = Key::new(seed, "retarget").with(index);
        if targets.is_empty() {
            if episode.fault == CRASH && key.chance(POWER_FAILURES) {
                episode.target = Target::All;
            }
        } else if episode.target == Target::All {
            episode.target = Target::Node(targets[key.below(targets.len() as u64) as usize]);
        }
    }
    episodes
}
