//! File descriptors for simulated sockets.
//!
//! Their numbers are above those of the kernel, so they count against no limit of the machine, and
//! are the same in every run. `libc_sockets` serves the calls on them. Any other call reaches the
//! kernel, and fails with `EBADF`.

#![expect(unsafe_code, reason = "creates and inspects raw descriptors")]
#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu")),
    expect(dead_code, reason = "calls are intercepted only with glibc")
)]

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc::ino_t;
use nix::sys::stat::fstat;
use slab::Slab;

use super::real_io::{limit_reached, remark_once, unmonitored};
use crate::record::Outcome;
use crate::run::call_site::program_frames;
use crate::run::runtime::SimRuntime;
use crate::sockets::socket::{Protocol, Socket};

/// The lowest descriptor of a simulated socket.
pub(super) const FIRST: RawFd = 1 << 30;

const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_env = "gnu"));

const UNSUPPORTED: &str = "simulated sockets have file descriptors only on Linux with glibc; use the methods of tokio's sockets";

const REMEDY: &str = "add `.sockets(SocketSettings::default().simulate_std())` to the test";

/// A simulated socket that gets the options of a real one, in case the program converts that.
/// Reading them back instead would import the machine's defaults.
pub(super) struct Twin {
    /// Identifies the real socket, whose descriptor may be duplicated or reused.
    inode: ino_t,
    pub(super) socket: Arc<Socket>,
    /// Whether the kernel has chosen a port that the program has not seen.
    pub(super) has_unseen_port: bool,
    /// Whether the program has started to connect it, with any result.
    pub(super) has_connected: bool,
    /// Set if it listens.
    pub(super) backlog: Option<u32>,
}

// A run has a thread of its own.
thread_local! {
    static OPEN: RefCell<Slab<Arc<Socket>>> = const { RefCell::new(Slab::new()) };
    /// A new twin replaces that of a closed socket with the same descriptor, which bounds the map.
    static TWINS: RefCell<BTreeMap<RawFd, Twin>> = const { RefCell::new(BTreeMap::new()) };
}

pub(super) fn open(socket: Arc<Socket>) -> RawFd {
    FIRST + OPEN.with_borrow_mut(|open| open.insert(socket)) as RawFd
}

pub(super) fn find(descriptor: RawFd) -> Option<Arc<Socket>> {
    let key = usize::try_from(descriptor.checked_sub(FIRST)?).ok()?;
    OPEN.try_with(|open| open.borrow().get(key).cloned()).ok()?
}

pub(super) fn close(descriptor: RawFd) {
    let key = (descriptor - FIRST) as usize;
    // Closing the socket calls wakers, so the table must not be borrowed then.
    let closed = OPEN.try_with(|open| open.borrow_mut().try_remove(key));
    if matches!(closed, Ok(None)) {
        fail_run(
            "a socket's descriptor was closed twice: borrow it with `SockRef` instead of `from_raw_fd`",
        );
    }
}

/// Ends the run for a mistake that would abort or hang a real program.
fn fail_run(text: &str) {
    if let Some(runtime) = SimRuntime::current() {
        let frames = unmonitored(|| program_frames(&Backtrace::force_capture().to_string()));
        let text = format!("{text}\n{frames}");
        let outcome = Outcome::Panicked { text, place: None };
        runtime.0.shared.lock().end(outcome);
    }
}

fn inode(descriptor: RawFd) -> Option<ino_t> {
    // SAFETY: the descriptor is not -1, and `fstat` only fails if it is closed.
    let descriptor = (descriptor >= 0).then(|| unsafe { BorrowedFd::borrow_raw(descriptor) })?;
    Some(fstat(descriptor).ok()?.st_ino)
}

pub(super) fn add_twin(real: RawFd, socket: Arc<Socket>) {
    if let Some(inode) = inode(real) {
        let twin = Twin {
            inode,
            socket,
            has_unseen_port: false,
            has_connected: false,
            backlog: None,
        };
        TWINS.with_borrow_mut(|twins| twins.insert(real, twin));
    }
}

/// Runs `work` on the twin of a real socket, if a node has created that.
pub(super) fn with_twin(real: RawFd, work: impl FnOnce(&mut Twin)) {
    if SimRuntime::current().is_some()
        && let Some(inode) = inode(real)
    {
        TWINS.with_borrow_mut(|twins| {
            twins
                .values_mut()
                .find(|twin| twin.inode == inode)
                .map(work)
        });
    }
}

fn take_twin(real: RawFd) -> Option<Twin> {
    let inode = inode(real)?;
    TWINS.with_borrow_mut(|twins| {
        let (&key, _) = twins.iter().find(|(_, twin)| twin.inode == inode)?;
        twins.remove(&key)
    })
}

/// Closes a real socket, and returns a simulated one with its options and addresses.
fn replace(
    runtime: &SimRuntime,
    real: socket2::Socket,
    protocol: Protocol,
) -> io::Result<Arc<Socket>> {
    let unsupported = |text: &str| io::Error::new(io::ErrorKind::Unsupported, text);
    let twin = take_twin(real.as_raw_fd());
    let local = real.local_addr()?.as_socket();
    let mut local =
        local.ok_or_else(|| unsupported("only TCP and UDP sockets can be simulated"))?;
    let peer = real.peer_addr().ok().and_then(|peer| peer.as_socket());
    let has_connected = peer.is_some() || twin.as_ref().is_some_and(|twin| twin.has_connected);
    if has_connected && protocol == Protocol::Tcp {
        return Err(unsupported(
            "a connection over the real network cannot be simulated; connect with tokio's `TcpStream` or `TcpSocket`",
        ));
    }
    let flags = OFlag::from_bits_retain(fcntl(&real, FcntlArg::F_GETFL)?);
    drop(real);

    let has_unseen_port = twin.as_ref().is_some_and(|twin| twin.has_unseen_port);
    // A TCP socket from outside the simulation is taken for a listener if it is bound.
    let inherited = (protocol == Protocol::Tcp && local.port() != 0).then_some(128);
    let backlog = twin.as_ref().map_or(inherited, |twin| twin.backlog);
    let new = || Arc::new(Socket::new(runtime, protocol, local.is_ipv6()));
    let socket = twin.map_or_else(new, |twin| twin.socket);
    socket
        .is_blocking
        .store(!flags.contains(OFlag::O_NONBLOCK), Relaxed);
    if local.port() != 0 {
        remark_once("from_std", || {
            format!(
                "a socket had a port of the real machine before `from_std`, so the run depends on that machine; {REMEDY}"
            )
        });
        if has_unseen_port {
            local.set_port(0);
        }
        socket.bind(local)?;
    }
    if let Some(backlog) = backlog {
        socket.listen(backlog)?;
    }
    if let Some(peer) = peer {
        socket.connect(peer)?;
    }
    Ok(socket)
}

/// A simulated socket, which gets a descriptor when it first needs one.
#[derive(Debug)]
pub struct OwnedSocket {
    socket: Arc<Socket>,
    descriptor: OnceLock<OwnedFd>,
}

impl OwnedSocket {
    /// Takes over the descriptor of a simulated socket, or replaces a real socket.
    ///
    /// # Errors
    ///
    /// Fails for a real connection, and if the address is in use on the node.
    pub fn from_descriptor(
        runtime: &SimRuntime,
        descriptor: OwnedFd,
        protocol: Protocol,
    ) -> io::Result<Self> {
        if !IS_SUPPORTED {
            return Err(io::Error::new(io::ErrorKind::Unsupported, UNSUPPORTED));
        }
        let (socket, descriptor) = match find(descriptor.as_raw_fd()) {
            Some(socket) => (socket, descriptor.into()),
            None => (
                replace(runtime, descriptor.into(), protocol)?,
                OnceLock::new(),
            ),
        };
        socket.register();
        Ok(Self { socket, descriptor })
    }

    /// Returns the descriptor, which keeps the socket open.
    ///
    /// # Errors
    ///
    /// Fails on other platforms than Linux with glibc.
    pub fn into_descriptor(mut self) -> io::Result<OwnedFd> {
        if !IS_SUPPORTED {
            return Err(io::Error::new(io::ErrorKind::Unsupported, UNSUPPORTED));
        }
        Ok(self.descriptor.take().unwrap_or_else(|| self.open()))
    }

    /// Fails the run if the socket is in blocking mode, in which it would stall a thread of tokio.
    pub fn expect_nonblocking(&self) {
        if self.is_blocking.load(Relaxed) {
            fail_run("tokio uses a socket in blocking mode: call `set_nonblocking(true)` on it");
        }
    }

    fn open(&self) -> OwnedFd {
        // SAFETY: the descriptor is new, and `close` releases it.
        unsafe { OwnedFd::from_raw_fd(open(self.socket.clone())) }
    }
}

impl From<Socket> for OwnedSocket {
    fn from(socket: Socket) -> Self {
        Self {
            socket: Arc::new(socket),
            descriptor: OnceLock::new(),
        }
    }
}

impl Deref for OwnedSocket {
    type Target = Socket;

    #[inline]
    fn deref(&self) -> &Socket {
        &self.socket
    }
}

impl AsFd for OwnedSocket {
    /// On other platforms than Linux with glibc, every call on the result fails with `EBADF`.
    fn as_fd(&self) -> BorrowedFd<'_> {
        if !IS_SUPPORTED {
            limit_reached("descriptor", || UNSUPPORTED.to_owned());
            // SAFETY: no file ever has this descriptor.
            return unsafe { BorrowedFd::borrow_raw(FIRST) };
        }
        self.descriptor.get_or_init(|| self.open()).as_fd()
    }
}
