//! UDP.

use std::mem::MaybeUninit;
use std::net::UdpSocket;

use nix::errno::Errno;
use socket2::{MaybeUninitSlice, SockRef};

use super::errno;

on_both_kernels! {
    fn datagrams_keep_their_boundaries_and_are_truncated() {
        let sender = UdpSocket::bind("127.0.0.1:0")?;
        let receiver = UdpSocket::bind("127.0.0.1:0")?;
        let from = sender.local_addr()?;
        let to = receiver.local_addr()?;
        let mut buffer = [0; 4];
        sender.send_to(b"abcdef", to)?;
        assert_eq!(receiver.peek_from(&mut buffer)?, (4, from));
        assert_eq!((receiver.recv_from(&mut buffer)?, &buffer), ((4, from), b"abcd"));
        sender.send_to(b"", to)?;
        assert_eq!(receiver.recv(&mut buffer)?, 0);
        assert_eq!(errno(sender.send_to(&vec![0; 70_000], to)), Errno::EMSGSIZE);
        assert_eq!(errno(sender.send(b"x")), Errno::EDESTADDRREQ);
    }

    fn recvmsg_reports_the_sender_and_truncation() {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        let own = socket.local_addr()?;
        let socket = SockRef::from(&socket);
        socket.send_to_vectored(&[b"ab", b"cd"].map(|part| std::io::IoSlice::new(part)), &own.into())?;
        let mut buffer = [MaybeUninit::uninit(); 3];
        let (len, flags, from) = socket.recv_from_vectored(&mut [MaybeUninitSlice::new(&mut buffer)])?;
        assert_eq!((len, flags.is_truncated(), from.as_socket()), (3, true, Some(own)));
    }

    fn connected_socket_learns_that_the_port_is_closed() {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        let other = UdpSocket::bind("127.0.0.1:0")?;
        socket.connect(other.local_addr()?)?;
        assert_eq!(socket.peer_addr()?, other.local_addr()?);
        drop(other);
        socket.send(b"x")?;
        assert_eq!(errno(socket.recv(&mut [0])), Errno::ECONNREFUSED);
    }
}
