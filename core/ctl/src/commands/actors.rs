//! `actor`: checks and converts the stored states of actors.

use std::collections::BTreeMap;

use serde_json::json;
use steadfast::Label;
use steadfast::cluster::StateReport;
use steadfast::control::{Change, Command, Failure, FailureKind, Response};

use super::Remote;
use crate::arguments::ActorCommand;
use crate::client::unexpected;
use crate::output::table;
use crate::text::{escape, sanitize};

pub(super) fn run(remote: &Remote<'_>, command: ActorCommand) -> Result<(), Failure> {
    match command {
        ActorCommand::Check(actors) => check(remote, actors.name.map(Label::from)),
        ActorCommand::Convert(actors) => {
            remote.change(Change::ConvertStates(actors.name.map(Label::from)))
        }
    }
}

fn check(remote: &Remote<'_>, actor_type: Option<Label>) -> Result<(), Failure> {
    let Response::States(reports) = remote.client.call(Command::States(actor_type))? else {
        return Err(unexpected());
    };
    let reports = BTreeMap::from_iter(reports);
    let text = || {
        let headings = ["TYPE", "CURRENT", "OUTDATED", "POSITIONAL", "UNREADABLE"];
        let mut lines = table(headings, reports.iter().map(row));
        for (name, report) in &reports {
            for (key, problem) in &report.problems {
                lines.push(format!(
                    "{}/{}: {}",
                    escape(&**name),
                    escape(&**key),
                    sanitize(problem)
                ));
            }
        }
        lines
    };
    remote.output.print(|| json!(reports), text)?;
    let unnamed: usize = reports.values().map(|report| report.unnamed).sum();
    if unnamed > 0 {
        remote.output.note(&format!(
            "{unnamed} states have no field names, so this cannot show that they are read \
             correctly. Convert them on a node with the types that stored them."
        ));
    }
    if reports.values().any(|report| report.unreadable > 0) {
        return Err(FailureKind::Failed.because("this node cannot read some states"));
    }
    Ok(())
}

fn row((name, report): (&Label, &StateReport)) -> [String; 5] {
    [
        escape(&**name),
        report.current.to_string(),
        report.outdated.to_string(),
        report.positional.to_string(),
        report.unreadable.to_string(),
    ]
}
