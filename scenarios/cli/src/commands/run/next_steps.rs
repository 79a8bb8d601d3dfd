//! Suggestions that follow a sweep in which every run passed.

use super::arguments::RunArguments;
use crate::catalogue::Catalogue;
use crate::output::Output;
use crate::output::table::Table;
use crate::shell::program;

/// Prints the suggestions for a sweep of scenarios.
pub(super) fn after_sweep(catalogue: &Catalogue, arguments: &RunArguments, output: &mut Output) {
    let specimens = catalogue.iter().filter(|entry| entry.is_specimen());
    let names = specimens.map(|specimen| specimen.scenario.name());
    let example = names.min_by_key(|name| Some(*name) != catalogue.builtins.example_specimen);
    let example = example.map(|name| ("see a known bug fail", format!("{} run {name}", program())));
    if !arguments.verbose {
        // The short summary has room for one line, which is meant for a first sweep.
        if let Some((purpose, command)) = example.filter(|_| arguments.quick) {
            output.line(format!("{purpose}: {command}"));
        }
        return;
    }
    let more = if arguments.quick {
        (
            "run a full sweep",
            "omit --quick, in an optimized build".to_owned(),
        )
    } else {
        ("run more seeds", "use --seeds A..B or --for 10m".to_owned())
    };
    write(example.into_iter().chain([more]), arguments.verbose, output);
}

/// Prints the suggestions for `--specimens`. `example` is a specimen and a seed that fails.
pub(super) fn after_specimens(example: Option<(&str, u64)>, verbose: bool, output: &mut Output) {
    let replay = example.map(|(name, seed)| format!("{} replay {name} --seed {seed}", program()));
    write(
        replay.map(|replay| ("see a report", replay)),
        verbose,
        output,
    );
}

/// Prints pairs of a purpose and an instruction.
fn write(
    steps: impl IntoIterator<Item = (&'static str, String)>,
    verbose: bool,
    output: &mut Output,
) {
    let tables = (!verbose).then(|| ("show details", "add --verbose".to_owned()));
    let mut table = Table::new(&["Next steps:", ""], 0..0);
    for (purpose, instruction) in steps.into_iter().chain(tables) {
        table.row([format!("  {purpose}"), instruction]);
    }
    output.line("");
    output.table(table);
}
