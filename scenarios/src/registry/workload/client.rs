//! A client process that executes registry commands and checks every result.

use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Address, Context, ExitReason, FullPolicy, Next, ProcessId, Signal};
use steadfast::registry::{Registration, Registry, RegistryEntry};
use steadfast::runtime::{Clock as _, NodeId};
use steadfast_sim::SimRuntime;

use super::backend_switch::OVER_A_STORE;
use super::command::{Action, Command};
use super::edge_cases::Rare;
use super::fixture::Fixture;
use super::reader::Reader;
use super::setup::SERVICES;

/// Delay before a client retries the registration of its private name.
const PAUSE: Duration = Duration::from_millis(100);

/// Returns the private name of a client, which no other client registers.
pub(super) fn home(node: NodeId, player: u64) -> Label {
    format!("home/{node}.{player}").into()
}

/// A registry client.
pub(super) struct Player {
    pub(super) context: Context<SimRuntime>,
    pub(super) reader: Reader,
    pub(super) owner_only: bool,
    /// Whether every call completes without waiting, so that its result is still accurate
    /// when the client receives it. Otherwise concurrent changes may intervene, and a call
    /// may fail without a result.
    pub(super) at_once: bool,
    /// The client's private name.
    home: Label,
    /// The address on which the client receives commands.
    pub(super) address: Address<Command>,
}

impl Player {
    pub(super) const fn id(&self) -> ProcessId {
        self.context.id()
    }

    pub(super) const fn registry(&self) -> &Registry<SimRuntime> {
        self.reader.registry()
    }

    pub(super) fn entry(&self, scope: &str, name: &str) -> Option<RegistryEntry> {
        self.reader.entry(scope, name)
    }

    /// Registers the client's private name. Its predecessor has exited, so the name must be
    /// free.
    async fn take_home(&self) {
        let home = &self.home;
        loop {
            let before = self.reader.holder(SERVICES, home);
            let registration = Registration::new(SERVICES, home, self.id()).address(&self.address);
            let Err(error) = self.registry().register(registration).await else {
                break;
            };
            let detail = format!("{} starts, {before:?} holds {home}: {error}", self.id());
            self.failed("a successor finds its name free", detail);
            self.context.runtime().sleep(PAUSE).await;
        }
        self.is_at_home();
    }

    /// Checks that the client still holds its private name. The name is uncontended, and a
    /// client that loses it is terminated.
    fn is_at_home(&self) {
        let holder = self.reader.holder(SERVICES, &self.home);
        if holder != Some(self.id()) {
            let detail = format!("{} of {} is held by {holder:?}", self.home, self.id());
            self.reader
                .failed("a name stays with whoever holds it", detail);
        }
    }

    /// Fails the run, but only if calls complete without waiting.
    pub(super) fn failed(&self, invariant: &str, detail: impl std::fmt::Display) {
        if self.at_once {
            self.reader.failed(invariant, detail);
        }
    }

    /// Executes a command. Returns an exit reason if the client should exit.
    async fn action(&self, command: Command) -> Option<ExitReason> {
        match command.action {
            Action::Claim => self.claim(command).await,
            Action::Release => self.release(command).await,
            Action::Update => self.update(command).await,
            Action::Swap => self.swap(command).await,
            Action::Count => self.count(command).await,
            Action::Join => self.join(command).await,
            Action::Leave => self.leave(command).await,
            Action::Bulk => self.bulk(command).await,
            Action::Hoard => self.hoard(command).await,
            Action::Sweep => self.sweep(command).await,
            Action::Steal => self.steal(command).await,
            Action::Clear => self.clear().await,
            Action::Look => {}
            Action::Send => self.send(command),
            Action::Tell => self.tell(command),
            Action::Guard => self.guard(command).await,
            Action::Nonsense => Rare(self).nonsense(command).await,
            Action::Value => Rare(self).value(command).await,
            Action::Await => Rare(self).wait_for(command).await,
            Action::Annex => Rare(self).annex(command).await,
            Action::Hear => self.hear(command),
            Action::Panic => panic!("told to panic"),
            Action::Quit => return Some(ExitReason::Normal),
        }
        self.is_at_home();
        self.reader.look(command.value, &[self.id()]);
        None
    }
}

/// Runs a client.
pub(super) async fn play(
    context: Context<SimRuntime>,
    registry: Registry<SimRuntime>,
    player: u64,
    owner_only: bool,
) -> ExitReason {
    let fixture = context.runtime().shared_state::<Fixture>();
    let (address, mut mailbox) = context.mailbox(16, FullPolicy::Reject);
    let node = context.id().node;
    let playing = Player {
        reader: Reader::new(registry),
        owner_only,
        at_once: fixture.shared_kind(node) != Some(OVER_A_STORE),
        home: home(node, player),
        address: address.clone(),
        context,
    };
    playing.take_home().await;
    fixture.enter(player, playing.id(), address);
    playing.context.ready();
    loop {
        match playing.context.next(&mut mailbox).await {
            Next::Message(command) => {
                if let Some(end) = playing.action(command).await {
                    return end;
                }
            }
            Next::Signal(Signal::Exit { reason, .. }) => return reason,
            Next::Signal(_) => {}
            Next::Closed => return ExitReason::Normal,
        }
    }
}
