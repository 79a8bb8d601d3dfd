//! Scripted children ("players"). A case controls how they start, when and how they exit,
//! and how they react to a stop request.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Context, ExitReason, Signal, StartInfo};
use steadfast::runtime::Clock as _;

/// The startup behaviour of a scripted child.
#[derive(Debug, Clone)]
pub(crate) enum Opening {
    /// Starts immediately.
    Up,
    /// Starts immediately and returns this number to the caller.
    UpWith(u64),
    /// Fails with this error during startup.
    Fail(&'static str),
    /// Exits normally during startup.
    Return,
    /// Panics during startup.
    Panic(&'static str),
    /// Declines to start.
    Ignore,
    /// Never finishes starting.
    Hang,
}

/// A command for a running child.
#[derive(Debug, Clone)]
pub(crate) enum Cue {
    /// Exit with this reason.
    End(ExitReason),
    /// Panic with this text.
    Panic(&'static str),
}

/// A child's reaction to a stop request.
#[derive(Debug, Clone)]
pub(crate) enum Manner {
    /// Does not trap exits, so it exits immediately.
    Plain,
    /// Exits with the requested reason.
    Obey,
    /// Ignores the request.
    Defy,
    /// Exits with the requested reason after this delay.
    Linger(Duration),
    /// Exits with this reason instead.
    Answer(ExitReason),
}

impl Manner {
    /// Returns whether exit requests reach the child as signals.
    pub(crate) const fn traps_exits(&self) -> bool {
        !matches!(self, Self::Plain)
    }
}

#[derive(Default)]
struct Part {
    openings: VecDeque<Opening>,
    cues: VecDeque<Cue>,
    player: Option<Waker>,
}

/// Controls the scripted children of one bench by name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct ChildControl(Arc<Mutex<BTreeMap<Label, Part>>>);

enum Moment {
    Cue(Cue),
    Asked(ExitReason),
}

impl ChildControl {
    /// Scripts the next starts of `name`. Later starts are unaffected.
    pub(crate) fn next_openings<I>(&self, name: &str, openings: I)
    where
        I: IntoIterator<Item = Opening>,
    {
        let mut parts = self.lock();
        let part = parts.entry(name.into()).or_default();
        part.openings.extend(openings);
    }

    /// Sends a command to `name`. A child that is not running receives it after its next
    /// start.
    pub(crate) fn cue(&self, name: &str, cue: Cue) {
        let player = {
            let mut parts = self.lock();
            let part = parts.entry(name.into()).or_default();
            part.cues.push_back(cue);
            part.player.take()
        };
        if let Some(player) = player {
            player.wake();
        }
    }

    /// Discards the pending commands of `name`.
    pub(crate) fn clear_cues(&self, name: &str) {
        if let Some(part) = self.lock().get_mut(name) {
            part.cues.clear();
        }
    }

    /// The body of the scripted child `name`.
    pub(crate) async fn play(self, name: Label, manner: Manner, context: Context) -> ExitReason {
        match self.opening(&name) {
            Opening::Up => context.ready(),
            Opening::UpWith(number) => context.ready_with(StartInfo::new(number)),
            Opening::Fail(text) => return ExitReason::failed(text),
            Opening::Return => return ExitReason::Normal,
            Opening::Panic(text) => panic!("{text}"),
            Opening::Ignore => return context.ignore(),
            Opening::Hang => std::future::pending().await,
        }
        loop {
            let reason = match self.moment(&name, &manner, &context).await {
                Moment::Cue(Cue::End(reason)) => return reason,
                Moment::Cue(Cue::Panic(text)) => panic!("{text}"),
                Moment::Asked(reason) => reason,
            };
            match &manner {
                Manner::Plain | Manner::Obey => return reason,
                Manner::Defy => {}
                Manner::Linger(time) => {
                    context.runtime().sleep(*time).await;
                    return reason;
                }
                Manner::Answer(answer) => return answer.clone(),
            }
        }
    }

    fn opening(&self, name: &Label) -> Opening {
        let mut parts = self.lock();
        let part = parts.entry(name.clone()).or_default();
        part.openings.pop_front().unwrap_or(Opening::Up)
    }

    async fn moment(&self, name: &Label, manner: &Manner, context: &Context) -> Moment {
        std::future::poll_fn(|task| {
            {
                let mut parts = self.lock();
                let part = parts.entry(name.clone()).or_default();
                if let Some(cue) = part.cues.pop_front() {
                    return Poll::Ready(Moment::Cue(cue));
                }
                part.player = Some(task.waker().clone());
            }
            while manner.traps_exits() {
                match pin!(context.signal()).poll(task) {
                    Poll::Ready(Signal::Exit { reason, .. }) => {
                        return Poll::Ready(Moment::Asked(reason));
                    }
                    Poll::Ready(Signal::Down { .. } | Signal::ChildExited { .. }) => {}
                    Poll::Pending => break,
                }
            }
            Poll::Pending
        })
        .await
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Label, Part>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
