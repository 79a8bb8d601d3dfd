//! Backups of running and of stopped nodes.

use std::io::{self, Write};

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::connection::Connection;
use super::failure::{Failure, FailureKind};
use super::protocol::{Outcome, Response};
use crate::runtime::Identity as _;
use crate::runtime::tokio::TokioRuntime;
use crate::store::{Backup, BackupError, RaftOptions, RaftStore, Value};

/// A writer that fails once its receiver is dropped, which ends the encoding.
struct ChannelWriter(mpsc::Sender<Value>);

impl Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(bytes.into());
        sent.map_err(|_closed| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Streams a backup to a client. It is encoded on another thread, one piece ahead of the client.
pub(super) async fn send(backup: Backup, connection: &mut Connection) -> Result<Response, Failure> {
    let revision = backup.revision();
    let len = backup.machine().snapshot_len() as u64;
    let (sender, mut receiver) = mpsc::channel(1);
    let encoding =
        Handle::current().spawn_blocking(move || backup.write_to(&mut ChannelWriter(sender)));
    connection.send(&Response::BackupStarted(len)).await?;
    while let Some(data) = receiver.recv().await {
        connection.send(&Response::Data(data)).await?;
    }
    let encoded = encoding.await.unwrap_or_else(|panic| Err(panic.into()));
    encoded.map_err(|error| FailureKind::Failed.of(&error))?;
    Ok(Response::Done(Outcome {
        revision: Some(revision),
        ..Outcome::new(format!("backed up revision {}", revision.0))
    }))
}

/// Returns the contents of a stopped node's directory, and descriptions of its repairable damage.
///
/// # Errors
///
/// Fails if the directory cannot be restored.
pub async fn inspect(runtime: &TokioRuntime) -> Result<(Backup, Vec<&'static str>), BackupError> {
    RaftStore::inspect_stopped(runtime, &RaftOptions::new([runtime.node()])).await
}
