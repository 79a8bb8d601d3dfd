//! Actors on one node and across a cluster, with their states in the store or in a database.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{
    self, Actor, ActorContext, ActorError, ActorRef, ActorResult, ActorType, Checkpoint,
    CheckpointStore, ClusterActor, MailboxLimit, Resumed, TimerId,
};
use steadfast::coordination::FencingToken;
use steadfast::prelude::*;
use steadfast_sim::{World, test};

const SECOND: Duration = Duration::from_secs(1);

enum Command {
    Append(String),
    Flush,
    Fail,
}

/// Collects lines, and replies with the number that it holds.
#[derive(Default)]
struct Batcher {
    lines: Vec<String>,
    timer: Option<TimerId>,
}

impl Actor for Batcher {
    type Message = Command;
    type Reply = usize;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        self.timer = Some(context.send_after(SECOND * 600, Command::Flush)?);
        Ok(())
    }

    async fn handle(&mut self, command: Command, _: &mut ActorContext<Self>) -> ActorResult<usize> {
        match command {
            Command::Append(line) => self.lines.push(line),
            Command::Flush => self.lines.clear(),
            Command::Fail => return Err("requested failure".into()),
        }
        Ok(self.lines.len())
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if let Some(timer) = self.timer.take() {
            context.cancel(timer);
        }
        Ok(())
    }

    fn mailbox() -> MailboxLimit<Command> {
        MailboxLimit::messages(16).bytes(1 << 20, |command: &Command| match command {
            Command::Append(line) => line.len(),
            Command::Flush | Command::Fail => 0,
        })
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Account {
    balance: u64,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Deposit(u64),
    IsNew,
    Close,
}

impl Actor for Account {
    type Message = Request;
    type Reply = u64;

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u64> {
        match request {
            Request::Deposit(amount) => {
                self.balance += amount;
                context.checkpoint();
            }
            Request::IsNew => return Ok(matches!(context.resumed(), Resumed::New).into()),
            Request::Close => context.delete(),
        }
        Ok(self.balance)
    }
}

impl ClusterActor for Account {
    const NAME: &str = "account";
}

/// The token and sequence number of the last write, and the state.
type Row = ((FencingToken, u64), Option<Vec<u8>>);

#[derive(Clone, Default)]
struct Database(Arc<Mutex<BTreeMap<String, Row>>>);

impl Database {
    fn has_state(&self, key: &str) -> bool {
        let rows = self.0.lock().unwrap();
        rows.get(key).is_some_and(|(_, state)| state.is_some())
    }
}

impl CheckpointStore for Database {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        let mut rows = self.0.lock().unwrap();
        let (version, state) = rows.entry(key.into()).or_insert(((token, 0), None));
        *version = (*version).max((token, 0));
        Ok(state.clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let mut rows = self.0.lock().unwrap();
        for checkpoint in checkpoints {
            let version = (checkpoint.token, checkpoint.sequence);
            let row = rows.get_mut(checkpoint.key.as_str());
            let row = row.filter(|row| row.0 <= version).ok_or("stale token")?;
            *row = (version, checkpoint.state.clone());
        }
        Ok(())
    }
}

#[tokio::test]
async fn spawned_actor_restarts_with_a_new_state_after_a_failure() -> ActorResult {
    let system = System::builder().start().await?;
    let batcher: ActorRef<Batcher> = system.spawn(Batcher::default).await?;
    batcher.send(Command::Append("one".into())).await?;
    assert_eq!(batcher.call(Command::Append("two".into())).await?, 2);

    let failed = batcher.call(Command::Fail).await;
    assert!(
        matches!(failed, Err(ActorError::Failed { .. })),
        "{failed:?}"
    );
    let batcher = batcher.within(SECOND * 60);
    assert_eq!(batcher.call(Command::Append("three".into())).await?, 1);

    system.stop().await?;
    Ok(())
}

#[tokio::test]
async fn actor_runs_as_the_child_of_a_supervisor() -> ActorResult {
    let (spec, batcher) = actor::child_spec("batcher", Batcher::default);
    let system = System::builder().child(spec).start().await?;
    assert_eq!(batcher.call(Command::Append("one".into())).await?, 1);
    assert_eq!(batcher.call(Command::Flush).await?, 0);

    system.stop().await.unwrap();
    Ok(())
}

#[test]
fn passivated_actor_resumes_from_a_checkpoint_store() {
    // Each run has an operating-system process of its own, and so an empty database.
    let database = Database::default();
    let shared = database.clone();
    test("checkpoint_store")
        .seeds(0..1)
        .duration(SECOND * 60)
        .system(move |system| {
            let accounts = ActorType::<Account>::new().passivate_after(SECOND * 2);
            system.actors_with(accounts.checkpoints(shared.clone()))
        })
        .run(move |world| use_an_account(world, database.clone()));
}

async fn use_an_account(world: World, database: Database) -> ActorResult {
    let first = world.system(NodeId(1)).await;
    let alice = first.actor::<Account>("alice")?;
    assert_eq!(alice.call(Request::IsNew).await?, 1);
    assert_eq!(alice.call(Request::Deposit(100)).await?, 100);
    assert!(database.has_state("alice"));

    world.sleep(SECOND * 10).await;
    assert!(first.cluster()?.children().is_empty());

    let second = world.system(NodeId(2)).await;
    let alice = second.actor::<Account>("alice")?;
    assert_eq!(alice.call(Request::IsNew).await?, 0);
    assert_eq!(alice.call(Request::Deposit(5)).await?, 105);
    alice.call(Request::Close).await?;
    assert!(!database.has_state("alice"));
    Ok(())
}

#[test]
fn accounts_are_linearizable() {
    test("accounts")
        .seeds(0..1)
        .duration(SECOND * 15)
        .run_actor::<Account>(Request::Deposit);
}
