//! `steadfast list`: lists scenarios, specimens and faults.

use std::io::{self, IsTerminal as _};

use serde::Serialize;

use super::faults;
use super::table::Table;
use crate::cli::{Catalogue, CommandError, Entry, Format, ListArguments, Output};
use crate::exit_code::ExitCode;

/// Line width on a terminal. Redirected output has one line per entry.
const WIDTH: u16 = 80;

#[derive(Serialize)]
struct Listing {
    scenarios: Vec<Item>,
    specimens: Vec<Item>,
    faults: Vec<Item>,
}

#[derive(Serialize)]
struct Item {
    name: &'static str,
    #[serde(rename = "story")]
    description: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    caught_by: Option<String>,
}

pub(super) fn list(
    arguments: &ListArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let listing = listing(catalogue);
    match arguments.format {
        Format::Json => {
            let text = serde_json::to_string_pretty(&listing)
                .map_err(|error| CommandError::internal("cannot serialize the list", &error))?;
            output.line(text)?;
        }
        Format::Text => {
            section(output, "SCENARIOS", &listing.scenarios)?;
            output.line("")?;
            section(output, "SPECIMENS (known-bad)", &listing.specimens)?;
            output.line("")?;
            section(output, "FAULTS", &listing.faults)?;
        }
    }
    Ok(ExitCode::Passed)
}

fn listing(catalogue: &Catalogue) -> Listing {
    let item = |entry: &Entry| Item {
        name: entry.scenario.name(),
        description: entry.scenario.story(),
        caught_by: entry.caught_by.map(|caught_by| caught_by.to_string()),
    };
    let (specimens, scenarios) = catalogue
        .iter()
        .map(item)
        .partition(|item| item.caught_by.is_some());
    Listing {
        scenarios,
        specimens,
        faults: (faults::ALL.iter())
            .map(|fault| (fault.word(), faults::description(fault)))
            .chain(faults::ON_DISKS)
            .chain(
                faults::EXTENDED.map(|(fault, description)| (fault.to_fault().word(), description)),
            )
            .map(|(name, description)| Item {
                name,
                description,
                caught_by: None,
            })
            .collect(),
    }
}

fn section(output: &mut Output, heading: &str, items: &[Item]) -> Result<(), CommandError> {
    // Wrap the descriptions on a terminal.
    let is_narrow = io::stdout().is_terminal();
    let has_caught_by = items.iter().any(|item| item.caught_by.is_some());
    let headings: &[&str] = if has_caught_by && !is_narrow {
        &[heading, "CAUGHT BY", ""]
    } else {
        &[heading, ""]
    };
    let mut table = Table::new(headings, 0..0);
    for item in items {
        match &item.caught_by {
            Some(caught_by) if is_narrow => {
                table.row([
                    item.name,
                    &format!("{}; caught by {caught_by}", item.description),
                ]);
            }
            Some(caught_by) => table.row([item.name, caught_by, item.description]),
            None => table.row([item.name, item.description]),
        }
    }
    if is_narrow {
        table = table.wrapped(WIDTH);
    }
    for line in table.lines() {
        output.line(line)?;
    }
    Ok(())
}
