//! Formats a failed run as a report that fits on one screen.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use super::description::description;
use super::difference::difference;
use super::plan::{describe_named_episode, describe_run};
use crate::fault::{Episode, Fault};
use crate::plan::Plan;
use crate::record::{
    EpisodeReport, Outcome, PlannedRun, RunReport, StallBound, TaskLine, Violation,
};
use crate::trace::Recorder;
use crate::trace::annotation::ProgramNames;

/// Maximum number of lines in a failure report.
pub(crate) const LINES_MAX: usize = 40;

/// Maximum number of characters per line, except for lines with paths and commands.
pub(crate) const LINE_CHARS_MAX: usize = 160;

/// Maximum number of lines for the failure details and for the fault episodes.
const DETAIL_LINES_MAX: usize = 11;
const EPISODE_LINES_MAX: usize = 6;

/// Maximum number of lines for the failure of each of two diverging runs, and for all their details.
const OWN_LINES_MAX: usize = 5;
const DIVERGED_LINES_MAX: usize = 2 * OWN_LINES_MAX + 5;

/// The last lines of the details of diverging runs.
const DIVERGED_ADVICE: &str = "likely causes: real I/O, unsimulated randomness (rand 0.8, old \
                               versions of uuid), memory addresses or process-wide state\n\
                               in a test, `.check_determinism()` shows the first event that differs";

/// Number of lines reserved for commands, including those that a caller may add.
const COMMANDS_LINES: usize = 8;

/// Maximum number of lines that one detail line is wrapped into.
const WRAPPED_MAX: usize = 4;

/// A human-readable report of a failed run.
#[derive(Debug, Clone, Copy)]
pub struct FailureReport<'a> {
    /// The run, including the lines that explain its failure.
    pub planned: &'a PlannedRun,
    /// The capsule that replays the run, if one was written.
    pub capsule: Option<&'a Path>,
    /// The command that prints the full trace, if any.
    pub trace: Option<&'a str>,
    /// The exact command that reproduces the run.
    pub command: &'a str,
}

impl fmt::Display for FailureReport<'_> {
    /// Writes at most 40 lines, without a trailing newline. The last line is the
    /// command.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text_with(&[]))
    }
}

impl FailureReport<'_> {
    /// Returns the report with extra lines, such as further commands, inserted before the last two.
    /// They count towards the 40 lines and are never truncated, because they may contain paths.
    #[must_use]
    pub fn text_with(&self, more: &[String]) -> String {
        let tail = &self.planned.run.report.tail;
        let events = |max: usize| tail[tail.len().saturating_sub(max)..].to_vec();
        self.text_with_events(more, &ProgramNames::default(), &events)
    }

    /// Like [`text_with`](Self::text_with). `events` returns at most the given number of lines.
    pub(crate) fn text_with_events(
        &self,
        more: &[String],
        names: &ProgramNames,
        events: &dyn Fn(usize) -> Vec<String>,
    ) -> String {
        let plan = &self.planned.plan;
        let report = &self.planned.run.report;
        let mut lines = failure(plan, report);
        lines.extend(mentioned_hosts(&report.outcome, names));
        let plan_lines = plan_lines(plan, report, names);
        let mut commands = Vec::new();
        if let Some(capsule) = self.capsule {
            commands.push(format!("  capsule: {}", capsule.display()));
        }
        if let Some(trace) = self.trace {
            commands.push(format!("  full trace: {trace}"));
        }
        commands.extend(more.iter().map(|line| format!("  {line}")));
        commands.push("reproduce with:".to_owned());
        commands.push(self.command.to_owned());
        // Add one line for the heading.
        let taken = lines.len() + plan_lines.len() + commands.len() + 1;
        let available = LINES_MAX.saturating_sub(taken);
        let events = events(available);
        // The last line may only count the omitted records.
        if events.iter().any(|line| !line.starts_with('…')) {
            lines.push("  relevant events, by record number:".to_owned());
            lines.extend(events.iter().map(|line| format!("  {line}")));
        }
        lines.extend(plan_lines);
        let mut lines: Vec<_> = lines.iter().map(|line| clipped(line)).collect();
        lines.extend(commands.iter().map(|line| without_control(line)));
        lines.join("\n")
    }
}

/// Returns the number of lines that the rest of the report leaves for the relevant events.
pub(crate) fn explanation_lines_max(plan: &Plan, report: &RunReport) -> usize {
    let rest =
        failure(plan, report).len() + plan_lines(plan, report, &ProgramNames::default()).len();
    LINES_MAX.saturating_sub(rest + COMMANDS_LINES + 1)
}

/// Describes the failure and when it occurred.
fn failure(plan: &Plan, report: &RunReport) -> Vec<String> {
    let heading = format!(
        "{} seed {}: {}",
        plan.scenario,
        plan.seed,
        report.outcome.word()
    );
    let detail = detail(plan, report);
    let detail: Vec<_> = detail.iter().flat_map(|line| wrapped(line)).collect();
    let mut lines = vec![heading];
    let lines_max = if matches!(report.outcome, Outcome::Diverged { .. }) {
        DIVERGED_LINES_MAX
    } else {
        DETAIL_LINES_MAX
    };
    lines.extend(capped(&detail, lines_max, "  "));
    lines.push(format!("  {}", failure_time(report)));
    lines
}

/// Names the hosts that a checker has mentioned. It reads the trace, which has only their IDs.
fn mentioned_hosts(outcome: &Outcome, names: &ProgramNames) -> Option<String> {
    let Outcome::Violated(violation) = outcome else {
        return None;
    };
    let words = violation.detail.split(|next: char| !next.is_alphanumeric());
    let words = BTreeSet::from_iter(words);
    let mut hosts = Vec::new();
    for &node in names.hosts.keys() {
        let (id, name) = (node.to_string(), names.node(node));
        if words.contains(id.as_str()) && name != id {
            hosts.push(format!("{id} is {name}"));
        }
    }
    (!hosts.is_empty()).then(|| format!("  {}", hosts.join(", ")))
}

/// Returns the heading of a report and the first line of its failure, as one line.
pub(crate) fn headline(planned: &PlannedRun) -> String {
    let lines = failure(&planned.plan, &planned.run.report);
    without_control(&format!("{}: {}", lines[0], lines[1].trim()))
}

/// Appends a run's own failure, if any, to the line that describes it in an [`Outcome::Diverged`].
pub(crate) fn with_own_failure(line: String, planned: &PlannedRun) -> String {
    let detail = detail(&planned.plan, &planned.run.report);
    let mut lines = vec![line];
    lines.extend(capped(&detail, OWN_LINES_MAX, "  "));
    lines.join("\n")
}

/// Describes the plan and its fault episodes.
fn plan_lines(plan: &Plan, report: &RunReport, names: &ProgramNames) -> Vec<String> {
    let shows_duration = report.simulated <= plan.limits.safety;
    let mut lines = vec![format!(
        "  plan: {}",
        describe_run(plan, names, shows_duration)
    )];
    let called = report
        .episodes
        .iter()
        .filter(|status| status.is_from_call());
    let started = called.clone().count();
    if started > 0 {
        let effective = called.filter(|status| status.effective).count();
        lines.push(format!(
            "  faults from calls: {started} started, {effective} effective"
        ));
    }
    if plan.episodes.is_empty() {
        return lines;
    }
    let status = |index: usize| report.episodes.get(index);
    let is_effective = |index: &usize| status(*index).is_some_and(|episode| episode.effective);
    let (effective, others): (Vec<_>, Vec<_>) = (0..plan.episodes.len()).partition(is_effective);
    lines.push(format!(
        "  faults: {} planned, {} effective",
        plan.episodes.len(),
        effective.len()
    ));
    let describe = |index: usize| {
        let status = status(index).map_or("unknown", status_text);
        format!(
            "{index} {} ({status})",
            describe_named_episode(&plan.episodes[index], names)
        )
    };
    // List effective episodes first: the others cannot have caused the failure.
    let ordered = effective.into_iter().chain(others);
    let episodes: Vec<_> = ordered.map(describe).collect();
    lines.extend(capped_end(&episodes, EPISODE_LINES_MAX, "    "));
    lines
}

/// Returns the most informative status of an episode.
const fn status_text(episode: &EpisodeReport) -> &'static str {
    match episode {
        EpisodeReport {
            effective: true,
            healed: true,
            ..
        } => "effective, healed",
        EpisodeReport {
            effective: true, ..
        } => "effective",
        EpisodeReport { fired: true, .. } => "fired without effect",
        EpisodeReport { armed: true, .. } => "armed, not fired",
        EpisodeReport { .. } => "not armed",
    }
}

/// Returns the standard names of a violation's checker and invariant, and its detail for a reader. It
/// has no names if the detail is the user's error, or states the invariant itself.
pub(crate) fn violation_text(violation: &Violation) -> (Option<(&str, &str)>, &str) {
    let checker = violation.checker.as_str();
    let invariant = violation.invariant.as_str();
    if violation.is_from_user() && !violation.detail.trim().is_empty() {
        return (None, &violation.detail);
    }
    let names = description(checker, invariant).unwrap_or((checker, invariant));
    (Some(names), &violation.detail)
}

/// Returns the detail lines of an outcome.
fn detail(plan: &Plan, report: &RunReport) -> Vec<String> {
    match &report.outcome {
        Outcome::Passed => Vec::new(),
        Outcome::Violated(violation) => {
            let (invariant, detail) = violation_text(violation);
            let heading = invariant.map(|(checker, invariant)| format!("{checker}: {invariant}"));
            heading
                .into_iter()
                .chain(detail.lines().map(str::to_owned))
                .collect()
        }
        Outcome::Stalled {
            bound: StallBound::WallClock,
            live,
        } => {
            let killed =
                "the run was killed at its timeout (`--watchdog`, or `.watchdog(…)` in a test)";
            let mut lines = vec![killed.to_owned()];
            lines.extend(live.iter().cloned());
            lines
        }
        Outcome::Stalled { bound, live } => {
            let mut lines = remedy(*bound, plan, report);
            if !live.is_empty() {
                let more = if live.len() < Outcome::TASKS_MAX {
                    ""
                } else {
                    " or more"
                };
                lines.push(format!("live tasks: {}{more}", live.len()));
            }
            lines.extend(tasks(live));
            lines
        }
        Outcome::Diverged {
            index,
            expected,
            found,
        } => {
            let text = format!(
                "two runs diverged at record {index}, or at most {} records later\n\
                 expected: {expected}\nfound:    {found}\n{DIVERGED_ADVICE}",
                Recorder::PREFIX_RECORDS
            );
            text.lines().map(str::to_owned).collect()
        }
        Outcome::Panicked { text, place } => {
            let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
            lines.extend(difference(text));
            lines.extend(place.iter().map(|place| format!("at {place}")));
            lines
        }
    }
}

/// Explains an exceeded plan limit.
fn remedy(bound: StallBound, plan: &Plan, report: &RunReport) -> Vec<String> {
    let limits = &plan.limits;
    match bound {
        StallBound::Safety => {
            let mut lines = vec![format!(
                "the workload did not finish within {:?} of simulated time: plan.limits.safety, \
                 plus a grace period",
                limits.safety
            )];
            lines.extend(obstacle(plan, report));
            lines
        }
        StallBound::Liveness => vec![format!(
            "the healed nodes had not converged after {:?} of simulated time: plan.limits.liveness",
            limits.liveness
        )],
        StallBound::Stop => vec![format!(
            "the nodes did not shut down within {:?} each: plan.limits.stop",
            limits.stop
        )],
        StallBound::Records => vec![format!(
            "the trace has more than {} records: plan.limits.records_max",
            limits.records_max
        )],
        StallBound::WallClock | StallBound::Deadlock => vec![bound.to_string()],
    }
}

/// Describes the faults that may have kept the workload from finishing.
fn obstacle(plan: &Plan, report: &RunReport) -> Option<String> {
    let episodes = report.episodes.iter().enumerate();
    let mut permanent = Vec::new();
    let mut active = Vec::new();
    let mut has_crash = false;
    for (index, status) in episodes.filter(|(_, status)| status.effective) {
        let planned = plan.episodes.get(index);
        has_crash |= status.fault == Fault::Crash { wipe_disk: false }.word()
            || planned.is_some_and(|episode| episode.fault.ends_program());
        let name = format!("{index} ({})", status.fault);
        if planned.is_some_and(Episode::is_permanent) {
            permanent.push(name);
        } else if !status.healed {
            active.push(name);
        }
    }
    if !permanent.is_empty() {
        return Some(format!(
            "permanent faults outlast the workload: {}; give them a duration, or do not wait for \
             the affected nodes",
            permanent.join(", ")
        ));
    }
    if !active.is_empty() {
        return Some(format!("faults that had not ended: {}", active.join(", ")));
    }
    let hint =
        "a call to a crashed node may never complete: add a timeout, such as `World::within`";
    has_crash.then(|| hint.to_owned())
}

/// Describes when the failure occurred, if known.
fn failure_time(report: &RunReport) -> String {
    let Some(digest) = report.known_digest() else {
        return "no trace is available: the run's process terminated".to_owned();
    };
    match &report.outcome {
        Outcome::Violated(violation) => format!(
            "at +{}.{:09}s, record {} of {}, digest {digest}",
            violation.time / 1_000_000_000,
            violation.time % 1_000_000_000,
            violation.index,
            report.records
        ),
        Outcome::Passed
        | Outcome::Stalled { .. }
        | Outcome::Diverged { .. }
        | Outcome::Panicked { .. } => format!(
            "after {:?} of simulated time, {} records, digest {digest}",
            report.simulated, report.records
        ),
    }
}

/// Lists the live tasks: one line per distinct known wait, then one line per node for
/// the others, omitting those that have live descendants.
fn tasks(live: &[String]) -> Vec<String> {
    let mut waiting = Vec::new();
    let mut named = Vec::new();
    for line in live {
        match TaskLine::parse(line) {
            TaskLine::Waiting(line) => waiting.push(line),
            TaskLine::Named { owner, path } => named.push((owner, path)),
        }
    }
    let mut nodes: Vec<(&str, Vec<&str>)> = Vec::new();
    for &(node, name) in &named {
        let below = format!("{name}/");
        let is_below = |&(owner, path): &(&str, &str)| owner == node && path.starts_with(&below);
        if named.iter().any(is_below) {
            continue;
        }
        match nodes.last_mut() {
            Some((last, names)) if *last == node => names.push(name),
            Some(_) | None => nodes.push((node, vec![name])),
        }
    }
    let line = |(node, names): (&str, Vec<&str>)| format!("  {node} {}", names.join(", "));
    let waiting = waiting
        .chunk_by(PartialEq::eq)
        .map(|equal| match equal.len() {
            1 => format!("  {}", equal[0]),
            count => format!("  {count} × {}", equal[0]),
        });
    waiting.chain(nodes.into_iter().map(line)).collect()
}

/// Indents `lines`. If there are too many, keeps the first ones and the last one, which may
/// be the conclusion.
fn capped(lines: &[String], lines_max: usize, indent: &str) -> Vec<String> {
    if lines.len() <= lines_max {
        return indented(lines, indent);
    }
    let last = &lines[lines.len() - 1];
    let first = &lines[..lines_max - 2];
    let mut capped = indented(first, indent);
    let more = lines.len() - first.len() - 1;
    capped.push(format!("{indent}… {more} more lines"));
    capped.push(format!("{indent}{last}"));
    capped
}

/// Indents `lines`. If there are too many, keeps the first ones and counts the rest.
fn capped_end(lines: &[String], lines_max: usize, indent: &str) -> Vec<String> {
    let more = lines.len().saturating_sub(lines_max - 1);
    let shown = if more > 1 { lines_max - 1 } else { lines.len() };
    let mut capped = indented(&lines[..shown], indent);
    if more > 1 {
        capped.push(format!("{indent}and {more} more"));
    }
    capped
}

fn indented(lines: &[String], indent: &str) -> Vec<String> {
    lines.iter().map(|line| format!("{indent}{line}")).collect()
}

/// Wraps a long line into at most `WRAPPED_MAX` lines.
fn wrapped(line: &str) -> Vec<String> {
    let width = LINE_CHARS_MAX - 6;
    let mut lines = Vec::new();
    let mut rest = line;
    while lines.len() + 1 < WRAPPED_MAX {
        let Some((end, _)) = rest.char_indices().nth(width) else {
            break;
        };
        let end = match rest[..end].rfind(' ') {
            Some(space) if space > end / 2 => space + 1,
            Some(_) | None => end,
        };
        let indent = if lines.is_empty() { "" } else { "  " };
        lines.push(format!("{indent}{}", rest[..end].trim_end()));
        rest = &rest[end..];
    }
    let indent = if lines.is_empty() { "" } else { "  " };
    lines.push(format!("{indent}{rest}"));
    lines
}

fn without_control(line: &str) -> String {
    line.replace(char::is_control, " ")
}

/// Replaces control characters and truncates the line to the maximum length.
fn clipped(line: &str) -> String {
    let clean = without_control(line);
    if clean.chars().count() <= LINE_CHARS_MAX {
        return clean;
    }
    let mut cut: String = clean.chars().take(LINE_CHARS_MAX - 1).collect();
    cut.push('…');
    cut
}
