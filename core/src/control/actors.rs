//! The requests that list, show, repair and retire actors.

use std::time::Duration;

use super::changes::count;
use super::connection::Connection;
use super::failure::{Failure, FailureKind};
use super::handler::{CHILDREN_MAX, Handler, describe};
use super::protocol::{ActorState, Cursor, LateActor, Outcome, Reminder, Response};
use crate::actor::{Actors, Edit, Repair};
use crate::cluster::{ChildLocation, Hold};
use crate::label::Label;
use crate::runtime::{Clock as _, timeout};
use crate::store::{Read, Value};

/// The time for the release of a hold after the request's timeout. A client waits 5 s longer.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(4);

const MAY_BE_PENDING: &str = "if the actor stays pending, run `child restart`";

fn state(actors: &Actors, stored: Value) -> Response {
    let decoded = actors.names(&stored);
    let reminders = Actors::reminders(&stored)
        .into_iter()
        .map(|(reminder, message)| Reminder {
            name: reminder.name,
            due_ms: reminder.due.0,
            failures: reminder.failures,
            message,
        });
    Response::ActorState(ActorState {
        reminders: reminders.collect(),
        decoded: decoded.map(|(version, bytes)| (version, bytes.into())),
        problem: actors.problem(&stored),
        stored,
    })
}

fn no_state(actor_type: &str, name: &str) -> Failure {
    FailureKind::NotFound.because(format!("{actor_type}/{name} has no stored state"))
}

impl Handler<'_> {
    /// Runs a step of the request until its deadline, after which it fails with `kind`.
    async fn step<T, E: Into<Failure>>(
        &self,
        kind: FailureKind,
        operation: &str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure> {
        let runtime = self.sources.node.runtime();
        match timeout(runtime, self.remaining(), Box::pin(work)).await {
            Ok(result) => result.map_err(Into::into),
            Err(_) => Err(kind.because(format!("timed out after {:?} {operation}", self.timeout))),
        }
    }

    async fn actors(&self, actor_type: &Label) -> Result<Actors, Failure> {
        let actors = Actors::of(self.cluster()?, actor_type);
        self.step(FailureKind::Unavailable, "reading the store", actors)
            .await
    }

    pub(super) async fn list_actors(
        &self,
        actor_type: &Label,
        from: &Cursor,
        limit: usize,
    ) -> Result<Response, Failure> {
        let actors = self.actors(actor_type).await?;
        let page = actors.list(from.is_in_database, &from.after, limit);
        let page = self
            .step(FailureKind::Unavailable, "listing the actors", page)
            .await?;
        let listed = page.actors.into_iter();
        let next = page.next.map(|next| Cursor {
            is_in_database: next.is_in_database,
            after: next.after.to_string(),
        });
        Ok(Response::Actors {
            actors: Vec::from_iter(listed.map(|(name, child)| (name, child.map(describe)))),
            next,
            lacks_database: actors.lacks_database(),
            types: self.cluster()?.actor_types(),
        })
    }

    pub(super) async fn list_late_actors(&self, limit: usize) -> Result<Response, Failure> {
        let cluster = self.cluster()?;
        let loaded = cluster.loaded_directory();
        self.step(FailureKind::Unavailable, "reading the store", loaded)
            .await?;
        let now = self.sources.node.runtime().unix_time();
        let (mut actors, mut total) = (Vec::new(), 0);
        cluster.visit_alarms(|actor, alarm| {
            let is_late = alarm.failures > 0 || alarm.is_overdue(now);
            total += usize::from(is_late);
            if is_late && actors.len() < limit.min(CHILDREN_MAX) {
                actors.push(LateActor {
                    actor_type: actor.scope.clone(),
                    name: actor.name.clone(),
                    due_ms: alarm.due.0,
                    failures: alarm.failures,
                });
            }
        });
        Ok(Response::LateActors(actors, total))
    }

    pub(super) async fn show_state(
        &self,
        actor_type: &Label,
        name: &Label,
    ) -> Result<Response, Failure> {
        let actors = self.actors(actor_type).await?;
        let read = actors.read(name);
        let stored = self
            .step(FailureKind::Unavailable, "reading the state", read)
            .await?;
        let stored = stored.ok_or_else(|| no_state(actor_type, name))?;
        Ok(state(&actors, stored))
    }

    pub(super) async fn repair_effects(
        &self,
        actor_type: &Label,
        name: &Label,
        edit: &Edit,
    ) -> Result<Vec<String>, Failure> {
        let actors = self.actors(actor_type).await?;
        let repair = actors.prepare(name, edit)?;
        let actor = format!("{actor_type}/{name}");
        let mut effects = vec![match edit {
            Edit::Replace(_) => format!(
                "This replaces the stored state of {actor}, whatever it is by then, and prints it."
            ),
            Edit::Delete => format!(
                "This deletes the stored state of {actor}, whatever it is by then, and prints it. \
                 Any reminders are deleted with it."
            ),
            Edit::CancelReminder(reminder) => {
                format!("This cancels the reminder {reminder:?} of {actor}.")
            }
            Edit::RetryReminder(_) => format!("This retries reminders of {actor} now."),
        }];
        if let Edit::CancelReminder(_) | Edit::RetryReminder(_) = edit {
            // A wrong name must not stop the instance. A database need not support this read.
            let read = actors.read(name);
            let read = self.step(FailureKind::Unavailable, "reading the state", read);
            if let Ok(stored) = read.await {
                repair.apply(stored.as_deref())?;
            }
        }
        let child = actors.directory.describe(&repair.key);
        if let Some(ChildLocation::Node(node)) = child.map(|child| child.location) {
            effects.push(match edit {
                Edit::Replace(_) | Edit::Delete => format!(
                    "Its instance on {node} is killed, and loses its queued messages and the \
                     changes since its last checkpoint."
                ),
                Edit::CancelReminder(_) | Edit::RetryReminder(_) => {
                    format!("Its instance on {node} first handles its queued messages, and stops.")
                }
            });
        }
        Ok(effects)
    }

    /// Edits a stored state.
    pub(super) async fn repair(
        &self,
        actor_type: &Label,
        name: &Label,
        edit: &Edit,
        connection: &mut Connection,
    ) -> Result<Outcome, Failure> {
        let actors = self.actors(actor_type).await?;
        let directory = &actors.directory;
        let repair = actors.prepare(name, edit)?;
        let (cluster, key, limit) = (self.cluster()?, &repair.key, self.remaining());
        let hold = async {
            match edit {
                // The instance's work would only change the state that the edit discards.
                Edit::Replace(_) | Edit::Delete => Hold::acquire(directory, key, limit).await,
                Edit::CancelReminder(_) | Edit::RetryReminder(_) => {
                    Hold::acquire_after_stop(cluster, directory, key, limit).await
                }
            }
        };
        let hold = self.step(FailureKind::Unknown, "stopping the actor", hold);
        let hold = hold.await.map_err(|mut failure| {
            if failure.kind == FailureKind::Unknown {
                failure.message += &format!("; the state is unchanged, but {MAY_BE_PENDING}");
            }
            failure
        })?;

        let swap = swap(&actors, &repair, &hold, connection);
        let swapped = self
            .step(FailureKind::Unknown, "changing the state", swap)
            .await;
        let done = swapped.and_then(|had_state| match (edit, had_state) {
            (Edit::Replace(_), true) => Ok("replaced the state of"),
            (Edit::Replace(_), false) => Ok("created the state of"),
            (Edit::CancelReminder(_), _) => Ok("cancelled the reminder of"),
            (Edit::RetryReminder(_), _) => Ok("scheduled the retry of"),
            (Edit::Delete, true) => Ok("deleted the state of"),
            (Edit::Delete, false) if hold.was_active => Ok("found no stored state, and restarted"),
            (Edit::Delete, false) => Err(no_state(actor_type, name)),
        });
        let done = done.map(|done| format!("{done} {actor_type}/{name}"));

        let limit = self.remaining() + RELEASE_TIMEOUT;
        let release = Box::pin(hold.release(directory, limit));
        let released = timeout(self.sources.node.runtime(), limit, release).await;
        if !matches!(released, Ok(Ok(()))) {
            let done = done.unwrap_or_else(|failure| failure.message);
            let message = format!("{done}; the store then failed, so {MAY_BE_PENDING}");
            return Err(FailureKind::Unknown.because(message));
        }
        let done = done?;
        let vacated = hold.vacated(directory);
        match timeout(self.sources.node.runtime(), self.remaining(), vacated).await {
            Ok(()) if hold.has_lost_work => Err(FailureKind::Failed.because(format!(
                "{done}, but its instance has lost changes or messages: see `incidents`"
            ))),
            Ok(()) => Ok(Outcome::new(done)),
            Err(_) => Err(FailureKind::Unknown.because(format!(
                "{done}, but its instance has not exited within {:?}, and the next one waits for \
                 that: restart its node if the handler blocks its thread",
                self.timeout
            ))),
        }
    }

    pub(super) async fn retirement_effects(
        &self,
        actor_type: &Label,
        with_states: bool,
    ) -> Result<Vec<String>, Failure> {
        let actors = self.actors(actor_type).await?;
        let (active, _) = actors.directory.count_retired(actor_type)?;
        let states = Read::new(actors.states()).limit(1);
        let states = self.store()?.read(states).await?.count;
        if active == 0 && states == 0 {
            return Err(no_actors(actor_type));
        }
        let mut effects = vec![format!(
            "This removes the active actors of {actor_type:?}, currently {active}."
        )];
        effects.push(if with_states {
            format!(
                "It also deletes their states and those of the inactive ones, currently {states}. \
                 Only a backup can restore them."
            )
        } else {
            format!(
                "It keeps {}: --states deletes them.",
                count(states, "state")
            )
        });
        Ok(effects)
    }

    pub(super) async fn retire(
        &self,
        actor_type: &Label,
        with_states: bool,
    ) -> Result<Outcome, Failure> {
        self.retirement_effects(actor_type, with_states).await?;
        let actors = self.actors(actor_type).await?;
        let states = with_states.then(|| actors.states());
        let retire = actors
            .directory
            .retire(actor_type, states, self.remaining());
        let (active, states) = Box::pin(retire).await?;
        let mut message = format!(
            "removed {} and {} of {actor_type:?}",
            count(active, "actor"),
            count(states, "state")
        );
        if actors.is_external() {
            message += "; the rows in its `CheckpointStore` remain";
        }
        Ok(Outcome {
            count: Some(active),
            ..Outcome::new(message)
        })
    }
}

/// Sends the previous state, so that the operator has it whatever happens next, and then stores the
/// new one. Returns whether there was a previous one.
async fn swap(
    actors: &Actors,
    repair: &Repair<'_>,
    hold: &Hold,
    connection: &mut Connection,
) -> Result<bool, Failure> {
    let loaded = repair.load(hold).await?;
    let had_state = loaded.previous.is_some();
    if let Some(previous) = loaded.previous.clone() {
        connection.send(&state(actors, previous)).await?;
    }
    repair.save(loaded).await?;
    Ok(had_state)
}

fn no_actors(actor_type: &str) -> Failure {
    FailureKind::NotFound.because(format!(
        "the store has neither actors nor states of {actor_type:?}"
    ))
}
