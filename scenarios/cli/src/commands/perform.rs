//! Dispatches a parsed command to its implementation.

use super::{
    certificates, check, completions, coverage, diff, guided, list, merge, real, replay, run,
    selftest, shrink, specimens, trace,
};
use crate::cli::{Catalogue, Command, CommandError, Output, World};
use crate::exit_code::ExitCode;

/// Executes a command and returns its exit code.
pub(crate) fn execute(command: &Command, catalogue: &Catalogue) -> Result<ExitCode, CommandError> {
    let mut output = Output::stdout();
    let code = match command {
        Command::List(arguments) => list::list(arguments, catalogue, &mut output),
        Command::Run(arguments) => {
            let arguments = &arguments.with_config()?;
            if arguments.world.world() == World::Real {
                real::run_real(arguments, catalogue, &mut output)
            } else if arguments.specimens {
                specimens::run_specimens(arguments, catalogue, &mut output)
            } else if arguments.guided || arguments.until_stable.is_some() {
                guided::run_guided(arguments, catalogue, &mut output)
            } else {
                run::run(arguments, catalogue, &mut output)
            }
        }
        Command::Merge(arguments) => merge::merge(arguments, &catalogue.builtins, &mut output),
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
        Command::Man(arguments) => completions::man(arguments, &mut output),
        Command::Node => return real::node(catalogue),
    }?;
    output.flush()?;
    // The exit code of a detected failure takes precedence over that of lost output.
    if code == ExitCode::Passed && output.is_lost() {
        return Ok(ExitCode::Internal);
    }
    Ok(code)
}
