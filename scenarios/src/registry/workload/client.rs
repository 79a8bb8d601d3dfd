//! A supervised process that holds a private name, and makes the exerciser's calls on request.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, FullPolicy, Next, Signal};
use steadfast::registry::{MetadataValue, Registration, Registry, RegistryError, RegistryKey};
use steadfast::runtime::NodeId;
use steadfast_sim::Simulated as _;

use super::exerciser::{Exerciser, SCOPES, WAITER_FINDS_NAME, Write, describe, options};
use super::fixture::Fixture;
use super::operation::{Command, Request};
use super::setup::SERVICES;
use crate::common::model::{Checked, expect_eq, ms};
use crate::common::{EXPECTED_ERRORS, Rng, ensure, fail, invariants, outcome};

invariants! {
    KEEPS_NAME = "a holder keeps its name";
    REGISTERS_AFTER_RESTART = "a successor finds its name free":
        "a restarted child can register its name";
    ONE_LOCK_HOLDER = "a lock has one holder";
    INVALID_REJECTED = "an invalid registry request is rejected without effect";
}

/// Delay before a client retries the registration of its private name.
const RETRY_DELAY: Duration = ms(100);

/// The timeout of a write.
const LIMIT: Duration = ms(5_000);

/// Returns the private name of a client, which no other client registers.
pub(super) fn private_name(node: NodeId, client: u64) -> RegistryKey {
    RegistryKey::new(SERVICES, format!("home/{node}.{client}"))
}

struct Client<'a> {
    context: Context,
    exerciser: &'a Exerciser,
    private_name: RegistryKey,
}

impl Client<'_> {
    /// Registers the client's private name. Its predecessor has exited, so the name must be
    /// free.
    async fn register_private_name(&self) {
        let (key, id) = (&self.private_name, self.context.id());
        loop {
            let before = self.exerciser.lookup(key);
            let registration = Registration::new(&key.scope, &key.name, id);
            let Err(error) = self.exerciser.registry.register(registration).await else {
                break;
            };
            let may_fail = !self.exerciser.domain.is_synchronous;
            ensure!(self.context.simulator(), may_fail, REGISTERS_AFTER_RESTART:
                "{id} cannot register {key}, held by {}: {error}", describe(&before));
            self.context.sleep(RETRY_DELAY).await;
        }
        self.check_private_name();
    }

    /// Checks that the client still holds its private name. The name is uncontended, and a
    /// client that loses it is terminated.
    fn check_private_name(&self) {
        let (key, id) = (&self.private_name, self.context.id());
        let entries = self.exerciser.lookup(key);
        let is_held = matches!(&entries[..], [entry] if entry.process == id);
        ensure!(self.context.simulator(), is_held, KEEPS_NAME:
            "{id} should hold {key}, but `members` returned {}", describe(&entries));
    }

    /// Executes a command. Returns an error that only an outage of a store can explain.
    async fn execute(&self, command: Command, rng: &mut Rng) -> Checked {
        let (exerciser, id) = (self.exerciser, self.context.id());
        match command {
            Command::Claim => exerciser.write(Some(Write::Claim(id)), LIMIT, rng).await?,
            Command::Join => exerciser.write(Some(Write::Join(id)), LIMIT, rng).await?,
            Command::Write(write) => exerciser.write(Some(write), LIMIT, rng).await?,
            Command::CloseScope => self.reopen_scope(rng).await?,
            // Every command is followed by reads and messages.
            Command::Read => {}
            Command::Lock => {
                exerciser.lock(rng);
                self.hold_lock(rng).await?;
            }
            Command::InvalidRequests => {
                if let Err(error) = exerciser.invalid_requests(SERVICES, id).await {
                    fail(self.context.simulator(), INVALID_REJECTED, error);
                }
                exerciser.audit();
            }
            Command::SetMeta => self.set_meta(rng).await?,
            Command::AwaitName => self.await_name(rng).await,
            Command::FillSmallRegistry => self.fill_small_registry(rng).await?,
            Command::Panic => panic!("injected panic"),
        }
        Ok(())
    }

    async fn reopen_scope(&self, rng: &mut Rng) -> Checked {
        let exerciser = self.exerciser;
        let (scope, keys) = rng.one_of(&[SCOPES[0], SCOPES[2]]);
        let closing = exerciser.close_scope(&exerciser.registry, scope);
        let closed = exerciser.as_write(closing).await;
        let opening = exerciser.registry.open_scope(scope, keys);
        exerciser.as_write(opening).await?;
        exerciser.audit();
        match closed {
            Ok(_) | Err(RegistryError::UnknownScope { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Holds the lock on the private name until a second request has timed out. The client's
    /// predecessor may have been killed while it held that lock.
    async fn hold_lock(&self, rng: &mut Rng) -> Checked {
        let RegistryKey { scope, name } = &self.private_name;
        let lock = |limit| self.exerciser.registry.lock(scope, name, limit);
        let _guard = lock(LIMIT).await?;
        let second = lock(ms(rng.between(0, 150))).await;
        let has_timed_out = matches!(second, Err(RegistryError::DeadlineExceeded { .. }));
        ensure!(self.context.simulator(), has_timed_out, ONE_LOCK_HOLDER:
            "a second `lock` of {scope}:{name} returned {}", outcome(&second.map(|_| "a guard")));
        Ok(())
    }

    /// Sets or deletes a registry-wide metadata value.
    async fn set_meta(&self, rng: &mut Rng) -> Checked {
        let registry = &self.exerciser.registry;
        let field = rng.one_of(&["a", "b", "c"]);
        let value = MetadataValue::Int(rng.between(0, 1_000) as i64);
        let value = rng.chance(0.75).then_some(value);
        let before = registry.meta(field);
        let previous = match value.clone() {
            Some(value) => registry.put_meta(field, value).await?,
            None => registry.delete_meta(field).await?,
        };
        expect_eq!(
            "a field before and after a write",
            (previous, registry.meta(field)),
            (before, value),
        )
    }

    /// Waits for a name that is registered or may be registered soon.
    async fn await_name(&self, rng: &mut Rng) {
        let key = self.exerciser.domain.key(rng);
        let before = self.exerciser.lookup(&key);
        let (registry, limit) = (&self.exerciser.registry, ms(rng.between(0, 60)));
        let found = registry.await_registered(&key.scope, &key.name, limit);
        let found = found.await;
        let is_valid = match &found {
            Ok(entry) => entry.key == key && (before.is_empty() || before.contains(entry)),
            Err(RegistryError::DeadlineExceeded { .. }) => before.is_empty(),
            Err(error) => matches!(error, RegistryError::UnknownScope { .. }),
        };
        ensure!(self.context.simulator(), is_valid, WAITER_FINDS_NAME:
            "`await_registered` of {key} returned {}, after a lookup of {}",
            outcome(&found.map(|entry| describe(&[entry]))), describe(&before));
    }

    /// Opens a second registry, exercises it at its capacity and drops it.
    async fn fill_small_registry(&self, rng: &mut Rng) -> Checked {
        let runtime = self.context.simulator();
        let name = format!("annex {}", self.exerciser.next_id());
        let config = options::common(rng).backend(options::local(rng));
        let node = self.exerciser.registry.node();
        let registry = Registry::new(node, name, config.entries_max(3)).await?;
        let small = Exerciser::new(registry, runtime.clone(), self.exerciser.domain);
        small.adopt(0, self.context.id());
        for _ in 0..12 {
            small.write(None, LIMIT, rng).await?;
            small.read(rng);
        }
        Ok(())
    }

    async fn handle(&self, command: Command, rng: &mut Rng) {
        let runtime = self.context.simulator();
        if let Err(error) = Box::pin(self.execute(command, rng)).await
            && (self.exerciser.domain.is_synchronous || command == Command::Lock)
        {
            fail(runtime, EXPECTED_ERRORS, error);
        }
        self.check_private_name();
        self.exerciser.read(rng);
        if let Err(error) = self.exerciser.use_subscription(rng) {
            fail(runtime, EXPECTED_ERRORS, error);
        }
    }
}

/// Runs a client.
pub(super) async fn run_client(context: Context, fixture: Arc<Fixture>, index: u64) -> ExitReason {
    let (address, mut mailbox) = context.mailbox(16, FullPolicy::Reject);
    let id = context.id();
    let client = Client {
        context,
        exerciser: &fixture.exerciser,
        private_name: private_name(id.node, index),
    };
    client.register_private_name().await;
    client.exerciser.adopt(index, id);
    fixture.clients.lock().insert(index, (id, address));
    client.context.ready();
    loop {
        match client.context.next(&mut mailbox).await {
            Next::Message(Request::Execute { command, seed }) => {
                client.handle(command, &mut Rng::new(seed, "command")).await;
            }
            Next::Signal(Signal::Exit { reason, .. }) => return reason,
            Next::Signal(_) => {}
            Next::Message(Request::Exit) | Next::Closed => return ExitReason::Normal,
        }
    }
}
