//! The random faults of a test file.

use std::time::Duration;

use steadfast_sim::__private::{Shapes, Turn, aimed_at_rare_calls, following_traffic, named_mut};
use steadfast_sim::fault::{Episode, Fault, FaultKind, Start, Swarm, Target};
use steadfast_sim::{Key, NodeId, Plan, Topology};

use super::kinds::{CORRUPT, CRASH, Random, SlowDisk};

/// The kinds that a seed enables together, because the second has no effect without the first.
const TORN_CRASH: [Random; 2] = [
    Random::Fault(FaultKind::Crash),
    Random::Fault(FaultKind::TornTail),
];

/// The average number of random faults per second, and the bounds of that number for a period.
const RATE: f64 = 0.6;
const INTENSITY_MIN: f64 = 3.0;
const INTENSITY_MAX: f64 = 6.0;

/// The average number of aimed faults, relative to that of the timed ones.
const AIMED: f64 = 2.5;

/// The factors on the number of timed faults, and on the longest fault, in half of the runs. A host
/// that is mostly down would never reach its rare operations.
const QUIET_NUMBER: f64 = 0.15;
const QUIET_LENGTH: f64 = 0.3;

/// The share of the quiet runs that aim only at rare operations. Each restart can delay such an
/// operation, as when a server compacts after 100 requests.
const PATIENT: f64 = 0.5;

/// The probability that a fault has the start and the target of the previous one.
const CORRELATED: f64 = 0.25;

/// A long run is divided into periods, whose faults are drawn separately. Many faults that are long
/// in relation to their interval would merge into one outage.
const PERIOD_MIN: Duration = Duration::from_secs(10);
const PERIODS_MAX: u32 = 10;

/// The share of runs that have one period in any case, for faults that outlast long timeouts.
const UNDIVIDED: f64 = 0.2;

/// The share of crashes that are extended to all targets. Replication hides the others.
const POWER_FAILURES: f64 = 0.2;

/// The kinds that dominate a shape in a cluster, or accompany one that does.
const WITH_SHAPES: [Random; 7] = [
    Random::Fault(FaultKind::Crash),
    Random::Fault(FaultKind::TornTail),
    Random::Fault(FaultKind::Cut),
    Random::Fault(FaultKind::Pause),
    Random::Fault(FaultKind::Reset),
    Random::Fault(FaultKind::FailedWrite),
    Random::Fault(FaultKind::FailedSync),
];

const KILL: Random = Random::Fault(FaultKind::Kill);

/// The least number of early seeds that the other kinds share, as many as the pauses have.
const EARLY_SOLOS_MIN: usize = 3;

/// The generator of a file's random faults.
#[derive(Default)]
pub(super) struct RandomFaults {
    pub(super) kinds: Vec<Random>,
    /// Further kinds for the seeds that have a shape.
    pub(super) shaped_kinds: Vec<Random>,
    /// Whether the file names its kinds. The table of shapes leaves enough seeds for the default ones.
    pub(super) has_named_kinds: bool,
    /// The number of hosts. The other nodes are clients.
    pub(super) servers: u32,
    /// The nodes and the placeholders of selectors, in ascending order. Empty if every node is a
    /// target.
    pub(super) targets: Vec<NodeId>,
    pub(super) duration: Duration,
}

impl RandomFaults {
    pub(super) fn add_to(&self, plan: &mut Plan) {
        let kinds = [&self.kinds[..], &self.shaped_kinds].concat();
        let swarm = swarm_of(&kinds, INTENSITY_MAX)
            .intensity(INTENSITY_MAX)
            .aimed(INTENSITY_MAX)
            .nodes(self.targets.iter().copied())
            .between(Duration::ZERO, self.duration.mul_f64(0.9))
            .lengths(self.duration / 100, self.duration);
        let shapes = Shapes::new(&swarm, &plan.topology, self.servers);
        match shapes.large_steps(self.has_named_kinds).turn(plan.seed) {
            Turn::Shaped(episodes) => plan.episodes.extend(episodes),
            Turn::Mixed(number) => self.add_mix(plan, number),
        }
    }

    /// Adds the faults of the seed with this number among those without a shape.
    fn add_mix(&self, plan: &mut Plan, number: u64) {
        let key = Key::new(plan.seed, "periods");
        let periods = if key.chance(UNDIVIDED) {
            1
        } else {
            (self.duration.div_duration_f64(PERIOD_MIN) as u32).clamp(1, PERIODS_MAX)
        };
        let period = self.duration / periods;
        let (kinds, is_quiet) = self.turn(number, plan.topology.nodes);
        let swarm = Self::swarm(&kinds, is_quiet, number, period);
        for index in 0..periods {
            let seed = match index {
                0 => plan.seed,
                _ => key.with(index.into()).bits(),
            };
            let first = period * index;
            let swarm = swarm.clone().between(first, first + period.mul_f64(0.9));
            let mut episodes = self.draw(swarm, seed, &plan.topology);
            // A swarm draws both kinds of slow disk or neither.
            episodes.retain(|episode| {
                SlowDisk::of(episode).is_none_or(|slow| kinds.contains(&Random::SlowDisk(slow)))
            });
            plan.episodes.extend(self.retarget(episodes, seed));
        }
    }

    /// Draws the episodes of the targets. For the swarm, each selector is a further node.
    fn draw(&self, swarm: Swarm, seed: u64, topology: &Topology) -> Vec<Episode> {
        let count = self
            .targets
            .partition_point(|target| target.0 <= topology.nodes);
        let (nodes, selectors) = self.targets.split_at(count);
        let extended = Topology {
            nodes: topology.nodes + selectors.len() as u32,
            ..topology.clone()
        };
        let further = extended.ids().skip(topology.nodes as usize);
        let swarm = swarm.nodes(nodes.iter().copied().chain(further));
        let mut episodes = swarm.draw(seed, &extended);
        episodes.retain_mut(|episode| {
            let mut is_selected = false;
            for node in named_mut(&mut episode.target) {
                if let Some(index) = node.0.checked_sub(topology.nodes + 1)
                    && let Some(selector) = selectors.get(index as usize)
                {
                    *node = *selector;
                    is_selected = true;
                }
            }
            // Such a node reaches no moments.
            !is_selected || matches!(episode.start, Start::At(_))
        });
        episodes
    }

    /// Returns the kinds of the seed with this number, and whether its run is quiet.
    fn turn(&self, number: u64, nodes: u32) -> (Vec<Random>, bool) {
        let solos = self.early_solos(nodes);
        // The first seed keeps its regular turn, which is usually that of the crashes.
        if let Some(solo) = number
            .checked_sub(1)
            .and_then(|index| solos.get(index as usize))
        {
            return (self.with_companions(|_, kind| kind == *solo), false);
        }
        let number = number.saturating_sub(solos.len() as u64);
        // The turns of each kind alternate between quiet runs and others.
        let count = self.kinds.len().max(1) as u64;
        let is_quiet = (number / 2 % count + number / 2 / count + number % 2) % 2 == 1;
        (self.kinds_of(number), is_quiet)
    }

    /// Returns the kinds that go first, because they have no shape. In a cluster, shapes take most of the
    /// early seeds, so the regular turns of these kinds would come too late.
    fn early_solos(&self, nodes: u32) -> Vec<Random> {
        let mut solos = self.kinds.clone();
        solos.retain(|kind| !WITH_SHAPES.contains(kind));
        let has_shapes = nodes > 1 && solos.len() < self.kinds.len();
        // The first three kinds have their regular turns in time, unless other solos delay them.
        let is_in_time = solos == [KILL] && self.kinds.iter().take(3).any(|kind| *kind == KILL);
        if !self.has_named_kinds || !has_shapes || is_in_time {
            return Vec::new();
        }
        // A kill is a weaker crash, so it needs only one turn.
        let repeated = solos.clone().into_iter().filter(|kind| *kind != KILL);
        let missing = EARLY_SOLOS_MIN.saturating_sub(solos.len());
        solos.extend(repeated.cycle().take(missing));
        solos
    }

    /// Returns the kinds of a regular turn. Consecutive seeds take turns, so that a short sweep has every
    /// kind: alone in an even seed, where no other can mask it, and in a random mix in an odd one.
    fn kinds_of(&self, seed: u64) -> Vec<Random> {
        let count = self.kinds.len() as u64;
        let is_mixed = seed % 2 == 1;
        // The mixed seeds start in the middle, for lists that are longer than half of the sweep.
        let turn = seed / 2 + if is_mixed { count / 2 } else { 0 };
        let key = Key::new(seed, "kinds");
        self.with_companions(|index, _| {
            index == turn % count || is_mixed && key.with(index).chance(0.5)
        })
    }

    /// Returns the chosen kinds, and those that they need.
    fn with_companions(&self, is_chosen: impl Fn(u64, Random) -> bool) -> Vec<Random> {
        let kinds = (0..).zip(self.kinds.iter().copied());
        // Most programs notice a corruption only when they start again.
        let needs_crash = |kind| TORN_CRASH.contains(&kind) || kind == CORRUPT;
        let has_torn_crash =
            (kinds.clone()).any(|(index, kind)| is_chosen(index, kind) && needs_crash(kind));
        kinds
            .filter(|(index, kind)| {
                is_chosen(*index, *kind) || has_torn_crash && TORN_CRASH.contains(kind)
            })
            .map(|(_, kind)| kind)
            .collect()
    }

    fn swarm(kinds: &[Random], is_quiet: bool, seed: u64, period: Duration) -> Swarm {
        let intensity = (RATE * period.as_secs_f64()).clamp(INTENSITY_MIN, INTENSITY_MAX);
        let length = if is_quiet { QUIET_LENGTH } else { 1.0 };
        let restarts = kinds.contains(&Random::Fault(FaultKind::Crash)) || kinds.contains(&KILL);
        let is_sparse = is_quiet && restarts;
        let timed = if is_sparse {
            QUIET_NUMBER * intensity
        } else {
            intensity
        };
        let mut swarm = swarm_of(kinds, timed).aimed(AIMED * intensity);
        if is_sparse && Key::new(seed, "patient").chance(PATIENT) {
            swarm = aimed_at_rare_calls(swarm);
        }
        swarm.lengths(period / 100, period.mul_f64(0.8 * length))
    }

    /// Extends some crashes to all targets, and keeps the faults away from other hosts.
    fn retarget(&self, mut episodes: Vec<Episode>, seed: u64) -> Vec<Episode> {
        // A swarm of few kinds often repeats an episode exactly.
        episodes.dedup();
        let mut retargeted = Vec::new();
        for (index, episode) in episodes.iter().enumerate() {
            // A torn write precedes its crash, and must reach the same hosts.
            let crash = Episode {
                fault: CRASH,
                ..episode.clone()
            };
            let tears = episode.fault == Fault::TornTail && episodes.get(index + 1) == Some(&crash);
            let key = Key::new(seed, "retarget").with(index as u64 + u64::from(tears));
            let is_power_failure = (tears || episode.fault == CRASH) && key.chance(POWER_FAILURES);
            let targets = match (&self.targets[..], is_power_failure) {
                ([], true) => vec![Target::All],
                (nodes, true) => nodes.iter().copied().map(Target::Node).collect(),
                (nodes @ [_, ..], false) if episode.target == Target::All => {
                    vec![Target::Node(nodes[key.below(nodes.len() as u64) as usize])]
                }
                (_, false) => vec![episode.target.clone()],
            };
            retargeted.extend(targets.into_iter().map(|target| Episode {
                target,
                ..episode.clone()
            }));
        }
        retargeted
    }
}

/// Returns a swarm with about `timed` episodes, in equal parts for all kinds.
fn swarm_of(kinds: &[Random], timed: f64) -> Swarm {
    let mut faults = Vec::new();
    let mut has_slow_disks = false;
    for kind in kinds {
        match *kind {
            Random::Fault(kind) => faults.push(kind),
            Random::SlowDisk(_) => has_slow_disks = true,
        }
    }
    // Only additional episodes include rolling restarts, and crashes that expose a corruption.
    let (additional, mixed): (Vec<_>, Vec<_>) = faults
        .into_iter()
        .partition(|kind| FaultKind::OTHERS.contains(kind));
    let per_kind = timed / kinds.len().max(1) as f64;
    following_traffic(Swarm::of(&mixed))
        .uniform()
        .correlated(CORRELATED)
        .slow_disks(if has_slow_disks { 2.0 * per_kind } else { 0.0 })
        .intensity(per_kind * mixed.len() as f64)
        .extended(per_kind * additional.len() as f64, &additional)
}

#[cfg(test)]
mod tests {
    use steadfast_sim::__private::{describe_left_out, kind_of};

    use super::super::kinds::{KINDS, Kind};
    use super::*;

    fn random(kinds: &[Random], targets: &[NodeId], duration: Duration) -> RandomFaults {
        RandomFaults {
            kinds: kinds.to_vec(),
            targets: targets.to_vec(),
            duration,
            ..RandomFaults::default()
        }
    }

    /// Returns the random crashes of three hosts, for each of 100 seeds without a shape.
    fn crashes(seconds: u64, targets: &[NodeId]) -> Vec<Vec<Episode>> {
        let kinds = [Random::Fault(FaultKind::Crash)];
        let random = random(&kinds, targets, Duration::from_secs(seconds));
        let draw = |seed| {
            let mut plan = Plan::new("t.toml", seed, 3);
            random.add_mix(&mut plan, seed);
            plan.episodes
        };
        (0..100).map(draw).collect()
    }

    #[test]
    fn longer_run_has_more_crashes_and_similar_uptime() {
        // A crash that repeats the previous one, or finds its host down, causes no restart. Lengths
        // are log-uniform from 1% to 80% of the period, and crashes start in 90% of it.
        let starts = INTENSITY_MAX * (1.0 - CORRELATED);
        let load = starts * (0.8 - 0.01) / 80_f64.ln() / 0.9;
        let busy = starts * (1.0 - (-load).exp()) / load;
        let quiet = (QUIET_NUMBER * starts).max(1.0);
        for (seconds, periods) in [(10, 1), (60, 6), (600, PERIODS_MAX), (3_600, PERIODS_MAX)] {
            let periods = UNDIVIDED + (1.0 - UNDIVIDED) * f64::from(periods);
            let expected = 100.0 * periods * f64::midpoint(busy, quiet);
            let mut uptime = 0;
            let mut restarts = 0;
            for mut episodes in crashes(seconds, &[NodeId(1)]) {
                episodes.retain(|episode| matches!(episode.start, Start::At(_)));
                let is_up = |step: u32| {
                    let time = Duration::from_secs(seconds) * step / 1_000;
                    !episodes.iter().any(|episode| match episode.start {
                        Start::At(at) => (at..at + episode.duration.unwrap()).contains(&time),
                        Start::On { .. } => false,
                    })
                };
                let samples = Vec::from_iter((0..1_000).map(is_up));
                uptime += samples.iter().filter(|is_up| **is_up).count();
                let pairs = samples.windows(2);
                restarts += pairs.filter(|pair| pair[0] && !pair[1]).count();
            }
            assert!(uptime > 35_000, "{seconds} s: {uptime} of 100,000");
            let ratio = restarts as f64 / expected;
            // The estimate is high, because outages also reach into the next period.
            assert!((0.75..1.25).contains(&ratio), "{seconds} s: {ratio}");
        }
    }

    #[test]
    fn each_of_ten_kinds_has_several_episodes_in_twenty_seeds() {
        let kinds = KINDS.map(|kind| kind.random);
        let random = random(&kinds[2..12], &[], Duration::from_secs(10));
        for first in (0..200).step_by(20) {
            let mut faults = Vec::new();
            for seed in first..first + 20 {
                let mut plan = Plan::new("t.toml", seed, 1);
                random.add_to(&mut plan);
                faults.extend(plan.episodes.iter().map(|episode| episode.fault));
            }
            let count = |is_wanted: &dyn Fn(&Fault) -> bool| {
                faults.iter().filter(|fault| is_wanted(fault)).count()
            };
            for Kind { name, .. } in KINDS.into_iter().take(12).skip(2) {
                let count = count(&|fault| kind_of(fault.word()) == name);
                assert!(count >= 2, "{count} of {name} from seed {first}");
            }
            for sign in [-1, 1] {
                let is_large = |fault: &Fault| matches!(fault, Fault::ClockOffset { offset_ms } if sign * offset_ms > 5_000);
                assert!(count(&is_large) > 0, "sign {sign} from seed {first}");
            }
        }
    }

    #[test]
    fn each_named_kind_dominates_an_early_seed_despite_the_shapes() {
        for Kind {
            name, random: kind, ..
        } in KINDS
        {
            if WITH_SHAPES.contains(&kind) || kind == CORRUPT {
                continue;
            }
            let random = RandomFaults {
                has_named_kinds: true,
                servers: 3,
                ..random(&[&WITH_SHAPES[..], &[kind]].concat(), &[], PERIOD_MIN)
            };
            let is_dominated = |seed| {
                let mut plan = Plan::new("t.toml", seed, 3);
                random.add_to(&mut plan);
                let mut words = plan
                    .episodes
                    .iter()
                    .map(|episode| episode.fault.word_on(&episode.target));
                !plan.episodes.is_empty() && words.all(|word| kind_of(word) == name)
            };
            assert!((0..5).any(is_dominated), "{name}");
        }
    }

    #[test]
    fn each_kind_alone_draws_only_valid_faults_of_that_kind_on_its_selector() {
        let selected = steadfast_sim::__private::selected(1);
        for kind in KINDS {
            let name = kind.name;
            let random = random(&[kind.random], &[selected], Duration::from_secs(10));
            let mut plan = Plan::new("t.toml", 0, 3);
            for seed in 0..10 {
                plan.seed = seed;
                random.add_to(&mut plan);
            }
            assert_eq!(plan.validate(), Ok(()));
            assert!(plan.episodes.len() >= 5, "{name}");
            for episode in &plan.episodes {
                let target = &episode.target;
                assert_eq!(kind_of(episode.fault.word_on(target)), name);
                assert!([Target::Node(selected), Target::disk(selected)].contains(target));
                assert!(matches!(episode.start, Start::At(_)), "{name}");
            }
        }
    }

    #[test]
    fn summary_can_name_each_kind_as_left_out() {
        for Kind { name, .. } in KINDS {
            let planned = KINDS.map(|kind| kind.name.to_owned());
            let text = describe_left_out(planned.iter().filter(|other| *other != name));
            assert_eq!(text, format!("faults left out: {name}"));
        }
    }

    #[test]
    fn power_failure_tears_the_writes_of_all_its_hosts_or_of_none() {
        let crash = Episode::during(CRASH, Target::Node(NodeId(1)), Duration::ZERO..PERIOD_MIN);
        let torn = Episode {
            fault: Fault::TornTail,
            ..crash.clone()
        };
        for targets in [vec![], vec![NodeId(1), NodeId(3)]] {
            let random = random(&TORN_CRASH, &targets, PERIOD_MIN);
            let mut power_failures = 0;
            for seed in 0..50 {
                let episodes = random.retarget(vec![torn.clone(), crash.clone()], seed);
                let (tears, crashes) = episodes.split_at(episodes.len() / 2);
                assert!(tears.iter().all(|tear| tear.fault == Fault::TornTail));
                assert!(crashes.iter().all(|crash| crash.fault == CRASH));
                let targets = crashes.iter().map(|crash| &crash.target);
                assert!(targets.eq(tears.iter().map(|tear| &tear.target)), "{seed}");
                power_failures += u32::from(episodes.last() != Some(&crash));
            }
            assert!(power_failures > 0);
        }
    }

    #[test]
    fn power_failure_affects_exactly_the_chosen_hosts() {
        let chosen = [NodeId(1), NodeId(3)];
        let episodes = crashes(10, &chosen).concat();
        let targets = chosen.map(Target::Node);
        let is_chosen = |episode: &Episode| targets.contains(&episode.target);
        assert!(episodes.iter().all(is_chosen));
        let is_joint =
            |pair: &&[Episode]| pair[0].start == pair[1].start && pair[0].target != pair[1].target;
        assert!(episodes.windows(2).filter(is_joint).count() > 50);
    }
}
