//! The subcommands, one per module, each with its arguments. Doc comments on arguments and on
//! the variants of [`Command`] are the `--help` texts.

mod certificates;
mod check;
mod completions;
mod coverage;
mod diff;
mod list;
mod man;
mod merge;
mod replay;
mod run;
mod selftest;
mod shrink;
mod trace;

use clap::{Parser, Subcommand};

use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::interruption::reset_ignored_sigchld;
use crate::output::Output;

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
    List(list::ListArguments),
    /// Run scenarios over a range of seeds (a sweep).
    #[command(after_help = ExitCode::HELP)]
    Run(run::RunArguments),
    /// Test programs in any language under faults, as described by a TOML file.
    #[command(after_help = ExitCode::HELP, mut_args = run::test::adapt)]
    Test(run::RunArguments),
    /// Merge the journals of a sweep that was run in parts.
    #[command(after_help = ExitCode::HELP)]
    Merge(merge::MergeArguments),
    /// Rerun a seed or a capsule (replay file) and compare the digests.
    #[command(after_help = ExitCode::HELP)]
    Replay(replay::ReplayArguments),
    /// Shrink a failing run and write a minimized capsule and a regression test.
    #[command(after_help = ExitCode::HELP)]
    Shrink(shrink::ShrinkArguments),
    /// Check determinism: run seeds in two processes and report the first difference.
    #[command(after_help = ExitCode::HELP)]
    Selftest(selftest::SelftestArguments),
    /// Show the events of a seed, a capsule or a trace file.
    Trace(trace::TraceArguments),
    /// Find the first event that differs between two runs, or a failing and a passing run.
    ///
    /// Exits with code 0 if the runs are identical and with 10 if they differ.
    #[command(after_help = ExitCode::HELP)]
    Diff(diff::DiffArguments),
    /// Report which faults hit which protocol phases, and which events never occurred.
    #[command(after_help = ExitCode::HELP)]
    Coverage(coverage::CoverageArguments),
    /// Check a recorded history: for linearizability, isolation or lost data.
    #[command(after_help = ExitCode::HELP, after_long_help = check::HELP)]
    Check(check::CheckArguments),
    /// Generate a development CA and TLS certificates for the nodes of a cluster.
    Certificates(certificates::CertificatesArguments),
    /// Generate a shell completion script for commands, options and scenarios.
    Completions(completions::CompletionsArguments),
    /// Generate a manual page: steadfast man | man -l -
    Man(man::ManArguments),
    /// Run a single node. Started and controlled by `run --world real`.
    #[command(name = run::NODE, hide = true)]
    Node,
}

/// Executes a command and returns its exit code.
pub(crate) fn execute(command: &Command, catalogue: &Catalogue) -> Result<ExitCode, CommandError> {
    reset_ignored_sigchld()
        .map_err(|error| CommandError::internal("cannot reset SIGCHLD", &error))?;
    let mut output = Output::stdout();
    let code = match command {
        Command::List(arguments) => list::list(arguments, catalogue, &mut output),
        Command::Run(arguments) => run::run(arguments, catalogue, &mut output),
        Command::Test(arguments) => run::test::test(arguments, catalogue, &mut output),
        Command::Merge(arguments) => merge::merge(arguments, catalogue, &mut output),
        Command::Replay(arguments) => replay::replay(arguments, catalogue, &mut output),
        Command::Shrink(arguments) => shrink::shrink(arguments, catalogue, &mut output),
        Command::Selftest(arguments) => selftest::selftest(arguments, catalogue, &mut output),
        Command::Trace(arguments) => trace::trace(arguments, catalogue, &mut output),
        Command::Diff(arguments) => diff::diff(arguments, catalogue, &mut output),
        Command::Coverage(arguments) => coverage::coverage(arguments, catalogue, &mut output),
        Command::Check(arguments) => check::check(arguments, &mut output),
        Command::Certificates(arguments) => certificates::certificates(arguments, &mut output),
        Command::Completions(arguments) => {
            completions::completions(arguments, catalogue, &mut output)
        }
        Command::Man(arguments) => man::man(arguments, &mut output),
        Command::Node => return run::node(catalogue),
    }?;
    output.flush();
    // The exit code of a detected failure takes precedence over that of lost output.
    if code == ExitCode::Passed && output.is_lost() {
        return Ok(ExitCode::Internal);
    }
    Ok(code)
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
        let package = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
        // The published package does not contain the manual.
        if package.join("Cargo.toml.orig").exists() {
            return;
        }
        let read = |page| std::fs::read_to_string(package.join("../../docs").join(page)).unwrap();
        let manual = read("sweeps.md") + &read("test-files.md");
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
