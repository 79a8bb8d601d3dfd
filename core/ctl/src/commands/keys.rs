//! `key`: reads, watches, writes and deletes keys.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::Path;

use serde_json::json;
use steadfast::__private::control::{
    Change, Command, Failure, FailureKind, REQUEST_LEN_MAX, Response, quoted,
};
use steadfast::store::{Entry, Key, KeyRange, Reading, Revision, Value};

use super::Remote;
use crate::arguments::KeyCommand;
use crate::client::{Client, unexpected};
use crate::output::{cell, table};
use crate::text::{argument, escape, json_bytes};

/// The number of bytes of a value that a table shows.
const SHOWN_MAX: usize = 48;

/// The number of entries in the first page. Pages then grow until the node truncates them, so that
/// it does not fetch many large values from etcd only to discard them.
const FIRST_PAGE_LEN: usize = 32;

pub(super) fn run(remote: &Remote<'_>, command: KeyCommand) -> Result<(), Failure> {
    match command {
        KeyCommand::Get {
            key,
            escaping,
            locality,
        } => {
            let key = argument(key, escaping.escaped)?.into();
            get(remote, &key, locality.local)
        }
        KeyCommand::List {
            prefix,
            limit,
            escaping,
            locality,
        } => {
            let range = KeyRange::prefix(argument(prefix, escaping.escaped)?);
            list(remote, &range, limit.unwrap_or(usize::MAX), locality.local)
        }
        KeyCommand::Watch {
            prefix,
            from,
            escaping,
        } => {
            let range = KeyRange::prefix(argument(prefix, escaping.escaped)?);
            watch(remote, range, from.map(Revision))
        }
        KeyCommand::Put {
            key,
            value,
            file,
            escaping,
        } => {
            let value = match file {
                Some(file) => read_value(&file)?,
                None => argument(value.unwrap_or_default(), escaping.escaped)?,
            };
            remote.change(Change::Put {
                key: argument(key, escaping.escaped)?.into(),
                value: value.into(),
                overwrite: true,
            })
        }
        KeyCommand::Delete {
            key,
            prefix,
            escaping,
        } => remote.change(Change::Delete {
            key: argument(key, escaping.escaped)?.into(),
            is_prefix: prefix,
        }),
    }
}

pub(super) fn read_value(path: &Path) -> Result<Vec<u8>, Failure> {
    let unreadable = |error| super::offline::file_error("read", path, &error);
    let source: Box<dyn Read> = if path == "-" {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(unreadable)?)
    };
    let mut value = Vec::new();
    let read = source.take(REQUEST_LEN_MAX as u64).read_to_end(&mut value);
    if read.map_err(unreadable)? == REQUEST_LEN_MAX {
        let message = format!("the value exceeds the limit of a request, {REQUEST_LEN_MAX} bytes");
        return Err(FailureKind::Invalid.because(message));
    }
    Ok(value)
}

fn read(
    client: Client<'_>,
    range: KeyRange,
    revision: Option<Revision>,
    limit: usize,
) -> Result<Reading, Failure> {
    let command = Command::Read {
        range,
        revision,
        limit,
    };
    let Response::Entries(reading) = client.call(command)? else {
        return Err(unexpected());
    };
    Ok(reading)
}

fn entry_json(entry: &Entry) -> serde_json::Value {
    json!({
        "key": json_bytes(&entry.key),
        "value": json_bytes(&entry.value),
        "create_revision": entry.create_revision,
        "mod_revision": entry.mod_revision,
        "version": entry.version,
        "lease": entry.lease,
    })
}

fn get(remote: &Remote<'_>, key: &Key, is_local: bool) -> Result<(), Failure> {
    let reading = read(remote.client.local(is_local), KeyRange::key(key), None, 1)?;
    let Some(entry) = reading.into_first() else {
        return Err(
            FailureKind::NotFound.because(format!("the key {} does not exist", quoted(key)))
        );
    };
    if !remote.output.is_json() && !io::stdout().is_terminal() {
        return remote.output.raw(&entry.value);
    }
    let text = || vec![escape(&entry.value)];
    remote.output.print(|| entry_json(&entry), text)
}

fn list(
    remote: &Remote<'_>,
    range: &KeyRange,
    limit: usize,
    is_local: bool,
) -> Result<(), Failure> {
    let client = remote.client.local(is_local);
    let mut all = read(client, range.clone(), None, limit.min(FIRST_PAGE_LEN))?;
    let mut page_len = all.entries.len();
    while all.more
        && all.entries.len() < limit
        && let Some(last) = all.entries.last()
    {
        let next = successor(&last.key);
        let rest = match range.end() {
            Some(end) => KeyRange::between(next, end),
            None => KeyRange::since(next),
        };
        let wanted = page_len.saturating_mul(4).min(limit - all.entries.len());
        let page = read(client, rest, Some(all.revision), wanted)?;
        page_len = page.entries.len();
        all.more = page.more && !page.entries.is_empty();
        all.entries.extend(page.entries);
    }
    let json = || {
        let entries: Vec<_> = all.entries.iter().map(entry_json).collect();
        json!({ "revision": all.revision, "total": all.count, "entries": entries })
    };
    let rows = all.entries.iter().map(|entry| {
        [
            escape(&entry.key),
            entry.mod_revision.0.to_string(),
            cell(entry.lease.map(|lease| lease.0)),
            entry.value.len().to_string(),
            preview(&entry.value),
        ]
    });
    let text = || table(["KEY", "REVISION", "LEASE", "BYTES", "VALUE"], rows);
    remote.output.print(json, text)?;
    if all.more {
        let note = format!("Listed {limit} of {} keys. Raise --limit.", all.count);
        remote.output.note(&note);
    }
    Ok(())
}

/// Returns the smallest key after `key`.
fn successor(key: &Key) -> Vec<u8> {
    [key.as_bytes(), &[0]].concat()
}

fn preview(value: &Value) -> String {
    match value.split_at_checked(SHOWN_MAX) {
        Some((start, [_, ..])) => escape(start) + "…",
        Some(_) | None => escape(value),
    }
}

fn watch(remote: &Remote<'_>, range: KeyRange, revision: Option<Revision>) -> Result<(), Failure> {
    let mut responses = remote.client.send(Command::Watch { range, revision })?;
    let Response::Watching = responses.next()? else {
        return Err(unexpected());
    };
    responses.without_timeout()?;
    remote.output.note("Watching. Press Ctrl-C to stop.");
    while let Response::Changed {
        revision,
        key,
        value,
    } = responses.next()?
    {
        let change = if value.is_some() { "put" } else { "delete" };
        let json = || {
            let value = value.as_deref().map(json_bytes);
            json!({ "revision": revision, "change": change, "key": json_bytes(&key), "value": value })
        };
        let text = || {
            let value = value.as_ref();
            let value = value.map_or_else(String::new, |value| format!(" = {}", escape(value)));
            vec![format!("{} {change} {}{value}", revision.0, escape(&key))]
        };
        remote.output.print(json, text)?;
    }
    Err(unexpected())
}
