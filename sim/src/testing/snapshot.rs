//! Snapshot testing of traces.

use std::fmt;
use std::ops::Range;

use regex_lite::Regex;
use similar::TextDiff;

use super::Test;
use super::runs::{Checks, Prepared, Runs};
use super::ways::{Drive, Purpose, RunOptions, Way, assert_not_empty, boxed};
use crate::record::Outcome;
use crate::run::runtime::Verbosity;
use crate::run::{Scenario, TestError, World, run_annotated};
use crate::search::AnnotatedRun;
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};
use crate::trace::StableTrace;
use crate::trace::annotation::{Annotation, ProgramEvent};
use crate::trace::behavior::{NodeNames, Selection};
use crate::trace::render::{Options, render};

/// A test together with the options of its snapshot, for [`assert_behavior!`](crate::assert_behavior).
/// Created by [`Test::snapshot`].
///
/// # Sections
///
/// - `lock` and `election` show each request with its worker or actor, in queue order, and the
///   largest number of simultaneous holders if it exceeds one.
/// - `barrier` shows participants by generation, `counter` shows updates in order, and `consensus`
///   shows proposals with their decisions.
/// - `name` and `group` show registrations with their metadata. A name's holders are in order, and
///   a group's members are sorted.
/// - `actor` shows a cluster actor's messages, replies and last saved state, under `NAME/key`. A
///   local actor's messages have no values.
/// - `process` shows the failures, stops, exits and restarts of your processes, and the starts of
///   cluster children. An idle worker adds nothing.
///
/// Times, nodes, sessions, tokens, the library's processes and the shutdown at the end of the run
/// are omitted. Your names, values and error messages are unchanged, except that maps are sorted,
/// control characters are escaped, and a displayed or serialized process ID becomes a name, as in `<till>`.
///
/// # Retries and rebalancing
///
/// The library's timing decides how often a program retries during a failover, and whether a cluster
/// child is rebalanced. A snapshot therefore omits:
///
/// - A worker's further attempts at a name, lock, election, barrier, counter or proposal, if it fails
///   twice in a row in the same way. The first attempt remains, before the worker's next success.
/// - The error and restart of an instance that follows a failed one and achieves nothing that the
///   snapshot shows, in two cases: its error comes from an unavailable store or a failed request to
///   an actor, or it repeats an earlier one after a refusal or such a failure on its node. Panics are always shown.
/// - After a fault has started, the repetitions of `request failed` and `cannot save`.
/// - The stop and start of a child that is rebalanced, with the steps of an actor's hooks, but not
///   the state that they save. Its moves for a stop, a drain or `move_child` are shown.
///
/// # Limits
///
/// - The order of events in different sections is not recorded.
/// - Store operations, campaign values, proclaimed values, consensus values beyond 48 bytes, plain
///   messages, health checks, incidents and notes are not shown. Log those that matter.
/// - If a race decides the outcome, such as the order of two different workers or the rounds of a
///   loop before the run ends, the snapshot records one schedule. `seeds` detects this. Leave a
///   margin between the competing times.
/// - The node of a cluster actor or singleton can depend on the seed, and so can whether a fault
///   on one node restarts it. To fix its node, call `Cluster::move_child` in [`drive`](Self::drive).
/// - Times, tokens and ports in your values, logs or errors can depend on the seed. Mask them with
///   [`filter`](Self::filter). The order of a `HashSet` can depend on it too.
/// - Snapshots come from a replay that evaluates every `tracing` call. A call that draws a random
///   number therefore shifts later ones, even if it is not selected.
#[must_use = "a snapshot runs in `assert_behavior!` or `render`"]
#[non_exhaustive]
pub struct Snapshot {
    test: Test,
    behavior: Behavior,
    workloads: Vec<Box<Drive>>,
}

impl Test {
    /// Returns the default snapshot of this test, whose methods change its options.
    pub fn snapshot(self) -> Snapshot {
        Snapshot {
            test: self,
            behavior: Behavior::default(),
            workloads: Vec::new(),
        }
    }
}

impl From<Test> for Snapshot {
    fn from(test: Test) -> Self {
        test.snapshot()
    }
}

impl Snapshot {
    /// Keeps only the sections with this name, such as a lock, a registered name, an actor or a
    /// worker. Whole segments also match: `account` selects `account/ada`. Repeat it to add more.
    pub fn subject(mut self, name: impl Into<String>) -> Self {
        self.behavior.selection.subjects.push(name.into());
        self
    }

    /// Adds the program's `tracing` events whose target is `target` or a module within it, in
    /// each host's order. Repeat it to add more.
    pub fn logs(mut self, target: impl Into<String>) -> Self {
        self.behavior.selection.log_targets.push(target.into());
        self
    }

    /// Adds the node to each entry, as in `archiver on n2`. Use it if nodes have different roles.
    /// Cluster children have no node, because the library chooses it.
    pub const fn keep_node_names(mut self) -> Self {
        self.behavior.selection.node_names = NodeNames::Kept;
        self
    }

    /// Adds the step `waited` to each request for a lock or leadership that was granted only after
    /// another holder or candidate had left. Use it to show that a lock excludes.
    pub const fn show_waits(mut self) -> Self {
        self.behavior.selection.shows_waits = true;
        self
    }

    /// Replaces all matches of a [regular expression](https://docs.rs/regex-lite) in the text, as a
    /// [filter of insta](https://insta.rs/docs/filters/) does. Unlike that, it applies before the seeds
    /// are compared. `$1` in the `replacement` stands for the first group. Repeat it to add more.
    ///
    /// ```
    /// let snapshot = steadfast_sim::test("orders").snapshot();
    /// let snapshot = snapshot.filter(r#""deadline": \d+"#, r#""deadline": [time]"#);
    /// ```
    ///
    /// # Panics
    ///
    /// Panics if `pattern` is invalid.
    #[track_caller]
    pub fn filter(mut self, pattern: &str, replacement: impl Into<String>) -> Self {
        let regex = match Regex::new(pattern) {
            Ok(regex) => regex,
            Err(error) => panic!("invalid pattern {pattern:?} in a snapshot's filter: {error}"),
        };
        let filters = &mut self.behavior.selection.filters;
        filters.push((regex, replacement.into()));
        self
    }

    /// Runs these seeds and requires the same text from all of them. Defaults to the
    /// [seeds of the test](Test::seeds) if it sets any, and otherwise to seed 0.
    pub const fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.behavior.seeds = Some(seeds);
        self
    }

    /// Adds a workload, like the closure of [`Test::run`]. Several run one after another.
    pub fn drive<F>(mut self, drive: impl Fn(World) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.workloads.push(boxed(drive));
        self
    }

    /// Runs the test and returns the text of the snapshot.
    ///
    /// # Panics
    ///
    /// Panics if a subject or target does not occur, if the text is empty or differs between the
    /// seeds, and under the same conditions as [`Test::run`].
    #[must_use]
    #[track_caller]
    pub fn render(self) -> String {
        let workloads = self.workloads;
        let drive = boxed(move |world| {
            let workloads = Vec::from_iter(workloads.iter().map(|drive| drive(world.clone())));
            async move {
                for workload in workloads {
                    workload.await?;
                }
                Ok(())
            }
        });
        self.test.execute(self.behavior, drive)
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot")
            .field("selection", &self.behavior.selection)
            .field("seeds", &self.behavior.seeds)
            .finish_non_exhaustive()
    }
}

/// Checks the seeds, and returns the text that they have in common.
#[derive(Default)]
struct Behavior {
    selection: Selection,
    seeds: Option<Range<u64>>,
}

impl Way for Behavior {
    type Output = String;

    const PURPOSE: Purpose = Purpose::Snapshot;

    fn run(self, test: Prepared, options: RunOptions) -> String {
        let RunOptions {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
            shows,
            stable,
        } = options;
        let unused = [("shows", shows.is_some()), ("stable", stable.is_some())];
        test.refuse("a snapshot of its behavior", &unused);
        let range = self.seeds.clone().or(seeds).unwrap_or(0..1);
        assert_not_empty(&range);
        let (stored, seeds) = test.with_fixed_seeds(stored, range.clone());
        let runs = test.into_runs(Checks {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
        });
        runs.check(|watchdog| {
            let result = runs.run(watchdog, None)?;
            Ok(result.with_output(|| self.common_text(&runs, range, watchdog)))
        })
    }
}

impl Behavior {
    fn common_text(
        &self,
        runs: &Runs,
        seeds: Range<u64>,
        watchdog: Watchdog,
    ) -> Result<String, String> {
        let (scenario, first) = (&*runs.test.scenario, seeds.start);
        let expected = repeatable(runs, || self.text(scenario, first, watchdog))?;
        for seed in first + 1..seeds.end {
            let text = self.text(scenario, seed, watchdog)?;
            if text != expected {
                return Err(format!(
                    "the snapshot depends on the seed: remove the race, mask the values with \
                     `.filter(…)`, or select other subjects\n\n--- seed {first}\n+++ seed {seed}\n{}",
                    difference(&expected, &text)
                ));
            }
        }
        Ok(expected)
    }

    /// Renders a replay of a seed that has the annotations of a snapshot.
    fn text(
        &self,
        scenario: &dyn Scenario,
        seed: u64,
        watchdog: Watchdog,
    ) -> Result<String, String> {
        let plan = scenario.plan(seed);
        let (replay, annotations) =
            run_annotated(scenario, &plan, Verbosity::Behavior, watchdog.silent())
                .map_err(|error| not_run(seed, &error))?;
        if replay.run.report.outcome != Outcome::Passed {
            return Err(format!(
                "cannot snapshot seed {seed}: it fails when its `tracing` calls are evaluated"
            ));
        }
        let text = self.selection.render(&replay.run.trace, &annotations);
        text.map_err(|error| format!("cannot snapshot seed {seed}: {error}"))
    }
}

/// Returns the result of `render`. If the test checks determinism, a second call must return the same,
/// because the traces that the check compares have no logs.
fn repeatable(runs: &Runs, render: impl Fn() -> Result<String, String>) -> Result<String, String> {
    let text = render()?;
    let again = runs.checks.check_determinism.then(render).transpose()?;
    match again.filter(|again| *again != text) {
        Some(again) => Err(format!(
            "not deterministic: the snapshot differs between two processes\n\n{}",
            difference(&text, &again)
        )),
        None => Ok(text),
    }
}

/// Returns a unified diff of two snapshots. Each hunk starts with the title of its section.
fn difference(old: &str, new: &str) -> String {
    let diff = TextDiff::from_lines(old, new);
    let mut text = String::new();
    for hunk in diff.unified_diff().iter_hunks() {
        let start = hunk
            .ops()
            .first()
            .map_or(0, |change| change.old_range().start);
        let titles = old
            .lines()
            .take(start + 1)
            .filter(|line| !line.starts_with(' '));
        text += &format!("@@ {}\n", titles.last().unwrap_or_default());
        for change in hunk.iter_changes() {
            text += &format!("{}{change}", change.tag());
        }
    }
    text
}

/// Checks one seed and returns its event log, as described in [`Test::trace`].
pub(super) struct EventLog {
    pub(super) seed: u64,
}

impl Way for EventLog {
    type Output = String;

    const PURPOSE: Purpose = Purpose::Snapshot;

    fn run(self, test: Prepared, options: RunOptions) -> String {
        let RunOptions {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
            shows,
            stable,
        } = options;
        let seed = self.seed;
        let range = seed..seed.saturating_add(1);
        let unused = [("seeds", seeds.is_some_and(|seeds| seeds != range))];
        test.refuse(&format!("the trace of seed {seed}"), &unused);
        let unused = [("shows", shows.is_some() && stable.is_some())];
        test.refuse("a stable trace", &unused);
        let (stored, seeds) = test.with_fixed_seeds(stored, range);
        let runs = test.into_runs(Checks {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
        });
        runs.check(|watchdog| {
            let planned = traced_run(&runs, seed, watchdog)?;
            let result = runs.run(watchdog, Some(&planned))?;
            Ok(result.with_output(|| match (&stable, shows) {
                (Some(stable), _) => repeatable(&runs, || {
                    stable_text(&*runs.test.scenario, &planned, stable, watchdog)
                }),
                (None, Some(shows)) => Ok(render(&planned.run.trace, Options::STORY.only(shows))),
                (None, None) => Ok(render(&planned.run.trace, Options::STORY)),
            }))
        })
    }
}

/// Runs one seed with its trace.
fn traced_run(runs: &Runs, seed: u64, watchdog: Watchdog) -> Result<PlannedRun, String> {
    let planned = run_isolated(
        &*runs.test.scenario,
        Source::Seed(seed),
        Keep::Trace,
        watchdog,
    )
    .map_err(|error| error.to_string())?;
    if runs.needs_logs(&planned) {
        return traced_run(runs, seed, watchdog);
    }
    Ok(planned)
}

fn stable_text(
    scenario: &dyn Scenario,
    planned: &PlannedRun,
    stable: &StableTrace,
    watchdog: Watchdog,
) -> Result<String, String> {
    let seed = planned.plan.seed;
    let text = if stable.log_targets().is_empty() {
        stable.render(&planned.run.trace)
    } else {
        let replay = AnnotatedRun::replay(scenario, planned, watchdog)
            .map_err(|error| not_run(seed, &error))?;
        check_logs(stable, &replay)
            .map_err(|error| format!("cannot select the logs of seed {seed}: {error}"))?;
        stable.render_annotated(&replay.planned.run.trace, &replay.annotations)
    };
    match text {
        Ok(text) if !text.is_empty() => Ok(text),
        Ok(_) => Err(format!("the stable trace of seed {seed} selects no event")),
        Err(error) => Err(format!(
            "cannot select the stable trace of seed {seed}: {error}"
        )),
    }
}

fn not_run(seed: u64, error: &dyn fmt::Display) -> String {
    format!("seed {seed} could not be run: {error}")
}

/// Fails if the logs are incomplete, or if a selected target has none.
fn check_logs(stable: &StableTrace, replay: &AnnotatedRun) -> Result<(), String> {
    if let Some(omission) = replay.omission {
        return Err(omission.to_owned());
    }
    let mut missing: Vec<&String> = stable.log_targets().iter().collect();
    for Annotation { event, .. } in &replay.annotations {
        if let ProgramEvent::Log(log) = event {
            missing.retain(|target| !log.is_within(target));
        } else if let ProgramEvent::Truncated(text) = event {
            return Err(text.clone());
        }
    }
    match missing.first() {
        Some(target) => Err(format!("no event has the target {target:?}")),
        None => Ok(()),
    }
}

/// Asserts that a program's behavior matches a stored snapshot: its use of locks and other
/// coordination, its registered names, its actors' messages, and its failures and restarts.
/// Times and the library's internals are omitted.
///
/// Takes a [`Test`] or a [`Snapshot`]. The expected text follows `@`, or is a file as for
/// [`assert_trace_snapshot!`](crate::assert_trace_snapshot), named by an optional first argument.
///
/// ```no_run
/// # fn service(system: steadfast::SystemBuilder) -> steadfast::SystemBuilder { system }
/// # fn in_a_test() {
/// use steadfast_sim::{assert_behavior, this_test};
///
/// assert_behavior!(this_test().nodes(1).system(service), @r#"
/// lock "schema"
///   migration: requested, acquired, released
///   export: requested, acquired, released
/// "#);
/// # }
/// ```
///
/// # Panics
///
/// Panics if the snapshot is missing or differs, or if [`Snapshot::render`] panics.
#[macro_export]
macro_rules! assert_behavior {
    ($test:expr $(, @$snapshot:literal)? $(,)?) => {
        $crate::assert_trace_snapshot!($crate::Snapshot::from($test).render() $(, @$snapshot)?)
    };
    ($name:expr, $test:expr $(,)?) => {
        $crate::assert_trace_snapshot!($name, $crate::Snapshot::from($test).render())
    };
}

/// Asserts that the event log of a run matches the snapshot stored next to the test.
///
/// Unless the test is [`stable`](crate::Test::stable), any change to an event, its time or its
/// order is a mismatch, so use this exact form only to assert that nothing changed. Prefer
/// [`assert_behavior!`](crate::assert_behavior), which survives unrelated changes.
///
/// Takes a [`Test`](crate::Test) and the seed to run, or the text returned by
/// [`Test::trace`](crate::Test::trace). An optional first argument names the snapshot, for
/// tests that have several or should not use their own name.
///
/// ```no_run
/// # use steadfast::SystemBuilder;
/// # use steadfast_sim::{assert_trace_snapshot, test};
/// # fn service(system: SystemBuilder) -> SystemBuilder { system }
/// # fn in_a_test() {
/// assert_trace_snapshot!(test("start").nodes(1).system(service), seed = 1);
/// assert_trace_snapshot!("second start", test("start").nodes(1).system(service), seed = 2);
/// # }
/// ```
///
/// A string literal after `@` is an inline snapshot, used instead of a file:
///
/// ```no_run
/// # use steadfast_sim::{assert_trace_snapshot, test};
/// # fn in_a_test() {
/// assert_trace_snapshot!(test("start").nodes(1), seed = 1, @"");
/// # }
/// ```
///
/// Snapshots are [insta](https://insta.rs) files in the `snapshots` directory next to the
/// test's source file. A missing or mismatched snapshot is written as `.snap.new`; review
/// it and accept it with `cargo insta review` or by renaming it. With `INSTA_UPDATE=no`,
/// nothing is written.
///
/// A release that changes the simulator can change the exact form. Its upgrade steps then say so.
///
/// # Panics
///
/// Panics if the snapshot is missing or differs from the trace, or if the run fails or
/// cannot be started (see [`Test::run`](crate::Test::run)).
#[macro_export]
macro_rules! assert_trace_snapshot {
    ($test:expr, seed = $seed:expr, @$snapshot:literal $(,)?) => {
        $crate::assert_trace_snapshot!($crate::Test::event_log($test, $seed), @$snapshot)
    };
    ($trace:expr, @$snapshot:literal $(,)?) => {{
        let trace: ::std::string::String = $trace;
        $crate::__private::insta::with_settings!({omit_expression => true}, {
            $crate::__private::insta::assert_snapshot!(trace, @$snapshot);
        });
    }};
    ($name:expr, $test:expr, seed = $seed:expr $(,)?) => {
        $crate::assert_trace_snapshot!($name, $crate::Test::event_log($test, $seed))
    };
    ($test:expr, seed = $seed:expr $(,)?) => {
        $crate::assert_trace_snapshot!($crate::Test::event_log($test, $seed))
    };
    ($name:expr, $trace:expr $(,)?) => {{
        let trace: ::std::string::String = $trace;
        $crate::__private::insta::with_settings!({omit_expression => true}, {
            $crate::__private::insta::assert_snapshot!($name, trace);
        });
    }};
    ($trace:expr $(,)?) => {{
        let trace: ::std::string::String = $trace;
        $crate::__private::insta::with_settings!({omit_expression => true}, {
            $crate::__private::insta::assert_snapshot!(trace);
        });
    }};
}
