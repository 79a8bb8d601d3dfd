//! `epoll`, `poll`, pipes, event counters and timer descriptors.

use std::io::{Read as _, Write as _, pipe};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::thread;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::sys::select::{FdSet, select};
use nix::sys::time::TimeVal;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use super::{connection, errno};
use crate::linux::MILLISECOND;

const NONE: EpollFlags = EpollFlags::empty();
const IN: EpollFlags = EpollFlags::EPOLLIN;
const OUT: EpollFlags = EpollFlags::EPOLLOUT;
const EDGE: EpollFlags = EpollFlags::EPOLLET;

fn watching(file: impl AsFd, flags: EpollFlags) -> Epoll {
    let epoll = Epoll::new(EpollCreateFlags::empty()).unwrap();
    epoll.add(file, EpollEvent::new(flags, 7)).unwrap();
    epoll
}

fn events(epoll: &Epoll, timeout: PollTimeout) -> EpollFlags {
    let mut events = [EpollEvent::empty()];
    let count = epoll.wait(&mut events, timeout).unwrap();
    assert_eq!(events[0].data(), 7 * count as u64);
    events[0].events()
}

fn now(epoll: &Epoll) -> EpollFlags {
    events(epoll, PollTimeout::ZERO)
}

fn next(epoll: &Epoll) -> EpollFlags {
    events(epoll, PollTimeout::NONE)
}

fn polled(file: impl AsFd, flags: PollFlags) -> PollFlags {
    let mut entries = [PollFd::new(file.as_fd(), flags)];
    poll(&mut entries, 1_u8).unwrap();
    entries[0].revents().unwrap()
}

on_both_kernels! {
    fn level_repeats_and_edge_needs_new_data() {
        let (mut client, mut server) = connection()?;
        let level = watching(&server, IN);
        let edge = watching(&server, IN | EDGE);
        assert_eq!((now(&level), now(&edge)), (NONE, NONE));
        client.write_all(b"ab")?;
        assert_eq!((next(&level), next(&edge)), (IN, IN));
        server.read_exact(&mut [0])?;
        assert_eq!((now(&level), now(&edge)), (IN, NONE));
        client.write_all(b"c")?;
        assert_eq!((next(&edge), now(&edge)), (IN, NONE));
        edge.modify(&server, &mut EpollEvent::new(IN | EDGE, 7))?;
        assert_eq!(now(&edge), IN);
    }

    fn full_stream_has_an_edge_when_it_drains() {
        let (mut client, mut server) = connection()?;
        client.set_nonblocking(true)?;
        let epoll = watching(&client, OUT | EDGE);
        assert_eq!((now(&epoll), now(&epoll)), (OUT, NONE));
        while client.write(&[0; 10_000]).is_ok() {}
        let reader = thread::spawn(move || std::io::copy(&mut server, &mut std::io::sink()));
        assert_eq!(next(&epoll), OUT);
        drop(client);
        reader.join().unwrap()?;
    }

    fn end_of_stream_is_reported_in_two_steps() {
        let (client, server) = connection()?;
        let half = IN | EpollFlags::EPOLLRDHUP;
        let epoll = watching(&server, half | EDGE);
        client.shutdown(Shutdown::Write)?;
        assert_eq!(next(&epoll), half);
        server.shutdown(Shutdown::Write)?;
        assert_eq!(next(&epoll), half | EpollFlags::EPOLLHUP);
    }

    fn listener_has_an_edge_for_each_connection() {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let epoll = watching(&listener, IN | EDGE);
        assert_eq!(errno(listener.accept()), Errno::EAGAIN);
        for _ in 0..2 {
            TcpStream::connect(listener.local_addr()?)?;
            assert_eq!((next(&epoll), now(&epoll)), (IN, NONE));
        }
    }

    fn one_shot_interest_reports_once() {
        let counter = EventFd::from_value(1)?;
        let epoll = watching(&counter, IN | EpollFlags::EPOLLONESHOT);
        assert_eq!(now(&epoll), IN);
        counter.write(1)?;
        assert_eq!(now(&epoll), NONE);
    }

    fn interest_lasts_until_the_last_duplicate_is_closed() {
        let (reader, mut writer) = pipe()?;
        let epoll = watching(&reader, IN);
        let duplicate = reader.try_clone()?;
        assert_eq!(epoll.add(&reader, EpollEvent::empty()), Err(Errno::EEXIST));
        assert_eq!(epoll.delete(&duplicate), Err(Errno::ENOENT));
        writer.write_all(b"x")?;
        drop(reader);
        assert_eq!(now(&epoll), IN);
        drop(duplicate);
        assert_eq!(now(&epoll), NONE);
    }

    fn event_counter_wakes_another_thread_through_nested_instances() {
        let counter = EventFd::from_flags(EfdFlags::EFD_NONBLOCK)?;
        assert_eq!(counter.read(), Err(Errno::EAGAIN));
        let inner = watching(&counter, IN | EDGE);
        let outer = watching(&inner.0, IN);
        for value in [2, 3] {
            thread::scope(|scope| {
                scope.spawn(|| assert_eq!((next(&outer), now(&inner)), (IN, IN)));
                counter.write(value)
            })?;
        }
        assert_eq!(counter.read(), Ok(5));
    }

    fn closed_pipe_hangs_up_its_reader_and_fails_its_writer() {
        let (mut reader, mut writer) = pipe()?;
        assert_eq!(polled(&reader, PollFlags::POLLIN), PollFlags::empty());
        assert_eq!(errno(reader.try_clone().and_then(|clone| {
            std::fs::File::from(std::os::fd::OwnedFd::from(clone)).write(b"x")
        })), Errno::EBADF);
        writer.write_all(b"x")?;
        drop(writer);
        assert_eq!(polled(&reader, PollFlags::POLLIN), PollFlags::POLLIN | PollFlags::POLLHUP);
        assert_eq!(std::io::read_to_string(&mut reader)?, "x");
        let (_, mut writer) = pipe()?;
        assert_eq!(polled(&writer, PollFlags::POLLOUT), PollFlags::POLLOUT | PollFlags::POLLERR);
        assert_eq!(errno(writer.write(b"x")), Errno::EPIPE);
    }

    fn socket_pair_carries_both_directions() {
        let (mut one, mut other) = UnixStream::pair()?;
        one.write_all(b"ping")?;
        one.shutdown(Shutdown::Write)?;
        assert_eq!(std::io::read_to_string(&mut other)?, "ping");
        let writer = thread::spawn(move || other.write_all(&vec![b'x'; 500_000]));
        assert_eq!(std::io::read_to_string(&mut one)?.len(), 500_000);
        writer.join().unwrap()?;
    }

    fn timer_descriptor_expires_until_it_is_disarmed() {
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::empty())?;
        let epoll = watching(&timer, IN);
        timer.set(Expiration::Interval((2 * MILLISECOND).into()), TimerSetTimeFlags::empty())?;
        assert_eq!(next(&epoll), IN);
        timer.wait()?;
        timer.wait()?;
        timer.unset()?;
        assert_eq!((events(&epoll, 5_u8.into()), timer.get()?), (NONE, None));
    }

    fn pipe_that_was_not_full_has_no_output_edge() {
        let (mut reader, mut writer) = pipe()?;
        let epoll = watching(&writer, EpollFlags::EPOLLWRNORM | EDGE);
        assert_eq!(now(&epoll), EpollFlags::EPOLLWRNORM);
        writer.write_all(b"x")?;
        reader.read_exact(&mut [0])?;
        assert_eq!(now(&epoll), NONE);
    }

    fn select_reports_the_ready_descriptors_or_uses_up_its_timeout() {
        let (reader, mut writer) = pipe()?;
        let ready = || {
            let mut set = FdSet::new();
            set.insert(reader.as_fd());
            let mut timeout = TimeVal::new(0, 2_000);
            let count = select(None, &mut set, None, None, &mut timeout).unwrap();
            (count, set.contains(reader.as_fd()), count == 0 && timeout.tv_usec() == 0)
        };
        assert_eq!(ready(), (0, false, true));
        writer.write_all(b"x")?;
        assert_eq!(ready(), (1, true, false));
    }
}
