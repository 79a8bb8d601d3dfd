//! Arguments of `trace`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use steadfast::runtime::NodeId;
use steadfast_sim::trace::render::{Domain, Options};
use steadfast_sim::trace::{Filter, StableTrace};

use super::WatchdogArguments;

#[derive(Debug, Args)]
pub(crate) struct TraceArguments {
    /// A scenario (with --seed), or a capsule, plan or trace file.
    #[arg(value_name = "SCENARIO|FILE")]
    pub(crate) target: String,
    /// Seed of the scenario.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Run a capsule's plan even if another build wrote the capsule, and skip the
    /// comparison with its recorded result.
    #[arg(long, conflicts_with = "seed")]
    pub(crate) any_build: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = TraceFormat::Text)]
    pub(crate) format: TraceFormat,
    /// Omit low-level task, message and file events.
    #[arg(long)]
    pub(crate) story: bool,
    /// Prefix each line with its record number, as used in failure reports.
    #[arg(long)]
    pub(crate) numbers: bool,
    /// Write to this file, which must not exist, instead of standard output.
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
    // Must be last, because its help heading also applies to any arguments that follow.
    #[command(flatten)]
    filter: FilterArguments,
}

/// The output format of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum TraceFormat {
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
    /// it.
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
    pub(crate) fn filter(&self) -> Option<Filter> {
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
    pub(crate) fn stable(&self) -> Option<StableTrace> {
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
            assert!(
                parse_time_range(wrong).unwrap_err().contains(why),
                "{wrong}"
            );
        }
    }
}
