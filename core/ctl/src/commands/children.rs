//! `child`: lists, finds, restarts, moves and stops cluster children.

use std::collections::BTreeSet;

use serde_json::json;
use steadfast::__private::control::{Change, Child, Command, Failure, FailureKind, Response};
use steadfast::Label;

use super::{Remote, check_complete};
use crate::arguments::{ChildCommand, ChildName, parse_node};
use crate::client::unexpected;
use crate::output::{cell, table};
use crate::text::{escape, label, sanitize};

/// The number of children whose types and nodes a hint names.
const SAMPLE_LEN: usize = 10_000;

impl ChildName {
    /// Returns the type and the name.
    pub(super) fn split(&self) -> Result<(Label, Label), Failure> {
        let first = &*self.child_type;
        let (child_type, name) = match &self.name {
            Some(name) => (first, &**name),
            None => {
                // A type may contain `::`, but no `/`.
                let at = first.replace("::", "__").find(['/', ':']).ok_or_else(|| {
                    let message = format!("{first:?} lacks a name: write TYPE NAME or TYPE/NAME");
                    FailureKind::Invalid.because(message)
                })?;
                (&first[..at], &first[at + 1..])
            }
        };
        let is_escaped = self.escaping.escaped;
        Ok((label(child_type, is_escaped)?, label(name, is_escaped)?))
    }
}

pub(super) fn run(remote: &Remote<'_>, command: ChildCommand) -> Result<(), Failure> {
    let restart = |child: ChildName, node| {
        let (child_type, name) = child.split()?;
        remote.change(Change::RestartChild {
            child_type,
            name,
            node,
        })
    };
    let mut requested_len = None;
    let command = match command {
        ChildCommand::List {
            text,
            child_type,
            node,
            limit,
        } => {
            requested_len = limit;
            Command::Children {
                child_type: child_type.map(Label::from),
                node,
                text: text.into(),
                limit: limit.unwrap_or(usize::MAX),
            }
        }
        ChildCommand::Find(child) => {
            let (child_type, name) = child.split()?;
            Command::Child(child_type, name)
        }
        ChildCommand::Restart(child) => return restart(child, None),
        ChildCommand::Move { mut child, node } => {
            // After TYPE/NAME, the node is the second argument.
            let node = node.or_else(|| parse_node(&child.name.take()?).ok());
            let usage = "write TYPE NAME NODE or TYPE/NAME NODE, with a node such as 2 or n2";
            let node = node.ok_or_else(|| FailureKind::Invalid.because(usage))?;
            return restart(child, Some(node));
        }
        ChildCommand::Stop(child) => {
            let (child_type, name) = child.split()?;
            return remote.change(Change::StopChild(child_type, name));
        }
    };
    let is_single = matches!(command, Command::Child(..));
    let Response::Children { children, total } = remote.client.call(command)? else {
        return Err(unexpected());
    };
    check_complete(children.len(), total, requested_len, "children")?;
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
    } else if total == 0 {
        remote.output.note(&explain_empty_list(remote));
    }
    Ok(())
}

fn explain_empty_list(remote: &Remote<'_>) -> String {
    let all = Command::Children {
        child_type: None,
        node: None,
        text: "".into(),
        limit: SAMPLE_LEN,
    };
    let inactive = "`actor list TYPE` also lists inactive actors.";
    let Ok(Response::Children {
        children,
        total: total @ 1..,
    }) = remote.client.call(all)
    else {
        return format!("Found no child or active actor. {inactive}");
    };
    let types = BTreeSet::from_iter(children.iter().map(|child| &child.child_type));
    let nodes = BTreeSet::from_iter(children.iter().filter_map(|child| child.node));
    let nodes = Vec::from_iter(nodes.iter().map(ToString::to_string)).join(", ");
    format!(
        "None of the {total} children matches. TEXT selects a name, --type one of {types:?}, and \
         --node one of [{nodes}]. {inactive}"
    )
}

pub(super) fn state(child: &Child) -> String {
    match (&child.given_up, &child.problem, child.node) {
        (Some(failure), ..) => format!("given up: {}", sanitize(failure)),
        (None, Some(problem), Some(_)) => format!("last start failed: {}", sanitize(problem)),
        (None, Some(problem), None) => format!("cannot start: {}", sanitize(problem)),
        (None, None, Some(_)) => "running".to_owned(),
        (None, None, None) => "pending".to_owned(),
    }
}

fn row(child: &Child) -> [String; 5] {
    [
        escape(&*child.child_type),
        escape(&*child.name),
        cell(child.node),
        child.restarts.to_string(),
        state(child),
    ]
}
