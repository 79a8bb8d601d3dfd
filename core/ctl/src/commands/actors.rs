//! `actor`: lists actors, and shows, repairs, checks and converts their stored states.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use serde_json::json;
use steadfast::__private::control::{
    ActorState, Change, Child, Command, Cursor, Failure, FailureKind, LateActor, Reminder, Response,
};
use steadfast::Label;
use steadfast::cluster::StateReport;

use super::{Remote, children, keys, status};
use crate::arguments::{ActorCommand, ChildName};
use crate::client::unexpected;
use crate::output::{cell, table};
use crate::state::{self, Document};
use crate::text::{escape, label, sanitize, sanitize_json};

pub(super) fn run(remote: &Remote<'_>, command: ActorCommand) -> Result<(), Failure> {
    match command {
        ActorCommand::List {
            actor_type,
            limit,
            from,
        } => {
            let from = from.as_deref().map(parse_cursor).transpose()?;
            list(remote, &actor_type.into(), from.unwrap_or_default(), limit)
        }
        ActorCommand::Top => status::actors(remote),
        ActorCommand::Show(actor) => show(remote, &actor),
        ActorCommand::Replace { actor, file } => {
            let (actor_type, name) = actor.split()?;
            let (version, bytes) = state::parse(&keys::read_value(&file)?).map_err(|problem| {
                FailureKind::Invalid.because(format!("{}: {problem}", file.display()))
            })?;
            let change = Change::ReplaceState {
                actor_type,
                name,
                version,
                bytes: bytes.into(),
            };
            repair(remote, change)
        }
        ActorCommand::Delete(actor) => {
            let (actor_type, name) = actor.split()?;
            repair(remote, Change::DeleteState(actor_type, name))
        }
        ActorCommand::Reminders { actor, limit } => match actor {
            Some(actor) => reminders(remote, &actor),
            None => late_actors(remote, limit),
        },
        ActorCommand::RetryReminder { actor, reminder } => {
            let (actor_type, name) = actor.split()?;
            let reminder = reminder.map(|name| label(&name, actor.escaping.escaped));
            let change = Change::RetryReminder(actor_type, name, reminder.transpose()?);
            repair(remote, change)
        }
        ActorCommand::CancelReminder { actor, reminder } => {
            let (actor_type, name) = actor.split()?;
            let reminder = label(&reminder, actor.escaping.escaped)?;
            repair(remote, Change::CancelReminder(actor_type, name, reminder))
        }
        ActorCommand::Retire { actor_type, states } => remote.change(Change::Retire {
            actor_type: actor_type.into(),
            with_states: states,
        }),
        ActorCommand::Check(actors) => check(remote, actors.name.map(Label::from)),
        ActorCommand::Convert(actors) => {
            remote.change(Change::ConvertStates(actors.name.map(Label::from)))
        }
    }
}

fn parse_cursor(text: &str) -> Result<Cursor, Failure> {
    let Some((place @ ("store" | "database"), after)) = text.split_once(':') else {
        return Err(FailureKind::Invalid.because("--from needs store:KEY or database:KEY"));
    };
    let mut cursor = Cursor::default();
    cursor.is_in_database = place == "database";
    cursor.after = label(after, true)?.to_string();
    Ok(cursor)
}

fn list(
    remote: &Remote<'_>,
    actor_type: &Label,
    from: Cursor,
    limit: Option<usize>,
) -> Result<(), Failure> {
    let mut listed = Vec::new();
    let mut seen = BTreeSet::new();
    let mut notes = Vec::new();
    let mut cursor = Some(from);
    // One more page shows whether the list ends at the limit.
    while let Some(from) = cursor.clone() {
        let room = limit.unwrap_or(usize::MAX) - listed.len();
        let command = Command::Actors {
            actor_type: actor_type.clone(),
            from,
            limit: room.max(1),
        };
        let Response::Actors {
            mut actors,
            next,
            lacks_database,
            types,
        } = remote.client.call(command)?
        else {
            return Err(unexpected());
        };
        if lacks_database && limit.is_none() {
            return Err(FailureKind::Refused.because(
                "this node lacks the type's `CheckpointStore`, so it cannot list the inactive \
                 actors: use a node that has it, or set --limit for a partial list",
            ));
        }
        actors.retain(|(name, _)| seen.insert(name.clone()));
        if actors.len() > room {
            break;
        }
        listed.append(&mut actors);
        cursor = next;
        if cursor.is_none() && lacks_database {
            notes.push(
                "This node lacks the type's `CheckpointStore`, so inactive actors are missing."
                    .to_owned(),
            );
        } else if cursor.is_none() && listed.is_empty() {
            notes.push(format!(
                "Found no actor. This node runs the types {types:?}."
            ));
        }
    }
    let next = cursor.map(|cursor| {
        let place = if cursor.is_in_database {
            "database"
        } else {
            "store"
        };
        format!("{place}:{}", escape(&*cursor.after))
    });
    if let Some(next) = &next {
        let quoted = next.replace('\'', r"'\''");
        notes.push(format!(
            "More follow: raise --limit, or continue with --from '{quoted}'."
        ));
    }
    print_list(remote, actor_type, &listed, next.as_deref())?;
    for note in &notes {
        remote.output.note(note);
    }
    Ok(())
}

fn print_list(
    remote: &Remote<'_>,
    actor_type: &str,
    actors: &[(Label, Option<Child>)],
    next: Option<&str>,
) -> Result<(), Failure> {
    let object = |(name, child): &(Label, Option<Child>)| {
        let child = child.as_ref();
        json!({
            "type": actor_type,
            "name": name,
            "active": child.is_some(),
            "node": child.and_then(|child| child.node),
            "restarts": child.map_or(0, |child| child.restarts),
            "given_up": child.and_then(|child| child.given_up.as_ref()),
        })
    };
    let row = |(name, child): &(Label, Option<Child>)| {
        let child = child.as_ref();
        [
            escape(format!("{actor_type}/{name}")),
            cell(child.and_then(|child| child.node)),
            child.map_or_else(|| "inactive".to_owned(), children::state),
        ]
    };
    remote.output.print(
        || json!({ "actors": Vec::from_iter(actors.iter().map(object)), "next": next }),
        || table(["ACTOR", "NODE", "STATE"], actors.iter().map(row)),
    )
}

/// Prints JSON in the order of its fields, on one line only with `--format json`.
fn print(remote: &Remote<'_>, value: &impl Serialize) -> Result<(), Failure> {
    let json = if remote.output.is_json() {
        serde_json::to_string(value)
    } else {
        serde_json::to_string_pretty(value)
    };
    let json = json.map_err(|error| FailureKind::Failed.of(&error))?;
    remote.output.raw((sanitize_json(&json) + "\n").as_bytes())
}

fn read_state(remote: &Remote<'_>, actor: &ChildName) -> Result<ActorState, Failure> {
    let (actor_type, name) = actor.split()?;
    let Response::ActorState(state) = remote.client.call(Command::ActorState(actor_type, name))?
    else {
        return Err(unexpected());
    };
    Ok(state)
}

fn show(remote: &Remote<'_>, actor: &ChildName) -> Result<(), Failure> {
    let state = read_state(remote, actor)?;
    let document = match Document::named(&state) {
        Ok(document) => document,
        Err(problem) => {
            print(remote, &Document::stored(&state))?;
            let message = format!("only the state's bytes can be shown: {problem}");
            return Err(FailureKind::Failed.because(message));
        }
    };
    if let Some(problem) = &state.problem {
        let note = format!("This node cannot load the state: {problem}");
        remote.output.note(&note);
    } else if state::is_legacy(&state) {
        let note =
            "The state has no field names, so these are right only if its type is unchanged.";
        remote.output.note(note);
    }
    print(remote, &document)
}

/// The first version of the state format that has reminders.
const REMINDERS_FORMAT: u8 = 4;
/// The end of the year 9999, after which RFC 3339 has no times.
const DATE_MAX_MS: u64 = 253_402_300_799_999;

fn date(unix_ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(unix_ms.min(DATE_MAX_MS));
    humantime::format_rfc3339_seconds(time).to_string()
}

fn late_actors(remote: &Remote<'_>, limit: Option<usize>) -> Result<(), Failure> {
    let command = Command::LateActors(limit.unwrap_or(usize::MAX));
    let Response::LateActors(actors, total) = remote.client.call(command)? else {
        return Err(unexpected());
    };
    super::check_complete(actors.len(), total, limit, "actors")?;
    let row = |actor: &LateActor| {
        let name = escape(format!("{}/{}", actor.actor_type, actor.name));
        [name, date(actor.due_ms), actor.failures.to_string()]
    };
    remote.output.print(
        || json!({ "actors": actors, "total": total }),
        || table(["ACTOR", "DUE", "FAILURES"], actors.iter().map(row)),
    )?;
    if total > actors.len() {
        let note = format!("There are {total} such actors: raise --limit.");
        remote.output.note(&note);
    }
    Ok(())
}

fn reminders(remote: &Remote<'_>, actor: &ChildName) -> Result<(), Failure> {
    let state = read_state(remote, actor)?;
    // A node of an earlier release lists no reminders, whether or not there are any.
    if state.reminders.is_empty() && state.stored.first() >= Some(&REMINDERS_FORMAT) {
        return Err(FailureKind::Failed
            .because("this node cannot read the state's format: use one with a later release"));
    }
    let message = |reminder: &Reminder| json!(reminder.message.as_deref().and_then(state::to_json));
    let object = |reminder: &Reminder| {
        json!({
            "name": reminder.name,
            "due_ms": reminder.due_ms,
            "failures": reminder.failures,
            "message": message(reminder),
        })
    };
    let row = |reminder: &Reminder| {
        [
            escape(&*reminder.name),
            date(reminder.due_ms),
            reminder.failures.to_string(),
            sanitize_json(&message(reminder).to_string()),
        ]
    };
    remote.output.print(
        || json!({ "reminders": Vec::from_iter(state.reminders.iter().map(object)) }),
        || {
            table(
                ["NAME", "DUE", "FAILURES", "MESSAGE"],
                state.reminders.iter().map(row),
            )
        },
    )
}

#[derive(Serialize)]
struct Repaired {
    message: String,
    previous: Option<Document>,
}

/// Edits a state. The previous one is printed even if the command then fails.
fn repair(remote: &Remote<'_>, change: Change) -> Result<(), Failure> {
    // Validate the change as a plan first. Unlike a change, a plan is not logged, so a rejection
    // that quotes values of the state stays out of the log.
    let change = remote.plan(change)?;
    let mut responses = remote.client.send(Command::Apply(change))?;
    let mut response = responses.next()?;
    let mut previous = None;
    if let Response::ActorState(state) = &response {
        let document = previous.insert(Document::for_undo(state));
        if !remote.output.is_json() {
            print(remote, document)?;
        }
        response = responses.next().unwrap_or_else(Response::Failed);
    }
    let (message, result) = if let Response::Done(outcome) = response {
        (outcome.message, Ok(()))
    } else if let Response::Failed(failure) = response {
        (failure.message.clone(), Err(failure))
    } else {
        return Err(unexpected());
    };
    if remote.output.is_json() {
        print(remote, &Repaired { message, previous })?;
    } else if result.is_ok() {
        remote.output.note(&message);
    }
    result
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
