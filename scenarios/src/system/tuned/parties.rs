//! The two sides of each kind of wait: a *holder* blocks it for some time, and a *waiter* calls it.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{select, try_join_all};
use steadfast::System;
use steadfast::coordination::{
    self, Barrier, DoubleBarrier, Election, MultiLock, ReadWriteLock, Semaphore, Session,
    SessionOptions,
};
use steadfast::process::ProcessId;
use steadfast::registry::{Query, Registration};
use steadfast::store::KeyRange;

use super::cluster::SCOPE;
use super::relay::{Hop, MAILBOX_CAPACITY, Relay};
use crate::common::model::{Checked, LONG};
use crate::common::{Mutex, actions};

actions! {
    pub(super) enum Wait {
        Mutex = "mutex",
        MultiLock = "multi_lock",
        Read = "read",
        Write = "write",
        Semaphore = "semaphore",
        Revocation = "revocation",
        Campaign = "campaign",
        Observe = "observe",
        Barrier = "barrier",
        Enter = "enter",
        Leave = "leave",
        StoreWatch = "store_watch",
        RegistryWatch = "registry_watch",
        Name = "name",
        NameLock = "name_lock",
        Monitor = "monitor",
        Call = "call",
        Drain = "drain",
    }
}

impl Wait {
    /// Returns `true` if the condition holds only once the holder has succeeded. The others also
    /// hold after its failure or crash.
    pub(super) const fn needs_holder(self) -> bool {
        matches!(
            self,
            Self::Revocation | Self::Enter | Self::Leave | Self::StoreWatch | Self::Name
        )
    }

    pub(super) const fn has_one_waiter(self) -> bool {
        matches!(self, Self::Revocation | Self::Enter | Self::Leave)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Started,
    Blocking,
    Succeeded,
    Failed(String),
}

/// The arguments that the parties of a wait share.
#[derive(Clone)]
pub(super) struct Case {
    pub(super) wait: Wait,
    pub(super) name: String,
    /// The time for which the holder blocks the wait.
    pub(super) blocked: Duration,
    /// The number of changes that a registry watch receives at once.
    pub(super) batch: usize,
}

#[derive(Clone)]
pub(super) struct Party {
    pub(super) case: Case,
    pub(super) system: System,
    pub(super) stage: Arc<Mutex<Stage>>,
}

impl Party {
    /// Runs a waiter of `holder`, or else the holder.
    pub(super) async fn run(self, own: ProcessId, holder: Option<ProcessId>) {
        let work = async {
            let session = self.session().await?;
            match holder {
                Some(holder) => self.wait(&session, holder).await?,
                None => self.hold(&session, own).await?,
            }
            self.rest().await
        };
        if let Err(error) = work.await {
            *self.stage.lock() = Stage::Failed(error.to_string());
        }
    }

    async fn session(&self) -> Checked<Session> {
        let options = SessionOptions::ttl(self.system.config().session_ttl);
        Ok(self.system.coordinator()?.session(options).await?)
    }

    /// Keeps the caller's session and guards, whose release could make up for a lost wake-up.
    async fn rest(&self) -> Checked {
        *self.stage.lock() = Stage::Succeeded;
        pending().await
    }

    async fn block<T>(&self, guard: T) -> T {
        *self.stage.lock() = Stage::Blocking;
        self.system.sleep(self.case.blocked).await;
        guard
    }

    async fn hold(&self, session: &Session, own: ProcessId) -> Checked {
        let (system, name) = (&self.system, self.case.name.as_str());
        let (registry, lock) = (system.registry()?, ReadWriteLock::new(session, name));
        match self.case.wait {
            Wait::Mutex | Wait::MultiLock => {
                let guard = coordination::Mutex::new(session, name).lock(LONG).await?;
                self.block(guard).await.release().await?;
            }
            Wait::Read => {
                let guard = lock.write(LONG).await?;
                let _guard = self.block(guard).await.downgrade().await?;
                self.rest().await?;
            }
            // Discarded: this is a guard, whose drop releases it.
            Wait::Write => drop(self.block(lock.read(LONG).await?).await),
            Wait::Semaphore => {
                let other = self.session().await?;
                let first = Semaphore::new(session, name, 2).acquire(1, LONG).await?;
                let _second = Semaphore::new(&other, name, 2).acquire(1, LONG).await?;
                self.block(first).await.release().await?;
                self.rest().await?;
            }
            Wait::Revocation => while self.block(&lock).await.request_revocation().await? == 0 {},
            Wait::Campaign | Wait::Observe => {
                let leadership = Election::new(session, name).campaign("", LONG).await?;
                self.block(leadership).await.resign().await?;
            }
            // Discarded: this is a guard, whose drop releases it.
            Wait::Barrier => drop(self.block(Barrier::new(session, name).hold().await?).await),
            Wait::Enter => {
                let barrier = DoubleBarrier::new(session, name, 2);
                let _guard = self.block(barrier).await.enter(LONG).await?;
                self.rest().await?;
            }
            Wait::Leave => {
                *self.stage.lock() = Stage::Blocking;
                let guard = DoubleBarrier::new(session, name, 2).enter(LONG).await?;
                self.block(guard).await.leave(LONG).await?;
            }
            Wait::StoreWatch => {
                self.block(system.store()?).await.put(name, "").await?;
            }
            Wait::RegistryWatch => {
                let row = |index| Registration::new(SCOPE, format!("{name}/{index}"), own);
                registry
                    .register_all((0..self.case.batch).map(row).collect())
                    .await?;
                let all = self.block(Query::all()).await;
                registry.unregister_matching(SCOPE, &all, own).await?;
            }
            Wait::Name => {
                let row = Registration::new(SCOPE, name, own);
                registry.register(self.block(row).await).await?;
            }
            // Discarded: this is a guard, whose drop releases it.
            Wait::NameLock => drop(self.block(registry.lock(SCOPE, name, LONG).await?).await),
            Wait::Monitor => self.block(system.node()).await.kill(own),
            Wait::Call | Wait::Drain => self.occupy_actor(own).await?,
        }
        Ok(())
    }

    /// Keeps an actor on this node busy.
    async fn occupy_actor(&self, own: ProcessId) -> Checked {
        let cluster = self.system.cluster()?;
        for node in cluster.drained() {
            cluster.undrain(node, LONG).await?;
        }
        let relay = Relay::place(&self.system, &self.case.name, own.node).await?;
        Ok(relay.send(Some(Hop::single(self.case.blocked))).await?)
    }

    async fn wait(&self, session: &Session, holder: ProcessId) -> Checked {
        let (system, name) = (&self.system, self.case.name.as_str());
        let (registry, lock) = (system.registry()?, ReadWriteLock::new(session, name));
        match self.case.wait {
            Wait::Mutex => drop(coordination::Mutex::new(session, name).lock(LONG).await?),
            Wait::MultiLock => {
                let names = [name.to_owned(), format!("{name}-other")];
                drop(MultiLock::new(session, names).lock(LONG).await?);
            }
            Wait::Read => {
                let _guard = lock.read(LONG).await?;
                self.rest().await?;
            }
            Wait::Write => drop(lock.write(LONG).await?),
            Wait::Semaphore => drop(Semaphore::new(session, name, 2).acquire(1, LONG).await?),
            Wait::Revocation => {
                let guard = lock.read(LONG).await?;
                select(pin!(guard.revocation_requested()), pin!(guard.lost())).await;
            }
            Wait::Campaign => drop(Election::new(session, name).campaign("", LONG).await?),
            Wait::Observe => {
                let mut observer = Election::new(session, name).observe();
                while observer.next().await?.leader.is_some() {}
            }
            Wait::Barrier => Barrier::new(session, name).wait(LONG).await?,
            Wait::Enter | Wait::Leave => {
                let guard = DoubleBarrier::new(session, name, 2).enter(LONG).await?;
                if self.case.wait == Wait::Leave {
                    guard.leave(LONG).await?;
                }
                self.rest().await?;
            }
            Wait::StoreWatch => {
                let mut watch = system.store()?.watch(KeyRange::key(name)).await?;
                if system.store()?.get(name).await?.is_none() {
                    watch.next().await?;
                }
            }
            Wait::RegistryWatch => {
                let mut watch = registry.watch(SCOPE, Query::all())?;
                while registry.count(SCOPE, &Query::all())? > 0 {
                    watch.next().await.ok_or("the watch has ended")?;
                }
            }
            Wait::Name => drop(registry.await_registered(SCOPE, name, LONG).await?),
            Wait::NameLock => drop(registry.lock(SCOPE, name, LONG).await?),
            // Discarded: an unreachable node also ends the wait.
            Wait::Monitor => drop(system.cluster()?.monitor(holder).await),
            Wait::Call => {
                // The last call also waits for room in the mailbox.
                let relay = system.actor::<Relay>(name)?.within(LONG);
                try_join_all((0..=MAILBOX_CAPACITY).map(|_| relay.call(None))).await?;
            }
            Wait::Drain => system.cluster()?.drain(holder.node, LONG).await?,
        }
        Ok(())
    }
}
