//! An openraft cluster of three hosts, with its log on disk and JSON over TCP, without snapshots.
#![cfg(steadfast)]

mod common;
#[expect(dead_code)]
mod writes;

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{Stream, TryStreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::*;
use openraft::type_config::alias::*;
use openraft::{Config, EmptyNode, EntryPayload, RaftNetworkFactory, RaftNetworkV2};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::fs::{self, File};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

openraft::declare_raft_types!(C: D = u64, R = Vec<u64>, Node = EmptyNode);

#[derive(Clone, Default)]
struct Log(Arc<Mutex<(Option<VoteOf<C>>, Vec<EntryOf<C>>)>>);

impl Log {
    async fn persist(&self) -> io::Result<()> {
        fs::write("log.new", serde_json::to_vec(&*self.0)?).await?;
        File::open("log.new").await?.sync_all().await?;
        fs::rename("log.new", "log").await?;
        File::open(".").await?.sync_all().await
    }
}

impl RaftLogReader<C> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<C>>> {
        let mut entries = self.0.lock().unwrap().1.clone();
        entries.retain(|entry| range.contains(&entry.log_id.index));
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<C>>> {
        Ok(self.0.lock().unwrap().0)
    }
}

impl RaftLogStorage<C> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<C>> {
        let last_log_id = self.0.lock().unwrap().1.last().map(|entry| entry.log_id);
        Ok(LogState {
            last_log_id,
            last_purged_log_id: None,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<C>) -> io::Result<()> {
        self.0.lock().unwrap().0 = Some(*vote);
        self.persist().await
    }

    async fn append<I: IntoIterator<Item = EntryOf<C>>>(
        &mut self,
        entries: I,
        flushed: IOFlushed<C>,
    ) -> io::Result<()> {
        self.0.lock().unwrap().1.extend(entries);
        flushed.io_completed(self.persist().await);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<C>>) -> io::Result<()> {
        let length = last.map_or(0, |id| id.index as usize + 1);
        self.0.lock().unwrap().1.truncate(length);
        self.persist().await
    }

    async fn purge(&mut self, _: LogIdOf<C>) -> io::Result<()> {
        unreachable!()
    }
}

/// A state machine that responds to each write with all values so far.
#[derive(Default)]
struct List {
    values: Vec<u64>,
    applied: (Option<LogIdOf<C>>, StoredMembershipOf<C>),
}

impl RaftStateMachine<C> for List {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<C>>, StoredMembershipOf<C>)> {
        Ok(self.applied.clone())
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<C>>> + Unpin,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.applied.0 = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(value) => self.values.push(value),
                EntryPayload::Membership(members) => {
                    self.applied.1 = StoredMembershipOf::<C>::new(self.applied.0, members);
                }
            }
            if let Some(responder) = responder {
                responder.send(self.values.clone());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        unreachable!()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<C>, (): ()) -> io::Result<()> {
        unreachable!()
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<C, ()>>> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<C> for List {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<C, ()>> {
        unreachable!()
    }
}

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<C>),
    Vote(VoteRequest<C>),
    Write(u64),
}

async fn send(stream: &mut TcpStream, message: impl Serialize) -> io::Result<()> {
    stream.write_all(&serde_json::to_vec(&message)?).await?;
    stream.shutdown().await
}

async fn receive<T: DeserializeOwned>(stream: &mut TcpStream) -> io::Result<T> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await?;
    Ok(serde_json::from_slice(&bytes)?)
}

async fn call<T: DeserializeOwned>(node: u64, request: Request) -> Result<T, RPCError<C>> {
    let exchange = timeout(Duration::from_secs(1), async {
        let mut stream = TcpStream::connect(format!("raft{node}:7000")).await?;
        send(&mut stream, request).await?;
        receive(&mut stream).await
    });
    let response = exchange.await.unwrap_or_else(|error| Err(error.into()));
    response.map_err(|error| Unreachable::new(&error).into())
}

struct Peer(u64);

impl RaftNetworkFactory<C> for Peer {
    type Network = Self;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Self {
        Self(target)
    }
}

impl RaftNetworkV2<C> for Peer {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        _: RPCOption,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let result: Result<_, StreamAppendError<C>> =
            call(self.0, Request::Append(request)).await?;
        Ok(result.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C>,
        _: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        call(self.0, Request::Vote(request)).await
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<C>,
        _: SnapshotOf<C, ()>,
        _: impl Future<Output = ReplicationClosed>,
        _: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        unreachable!()
    }
}

async fn serve(raft: Raft<C, List>, mut stream: TcpStream) -> anyhow::Result<()> {
    let stream = &mut stream;
    match receive(stream).await? {
        Request::Append(request) => {
            let result = raft.append_entries(request).await?;
            send(stream, result.map_err(StreamAppendError::from)).await?
        }
        Request::Vote(request) => send(stream, raft.vote(request).await?).await?,
        Request::Write(value) => send(stream, raft.client_write(value).await?.data).await?,
    }
    Ok(())
}

async fn node(id: u64) -> anyhow::Result<()> {
    let log = match fs::read("log").await {
        Ok(bytes) => Log(Arc::new(serde_json::from_slice(&bytes)?)),
        Err(_) => Log::default(),
    };
    let config = Config {
        heartbeat_interval: 200,
        election_timeout_min: 600,
        election_timeout_max: 1200,
        snapshot_policy: openraft::SnapshotPolicy::Never,
        ..Config::default()
    };
    let raft = Raft::new(id, Arc::new(config), Peer(id), log, List::default()).await?;
    if !raft.is_initialized().await? {
        raft.initialize(BTreeSet::from([0, 1, 2])).await?;
    }
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let serving = serve(raft.clone(), listener.accept().await?.0);
        tokio::spawn(timeout(Duration::from_secs(1), async {
            serving.await.ok()
        }));
    }
}

async fn client() {
    let (mut node, mut acknowledged) = (0, Vec::new());
    for value in 0..15 {
        let write = || {
            node = (node + 1) % 3;
            call(node, Request::Write(value))
        };
        let values: Vec<u64> = writes::retry(write).await;
        assert!(values.starts_with(&acknowledged) && values.ends_with(&[value]));
        acknowledged = values;
    }
}

#[test]
fn acknowledged_writes_keep_their_order() {
    common::test(10)
        .host("raft0", || node(0))
        .host("raft1", || node(1))
        .host("raft2", || node(2))
        .client("client", client)
        .run_programs();
}
