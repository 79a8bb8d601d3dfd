//! Scripted children. A case controls how they start, when and how they exit,
//! and how they react to a stop request.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Context, ExitReason, Signal, StartInfo};
use steadfast::runtime::Clock as _;

/// The startup behaviour of a scripted child.
#[derive(Debug, Clone)]
pub(crate) enum OnStart {
    /// Starts immediately.
    Ready,
    /// Starts immediately and returns this number to the caller.
    ReadyWith(u64),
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
pub(crate) enum Command {
    /// Exit with this reason.
    Exit(ExitReason),
    /// Panic with this text.
    Panic(&'static str),
}

/// A child's reaction to a stop request.
#[derive(Debug, Clone)]
pub(crate) enum OnStop {
    /// Does not trap exits, so it exits immediately.
    Untrapped,
    /// Exits with the requested reason.
    Exit,
    /// Ignores the request.
    Ignore,
    /// Exits with the requested reason after this delay.
    ExitAfter(Duration),
    /// Exits with this reason instead.
    ExitWith(ExitReason),
}

impl OnStop {
    /// Returns whether exit requests reach the child as signals.
    pub(crate) const fn traps_exits(&self) -> bool {
        !matches!(self, Self::Untrapped)
    }
}

#[derive(Default)]
struct Script {
    starts: VecDeque<OnStart>,
    commands: VecDeque<Command>,
    waker: Option<Waker>,
}

/// Controls the scripted children of one bench by name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct ChildControl(Arc<Mutex<BTreeMap<Label, Script>>>);

enum Input {
    Command(Command),
    StopRequested(ExitReason),
}

impl ChildControl {
    /// Scripts the next starts of `name`. Later starts are unaffected.
    pub(crate) fn script_starts(&self, name: &str, starts: impl IntoIterator<Item = OnStart>) {
        let mut scripts = self.lock();
        let script = scripts.entry(name.into()).or_default();
        script.starts.extend(starts);
    }

    /// Sends a command to `name`. A child that is not running receives it after its next
    /// start.
    pub(crate) fn command(&self, name: &str, command: Command) {
        let waker = {
            let mut scripts = self.lock();
            let script = scripts.entry(name.into()).or_default();
            script.commands.push_back(command);
            script.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Discards the pending commands of `name`.
    pub(crate) fn clear_commands(&self, name: &str) {
        if let Some(script) = self.lock().get_mut(name) {
            script.commands.clear();
        }
    }

    /// The body of the scripted child `name`.
    pub(crate) async fn run_child(
        self,
        name: Label,
        on_stop: OnStop,
        context: Context,
    ) -> ExitReason {
        match self.next_start(&name) {
            OnStart::Ready => context.ready(),
            OnStart::ReadyWith(number) => context.ready_with(StartInfo::new(number)),
            OnStart::Fail(text) => return ExitReason::failed(text),
            OnStart::Return => return ExitReason::Normal,
            OnStart::Panic(text) => panic!("{text}"),
            OnStart::Ignore => return context.ignore(),
            OnStart::Hang => std::future::pending().await,
        }
        loop {
            let reason = match self.next_input(&name, &on_stop, &context).await {
                Input::Command(Command::Exit(reason)) => return reason,
                Input::Command(Command::Panic(text)) => panic!("{text}"),
                Input::StopRequested(reason) => reason,
            };
            match &on_stop {
                OnStop::Untrapped | OnStop::Exit => return reason,
                OnStop::Ignore => {}
                OnStop::ExitAfter(time) => {
                    context.runtime().sleep(*time).await;
                    return reason;
                }
                OnStop::ExitWith(own) => return own.clone(),
            }
        }
    }

    fn next_start(&self, name: &Label) -> OnStart {
        let mut scripts = self.lock();
        let script = scripts.entry(name.clone()).or_default();
        script.starts.pop_front().unwrap_or(OnStart::Ready)
    }

    async fn next_input(&self, name: &Label, on_stop: &OnStop, context: &Context) -> Input {
        std::future::poll_fn(|task| {
            {
                let mut scripts = self.lock();
                let script = scripts.entry(name.clone()).or_default();
                if let Some(command) = script.commands.pop_front() {
                    return Poll::Ready(Input::Command(command));
                }
                script.waker = Some(task.waker().clone());
            }
            while on_stop.traps_exits() {
                match pin!(context.signal()).poll(task) {
                    Poll::Ready(Signal::Exit { reason, .. }) => {
                        return Poll::Ready(Input::StopRequested(reason));
                    }
                    Poll::Ready(Signal::Down { .. } | Signal::ChildExited { .. }) => {}
                    Poll::Pending => break,
                }
            }
            Poll::Pending
        })
        .await
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Label, Script>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
