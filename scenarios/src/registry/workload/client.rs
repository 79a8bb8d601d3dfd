//! A client process that executes registry commands and checks every result.

use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Address, Context, ExitReason, FullPolicy, Next, ProcessId, Signal};
use steadfast::registry::{Registration, Registry, RegistryEntry};
use steadfast::runtime::{Clock as _, NodeId};
use steadfast_sim::SimRuntime;

use super::backend_switch::CONSISTENT;
use super::command::{Action, Command};
use super::edge_cases::EdgeCases;
use super::fixture::Fixture;
use super::reader::Reader;
use super::setup::SERVICES;

/// Delay before a client retries the registration of its private name.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns the private name of a client, which no other client registers.
pub(super) fn private_name(node: NodeId, client: u64) -> Label {
    format!("home/{node}.{client}").into()
}

/// A registry client.
pub(super) struct Client {
    pub(super) context: Context<SimRuntime>,
    pub(super) reader: Reader,
    pub(super) owner_only: bool,
    /// Whether every call completes without waiting, so that its result is still accurate
    /// when the client receives it. Otherwise concurrent changes may intervene, and a call
    /// may fail without a result.
    pub(super) is_synchronous: bool,
    /// The client's private name.
    private_name: Label,
    /// The address on which the client receives commands.
    pub(super) address: Address<Command>,
}

impl Client {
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
    async fn register_private_name(&self) {
        let private_name = &self.private_name;
        loop {
            let before = self.reader.holder(SERVICES, private_name);
            let registration =
                Registration::new(SERVICES, private_name, self.id()).address(&self.address);
            let Err(error) = self.registry().register(registration).await else {
                break;
            };
            let detail = format!(
                "{} starts, {before:?} holds {private_name}: {error}",
                self.id()
            );
            self.fail("a successor finds its name free", detail);
            self.context.runtime().sleep(RETRY_DELAY).await;
        }
        self.check_private_name();
    }

    /// Checks that the client still holds its private name. The name is uncontended, and a
    /// client that loses it is terminated.
    fn check_private_name(&self) {
        let holder = self.reader.holder(SERVICES, &self.private_name);
        if holder != Some(self.id()) {
            let detail = format!(
                "{} of {} is held by {holder:?}",
                self.private_name,
                self.id()
            );
            self.reader.fail("a holder keeps its name", detail);
        }
    }

    /// Fails the run, but only if calls complete without waiting.
    pub(super) fn fail(&self, invariant: &str, detail: impl std::fmt::Display) {
        if self.is_synchronous {
            self.reader.fail(invariant, detail);
        }
    }

    /// Executes a command. Returns an exit reason if the client should exit.
    async fn execute(&self, command: Command) -> Option<ExitReason> {
        match command.action {
            Action::Register => self.register(command).await,
            Action::Unregister => self.unregister(command).await,
            Action::Update => self.update(command).await,
            Action::CompareAndSet => self.compare_and_set(command).await,
            Action::Increment => self.increment(command).await,
            Action::Join => self.join(command).await,
            Action::Leave => self.leave(command).await,
            Action::RegisterAll => self.register_all(command).await,
            Action::RegisterMany => self.register_many(command).await,
            Action::UnregisterMatching => self.unregister_matching(command).await,
            Action::UnregisterAny => self.unregister_any(command).await,
            Action::Clear => self.clear().await,
            Action::Query => {}
            Action::Send => self.send(command),
            Action::Dispatch => self.dispatch(command),
            Action::Lock => self.lock(command).await,
            Action::Invalid => EdgeCases(self).invalid_requests(command).await,
            Action::SetMeta => EdgeCases(self).set_meta(command).await,
            Action::Await => EdgeCases(self).wait_for(command).await,
            Action::SmallRegistry => EdgeCases(self).small_registry(command).await,
            Action::Receive => self.receive(command),
            Action::Panic => panic!("told to panic"),
            Action::Quit => return Some(ExitReason::Normal),
        }
        self.check_private_name();
        self.reader.read_random(command.value, &[self.id()]);
        None
    }
}

/// Runs a client.
pub(super) async fn run_client(
    context: Context<SimRuntime>,
    registry: Registry<SimRuntime>,
    client: u64,
    owner_only: bool,
) -> ExitReason {
    let fixture = context.runtime().shared_state::<Fixture>();
    let (address, mut mailbox) = context.mailbox(16, FullPolicy::Reject);
    let node = context.id().node;
    let this = Client {
        reader: Reader::new(registry),
        owner_only,
        is_synchronous: fixture.shared_kind(node) != Some(CONSISTENT),
        private_name: private_name(node, client),
        address: address.clone(),
        context,
    };
    this.register_private_name().await;
    fixture.add_client(client, this.id(), address);
    this.context.ready();
    loop {
        match this.context.next(&mut mailbox).await {
            Next::Message(command) => {
                if let Some(end) = this.execute(command).await {
                    return end;
                }
            }
            Next::Signal(Signal::Exit { reason, .. }) => return reason,
            Next::Signal(_) => {}
            Next::Closed => return ExitReason::Normal,
        }
    }
}
