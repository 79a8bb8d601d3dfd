//! TCP.

use std::io::{IoSlice, IoSliceMut, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use socket2::{Domain, SockRef, Socket, Type};

use super::{connection, errno};
use crate::linux::{MILLISECOND, SECOND};

/// Returns a socket that holds a port without listening on it.
fn bound() -> std::io::Result<(Socket, SocketAddr)> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())?;
    let address = socket.local_addr()?.as_socket().unwrap();
    Ok((socket, address))
}

on_both_kernels! {
    fn blocking_write_sends_more_than_the_buffers_hold() {
        let (mut client, mut server) = connection()?;
        let reader = thread::spawn(move || std::io::read_to_string(&mut server));
        let text = "0123456789".repeat(50_000);
        assert_eq!(client.write(text.as_bytes())?, text.len());
        drop(client);
        assert!(reader.join().unwrap()? == text);
    }

    fn both_ends_report_the_same_addresses() {
        let (client, server) = connection()?;
        assert_eq!(client.local_addr()?, server.peer_addr()?);
        assert_eq!(client.peer_addr()?, server.local_addr()?);
        assert_eq!(errno(bound()?.0.peer_addr()), Errno::ENOTCONN);
    }

    fn port_without_listener_refuses_connections() {
        let (_socket, address) = bound()?;
        assert_eq!(errno(TcpStream::connect(address)), Errno::ECONNREFUSED);
        assert_eq!(errno(TcpStream::connect_timeout(&address, 10 * SECOND)), Errno::ECONNREFUSED);
    }

    fn bound_port_cannot_be_bound_again() {
        let (socket, address) = bound()?;
        assert_eq!(errno(TcpListener::bind(address)), Errno::EADDRINUSE);
        assert_eq!(errno(socket.bind(&address.into())), Errno::EINVAL);
        assert_eq!(errno(socket.accept()), Errno::EINVAL);
        socket.listen(1)?;
        assert_eq!(errno(TcpListener::bind(address)), Errno::EADDRINUSE);
        let stream = TcpStream::connect_timeout(&address, 10 * SECOND)?;
        assert_eq!(stream.peer_addr()?, address);
    }

    fn half_closed_stream_still_receives() {
        let (mut client, mut server) = connection()?;
        client.write_all(b"ping")?;
        client.shutdown(Shutdown::Write)?;
        assert_eq!(errno(client.write(b"more")), Errno::EPIPE);
        assert_eq!(std::io::read_to_string(&mut server)?, "ping");
        server.write_all(b"pong")?;
        drop(server);
        assert_eq!(std::io::read_to_string(&mut client)?, "pong");
    }

    fn shutdown_wakes_a_blocked_reader() {
        let (client, _server) = connection()?;
        let mut clone = client.try_clone()?;
        let reader = thread::spawn(move || clone.read(&mut [0]));
        thread::sleep(MILLISECOND);
        client.shutdown(Shutdown::Both)?;
        assert_eq!(reader.join().unwrap()?, 0);
    }

    fn zero_linger_resets_the_connection() {
        let (mut client, server) = connection()?;
        SockRef::from(&server).set_linger(Some(Duration::ZERO))?;
        drop(server);
        assert_eq!(errno(client.read(&mut [0])), Errno::ECONNRESET);
        assert_eq!(errno(client.write(b"x")), Errno::EPIPE);
        assert_eq!(errno(client.shutdown(Shutdown::Write)), Errno::ENOTCONN);
    }

    fn read_without_data_times_out_or_would_block() {
        let (mut client, _server) = connection()?;
        client.set_read_timeout(Some(20 * MILLISECOND))?;
        assert_eq!(errno(client.read(&mut [0])), Errno::EAGAIN);
        client.set_read_timeout(None)?;
        client.set_nonblocking(true)?;
        assert_eq!(errno(client.read(&mut [0])), Errno::EAGAIN);
    }

    fn peek_keeps_the_data_and_vectors_fill_in_order() {
        let (mut client, mut server) = connection()?;
        assert_eq!(client.write_vectored(&[IoSlice::new(b"a"), IoSlice::new(b"bcd")])?, 4);
        let mut one = [0; 2];
        let mut other = [0; 4];
        assert_eq!((server.peek(&mut one)?, &one), (2, b"ab"));
        let vectors = &mut [IoSliceMut::new(&mut one), IoSliceMut::new(&mut other)];
        assert_eq!(server.read_vectored(vectors)?, 4);
        assert_eq!((&one, &other), (b"ab", b"cd\0\0"));
    }

    fn options_are_read_back() {
        let (client, _server) = connection()?;
        assert!(!client.nodelay()? && client.take_error()?.is_none());
        client.set_nodelay(true)?;
        client.set_write_timeout(Some(2 * SECOND))?;
        assert_eq!((client.nodelay()?, client.write_timeout()?), (true, Some(2 * SECOND)));
        assert_eq!(SockRef::from(&client).r#type()?, Type::STREAM);
    }

    fn many_threads_accept_from_one_listener() {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        thread::scope(|scope| {
            for _ in 0..70 {
                scope.spawn(|| listener.accept().unwrap());
            }
            thread::sleep(10 * MILLISECOND);
            (0..70).try_for_each(|_| TcpStream::connect(address).map(drop))
        })?;
    }

    fn port_is_shared_between_families_and_with_reuseport() {
        let listen = |address: SocketAddr| {
            let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
            socket.set_reuse_port(true)?;
            socket.bind(&address.into())?;
            socket.listen(1).map(|()| TcpListener::from(socket))
        };
        let first = listen(([127, 0, 0, 1], 0).into())?;
        let address = first.local_addr()?;
        let second = listen(address)?;
        drop(first);
        TcpStream::connect(address)?;
        second.accept()?;
        // The real machine may lack IPv6.
        if let Ok(only_v6) = Socket::new(Domain::IPV6, Type::STREAM, None) {
            let wildcard = SocketAddr::from(([0_u16; 8], address.port()));
            only_v6.set_only_v6(true)?;
            only_v6.bind(&wildcard.into())?;
            only_v6.listen(1)?;
            assert_eq!(only_v6.local_addr()?.as_socket(), Some(wildcard));
        }
    }

    fn second_connect_reports_the_handshake_and_the_third_fails() {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.into();
        let socket = Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None)?;
        assert_eq!(errno(socket.connect(&address)), Errno::EINPROGRESS);
        let _server = listener.accept()?;
        socket.peer_addr()?;
        socket.connect(&address)?;
        assert_eq!(errno(socket.connect(&address)), Errno::EISCONN);
    }

    fn peek_can_wait_for_all_bytes() {
        let (mut client, server) = connection()?;
        client.write_all(b"a")?;
        let writer = thread::spawn(move || {
            thread::sleep(5 * MILLISECOND);
            client.write_all(b"b")
        });
        let flags = nix::libc::MSG_PEEK | nix::libc::MSG_WAITALL;
        let buffer = &mut [std::mem::MaybeUninit::uninit(); 2];
        assert_eq!(SockRef::from(&server).recv_with_flags(buffer, flags)?, 2);
        writer.join().unwrap()?;
    }
}
