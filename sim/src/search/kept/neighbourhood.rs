//! The plans near a failing one: with another task schedule, other random decisions, or with their
//! generated faults at other times.

use std::time::Duration;

use super::generated::{generated_plans, plans_of, starts_within};
use crate::fault::{Aim, Episode, Start};
use crate::plan::{Key, Plan, Premises};
use crate::record::PlannedRun;
use crate::run::isolation::IsolationError;
use crate::run::{Keep, Scenario, Source, Watchdog, run_isolated};
use crate::search::capsule::Anchor;
use crate::search::work::Work;

/// The delays of the faults in nearby schedules, in milliseconds.
pub(super) const DELAYS: [u64; 5] = [1, 3, 10, 30, 100];

/// The occurrences of an anchor's event to try, relative to the recorded one.
const SKIPS: [isize; 3] = [0, 1, -1];

/// The same for the event of a triggered or aimed fault.
const RECOUNTS: [i32; 6] = [0, 1, -1, 2, -2, 3];

/// The least move of a fault. Each poll of a task shifts later events by some nanoseconds.
const MOVE_MIN: Duration = Duration::from_micros(1);

/// A start that no run reaches.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3_600);

/// A plan, and its description as the subject of a sentence.
pub(super) type Neighbour = (Plan, String);

pub(super) struct Neighbourhood<'a> {
    scenario: &'a dyn Scenario,
    pub(super) watchdog: Watchdog,
    plan: &'a Plan,
    anchors: &'a [Anchor],
    premises: Option<Premises>,
    pub(super) work: Work,
    /// Whether a trace was too large to transfer, so that its events are unknown.
    pub(super) lacks_trace: bool,
}

impl<'a> Neighbourhood<'a> {
    pub(super) fn new(
        scenario: &'a dyn Scenario,
        plan: &'a Plan,
        anchors: &'a [Anchor],
        watchdog: Watchdog,
    ) -> Self {
        let premises = scenario.premises(plan.seed);
        let work = Work::new(premises.as_ref());
        Self {
            scenario,
            watchdog: watchdog.silent(),
            plan,
            anchors,
            premises,
            work,
            lacks_trace: false,
        }
    }

    pub(super) fn run(&mut self, plan: &Plan, keep: Keep) -> Result<PlannedRun, IsolationError> {
        let planned = run_isolated(self.scenario, Source::Plan(plan), keep, self.watchdog)?;
        self.work.add(&planned.run.report);
        let Plan { scenario, seed, .. } = self.plan;
        self.work.report_progress(format_args!(
            "{scenario} seed {seed}: still trying nearby runs"
        ));
        Ok(planned)
    }

    /// Runs a plan for its trace. Returns `None` if that is too large.
    pub(super) fn traced(&mut self, plan: &Plan) -> Result<Option<PlannedRun>, IsolationError> {
        let traced = self.run(plan, Keep::Trace);
        if let Err(IsolationError::AnswerTooLong { .. }) = traced {
            self.lacks_trace = true;
            return Ok(None);
        }
        traced.map(Some)
    }

    /// Returns the plan with another task schedule, and its faults `millis` later.
    pub(super) fn delayed(&self, millis: u64) -> Neighbour {
        let delay = Duration::from_millis(millis);
        let mut plan = self.moved(self.plan, None, delay);
        plan.scheduler_seed = Key::new(plan.scheduler_seed, "nearby").with(millis).bits();
        if plan.episodes == self.plan.episodes {
            return (plan, "a different task schedule".to_owned());
        }
        plan.limits.safety = plan.limits.safety.saturating_add(delay);
        (
            plan,
            format!("a nearby schedule (faults up to {millis}ms later)"),
        )
    }

    /// Returns the plans in which a fault follows the same event as in the recorded run.
    pub(super) fn anchored(&mut self) -> Result<Vec<Neighbour>, IsolationError> {
        let mut neighbours = Vec::<Neighbour>::new();
        let is_same_fault = |one: &Anchor, other: &Anchor| one.fault_at == other.fault_at;
        for anchors in self.anchors.chunk_by(is_same_fault) {
            // A scheduled fault moves only as far as the program has.
            let skips = if self.is_scheduled(&anchors[0]) {
                &[0][..]
            } else {
                &SKIPS
            };
            for neighbour in self.following(self.plan, anchors, skips)? {
                if neighbour.0 != *self.plan && neighbours.iter().all(|old| old.0 != neighbour.0) {
                    neighbours.push(neighbour);
                }
            }
        }
        let variants = [false, true].map(|scheduled| {
            RECOUNTS.map(|by| {
                self.recounted(self.plan, by, |episode| {
                    self.is_premise(episode) == scheduled
                })
            })
        });
        let recounted = variants
            .into_iter()
            .flatten()
            .filter(|plan| plan != self.plan);
        let name = "a nearby schedule (a fault at another occurrence of its event)";
        neighbours.extend(recounted.map(|plan| (plan, name.to_owned())));
        Ok(neighbours)
    }

    /// Returns `true` if a neighbour has moved a scheduled fault.
    pub(super) fn breaks_premises(&self, plan: &Plan) -> bool {
        plan.seed == self.plan.seed
            && self
                .premises
                .as_ref()
                .is_some_and(|premises| premises.hold_in(self.plan) && !premises.hold_in(plan))
    }

    fn is_premise(&self, episode: &Episode) -> bool {
        self.premises
            .as_ref()
            .is_some_and(|premises| premises.has(episode))
    }

    fn is_scheduled(&self, anchor: &Anchor) -> bool {
        let start = Start::At(anchor.fault_at);
        self.plan
            .episodes
            .iter()
            .any(|episode| episode.start == start && self.is_premise(episode))
    }

    /// Starts the selected faults that wait for an event at another of its occurrences.
    fn recounted(&self, plan: &Plan, by: i32, selects: impl Fn(&Episode) -> bool) -> Plan {
        let mut plan = plan.clone();
        for episode in plan.episodes.iter_mut().filter(|episode| selects(episode)) {
            // The moment may have left its window.
            if let Some(mut aim) = Aim::of(&episode.start) {
                aim.window.end = aim.window.end.max(plan.limits.safety);
                episode.start = aim.to_start();
            }
            if let Start::On { count, .. } = &mut episode.start {
                *count = count.saturating_add_signed(by).max(1);
            }
        }
        plan
    }

    /// Returns a random neighbour. It shares no exact time with the recorded run, so its chance to
    /// fail hardly depends on unrelated changes to the program.
    pub(super) fn sample(&mut self, number: u32) -> Result<Neighbour, IsolationError> {
        let key = Key::new(self.plan.seed, "neighbour").with(number.into());
        let choose = |what, len: usize| key.with_text(what).below(len as u64) as usize;
        let mut plan = self.plan.clone();
        plan.scheduler_seed = key.bits();
        // Only a test states which parts of a plan belong to its seed.
        if self.premises.is_some() {
            plan.seed = plan.seed.wrapping_add(1 + u64::from(number));
            if self.scenario.premises(plan.seed) != self.premises {
                let own = Plan {
                    seed: self.plan.seed,
                    ..plan.clone()
                };
                let plan = plans_of([plan.seed], |seed| self.scenario.plan(seed)).pop();
                return Ok((plan.unwrap_or(own), "a nearby run".to_owned()));
            }
        }
        let mut anchored = None;
        let recount = RECOUNTS[choose("count", RECOUNTS.len())];
        let plan = self.recounted(&plan, recount, |episode| !self.is_premise(episode));
        let mut anchors = Vec::from_iter(self.anchors);
        anchors.retain(|anchor| !self.is_scheduled(anchor));
        if number.is_multiple_of(2) && !anchors.is_empty() {
            let anchor = anchors[choose("anchor", anchors.len())];
            let skip = SKIPS[choose("skip", SKIPS.len())];
            anchored = self
                .following(&plan, std::slice::from_ref(anchor), &[skip])?
                .pop();
        }
        let delay = Duration::from_millis(DELAYS[DELAYS.len() - 1]).mul_f64(key.unit());
        let plan = anchored.map_or_else(|| self.moved(&plan, None, delay), |found| found.0);
        let name = "a nearby run (with other random decisions)";
        Ok((plan, name.to_owned()))
    }

    /// Returns `true` if the faults of a neighbour start when the scenario's own do. A test may rely on
    /// calm at other times.
    pub(super) fn is_in_window(&self, plan: &Plan, original: Option<&Plan>) -> bool {
        let generated = generated_plans(self.scenario, self.plan.seed);
        // Another seed's premises may be outside the range that the test supports.
        self.scenario.premises(plan.seed) == self.premises
            && starts_within(plan, generated.iter().chain([self.plan]).chain(original))
    }

    /// Runs `plan` without the fault of the `anchors`, to find the times of their events.
    fn following(
        &mut self,
        plan: &Plan,
        anchors: &[Anchor],
        skips: &[isize],
    ) -> Result<Vec<Neighbour>, IsolationError> {
        let from = Some(&anchors[0]);
        let Some(probe) = self.traced(&self.moved(plan, from, NEVER))? else {
            return Ok(Vec::new());
        };
        let mut neighbours = Vec::new();
        for skip in skips {
            for anchor in anchors {
                if let Some(to) = anchor.start_in(&probe.run.trace, *skip).filter(|to| {
                    *to < plan.limits.safety
                        && (plan != self.plan || to.abs_diff(anchor.fault_at) >= MOVE_MIN)
                }) {
                    let name = format!(
                        "a nearby schedule (a fault moved to {to:?}, after `{}`)",
                        anchor.event
                    );
                    neighbours.push((self.moved(plan, from, to), name));
                }
            }
        }
        Ok(neighbours)
    }

    /// Moves the fault of an anchor to `to`, and the later ones with it. Without an anchor, `to` is the
    /// delay of all. Scheduled faults move only with an anchor of their own.
    fn moved(&self, plan: &Plan, anchor: Option<&Anchor>, to: Duration) -> Plan {
        let from = anchor.map_or(Duration::ZERO, |anchor| anchor.fault_at);
        let moves_all = anchor.is_some_and(|anchor| self.is_scheduled(anchor));
        let mut plan = plan.clone();
        for episode in &mut plan.episodes {
            if (moves_all || !self.is_premise(episode))
                && let Start::At(at) = &mut episode.start
                && let Some(distance) = at.checked_sub(from)
            {
                *at = to.saturating_add(distance);
            }
        }
        plan
    }
}
