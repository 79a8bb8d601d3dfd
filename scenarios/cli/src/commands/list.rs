//! `steadfast list`: lists scenarios, specimens and faults, or invariants.

use std::io::{self, IsTerminal as _};

use clap::Args;
use serde::Serialize;
use steadfast_sim::__private::{FAULTS, all_names, describe_key};
use terminal_size::terminal_size_of;

use crate::catalogue::{Catalogue, Entry};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::options::Format;
use crate::output::Output;
use crate::output::table::Table;

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// List the built-in checkers and their invariants instead.
    ///
    /// Failure reports print the standard name. Capsules, JSON, JUnit files and the source use the
    /// stored key, often in the form `violated/CHECKER/INVARIANT`.
    ///
    /// The checker `*` stands for the name of a history, such as `clients`. It also has the
    /// invariants of sets, transactions and queues. Your own checkers are reported under the names
    /// that you give them, unless they use the stored keys of these invariants.
    ///
    /// Workloads report an assertion with the note `failed: INVARIANT: DETAIL`. The comparisons of
    /// model scenarios use the same checker, and are not listed.
    #[arg(long)]
    invariants: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

/// Line width on a terminal that does not report its size.
const WIDTH_DEFAULT: u16 = 80;

/// Minimum line width, which leaves room for a description beside the longest name.
const WIDTH_MIN: u16 = 60;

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
    #[serde(skip)]
    domain: Option<&'static str>,
}

#[derive(Serialize)]
struct InvariantListing {
    checkers: Vec<Checker>,
}

#[derive(Serialize)]
struct Checker {
    key: &'static str,
    name: &'static str,
    invariants: Vec<Invariant>,
}

#[derive(Serialize)]
struct Invariant {
    key: &'static str,
    name: &'static str,
}

pub(super) fn list(
    arguments: &ListArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    if arguments.invariants {
        return list_invariants(arguments, output);
    }
    let listing = listing(catalogue);
    match arguments.format {
        Format::Json => output.json(&listing, "the list")?,
        Format::Text => {
            let domains = &catalogue.builtins.domains;
            sections(output, "SCENARIOS", &listing.scenarios, domains);
            sections(output, "SPECIMENS (known-bad)", &listing.specimens, domains);
            let faults: Vec<&Item> = listing.faults.iter().collect();
            section(output, "FAULTS", &faults);
        }
    }
    Ok(ExitCode::Passed)
}

fn list_invariants(
    arguments: &ListArguments,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let checkers: Vec<Checker> = all_names()
        .map(|names| Checker {
            key: names.key,
            name: names.name,
            invariants: names
                .invariants()
                .into_iter()
                .map(|(key, name)| Invariant { key, name })
                .collect(),
        })
        .collect();
    match arguments.format {
        Format::Json => output.json(&InvariantListing { checkers }, "the list")?,
        Format::Text => {
            for checker in checkers {
                let heading = format!("INVARIANTS: {}", checker.name);
                let mut table = Table::new(&[heading.as_str(), "STORED KEY"], 0..0);
                for Invariant { key, name } in checker.invariants {
                    let key = format!("{}/{key}", checker.key);
                    table.row([name, key.as_str()]);
                }
                output.table(table);
                output.line("");
            }
        }
    }
    Ok(ExitCode::Passed)
}

fn listing(catalogue: &Catalogue) -> Listing {
    let item = |entry: &Entry| Item {
        name: entry.scenario.name(),
        description: entry.scenario.story(),
        caught_by: entry.caught_by.map(|caught_by| caught_by.to_string()),
        domain: (catalogue.builtins.domain_of)(entry.scenario.name(), entry.caught_by),
    };
    let (specimens, scenarios) = catalogue
        .iter()
        .map(item)
        .partition(|item| item.caught_by.is_some());
    Listing {
        scenarios,
        specimens,
        faults: (FAULTS.iter())
            .map(|(fault, description)| (fault.word(), *description))
            .chain(DISK_FAULTS)
            .map(|(name, description)| Item {
                name,
                description,
                caught_by: None,
                domain: None,
            })
            .collect(),
    }
}

/// Writes one section per domain, then one for the items without a domain.
fn sections(output: &mut Output, heading: &str, items: &[Item], domains: &[&'static str]) {
    for domain in domains.iter().copied().map(Some).chain([None]) {
        let members: Vec<&Item> = items.iter().filter(|item| item.domain == domain).collect();
        if members.is_empty() {
            continue;
        }
        match domain {
            Some(domain) => section(output, &format!("{heading}: {domain}"), &members),
            None => section(output, heading, &members),
        }
        output.line("");
    }
}

/// Returns the standard names of the checkers in the key of an expected failure. Other keys are
/// returned unchanged. A key is `violated/CHECKERS/INVARIANT`, with `|` between alternatives.
fn checker_names(key: &str) -> String {
    let Some(rest) = key.strip_prefix("violated/") else {
        return key.to_owned();
    };
    let checkers = rest.split('/').next().unwrap_or(rest);
    let names: Vec<String> = checkers
        .split('|')
        .map(|checker| {
            describe_key(&format!("violated/{checker}")).unwrap_or_else(|| checker.to_owned())
        })
        .collect();
    names.join(" or ")
}

fn section(output: &mut Output, heading: &str, items: &[&Item]) {
    // Wrap the descriptions on a terminal. Redirected output has one line per entry.
    let is_narrow = io::stdout().is_terminal();
    let has_caught_by = items.iter().any(|item| item.caught_by.is_some());
    let headings: &[&str] = if has_caught_by && !is_narrow {
        &[heading, "CAUGHT BY", ""]
    } else {
        &[heading, ""]
    };
    let mut table = Table::new(headings, 0..0);
    for item in items {
        let caught_by = item.caught_by.as_deref().map(checker_names);
        match caught_by.as_deref() {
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
        let size = terminal_size_of(io::stdout());
        let width = size.map_or(WIDTH_DEFAULT, |(width, _)| width.0);
        table = table.wrapped(width.max(WIDTH_MIN));
    }
    output.table(table);
}

/// Names and one-line descriptions of message faults when they are applied to a disk.
const DISK_FAULTS: [(&str, &str); 2] = [
    ("disk_stall", "disk operations block until the fault ends"),
    ("disk_delay", "disk operations are delayed"),
];
