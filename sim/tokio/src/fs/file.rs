//! An open file.

use std::fmt;
use std::fs::Permissions;
use std::future::Future;
use std::io::{self, IoSlice, SeekFrom};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::path::Path;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use steadfast_sim::files::SimFile;
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

use super::{CHUNK, FileTimes, Metadata, OpenOptions};
use crate::node::{UnsupportedCall, refuse, unsupported};

const NO_DESCRIPTOR: &str = "its files have no file descriptors";

/// tokio's default for [`File::max_buf_size`].
const DEFAULT_MAX_BUF_SIZE: usize = 2 << 20;

/// An open file; see [`tokio::fs::File`].
#[derive(Debug)]
pub struct File(Inner);

#[derive(Debug)]
enum Inner {
    Real(tokio::fs::File),
    Simulated(Simulated),
}

impl File {
    /// Opens a file in read-only mode.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::open`].
    pub async fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().read(true).open(path).await
    }

    /// Opens a file in write-only mode, creating or truncating it.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::create`].
    pub async fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        let mut options = Self::options();
        options.write(true).create(true).truncate(true);
        options.open(path).await
    }

    /// Creates a file in read-write mode. Fails if it already exists.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::create_new`].
    pub async fn create_new<P: AsRef<Path>>(path: P) -> io::Result<Self> {
        let mut options = Self::options();
        options.read(true).write(true).create_new(true);
        options.open(path).await
    }

    /// Returns a new [`OpenOptions`].
    #[must_use]
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Converts a file of the standard library.
    ///
    /// # Panics
    ///
    /// Panics on a simulated node, because the file is on the real disk.
    #[must_use]
    #[track_caller]
    pub fn from_std(file: std::fs::File) -> Self {
        let reason = "the file is on the real disk; open it with `tokio::fs` instead";
        if let Err(error) = refuse("File::from_std", reason) {
            panic!("{error}");
        }
        Self::real(tokio::fs::File::from_std(file))
    }

    /// Waits for pending operations and converts to a file of the standard library.
    ///
    /// # Panics
    ///
    /// Panics for a simulated file.
    #[track_caller]
    pub fn into_std(self) -> impl Future<Output = std::fs::File> {
        let call = UnsupportedCall::new("File::into_std", NO_DESCRIPTOR);
        async move {
            match self.0 {
                Inner::Real(file) => file.into_std().await,
                Inner::Simulated(_) => panic!("{}", call.error()),
            }
        }
    }

    /// Converts to a file of the standard library without waiting.
    ///
    /// # Errors
    ///
    /// Returns the file if an operation is pending.
    ///
    /// # Panics
    ///
    /// Panics for a simulated file.
    #[track_caller]
    #[expect(clippy::result_large_err, reason = "the signature is that of tokio")]
    pub fn try_into_std(self) -> Result<std::fs::File, Self> {
        match self.0 {
            Inner::Real(file) => file.try_into_std().map_err(Self::real),
            Inner::Simulated(_) => panic!("{}", unsupported("File::try_into_std", NO_DESCRIPTOR)),
        }
    }

    /// Returns another handle that shares the file's cursor.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::try_clone`]. Always fails for a simulated file.
    #[track_caller]
    pub fn try_clone(&self) -> impl Future<Output = io::Result<Self>> {
        let file = self.as_real("File::try_clone", NO_DESCRIPTOR);
        async { file?.try_clone().await.map(Self::real) }
    }

    /// Sets the file's timestamps.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::set_times`]. Always fails for a simulated file.
    #[track_caller]
    pub fn set_times(&self, times: FileTimes) -> impl Future<Output = io::Result<()>> {
        let file = self.as_real("File::set_times", "its disk does not store timestamps");
        async { file?.set_times(times).await }
    }

    /// Sets the file's modification time.
    ///
    /// # Errors
    ///
    /// See [`set_times`](Self::set_times).
    #[track_caller]
    #[expect(clippy::disallowed_types, reason = "the signature is that of tokio")]
    pub fn set_modified(
        &self,
        time: std::time::SystemTime,
    ) -> impl Future<Output = io::Result<()>> {
        self.set_times(FileTimes::new().set_modified(time))
    }

    /// Returns the limit on one read or write, in bytes. A simulated file transfers at most 64 KiB.
    #[must_use]
    pub fn max_buf_size(&self) -> usize {
        match &self.0 {
            Inner::Real(file) => file.max_buf_size(),
            Inner::Simulated(file) => file.max_buf_size,
        }
    }

    /// Sets the limit on one read or write, in bytes.
    ///
    /// # Panics
    ///
    /// Panics if `size` is zero.
    #[track_caller]
    pub fn set_max_buf_size(&mut self, size: usize) {
        assert!(size > 0, "`max_buf_size` must be greater than 0");
        match &mut self.0 {
            Inner::Real(file) => file.set_max_buf_size(size),
            Inner::Simulated(file) => file.max_buf_size = size,
        }
    }

    #[track_caller]
    fn as_real(&self, operation: &str, reason: &str) -> io::Result<&tokio::fs::File> {
        match &self.0 {
            Inner::Real(file) => Ok(file),
            Inner::Simulated(_) => Err(unsupported(operation, reason)),
        }
    }

    /// Sets the file's permissions. A simulated disk does not store them.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::set_permissions`].
    pub async fn set_permissions(&self, permissions: Permissions) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.set_permissions(permissions).await,
            // Both calls complete the last write.
            Inner::Simulated(_) => self.metadata().await.map(drop),
        }
    }

    pub(super) const fn real(file: tokio::fs::File) -> Self {
        Self(Inner::Real(file))
    }

    pub(super) const fn simulated(file: SimFile) -> Self {
        Self(Inner::Simulated(Simulated {
            file,
            position: 0,
            max_buf_size: DEFAULT_MAX_BUF_SIZE,
            work: Mutex::new(None),
        }))
    }

    /// Makes the contents of a file, or the entries of a directory, durable. To make the
    /// file's name durable, also sync its directory.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::sync_all`]. After a failed sync, the unsynced data must be
    /// written again.
    pub async fn sync_all(&self) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.sync_all().await,
            Inner::Simulated(file) => file.file.sync().await,
        }
    }

    /// Equivalent to [`sync_all`](Self::sync_all) on a simulated node.
    ///
    /// # Errors
    ///
    /// See [`sync_all`](Self::sync_all).
    pub async fn sync_data(&self) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.sync_data().await,
            Inner::Simulated(file) => file.file.sync().await,
        }
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::set_len`].
    pub async fn set_len(&self, size: u64) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.set_len(size).await,
            Inner::Simulated(file) => file.file.set_len(size).await,
        }
    }

    /// Returns the file's metadata. On a simulated node, it includes the last write, as it does
    /// since tokio 1.55.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::File::metadata`].
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Inner::Real(file) => file.metadata().await.map(Metadata::from),
            Inner::Simulated(file) => super::metadata::simulated(file.file.status()),
        }
    }
}

impl From<std::fs::File> for File {
    #[track_caller]
    fn from(file: std::fs::File) -> Self {
        Self::from_std(file)
    }
}

impl From<OwnedFd> for File {
    #[track_caller]
    fn from(descriptor: OwnedFd) -> Self {
        Self::from_std(descriptor.into())
    }
}

impl AsFd for File {
    #[track_caller]
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self.as_real("File::as_fd", NO_DESCRIPTOR) {
            Ok(file) => file.as_fd(),
            Err(error) => panic!("{error}"),
        }
    }
}

impl AsRawFd for File {
    #[track_caller]
    fn as_raw_fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }
}

type Work<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// The operation in progress on a file.
enum Busy {
    Reading(Work<Vec<u8>>),
    /// Resolves to the offset of the next write.
    Writing(Work<u64>),
}

/// A file on a simulated node and its cursor position.
///
/// As in tokio, a write returns once it is accepted, and `flush` waits for it to complete.
/// Until then, other handles may not see the data, and a write error is not reported.
struct Simulated {
    file: SimFile,
    position: u64,
    max_buf_size: usize,
    /// The mutex only serves to make the file `Sync`.
    work: Mutex<Option<Busy>>,
}

impl Simulated {
    fn work(&mut self) -> &mut Option<Busy> {
        self.work.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a pending write to complete and cancels an abandoned read.
    fn poll_idle(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(Busy::Writing(write)) = self.work() {
            let written = ready!(write.as_mut().poll(context));
            *self.work() = None;
            self.position = written?;
        }
        *self.work() = None;
        Poll::Ready(Ok(()))
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        if !matches!(self.work(), Some(Busy::Reading(_))) {
            ready!(self.poll_idle(context))?;
            let file = self.file.clone();
            let position = self.position;
            let len = buffer.remaining().min(CHUNK).min(self.max_buf_size);
            let read = async move { file.read_at(position, len).await };
            *self.work() = Some(Busy::Reading(Box::pin(read)));
        }
        let Some(Busy::Reading(read)) = self.work() else {
            return Poll::Ready(Ok(()));
        };
        let bytes = ready!(read.as_mut().poll(context));
        *self.work() = None;
        let bytes = bytes?;
        // The buffer may be smaller than the one that the read started with.
        let len = bytes.len().min(buffer.remaining());
        buffer.put_slice(&bytes[..len]);
        self.position += len as u64;
        Poll::Ready(Ok(()))
    }

    fn poll_write(&mut self, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_idle(context))?;
        let data = data[..data.len().min(CHUNK).min(self.max_buf_size)].to_vec();
        let file = self.file.clone();
        let position = self.position;
        let len = data.len();
        let mut write: Work<u64> = Box::pin(async move { file.write_at(position, &data).await });
        // The first poll submits the write, which takes effect even if the file is dropped.
        match write.as_mut().poll(context) {
            Poll::Ready(written) => self.position = written?,
            Poll::Pending => *self.work() = Some(Busy::Writing(write)),
        }
        Poll::Ready(Ok(len))
    }

    fn start_seek(&mut self, to: SeekFrom) -> io::Result<()> {
        if let Some(Busy::Writing(_)) = self.work() {
            return Err(io::Error::other(
                "other file operation is pending, call poll_complete before start_seek",
            ));
        }
        *self.work() = None;
        let (start, change) = match to {
            SeekFrom::Start(position) => (position, 0),
            SeekFrom::End(change) => (self.file.status().len, change),
            SeekFrom::Current(change) => (self.position, change),
        };
        let position = start.checked_add_signed(change);
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(())
    }
}

impl fmt::Debug for Simulated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = f.debug_struct("File");
        text.field("file", &self.file)
            .field("position", &self.position);
        text.finish_non_exhaustive()
    }
}

impl AsyncRead for File {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).poll_read(context, buffer),
            Inner::Simulated(file) => file.poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for File {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).poll_write(context, data),
            Inner::Simulated(file) => file.poll_write(context, data),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).poll_write_vectored(context, parts),
            Inner::Simulated(file) => {
                let bytes = parts.iter().flat_map(|part| part.iter().copied());
                file.poll_write(context, &bytes.take(CHUNK).collect::<Vec<_>>())
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.0 {
            Inner::Real(file) => file.is_write_vectored(),
            Inner::Simulated(_) => true,
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).poll_flush(context),
            Inner::Simulated(file) => file.poll_idle(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).poll_shutdown(context),
            Inner::Simulated(file) => file.poll_idle(context),
        }
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).start_seek(to),
            Inner::Simulated(file) => file.start_seek(to),
        }
    }

    fn poll_complete(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<u64>> {
        match &mut self.0 {
            Inner::Real(file) => Pin::new(file).poll_complete(context),
            Inner::Simulated(file) => {
                ready!(file.poll_idle(context))?;
                Poll::Ready(Ok(file.position))
            }
        }
    }
}
