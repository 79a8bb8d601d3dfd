//! The functions that start and end a fault at the point of their call.

use std::cell::RefCell;
use std::fmt::Display;
use std::panic::Location;
use std::sync::{OnceLock, Weak};

use madsim::runtime::Handle;
use steadfast_base::runtime::NodeId;

use super::{NodeCommand, apply_episode, kill_tasks, on_healed};
use crate::fault::{Fault, Target};
use crate::record::Outcome;
use crate::run::panic::{latest_panic, panic_location};
use crate::run::runtime::ownership::{Problem, Site, report};
use crate::run::runtime::{QueuedEvent, Shared, SimRuntime, State};

const CUT: Fault = Fault::Cut { in_flight: true };
const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// The name of the machine that runs the test's body and the clients.
const WORKLOAD: &str = "workload";

thread_local! {
    /// The run on this thread. Unlike the current node, it is also known in all destructors.
    static WORLD: RefCell<Weak<Shared>> = const { RefCell::new(Weak::new()) };
}

/// The hosts and clients of a test with their machines. A call may name one that has yet to start.
#[derive(Default)]
pub(crate) struct ProgramMachines(pub(crate) OnceLock<Vec<(&'static str, NodeId)>>);

/// Drops all messages between two hosts, including those in flight, until [`repair`].
///
/// A TCP connection stalls, and continues at its next retransmission after the repair. See
/// [Faults as calls](crate::fault#faults-as-calls) for the names of hosts, and for panics.
#[track_caller]
pub fn partition(one: impl Display, other: impl Display) {
    call("partition", Scope::Both(&one, &other), &[Step::Begin(CUT)]);
}

/// Like [`partition`], for one direction. TCP's acknowledgements in that direction are dropped too.
#[track_caller]
pub fn partition_oneway(from: impl Display, to: impl Display) {
    let scope = Scope::OneWay(&from, &to);
    call("partition_oneway", scope, &[Step::Begin(CUT)]);
}

/// Ends a [`partition`] or [`partition_oneway`] of two hosts, in both directions.
#[track_caller]
pub fn repair(one: impl Display, other: impl Display) {
    call("repair", Scope::Both(&one, &other), &[Step::End(CUT)]);
}

/// Like [`repair`], for one direction. A partition of the other direction remains.
#[track_caller]
pub fn repair_oneway(from: impl Display, to: impl Display) {
    let scope = Scope::OneWay(&from, &to);
    call("repair_oneway", scope, &[Step::End(CUT)]);
}

/// Holds all messages between two hosts until [`release`]. Unlike a planned [`Fault::Hold`], it also
/// holds those in flight. A link holds at most 4,096 packets, and drops further ones.
#[track_caller]
pub fn hold(one: impl Display, other: impl Display) {
    let scope = Scope::Both(&one, &other);
    call("hold", scope, &[Step::Begin(Fault::Hold)]);
}

/// Ends a [`hold`], and delivers its messages in the order in which each host has sent them.
///
/// Held datagrams arrive at once, and can overflow a receive buffer.
#[track_caller]
pub fn release(one: impl Display, other: impl Display) {
    let scope = Scope::Both(&one, &other);
    call("release", scope, &[Step::End(Fault::Hold)]);
}

/// Crashes a host, which loses its memory and unsynced data, and stays down until [`restart`].
///
/// If a host crashes itself, the call does not return. The task unwinds, which does not fail the
/// run, but poisons any `std::sync::Mutex` that it holds. If the task is already panicking, that
/// panic fails the run.
#[track_caller]
pub fn crash(host: impl Display) {
    call("crash", Scope::Host(&host), &[Step::Begin(CRASH)]);
}

/// Ends a [`crash`] and a [`pause`] of a host, and starts its program once the caller has yielded.
///
/// A running host crashes first, so the call does not return to that host. For a graceful stop, use
/// [`Test::restart`](crate::Test::restart).
#[track_caller]
pub fn restart(host: impl Display) {
    let steps = [
        Step::Begin(CRASH),
        Step::End(Fault::Pause),
        Step::End(CRASH),
    ];
    call("restart", Scope::Host(&host), &steps);
}

/// Stops running the tasks of a host until [`resume`]. Its clock and its sockets continue.
///
/// If a host pauses itself, the task runs until it yields. If that task is a library's, on the real
/// tokio, so do the other ready tasks of that runtime.
#[track_caller]
pub fn pause(host: impl Display) {
    call("pause", Scope::Host(&host), &[Step::Begin(Fault::Pause)]);
}

/// Ends a [`pause`] of a host.
#[track_caller]
pub fn resume(host: impl Display) {
    call("resume", Scope::Host(&host), &[Step::End(Fault::Pause)]);
}

/// Sets the run to which the calls on this thread apply.
pub(crate) fn direct_calls_to(world: Weak<Shared>) {
    WORLD.set(world);
}

pub(crate) fn is_crashed_by_call(state: &State, node: NodeId) -> bool {
    let episode = state.injector.find_call(CRASH, &Target::Node(node));
    episode.is_some()
}

/// The arguments of a call.
#[derive(Clone, Copy)]
enum Scope<'a> {
    Host(&'a dyn Display),
    OneWay(&'a dyn Display, &'a dyn Display),
    Both(&'a dyn Display, &'a dyn Display),
}

#[derive(Clone, Copy)]
enum Step {
    Begin(Fault),
    End(Fault),
}

#[track_caller]
fn call(function: &str, scope: Scope<'_>, steps: &[Step]) {
    let call = match scope {
        Scope::Host(host) => format!("`{function}({host})`"),
        Scope::OneWay(from, to) | Scope::Both(from, to) => format!("`{function}({from}, {to})`"),
    };
    let Some(shared) = WORLD.with_borrow(Weak::upgrade) else {
        panic!(
            "{call} failed: the caller is not in a simulation; call it from the body, a client or a \
             host of a simulated test"
        );
    };
    if shared.lock().journal.is_closed() {
        return;
    }
    let targets = match targets(&shared, scope) {
        Ok(targets) => targets,
        Err(cause) => return reject(&shared, &format!("{call} failed: {cause}")),
    };
    let caller = SimRuntime::current().filter(|caller| caller.0.is_alive());
    let now = shared.now();
    let mut commands = Vec::new();
    let mut state = shared.lock();
    let own_host = caller.as_ref().map(|caller| caller.0.node);
    if let Err(cause) = apply(&mut state, now, own_host, steps, &targets, &mut commands) {
        let text = format!("{call} has no effect: {cause}").into();
        state.record_note(now, None, text);
    }
    drop(state);
    for command in commands {
        execute(&shared, now, command);
    }
    let Some(crashed) = caller.filter(|caller| !caller.0.is_alive()) else {
        return;
    };
    crashed.0.note_own_crash();
    if !std::thread::panicking() {
        std::panic::resume_unwind(Box::new("the host has crashed itself"));
    }
    // The panics of a dead host are ignored, but this one has started before the crash.
    if let Some(caught) = latest_panic() {
        shared.lock().end(caught.into());
    }
}

/// Fails the run because of an invalid call, even if the caller catches the panic.
#[track_caller]
fn reject(shared: &Shared, text: &str) {
    shared.lock().end(Outcome::Panicked {
        text: text.to_owned(),
        place: Some(panic_location(Location::caller())),
    });
    // A second panic would abort the process.
    assert!(std::thread::panicking(), "{text}");
}

/// Returns the targets of a call. Each direction of a link is one, so that it can end alone.
fn targets(shared: &Shared, scope: Scope<'_>) -> Result<Vec<Target>, String> {
    let link = |from, to| {
        let (from, to) = (machine(shared, from)?, machine(shared, to)?);
        if from == to {
            let cause =
                "both are on one machine; all clients share one, so make one of them a host";
            return Err(cause.to_owned());
        }
        Ok(Target::Link { from, to })
    };
    match scope {
        Scope::Host(host) => match machine(shared, host)? {
            Target::CLIENTS => Err("a client cannot crash or pause; make it a host".to_owned()),
            node => Ok(vec![Target::Node(node)]),
        },
        Scope::OneWay(from, to) => Ok(vec![link(from, to)?]),
        Scope::Both(one, other) => Ok(vec![link(one, other)?, link(other, one)?]),
    }
}

/// Returns the node with this name or address, or [`Target::CLIENTS`].
fn machine(shared: &Shared, name: &dyn Display) -> Result<NodeId, String> {
    let name = name.to_string();
    let programs = shared.shared_state.get::<ProgramMachines>();
    let programs = programs.0.get().into_iter().flatten().copied();
    let programs = programs.chain([(WORKLOAD, Target::CLIENTS)]);
    if let Some((_, node)) = programs.clone().find(|(program, _)| *program == name) {
        return Ok(node);
    }
    let state = shared.lock();
    let addresses = state.sockets.lookup(&name).unwrap_or_default();
    let host = addresses
        .first()
        .and_then(|address| state.sockets.owner_of(address.to_canonical()));
    if host == Some(state.workload_host()) {
        return Ok(Target::CLIENTS);
    }
    host.ok_or_else(|| {
        let mut names = state.sockets.host_names();
        names.retain(|known| programs.clone().all(|(program, _)| program != known));
        names.extend(programs.map(|(program, _)| program.to_owned()));
        let names = names.join(", ");
        format!("no host or client is named {name}; the names are {names}")
    })
}

/// Starts and ends the episodes of a call. The error is the reason why there were none.
fn apply(
    state: &mut State,
    now: u64,
    own_host: Option<NodeId>,
    steps: &[Step],
    targets: &[Target],
    commands: &mut Vec<NodeCommand>,
) -> Result<(), &'static str> {
    let mut result = Err("no call has started such a fault, or it has ended");
    // A host that crashes itself cannot be protected or ignored, because its call must not return.
    let protected = (state.injector.protected)
        .filter(|host| state.journal.ownership.is_repeating() && Some(*host) != own_host)
        .filter(|host| state.node(*host).instance.is_some())
        .map(Target::Node);
    for target in targets {
        let is_own = own_host.map(Target::Node).as_ref() == Some(target);
        for step in steps {
            match *step {
                Step::Begin(fault)
                    if !(state.injector.accepts_calls || is_own && fault == CRASH) =>
                {
                    result = Err("the test has ended");
                }
                // A paused host is unresponsive too, but keeps the tasks that a census counts.
                Step::Begin(fault) if fault == CRASH && protected.as_ref() == Some(target) => {
                    result = result.or(begin(state, now, Fault::Pause, target, commands));
                }
                Step::Begin(fault) => {
                    result = result.or(begin(state, now, fault, target, commands));
                }
                Step::End(fault) => {
                    if let Some(healed) = state.injector.end_call(now, fault, target) {
                        on_healed(state, now, &[healed], commands);
                        result = Ok(());
                    }
                }
            }
        }
    }
    result
}

fn begin(
    state: &mut State,
    now: u64,
    fault: Fault,
    target: &Target,
    commands: &mut Vec<NodeCommand>,
) -> Result<(), &'static str> {
    let begun = state.injector.begin_call(now, fault, target);
    let (index, episode) = begun.ok_or("the fault is already active")?;
    if fault == CRASH
        && let Target::Node(host) = *target
    {
        report_hidden_error(state, host);
    }
    apply_episode(state, now, index, &episode, commands);
    if fault == Fault::Hold {
        let covers = state.injector.traffic.links_of(target);
        state.hold_in_flight(now, index, covers);
    } else if fault == CRASH {
        // On a host that is down, it delays or repeats the start of the program.
        state.injector.mark_effective_untraced(index);
    }
    Ok(())
}

/// Reports a host that is down with an error, which the recovery check misses after a restart.
fn report_hidden_error(state: &mut State, host: NodeId) {
    let program = &state.node(host).program;
    if program.has_failed
        && let Some(error) = program.last_error.clone()
    {
        let site = Site::named(state.program_name(host));
        report(state, Problem::ErrorBeforeRestart, &site, host, &error);
    }
}

/// Executes a command in the caller's task, because the node could run before the director does.
fn execute(shared: &Shared, now: u64, command: NodeCommand) {
    let madsim_id = |node| shared.lock().madsim(node);
    match command {
        NodeCommand::Kill { node, dead } => {
            kill_tasks(&Handle::current(), madsim_id(node));
            drop(dead);
        }
        NodeCommand::Pause(node) => Handle::current().pause(madsim_id(node)),
        NodeCommand::Resume(node) => Handle::current().resume(madsim_id(node)),
        // Only the director has the scenario, which boots the node.
        NodeCommand::Start(node) => {
            let mut state = shared.lock();
            state.node_mut(node).program.restart_at = Some(now);
            state.event_queue.push(now, now, QueuedEvent::PollPhases);
        }
        NodeCommand::Stop(_) => unreachable!("no call stops a node gracefully"),
    }
}
