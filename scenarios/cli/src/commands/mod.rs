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
    /// List scenarios, specimens (known-bad scenarios) and faults, or invariants.
    List(list::ListArguments),
    /// Run scenarios over a range of seeds (a sweep).
    ///
    /// Every scenario runs its first seed before any runs a second, so even a short sweep
    /// covers every scenario. No environment variable affects the result. A passing sweep of
    /// built-in scenarios prints how many runs were checked for orphaned tasks and swallowed
    /// errors. That excludes specimens and `failure_model`, which drops failures on purpose.
    ///
    /// On SIGINT or SIGTERM, a sweep skips shrinking and prints the results so far. A second
    /// signal exits without results, but only if it arrives at least a second after the first.
    /// The `timeout` program, which signals twice, therefore keeps the results. Pass it
    /// --preserve-status to get the sweep's exit code. For a time limit, prefer --for, which
    /// also shrinks the failures.
    ///
    /// If a run is killed from outside, as by the OOM killer, the sweep stops with exit code 1
    /// and keeps its earlier results.
    #[command(after_help = ExitCode::HELP)]
    Run(run::RunArguments),
    /// Test programs in any language under faults, as described by a TOML file
    ///
    /// A command with shell syntax runs in `/bin/sh -e`, which stops at the first failure.
    /// As usual, the shell ignores a failure before `&&`, after `!`, in a `$(...)` that is
    /// an argument, and before the last command of a pipeline. The command of `check` runs
    /// in bash if it has a pipeline, so that any command of the pipeline can fail it. That
    /// does not apply within a script or a shell that `check` starts, nor to a command that
    /// SIGPIPE ends, as before `grep -q`. Background processes end with their program, so
    /// wait for each with its own `wait $pid`. A `wait` without arguments ignores their
    /// failures, and is allowed only in the `command` of a host.
    ///
    /// A stop sends SIGTERM, or SIGINT to a program that handles only that. A program that
    /// handles neither is killed. The run fails if the host aborts, which a shell reports as
    /// exit code 134, or if it does not exit within `timeout` once the faults have ended.
    /// With `restart_on_failure`, a host may abort during a `stop` fault. Other exit codes
    /// are accepted, and those of a server's child processes are ignored. If the host is a
    /// shell, the shell is killed and each of its running commands is stopped. A shell with
    /// a `trap` for TERM or, in bash, EXIT receives the signal along with its commands, and
    /// must wait for them itself.
    ///
    /// Besides a violation of its model, a run with a history fails if:
    ///
    /// - a client prints no operation although it has a `history`, or a host prints one;
    /// - an operation never gets a completion;
    /// - no operation succeeds although no fault had an effect; or
    /// - `check` uses a key, and none of its operations on that key is `ok`. A refused
    ///   `cas` or `acquire` is an `ok` with the value `false`.
    ///
    /// The verdict of a `checker` is the last word of its standard output, in any letter
    /// case, because an exit code could not distinguish a violation from a crash. With
    /// `true` and exit code 0, the run passes. With `false`, it fails and is shrunk like
    /// any other, and the report quotes the last lines of the output. Anything else is no
    /// verdict. The same holds if the checker cannot start, prints more than 1 MiB, or
    /// exceeds `timeout` or `spin_limit`. A program that is not installed is a usage error.
    ///
    /// If a selector prints several hosts, the seed chooses one. If it selects the only
    /// host in `peers`, the fault is skipped, and the trace notes that. If it prints
    /// anything but hosts, the run fails. A selector that fails, prints nothing or takes
    /// more than 10 s is repeated until the faults end. If every attempt fails, so does the
    /// run, unless a fault had an effect or a host joined late, exited or was upgraded.
    ///
    /// A sweep that finds no bug is inconclusive, with exit code 14, if:
    ///
    /// - it has no runs, or none of its faults had an effect;
    /// - the clients always ended before a fault had an effect, or a scheduled fault never had one;
    /// - a reachability assertion never held, and `allow_sites` does not name it;
    /// - the checks of leaks and swallowed errors could not decide, or a client failed
    ///   during a disk error;
    /// - a selector never named a host;
    /// - clients without a history tried to connect, but never reached a host;
    /// - no operation of a client ever succeeded, or no write did;
    /// - no read ever observed a key that a client had written (or that `setup` had, if
    ///   the clients only read). If there is a `check`, only its reads count, and only
    ///   until it overwrites the key;
    /// - with a queue or a `checker`, some kind of operation never succeeded;
    /// - every run acknowledged some value of a set twice;
    /// - no transaction of a client ever read an append of another;
    /// - a linearizability check reached its limits, or a `checker` reached no verdict;
    /// - the clients could not show that the system serves again after the faults; or
    /// - indeterminate dequeues may have removed a missing message.
    ///
    /// JSON then has `"inconclusive": true`, and JUnit an error. A resumed or merged sweep
    /// considers all runs together, so it can pass although one shard is inconclusive.
    #[command(verbatim_doc_comment)]
    #[command(after_help = ExitCode::HELP, mut_args = run::test::adapt)]
    Test(run::RunArguments),
    /// Merge the journals of a sweep that was run in parts.
    ///
    /// The parts can be shards or consecutive ranges of seeds. With --for, each shard ends at a
    /// different seed. The result then notes that some runs are missing, and its
    /// digest covers the completed runs.
    #[command(after_help = ExitCode::HELP)]
    Merge(merge::MergeArguments),
    /// Rerun a seed or a capsule (replay file) and compare the digests.
    ///
    /// The capsule of a failure passes only if nearby runs pass too. A replay exits with 14 if
    /// it misses an assertion in its `reaches`, or if its pass is weak evidence.
    ///
    /// If the stored run passes, the replay tries the following runs, as a test does. It stops at
    /// the first one that fails, and writes a capsule for it. It starts with the plan before
    /// shrinking, and the plan that the test now generates for the seed. Five other task schedules
    /// follow, with the generated faults up to 100 ms later. Next are runs in which a fault follows
    /// the same event as in the recording, or a neighbouring occurrence of it. Last are up to 300
    /// runs with other random decisions, of which a rarer bug gets more.
    ///
    /// The following messages mean that a pass is weak evidence.
    ///
    /// `these events no longer occur`: Record the failure again or, if the change is intended,
    /// delete the events from the capsule's `origin.depends_on`.
    ///
    /// `its bug may remain`: The bug was too rare for this search, or was recorded without
    /// shrinking. Check the fix with more seeds, and then delete `origin.nearby`.
    ///
    /// `the capsule has other ...`: The test's hosts, nodes or scheduled faults have changed.
    /// Record the failure again.
    ///
    /// `a scheduled fault may now miss the bug`: The program's timing has changed. Move the fault
    /// to the time in the message.
    ///
    /// `fails in another way`: A nearby run failed differently, or with a fault outside the test's
    /// times. Check whether your program must survive it.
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
    ///
    /// Save it as `~/.local/share/bash-completion/completions/steadfast` for bash,
    /// `~/.zfunc/_steadfast` for zsh, or `~/.config/fish/completions/steadfast.fish` for fish.
    Completions(completions::CompletionsArguments),
    /// Generate a manual page: steadfast man | man -l -
    Man(man::ManArguments),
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
