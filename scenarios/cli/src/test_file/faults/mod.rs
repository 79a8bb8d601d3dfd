//! The faults of a test file.
//!
//! [`kinds`], with [`strength`], and [`targets`] interpret the names in `[faults]`. [`schedule`]
//! and [`random`] turn them into episodes.

mod kinds;
mod random;
mod schedule;
mod strength;
mod targets;

use std::time::Duration;

use steadfast_host::__private::expect_effect;
use steadfast_host::Workload;
use steadfast_sim::__private::with_generator;
use steadfast_sim::fault::{Episode, FaultKind, Start, Target};
use steadfast_sim::{NodeId, Test};

use self::kinds::{KINDS, Kind, Random};
use self::random::RandomFaults;
use self::schedule::ScheduledEpisode;
use self::targets::{LateHost, Targets};
use super::format::{FaultsTable, TestFile};
use super::names::Names;
use super::source::Mistake;

const DEFAULT_KINDS: [Random; 5] = [
    Random::Fault(FaultKind::Crash),
    Random::Fault(FaultKind::Cut),
    Random::Fault(FaultKind::Kill),
    Random::Fault(FaultKind::Pause),
    Random::Fault(FaultKind::TornTail),
];

/// The further default kinds, which occur only in their shapes. In a mix, they would be stronger than
/// a correct program must tolerate unless its test names them.
const SHAPED_KINDS: [Random; 4] = [
    RESET,
    Random::Fault(FaultKind::FailedWrite),
    Random::Fault(FaultKind::FailedSync),
    Random::Fault(FaultKind::ClockOffset),
];

const RESET: Random = Random::Fault(FaultKind::Reset);

const RESTART_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Faults {
    nodes: u32,
    scheduled: Vec<ScheduledEpisode>,
    random: Option<RandomFaults>,
    late: Vec<LateHost>,
    restarts: u16,
}

impl Faults {
    pub(super) fn of(file: &TestFile, names: &Names<'_>) -> Result<Self, Mistake> {
        let table = &file.faults;
        let targets = Targets::of(table, names)?;
        let scheduled = schedule::episodes(file, &targets)?;
        let random = RandomFaults {
            kinds: random_kinds(table)?,
            shaped_kinds: shaped_kinds(table),
            has_named_kinds: !has_default_kinds(table),
            servers: names.hosts().len() as u32,
            targets: random_targets(table, &targets)?,
            duration: file.workload.duration(),
        };
        let nodes = targets.machines().count() as u32;
        if let (0, Some(kind)) = (nodes, table.kinds.iter().flatten().next()) {
            let message = "faults affect only hosts, and the file has none";
            return Err(Mistake::at(kind, message, "add a [hosts.NAME] table"));
        }
        let random_targets = table.hosts.iter().filter(|_| !random.kinds.is_empty());
        let random_targets = random_targets.flat_map(toml::Spanned::get_ref);
        let used: Vec<_> = random_targets
            .cloned()
            .chain(schedule::names(table))
            .collect();
        if let Some(unused) = table.select.keys().find(|name| !used.contains(name)) {
            let hint = "name it in the `schedule`, or in the `hosts` of random faults";
            return Err(Mistake::at(unused, "no fault uses this selector", hint));
        }
        Ok(Self {
            nodes: nodes.max(1),
            scheduled,
            random: (nodes > 0).then_some(random),
            late: targets.late().collect(),
            restarts: table.restart_on_failure,
        })
    }

    pub(super) fn add_to(self, mut test: Test, mut workload: Workload) -> (Test, Workload) {
        if self.restarts > 0 {
            test = test.restart_on_failure(self.restarts.into(), RESTART_DELAY);
        }
        let mut episodes = Vec::new();
        for ScheduledEpisode { assertion, episode } in self.scheduled {
            workload = expect_effect(workload, assertion.leak(), episode.clone());
            episodes.push(episode);
        }
        let Self { random, late, .. } = self;
        if let Some(random) = random {
            test = with_generator(test, move |plan| random.add_to(plan));
        }
        let test = test.nodes(self.nodes).faults(move |_| episodes.clone());
        let test = test.plan(move |plan| {
            (plan.episodes).retain(|episode| !late.iter().any(|host| precedes(episode, host)));
        });
        (test, workload)
    }
}

/// Returns whether an episode of a late host ends before that starts. Its node is already up, so the
/// fault would count as effective.
fn precedes(episode: &Episode, host: &LateHost) -> bool {
    let (Start::At(at), Some(duration)) = (&episode.start, episode.duration) else {
        return false;
    };
    episode.target == Target::Node(host.node) && *at + duration <= host.start
}

/// Returns the nodes of `hosts`, or none if they are exactly all machines.
fn random_targets(table: &FaultsTable, targets: &Targets) -> Result<Vec<NodeId>, Mistake> {
    let Some(hosts) = &table.hosts else {
        return Ok(Vec::new());
    };
    let chosen = targets.resolve(hosts.get_ref())?;
    let mut nodes = Vec::from_iter(chosen.iter().map(|target| target.node));
    if nodes.is_empty() {
        return Err(Mistake::at(
            hosts,
            "`hosts` is empty",
            "for no faults, set `kinds = []`",
        ));
    }
    nodes.sort_unstable();
    if targets.machines().eq(nodes.iter().copied()) {
        nodes.clear();
    }
    Ok(nodes)
}

fn has_default_kinds(table: &FaultsTable) -> bool {
    table.kinds.is_none() && (table.schedule.is_empty() || table.hosts.is_some())
}

fn shaped_kinds(table: &FaultsTable) -> Vec<Random> {
    // A program may rely on its connection to a host that is never killed.
    let applies =
        |kind: &Random| has_default_kinds(table) && (*kind != RESET || table.hosts.is_none());
    SHAPED_KINDS.into_iter().filter(applies).collect()
}

/// Returns whether a sweep has a kind as a default that many programs give no occasion for, such as a
/// failed sync. A journal has only the planned kinds, and not the file's settings.
pub(crate) fn is_optional(name: &str, is_planned: impl Fn(&str) -> bool) -> bool {
    let among = |kinds: &'static [Random]| {
        KINDS
            .into_iter()
            .filter(|kind| kinds.contains(&kind.random))
    };
    among(&SHAPED_KINDS).any(|kind| kind.name == name)
        && among(&DEFAULT_KINDS).all(|kind| is_planned(kind.name))
}

fn random_kinds(table: &FaultsTable) -> Result<Vec<Random>, Mistake> {
    if has_default_kinds(table) {
        return Ok(DEFAULT_KINDS.into());
    }
    let names = table.kinds.iter().flatten();
    names.map(|name| Ok(Kind::parse(name)?.random)).collect()
}
