//! `child`: lists, finds, restarts and moves cluster children.

use serde_json::json;
use steadfast::Label;
use steadfast::control::{Change, Child, Command, Failure, Response};

use super::Remote;
use crate::arguments::{ChildCommand, ChildName};
use crate::client::unexpected;
use crate::output::{cell, table};
use crate::text::{escape, sanitize};

pub(super) fn run(remote: &Remote<'_>, command: ChildCommand) -> Result<(), Failure> {
    let restart = |child: ChildName, node| Change::RestartChild {
        child_type: child.child_type.into(),
        name: child.name.into(),
        node,
    };
    let command = match command {
        ChildCommand::List {
            text,
            child_type,
            node,
            limit,
        } => Command::Children {
            child_type: child_type.map(Label::from),
            node,
            text: text.into(),
            limit,
        },
        ChildCommand::Find(child) => Command::Child(child.child_type.into(), child.name.into()),
        ChildCommand::Restart(child) => return remote.change(restart(child, None)),
        ChildCommand::Move { child, target } => {
            return remote.change(restart(child, Some(target.node)));
        }
    };
    let is_single = matches!(command, Command::Child(..));
    let Response::Children { children, total } = remote.client.call(command)? else {
        return Err(unexpected());
    };
    let json = || match children.first() {
        Some(child) if is_single => json!(child),
        Some(_) | None => json!({ "total": total, "children": children }),
    };
    let headings = ["TYPE", "NAME", "NODE", "RESTARTS", "STATE"];
    let text = || table(headings, children.iter().map(row));
    remote.output.print(json, text)?;
    if children.len() < total {
        let listed = children.len();
        let note = format!("Listed {listed} of {total} children. Raise --limit, or filter them.");
        remote.output.note(&note);
    }
    Ok(())
}

fn row(child: &Child) -> [String; 5] {
    let state = match (&child.given_up, child.node) {
        (Some(failure), _) => format!("given up: {}", sanitize(failure)),
        (None, Some(_)) => "running".to_owned(),
        (None, None) => "pending".to_owned(),
    };
    [
        escape(&*child.child_type),
        escape(&*child.name),
        cell(child.node),
        child.restarts.to_string(),
        state,
    ]
}
