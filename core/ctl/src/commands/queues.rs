//! `lock` and `election`: lists holders and waiters, and ends a holder's session.

use serde_json::json;
use steadfast::__private::control::{Change, Command, Failure, FailureKind, Response};
use steadfast::Label;
use steadfast::coordination::FencingToken;
use steadfast::status::{ElectionStatus, LockStatus, QueuePlace};
use steadfast::store::Revision;

use super::Remote;
use crate::arguments::QueueCommand;
use crate::client::unexpected;
use crate::output::{cell, table};
use crate::text::escape;

pub(super) fn run(
    remote: &Remote<'_>,
    command: QueueCommand,
    is_election: bool,
) -> Result<(), Failure> {
    match command {
        QueueCommand::List { name, locality } => {
            let command = Command::Queues(name.map(Label::from));
            let Response::Queues {
                locks,
                elections,
                is_truncated,
            } = remote.client.local(locality.local).call(command)?
            else {
                return Err(unexpected());
            };
            if is_truncated {
                return Err(FailureKind::Refused.because(
                    "the node cannot list so many sessions or queue entries: give a name, or use \
                     `key list steadfast/`",
                ));
            }
            let output = remote.output;
            if is_election {
                let json = || json!({ "elections": elections, "truncated": is_truncated });
                output.print(json, || election_table(&elections))?;
            } else {
                let json = || json!({ "locks": locks, "truncated": is_truncated });
                output.print(json, || lock_table(&locks))?;
            }
            Ok(())
        }
        QueueCommand::Break { name, token } => remote.change(Change::Break {
            name: name.into(),
            is_election,
            tokens: Vec::from_iter(token.map(|token| FencingToken(Revision(token)))),
        }),
    }
}

fn row(name: &str, detail: &str, state: &str, entry: &QueuePlace) -> [String; 6] {
    [
        escape(name),
        state.to_owned(),
        entry.token.0.0.to_string(),
        cell(entry.node),
        cell(entry.process.as_deref().map(escape)),
        detail.to_owned(),
    ]
}

fn lock_table(locks: &[LockStatus]) -> Vec<String> {
    let mut rows = Vec::new();
    for lock in locks {
        for (state, entries) in [("holds", &lock.holders), ("waits", &lock.waiting)] {
            let entries = entries.iter();
            rows.extend(entries.map(|entry| row(&lock.name, &lock.kind, state, entry)));
        }
    }
    table(["LOCK", "STATE", "TOKEN", "NODE", "PROCESS", "KIND"], rows)
}

fn election_table(elections: &[ElectionStatus]) -> Vec<String> {
    let mut rows = Vec::new();
    for election in elections {
        let name = &election.name;
        let leader = election.leader.iter();
        rows.extend(leader.map(|entry| row(name, &election.value, "leads", entry)));
        let candidates = election.candidates.iter();
        rows.extend(candidates.map(|entry| row(name, "", "waits", entry)));
    }
    table(
        ["ELECTION", "STATE", "TOKEN", "NODE", "PROCESS", "VALUE"],
        rows,
    )
}
