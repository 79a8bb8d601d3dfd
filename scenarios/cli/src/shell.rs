//! Builds the shell commands that reports suggest.

use std::path::{Path, PathBuf};

pub(crate) use steadfast_sim::__private::shell_quote;

/// Returns the program path as it was invoked, quoted for use in suggested commands.
pub(crate) fn program() -> String {
    let program = std::env::args().next();
    program.map_or_else(|| "steadfast".to_owned(), |program| shell_quote(&program))
}

/// Returns the file name of the program.
pub(crate) fn program_name() -> String {
    let program = std::env::args_os().next().map(PathBuf::from);
    let name = program.as_deref().and_then(Path::file_name);
    name.map_or_else(
        || "steadfast".to_owned(),
        |name| name.to_string_lossy().into_owned(),
    )
}

/// Returns the command line that runs `subcommand` on a capsule.
pub(crate) fn capsule_command(subcommand: &str, capsule: &Path) -> String {
    let file = shell_quote(&capsule.to_string_lossy());
    format!("{} {subcommand} {file}", program())
}

/// Returns report lines that suggest further commands for a failed run. `target` identifies
/// the run on the command line, and `stem` is the prefix of output file names.
pub(crate) fn further_commands(target: &str, stem: &str) -> [String; 2] {
    let program = program();
    let page = shell_quote(&format!("{stem}.html"));
    [
        format!("view as HTML: {program} trace {target} --format html --output {page}"),
        format!("compare with a passing run: {program} diff {target}"),
    ]
}
