//! Unix sockets.

use std::io::{Read as _, Write as _};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};

use nix::errno::Errno;
use nix::sys::socket::{getsockopt, sockopt};

use super::errno;

on_both_kernels! {
    fn named_socket_is_a_file_that_outlasts_its_listener(directory: &Path) {
        let path = directory.join("socket");
        assert_eq!(errno(UnixStream::connect(&path)), Errno::ENOENT);
        assert_eq!(errno(UnixDatagram::unbound()?.send_to(b"x", &path)), Errno::ENOENT);
        let listener = UnixListener::bind(&path)?;
        let mut client = UnixStream::connect(&path)?;
        client.write_all(b"x")?;
        let (mut server, _) = listener.accept()?;
        assert_eq!(server.read(&mut [0; 2])?, 1);
        assert_eq!(client.peer_addr()?.as_pathname(), Some(&*path));
        assert_eq!(getsockopt(&server, sockopt::PeerCredentials)?.pid() as u32, std::process::id());
        drop(listener);
        assert!(path.metadata()?.file_type().is_socket());
        assert_eq!(errno(UnixStream::connect(&path)), Errno::ECONNREFUSED);
        assert_eq!(errno(UnixListener::bind(&path)), Errno::EADDRINUSE);
    }

    fn datagram_pair_keeps_boundaries() {
        let (one, other) = UnixDatagram::pair()?;
        for message in ["abc", "", "d"] {
            one.send(message.as_bytes())?;
        }
        assert_eq!([(); 3].map(|()| other.recv(&mut [0; 2]).unwrap()), [2, 0, 1]);
    }
}
