//! `steadfast list`: lists scenarios, specimens and faults, or invariants.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use steadfast_sim::__private::{all_names, describe_key};
use steadfast_sim::fault::{Corruption, Delay, ExtendedFault, Fault};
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
            .map(|fault| (fault.word(), describe_fault(fault)))
            .chain(DISK_FAULTS)
            .chain(
                EXTENDED_FAULTS.map(|(fault, description)| (fault.to_fault().word(), description)),
            )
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

/// One fault of each kind.
const FAULTS: [Fault; 17] = [
    Fault::Drop { probability: 0.5 },
    Fault::Delay(Delay::Uniform {
        min: Duration::ZERO,
        max: Duration::ZERO,
    }),
    Fault::Delay(Delay::Exponential {
        mean: Duration::ZERO,
    }),
    Fault::Delay(Delay::Bimodal {
        fast: Duration::ZERO,
        slow: Duration::ZERO,
        slow_probability: 0.5,
    }),
    Fault::Duplicate { probability: 0.5 },
    Fault::Reorder {
        probability: 0.5,
        window: Duration::ZERO,
    },
    Fault::Hold,
    Fault::Cut { in_flight: true },
    Fault::Crash { wipe_disk: false },
    Fault::Crash { wipe_disk: true },
    Fault::Pause,
    Fault::Slow { factor: 2.0 },
    Fault::ClockOffset { offset_ms: 0 },
    Fault::ClockDrift { rate_ppm: 0 },
    Fault::TornTail,
    Fault::DiskError { probability: 0.5 },
    Fault::DiskFull,
];

/// Names and one-line descriptions of message faults when they are applied to a disk.
const DISK_FAULTS: [(&str, &str); 2] = [
    ("disk_stall", "disk operations block until the fault ends"),
    ("disk_delay", "disk operations are delayed"),
];

/// One extended fault of each kind, with its one-line description.
const EXTENDED_FAULTS: [(ExtendedFault, &str); 16] = [
    (
        ExtendedFault::Corrupt(Corruption::FlipBit),
        "one bit of synced data is inverted",
    ),
    (
        ExtendedFault::Corrupt(Corruption::ZeroPage),
        "one page of synced data is zeroed",
    ),
    (
        ExtendedFault::Corrupt(Corruption::Truncate),
        "a synced file loses its end",
    ),
    (
        ExtendedFault::Corrupt(Corruption::RemoveFile),
        "a synced file disappears",
    ),
    (
        ExtendedFault::LinkBandwidth {
            bytes_per_second: 1,
        },
        "messages queue for a slow link",
    ),
    (
        ExtendedFault::UplinkBandwidth {
            bytes_per_second: 1,
        },
        "all messages of a node queue for one slow uplink",
    ),
    (
        ExtendedFault::DiskThroughput {
            bytes_per_second: 1,
        },
        "disk operations take time in proportion to their size",
    ),
    (
        ExtendedFault::Stop,
        "the program stops gracefully and starts again",
    ),
    (
        ExtendedFault::Kill,
        "the program is killed, and its unsynced data stays in the page cache",
    ),
    (
        ExtendedFault::StoreErrors,
        "requests to the store fail or have an unknown outcome",
    ),
    (
        ExtendedFault::FaultPoints,
        "code takes its rare paths, such as those of full batches",
    ),
    (
        ExtendedFault::Reset,
        "TCP connections are reset while both ends stay up",
    ),
    (
        ExtendedFault::FailedWrite,
        "writes to files fail, and then the node crashes",
    ),
    (
        ExtendedFault::FailedSync,
        "syncs fail, and then the node crashes",
    ),
    (
        ExtendedFault::PortDelay { milliseconds: 1 },
        "the data for some ports is delayed, so that protocols race",
    ),
    (
        ExtendedFault::LowLimits,
        "the library's budgets and time limits shrink, so that it refuses requests",
    ),
];

/// Returns a one-line description of a fault.
const fn describe_fault(fault: &Fault) -> &'static str {
    match fault {
        Fault::Drop { .. } => "messages are lost",
        Fault::Delay(Delay::Uniform { .. }) => "messages are delayed, with a uniform distribution",
        Fault::Delay(Delay::Exponential { .. }) => {
            "messages are delayed, with an exponential distribution"
        }
        Fault::Delay(Delay::Bimodal { .. }) => "most messages are fast, some are slow",
        Fault::Duplicate { .. } => "messages arrive twice",
        Fault::Reorder { .. } => "messages are reordered",
        Fault::Hold => "messages are held, then all released in order",
        Fault::Cut { .. } => "a one-way or two-way network partition",
        Fault::Crash { wipe_disk: false } => "the node crashes and loses unsynced data",
        Fault::Crash { wipe_disk: true } => "the node crashes and loses its disk",
        Fault::Pause => "the node is paused",
        Fault::Slow { .. } => "timers fire late and messages are sent late",
        Fault::ClockOffset { .. } => "the wall clock jumps",
        Fault::ClockDrift { .. } => "the clocks run faster or slower",
        Fault::TornTail => "part of an unsynced write survives a crash",
        Fault::DiskError { .. } => "disk operations fail",
        Fault::DiskFull => "the disk is full",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_has_a_unique_name_and_description() {
        let mut names = FAULTS.map(|fault| fault.word());
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]));
        let mut descriptions = FAULTS.map(|fault| describe_fault(&fault));
        descriptions.sort_unstable();
        assert!(descriptions.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
