//! A client process that executes registry commands and checks every result.

use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Address, Context, ExitReason, FullPolicy, Next, ProcessId, Signal};
use steadfast::registry::{Registration, Registry, RegistryEntry};
use steadfast::runtime::{Clock as _, NodeId};
use steadfast_sim::SimRuntime;

use super::backend_switch::CONSISTENT;
use super::command::{Command, Request};
use super::edge_cases::EdgeCases;
use super::fixture::Fixture;
use super::reader::Reader;
use super::setup::SERVICES;
use crate::common::invariants;

invariants! {
    KEEPS_NAME = "a holder keeps its name";
    REGISTERS_AFTER_RESTART = "a successor finds its name free":
        "a restarted child can register its name";
}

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
    pub(super) address: Address<Request>,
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
            self.fail_if_synchronous(REGISTERS_AFTER_RESTART, detail);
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
            self.reader.fail(KEEPS_NAME, detail);
        }
    }

    /// Fails the run, but only if calls complete without waiting.
    pub(super) fn fail_if_synchronous(&self, invariant: &str, detail: impl std::fmt::Display) {
        if self.is_synchronous {
            self.reader.fail(invariant, detail);
        }
    }

    /// Executes a command. Returns an exit reason if the client should exit.
    async fn execute(&self, request: Request) -> Option<ExitReason> {
        let edge_cases = EdgeCases { client: self };
        match request.command {
            Command::Register(target, metadata) => self.register(target, metadata).await,
            Command::RegisterAll {
                scope,
                names,
                metadata,
            } => self.register_all(scope, &names, metadata).await,
            Command::RegisterMany { count, metadata } => self.register_many(count, metadata).await,
            Command::Unregister(target) => self.unregister(target).await,
            Command::UnregisterMatching { scope } => self.unregister_matching(scope).await,
            Command::UnregisterAny(target) => self.unregister_any(target).await,
            Command::Update {
                target,
                metadata,
                as_holder,
            } => self.update(target, metadata, as_holder).await,
            Command::CompareAndSet {
                target,
                metadata,
                is_stale,
            } => self.compare_and_set(target, metadata, is_stale).await,
            Command::Increment(target) => self.increment(target).await,
            Command::Join(group, metadata) => self.join(group, metadata).await,
            Command::Leave(group) => self.leave(group).await,
            Command::CloseScope => self.close_scope().await,
            // Every command is followed by a query.
            Command::Query => {}
            Command::Send(recipient) => self.send(recipient),
            Command::Dispatch(group) => self.dispatch(&group),
            Command::Receive { intended_for } => self.receive(intended_for),
            Command::Lock { name, hold_for } => self.lock(name, hold_for).await,
            Command::InvalidRequests { input, unused_id } => {
                edge_cases.invalid_requests(input, unused_id).await;
            }
            Command::SetMeta { field, value } => edge_cases.set_meta(field, value).await,
            Command::AwaitName(target, timeout) => edge_cases.await_name(target, timeout).await,
            Command::FillSmallRegistry { is_partitioned } => {
                edge_cases.fill_small_registry(is_partitioned).await;
            }
            Command::Panic => panic!("injected panic"),
            Command::Exit => return Some(ExitReason::Normal),
        }

        self.check_private_name();
        self.reader.read_random(request.query_seed, &[self.id()]);
        None
    }
}

/// Runs a client.
pub(super) async fn run_client(
    context: Context<SimRuntime>,
    registry: Registry<SimRuntime>,
    index: u64,
    owner_only: bool,
) -> ExitReason {
    let fixture = context.runtime().shared_state::<Fixture>();
    let (address, mut mailbox) = context.mailbox(16, FullPolicy::Reject);
    let node = context.id().node;
    let client = Client {
        reader: Reader::new(registry),
        owner_only,
        is_synchronous: fixture.shared_kind(node) != Some(CONSISTENT),
        private_name: private_name(node, index),
        address: address.clone(),
        context,
    };
    client.register_private_name().await;
    fixture.add_client(index, client.id(), address);
    client.context.ready();
    loop {
        match client.context.next(&mut mailbox).await {
            Next::Message(request) => {
                if let Some(reason) = client.execute(request).await {
                    return reason;
                }
            }
            Next::Signal(Signal::Exit { reason, .. }) => return reason,
            Next::Signal(_) => {}
            Next::Closed => return ExitReason::Normal,
        }
    }
}
