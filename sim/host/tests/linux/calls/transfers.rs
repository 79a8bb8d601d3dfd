//! Descriptors that are passed over Unix sockets.

use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::{UnixDatagram, UnixStream};

use nix::errno::Errno;
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};

fn send(socket: &impl AsRawFd, text: &str, files: &[RawFd]) -> nix::Result<usize> {
    let data = [IoSlice::new(text.as_bytes())];
    let control = [ControlMessage::ScmRights(files)];
    sendmsg::<()>(socket.as_raw_fd(), &data, &control, MsgFlags::empty(), None)
}

/// Returns the length of the data, and the descriptors. Fails if those exceed `room` bytes.
fn receive(socket: &impl AsRawFd, room: usize) -> nix::Result<(usize, Vec<RawFd>)> {
    let mut buffer = [0; 16];
    let mut data = [IoSliceMut::new(&mut buffer)];
    let mut control = vec![0; room];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut data, Some(&mut control), flags)?;
    if let Some(ControlMessageOwned::ScmRights(files)) = message.cmsgs()?.next() {
        return Ok((message.bytes, files));
    }
    Ok((message.bytes, Vec::new()))
}

on_both_kernels! {
    fn passed_descriptor_stays_open_and_ends_a_read() {
        let (mut one, other) = UnixStream::pair()?;
        let (mut reader, writer) = io::pipe()?;
        assert_eq!(send(&one, "x", &[-1]), Err(Errno::EBADF));
        assert_eq!(send(&one, "x", &[0; 254]), Err(Errno::EINVAL));
        one.write_all(b"a")?;
        send(&one, "bc", &[writer.as_raw_fd()])?;
        one.write_all(b"d")?;
        drop(writer);
        let (len, files) = receive(&other, 64)?;
        assert_eq!((len, files.len(), receive(&other, 64)?), (3, 1, (1, vec![])));
        std::fs::write(format!("/dev/fd/{}", files[0]), "text")?;
        assert_eq!(reader.read(&mut [0; 8])?, 4);
    }

    fn passed_descriptor_belongs_to_its_datagram() {
        let (one, other) = UnixDatagram::pair()?;
        one.send(b"")?;
        send(&one, "", &[0, 1])?;
        one.send(b"x")?;
        assert_eq!([(); 3].map(|()| receive(&other, 64).unwrap().1.len()), [0, 2, 0]);
    }

    fn passed_descriptor_is_closed_unless_it_is_received() {
        let (one, mut other) = UnixStream::pair()?;
        let (mut reader, writer) = io::pipe()?;
        for text in ["no room", "plain read", "unread"] {
            send(&one, text, &[writer.as_raw_fd()])?;
        }
        assert_eq!(receive(&other, 16), Err(Errno::ENOBUFS));
        assert_eq!(other.read(&mut [0; 32])?, 10);
        drop((writer, other));
        assert_eq!(reader.read(&mut [0])?, 0);
    }
}
