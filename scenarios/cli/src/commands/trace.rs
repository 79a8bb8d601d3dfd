//! `steadfast trace`: prints or exports the events of a run.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, IsTerminal, Write};
use std::path::Path;

use steadfast_sim::Outcome;
use steadfast_sim::sweep::{Keep, PlannedRun, Watchdog, run_isolated};
use steadfast_sim::trace::file::{self, Footer, Header, TraceFile};
use steadfast_sim::trace::render::{Options, Renderer};
use steadfast_sim::trace::{FilterError, SHIVIZ_EXPRESSION, shiviz_of};
use steadfast_sim::view::Diagram;

use super::failures::current_build;
use super::target::{Target, source};
use crate::cli::{Catalogue, CommandError, Output, TraceArguments, TraceFormat};
use crate::exit_code::ExitCode;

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
        let selection = Selection::new(load(&target, arguments)?, arguments)?;
        output.write(|mut stream| selection.write(&mut stream))?;
        return Ok(ExitCode::Passed);
    };
    // Create the file first, so that a name collision fails before the run.
    let created = File::create_new(path).map_err(|error| CommandError::unwritable(path, &error))?;
    let written = load(&target, arguments)
        .and_then(|trace| Selection::new(trace, arguments))
        .and_then(|selection| {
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
fn load(target: &Target, arguments: &TraceArguments) -> Result<TraceFile, CommandError> {
    let Some((scenario, source)) = source(target) else {
        return read(Path::new(&arguments.target));
    };
    let watchdog = Watchdog::new(arguments.watchdog.limit()).with_model(target.model());
    let planned = run_isolated(scenario, source, Keep::Trace, watchdog)
        .map_err(|error| CommandError::internal("cannot execute the run", &error))?;
    into_trace(planned)
}

fn read(path: &Path) -> Result<TraceFile, CommandError> {
    let named = |error: &dyn std::fmt::Display| format!("trace file {}: {error}", path.display());
    let file = File::open(path)
        .map_err(|error| CommandError::usage(named(&error), "pass a readable file"))?;
    file::read(BufReader::new(file))
        .map_err(|error| CommandError::usage(named(&error), error.remedy()))
}

fn into_trace(planned: PlannedRun) -> Result<TraceFile, CommandError> {
    let report = planned.run.report;
    let Some(digest) = report.known_digest() else {
        return Err(CommandError::no_trace(&planned.plan, &report.outcome));
    };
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
            TraceFormat::Html => diagram.html(out),
            TraceFormat::Mermaid => diagram.mermaid(out),
            TraceFormat::Perfetto => diagram.perfetto(out),
            TraceFormat::Shiviz => {
                let hint =
                    format!("note: in ShiViz, use the log parsing expression {SHIVIZ_EXPRESSION}");
                // Ignore write errors: the note is optional.
                drop(writeln!(io::stderr(), "{hint}"));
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
            if self.arguments.numbers {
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
            "{}: {}: {} (record {})",
            outcome.word(),
            violation.checker,
            violation.invariant,
            violation.index
        )),
        Outcome::Stalled { .. } | Outcome::Diverged { .. } | Outcome::Panicked { .. } => {
            Some(outcome.key())
        }
    }
}
