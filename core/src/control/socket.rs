//! The socket file, which only its owner can open.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, FileTypeExt as _, MetadataExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};

use tokio::net::{UnixListener, UnixSocket, UnixStream};

/// The number of connections that the kernel queues.
const BACKLOG: u32 = 128;

/// A listening socket. Dropping it removes its file.
pub(super) struct Socket {
    pub(super) listener: UnixListener,
    /// The user ID of the file's owner.
    pub(super) owner: u32,
    path: PathBuf,
    inode: u64,
}

impl Socket {
    /// Creates the socket and any missing directories.
    pub(super) async fn bind(path: &Path) -> io::Result<Self> {
        if let Some(directory) = path.parent() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(directory)?;
        }
        remove_stale(path).await?;
        let socket = UnixSocket::new_stream()?;
        socket.bind(path)?;
        // No client can connect before `listen`, so the umask does not matter.
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        let metadata = fs::symlink_metadata(path)?;
        Ok(Self {
            listener: socket.listen(BACKLOG)?,
            owner: metadata.uid(),
            path: path.to_owned(),
            inode: metadata.ino(),
        })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let metadata = fs::symlink_metadata(&self.path);
        if metadata.is_ok_and(|metadata| metadata.ino() == self.inode) {
            // If this fails, the next start removes the file.
            drop(fs::remove_file(&self.path));
        }
    }
}

/// Removes the socket of a node that has crashed. Fails if the path is in use.
async fn remove_stale(path: &Path) -> io::Result<()> {
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        metadata => metadata?,
    };
    if !metadata.file_type().is_socket() {
        return Err(io::Error::other(
            "the file exists and is not a socket; choose another path",
        ));
    }
    match UnixStream::connect(path).await {
        Ok(_) => Err(io::Error::other(
            "another program listens on it; give each node its own path",
        )),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path),
        Err(error) => Err(error),
    }
}
