//! Command-line arguments. Their doc comments are the `--help` texts.

mod certificates;
mod check;
mod completions;
mod coverage;
mod date;
mod diff;
mod duration;
mod list;
mod merge;
mod replay;
mod run;
mod selftest;
mod shard;
mod shrink;
mod trace;
mod watchdog;
mod world;

use clap::{Parser, Subcommand, ValueEnum};

use crate::exit_code::ExitCode;

pub(crate) use certificates::CertificatesArguments;
pub(crate) use check::{CheckArguments, InputFormat, ModelName};
pub(crate) use completions::{CompletionsArguments, ManArguments};
pub(crate) use coverage::CoverageArguments;
pub(crate) use date::Date;
pub(crate) use diff::DiffArguments;
pub(crate) use duration::{parse_duration, parse_timestamp};
pub(crate) use list::ListArguments;
pub(crate) use merge::MergeArguments;
pub(crate) use replay::ReplayArguments;
pub(crate) use run::{RunArguments, parse_jobs};
pub(crate) use selftest::SelftestArguments;
pub(crate) use shard::Shard;
pub(crate) use shrink::ShrinkArguments;
pub(crate) use trace::{TraceArguments, TraceFormat};
pub(crate) use watchdog::{WATCHDOG_RANGE, WatchdogArguments};
pub(crate) use world::{World, WorldArguments};

/// Runs seeded fault-injection scenarios in a deterministic simulation and replays
/// failures.
#[derive(Debug, Parser)]
#[command(name = "steadfast", version, after_help = ExitCode::HELP, propagate_version = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List scenarios, specimens (known-bad scenarios) and faults.
    List(ListArguments),
    /// Run scenarios over a range of seeds (a sweep).
    #[command(after_help = ExitCode::HELP)]
    Run(RunArguments),
    /// Merge the journals of a sweep that was run in parts.
    #[command(after_help = ExitCode::HELP)]
    Merge(MergeArguments),
    /// Rerun a seed or a capsule (replay file) and compare the digests.
    #[command(after_help = ExitCode::HELP)]
    Replay(ReplayArguments),
    /// Shrink a failing run and write a minimized capsule and a regression test.
    #[command(after_help = ExitCode::HELP)]
    Shrink(ShrinkArguments),
    /// Check determinism: run seeds in two processes and report the first difference.
    #[command(after_help = ExitCode::HELP)]
    Selftest(SelftestArguments),
    /// Show the events of a seed, a capsule or a trace file.
    Trace(TraceArguments),
    /// Find the first event that differs between two runs, or a failing and a passing run.
    ///
    /// Exits with code 0 if the runs are identical and with 10 if they differ.
    #[command(after_help = ExitCode::HELP)]
    Diff(DiffArguments),
    /// Report which faults hit which protocol phases, and which events never occurred.
    #[command(after_help = ExitCode::HELP)]
    Coverage(CoverageArguments),
    /// Check whether a recorded history is linearizable.
    #[command(after_help = ExitCode::HELP, after_long_help = check::HELP)]
    Check(CheckArguments),
    /// Generate a development CA and TLS certificates for the nodes of a cluster.
    Certificates(CertificatesArguments),
    /// Generate a shell completion script for commands, options and scenarios.
    Completions(CompletionsArguments),
    /// Generate a manual page: steadfast man | man -l -
    Man(ManArguments),
    /// Run a single node. Started and controlled by `run --world real`.
    #[command(name = NODE, hide = true)]
    Node,
}

/// Name of the subcommand that `run --world real` uses to start a node.
pub(crate) const NODE: &str = "real-node";

/// The output format of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    Text,
    /// Machine-readable JSON.
    Json,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn argument_definitions_are_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn command_lines_in_the_manual_parse() {
        let manual = include_str!("../../../../../docs/sweeps.md");
        let lines = manual
            .lines()
            .map(|line| line.trim_start_matches("- run: "));
        let lines: Vec<_> = lines
            .filter(|line| line.starts_with("steadfast "))
            .collect();
        assert!(lines.len() > 10);
        for line in lines {
            let line = line.replace("\"$(date -u +%F)\"", "2026-12-20");
            let command = line.split(['>', '|']).next().unwrap_or_default();
            let parsed = Arguments::try_parse_from(command.split_whitespace());
            assert!(parsed.is_ok(), "{line}: {parsed:?}");
        }
    }
}
