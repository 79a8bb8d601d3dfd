//! `steadfast trace`: prints or exports the events of a run.

use std::fs::{self, File};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use steadfast::runtime::NodeId;
use steadfast_sim::__private::AnnotatedRun;
use steadfast_sim::Outcome;
use steadfast_sim::sweep::{Keep, PlannedRun};
use steadfast_sim::trace::file::{self, Footer, Header, TraceFile};
use steadfast_sim::trace::render::{Domain, Options, Renderer};
use steadfast_sim::trace::{Filter, FilterError, SHIVIZ_EXPRESSION, StableTrace, shiviz_of};
use steadfast_sim::view::Diagram;

use crate::capsules::current_build;
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::options::WatchdogArguments;
use crate::output::{Output, describe_outcome, note};
use crate::target::{Target, annotate, read_trace, require_trace, run_once};

#[derive(Debug, Args)]
pub(crate) struct TraceArguments {
    /// A scenario (with --seed), or a capsule, plan or trace file.
    #[arg(value_name = "SCENARIO|FILE")]
    target: String,
    /// Seed of the scenario.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Omit the note about a capsule of another build, and the comparison with a capsule's
    /// recorded result.
    #[arg(long, conflicts_with = "seed")]
    any_build: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = TraceFormat::Text)]
    format: TraceFormat,
    /// Omit low-level task, message and file events.
    #[arg(long)]
    story: bool,
    /// Prefix each line with its record number, as used in failure reports.
    #[arg(long)]
    numbers: bool,
    /// Write to this file, which must not exist, instead of standard output.
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    watchdog: WatchdogArguments,
    // Must be last, because its help heading also applies to any arguments that follow.
    #[command(flatten)]
    filter: FilterArguments,
}

/// The output format of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum TraceFormat {
    /// One line per event.
    Text,
    /// The form for snapshots: grouped by object, without times, with renumbered IDs. Accepts
    /// --node, --domain and --subject.
    Stable,
    /// JSON Lines, the format of trace files.
    Json,
    /// A web page with a searchable, zoomable diagram.
    Html,
    /// A sequence diagram of the main events, for issues and pull requests.
    Mermaid,
    /// A Perfetto trace; open the file at ui.perfetto.dev.
    Perfetto,
    /// A log for the ShiViz viewer.
    Shiviz,
}

/// Event filters. An event is shown only if it matches all of them.
#[derive(Debug, Args)]
#[command(next_help_heading = "Filters")]
struct FilterArguments {
    /// Show events on these nodes, such as n1,n2; "world" selects events outside any node.
    #[arg(long = "node", value_name = "NODE,…", value_delimiter = ',', value_parser = parse_node)]
    nodes: Vec<NodeFilter>,
    /// Show events in this time range, such as 1.2s..3s, 900ms.. or ..2s.
    #[arg(long, value_name = "FROM..TO", value_parser = parse_time_range)]
    time: Option<(Duration, Duration)>,
    /// Show events in these domains, such as registry,disk.
    #[arg(long = "domain", value_name = "DOMAIN,…", value_delimiter = ',', value_parser = parse_domain)]
    domains: Vec<Domain>,
    /// Show events about this process, service, lock, election, name, key or file. Part of
    /// a path also matches. Can be repeated.
    #[arg(long = "subject", value_name = "NAME")]
    subjects: Vec<String>,
    /// Show the record with this number, as used in failure reports, and the records around
    /// it. Implies --numbers.
    #[arg(long, value_name = "RECORD")]
    around: Option<u64>,
    /// Number of records to show before and after the --around record.
    #[arg(long, value_name = "N", default_value_t = 20, requires = "around")]
    context: usize,
}

/// A node, or `None` for events outside any node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NodeFilter(Option<NodeId>);

impl TraceArguments {
    /// Returns the event filter, or `None` if all events are selected.
    fn filter(&self) -> Option<Filter> {
        let FilterArguments {
            nodes,
            time,
            domains,
            subjects,
            around,
            context,
        } = &self.filter;
        let has_filter = self.story
            || !nodes.is_empty()
            || time.is_some()
            || !domains.is_empty()
            || !subjects.is_empty()
            || around.is_some();
        if !has_filter {
            return None;
        }
        let mut filter = Filter::new();
        for NodeFilter(node) in nodes {
            filter = filter.node(*node);
        }
        if let Some((from, to)) = time {
            filter = filter.time(*from, *to);
        }
        if self.story || !domains.is_empty() {
            let is_selected = |domain: &Domain| {
                (domains.is_empty() || domains.contains(domain))
                    && (!self.story || Options::STORY.domains.contains(*domain))
            };
            let selected = Domain::ALL.into_iter().filter(is_selected);
            filter = filter.domains(selected.collect());
        }
        for subject in subjects {
            filter = filter.subject(subject);
        }
        if let Some(record) = around {
            filter = filter.around(*record, *context);
        }
        Some(filter)
    }

    /// Returns the filters as a stable trace, or `None` if it does not support one of them.
    fn stable(&self) -> Option<StableTrace> {
        let filter = &self.filter;
        if self.story || filter.time.is_some() || filter.around.is_some() {
            return None;
        }
        let domains = filter.domains.iter().copied();
        let stable = domains.fold(StableTrace::new(), StableTrace::domain);
        let stable = filter.subjects.iter().fold(stable, StableTrace::subject);
        let mut nodes = filter.nodes.iter();
        nodes.try_fold(stable, |stable, NodeFilter(node)| {
            Some(stable.node((*node)?))
        })
    }
}

fn parse_node(text: &str) -> Result<NodeFilter, String> {
    if text == "world" {
        return Ok(NodeFilter(None));
    }
    let number = text
        .strip_prefix('n')
        .and_then(|number| number.parse().ok());
    let node = number.map(|number| NodeFilter(Some(NodeId(number))));
    node.ok_or_else(|| "expected a node name such as n1, or `world`".to_owned())
}

fn parse_domain(text: &str) -> Result<Domain, String> {
    Domain::from_word(text).ok_or_else(|| {
        let words = Domain::ALL.map(Domain::word).join(", ");
        format!("valid domains are {words}")
    })
}

fn parse_time_range(text: &str) -> Result<(Duration, Duration), String> {
    let Some((from, to)) = text.split_once("..") else {
        return Err("expected a range such as 1.2s..3s; either side can be omitted".to_owned());
    };
    let from = parse_bound(from, Duration::ZERO)?;
    let to = parse_bound(to, Duration::MAX)?;
    if from > to {
        return Err("the range ends before it starts".to_owned());
    }
    Ok((from, to))
}

/// Parses a duration as printed in traces and reports: `+1.200000000s`, `900ms`.
fn parse_bound(text: &str, default: Duration) -> Result<Duration, String> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(default);
    }
    let number = text.strip_prefix('+').unwrap_or(text);
    let unit = number.find(|char: char| !char.is_ascii_digit() && char != '.');
    let (number, unit) = number.split_at(unit.unwrap_or(number.len()));
    let seconds = match unit {
        "s" => 1.0,
        "ms" => 1e-3,
        "us" | "µs" => 1e-6,
        "ns" => 1e-9,
        _ => return Err(format!("{text:?} needs a unit: s, ms, us or ns")),
    };
    let number: f64 = number
        .parse()
        .map_err(|_| format!("invalid duration {text:?}"))?;
    Duration::try_from_secs_f64(number * seconds).map_err(|error| format!("{text:?}: {error}"))
}

pub(super) fn trace(
    arguments: &TraceArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    check(arguments)?;
    let target = Target::resolve(
        catalogue,
        &arguments.target,
        arguments.seed,
        arguments.any_build,
    )?;
    let Some(path) = &arguments.output else {
        let selection = load(&target, arguments)?;
        output.write(|mut stream| selection.write(&mut stream));
        return Ok(ExitCode::Passed);
    };
    // Create the file first, so that a name collision fails before the run.
    let created = File::create_new(path).map_err(|error| CommandError::unwritable(path, &error))?;
    let written = load(&target, arguments).and_then(|selection| {
        let mut file = BufWriter::new(created);
        let written = selection.write(&mut file).and_then(|()| file.flush());
        written.map_err(|error| CommandError::unwritable(path, &error))
    });
    if written.is_err() {
        // Remove the incomplete file. If that fails, the original error is enough.
        drop(fs::remove_file(path));
    }
    written.map(|()| ExitCode::Passed)
}

/// Rejects incompatible arguments.
fn check(arguments: &TraceArguments) -> Result<(), CommandError> {
    let format = arguments.format;
    if format == TraceFormat::Json && arguments.filter().is_some() {
        return Err(CommandError::usage(
            "--story and filters omit events, but a trace file must be complete",
            "omit them or choose another format; you can filter the file when you read it",
        ));
    }
    if arguments.numbers && format != TraceFormat::Text {
        return Err(CommandError::usage(
            "--numbers applies only to text output",
            "omit --numbers or --format",
        ));
    }
    if format == TraceFormat::Stable && arguments.stable().is_none() {
        return Err(CommandError::usage(
            "--format stable does not support --story, --time, --around or --node world",
            "select events with --domain, --subject or --node n1",
        ));
    }
    let is_text = matches!(
        format,
        TraceFormat::Text
            | TraceFormat::Stable
            | TraceFormat::Json
            | TraceFormat::Mermaid
            | TraceFormat::Shiviz
    );
    if !is_text && arguments.output.is_none() && io::stdout().is_terminal() {
        return Err(CommandError::usage(
            "this format cannot be written to a terminal",
            "write it to a new file: --output trace.html, or trace.json for Perfetto",
        ));
    }
    Ok(())
}

/// Reads the trace from a file, or runs the target to record it.
fn load<'a>(target: &Target, arguments: &'a TraceArguments) -> Result<Selection<'a>, CommandError> {
    let Some((scenario, source)) = target.source() else {
        return Selection::new(read_trace(Path::new(&arguments.target))?, arguments);
    };
    let watchdog = arguments.watchdog.build();
    let planned = run_once(scenario, source, Keep::Trace, watchdog)?;
    let is_whole_page = arguments.format == TraceFormat::Html && arguments.filter().is_none();
    let annotated = is_whole_page
        .then(|| annotate(scenario, &planned, watchdog).map(|replay| replay.run))
        .transpose()?;
    Ok(Selection {
        annotated,
        ..Selection::new(into_trace(planned)?, arguments)?
    })
}

fn into_trace(planned: PlannedRun) -> Result<TraceFile, CommandError> {
    let digest = require_trace(&planned)?;
    let report = planned.run.report;
    Ok(TraceFile {
        header: Header::new(planned.plan, current_build()?.to_string()),
        records: planned.run.trace,
        footer: Footer {
            digest,
            records: report.records,
            outcome: report.outcome,
        },
    })
}

/// A trace and the selection of records to show.
struct Selection<'a> {
    trace: TraceFile,
    arguments: &'a TraceArguments,
    /// Indices of the selected records, or `None` for all records.
    indices: Option<Vec<usize>>,
    /// The text for `--format stable`, or empty for any other format.
    stable: String,
    /// The run with its programs' own events, for an HTML page.
    annotated: Option<AnnotatedRun>,
}

impl<'a> Selection<'a> {
    fn new(trace: TraceFile, arguments: &'a TraceArguments) -> Result<Self, CommandError> {
        let selected = arguments
            .filter()
            .map(|filter| filter.select(&trace.records));
        let unmatched = |error: FilterError| {
            CommandError::usage(error.to_string(), "omit this filter to see all events")
        };
        let indices = selected.transpose().map_err(unmatched)?;
        let stable = match arguments.stable() {
            Some(stable) if arguments.format == TraceFormat::Stable => {
                stable.render(&trace.records).map_err(unmatched)?
            }
            Some(_) | None => String::new(),
        };
        Ok(Self {
            trace,
            arguments,
            indices,
            stable,
            annotated: None,
        })
    }

    fn write(&self, mut out: &mut dyn Write) -> io::Result<()> {
        let TraceFile {
            header,
            records,
            footer,
        } = &self.trace;
        let mut diagram = Diagram::new(&header.plan, records, &footer.outcome);
        if let Some(indices) = &self.indices {
            diagram = diagram.only(indices.clone());
        }
        match self.arguments.format {
            TraceFormat::Text => self.write_lines(out),
            TraceFormat::Stable => out.write_all(self.stable.as_bytes()),
            TraceFormat::Json => file::write(&mut out, header, records, footer),
            TraceFormat::Html => match &self.annotated {
                Some(annotated) => annotated.html(out),
                None => diagram.html(out),
            },
            TraceFormat::Mermaid => diagram.mermaid(out),
            TraceFormat::Perfetto => diagram.perfetto(out),
            TraceFormat::Shiviz => {
                note(&format!(
                    "in ShiViz, use the log parsing expression {SHIVIZ_EXPRESSION}"
                ));
                let all = || (0..records.len()).collect();
                let indices = self.indices.clone().unwrap_or_else(all);
                out.write_all(shiviz_of(records, indices, self.options()).as_bytes())
            }
        }
    }

    const fn options(&self) -> Options {
        if self.arguments.story {
            Options::STORY
        } else {
            Options::FULL
        }
    }

    fn write_lines(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut renderer = Renderer::new(self.options());
        let mut indices = self.indices.iter().flatten().peekable();
        for (index, record) in self.trace.records.iter().enumerate() {
            if self.indices.is_some() && indices.next_if_eq(&&index).is_none() {
                renderer.learn(record);
                continue;
            }
            let Some(line) = renderer.line(record) else {
                continue;
            };
            let around = self.arguments.filter.around;
            if around == Some(record.index) {
                write!(out, ">{:>6} ", record.index)?;
            } else if self.arguments.numbers || around.is_some() {
                write!(out, "{:>7} ", record.index)?;
            }
            writeln!(out, "{line}")?;
        }
        let end = describe_failure(&self.trace.footer.outcome);
        end.map_or(Ok(()), |end| writeln!(out, "{end}"))
    }
}

/// Describes the outcome of a failed run. Returns `None` if it passed.
fn describe_failure(outcome: &Outcome) -> Option<String> {
    match outcome {
        Outcome::Passed => None,
        Outcome::Violated(violation) => Some(format!(
            "{} (record {})",
            describe_outcome(outcome),
            violation.index
        )),
        Outcome::Stalled { .. } | Outcome::Diverged { .. } | Outcome::Panicked { .. } => {
            Some(describe_outcome(outcome))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_time_ranges_in_trace_format() {
        let ms = Duration::from_millis;
        assert_eq!(parse_time_range("1.2s..3s"), Ok((ms(1_200), ms(3_000))));
        assert_eq!(
            parse_time_range("+0.000000126s.."),
            Ok((Duration::from_nanos(126), Duration::MAX))
        );
        assert_eq!(parse_time_range("..900ms"), Ok((Duration::ZERO, ms(900))));
        for (wrong, why) in [
            ("3s", "either side"),
            ("3..4", "needs a unit"),
            ("1.2.3s..", "invalid duration"),
            ("3s..1s", "ends before"),
        ] {
            let error = parse_time_range(wrong).unwrap_err();
            assert!(error.contains(why), "{wrong}");
        }
    }
}
