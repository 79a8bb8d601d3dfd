//! Unix sockets: pairs of any type, and streams that listen or connect by name.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;

use super::Kernel;
use super::call::{Failure, Outcome, fail, unsupported};
use super::descriptor::Events;
use super::metadata::Metadata;
use super::paths::{self, Follow};
use super::pipe::Pipe;

/// The bound sockets of a machine.
#[derive(Default)]
pub(super) struct Names(RefCell<BTreeMap<Name, Weak<Backlog>>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Inode(u64),
    Abstract(Vec<u8>),
}

/// The connections that wait to be accepted.
#[derive(Default)]
struct Backlog {
    /// The maximum length, once the socket listens.
    limit: Cell<Option<usize>>,
    waiting: RefCell<VecDeque<Local>>,
    arrivals: Cell<u64>,
    owner: Endpoint,
}

/// The name and the process of one end of a connection.
#[derive(Clone, Default)]
pub(super) struct Endpoint {
    pub(super) name: Vec<u8>,
    pub(super) process: i32,
}

struct Connection {
    pipe: Pipe,
    peer: Endpoint,
}

/// A Unix socket.
pub(super) struct Local {
    /// The `SOCK_*` constant.
    pub(super) kind: i32,
    pub(super) own: RefCell<Endpoint>,
    connection: OnceCell<Connection>,
    /// The backlog of a bound socket. [`Names`] refers to it weakly, so closing frees the name.
    backlog: OnceCell<Rc<Backlog>>,
}

/// Returns the path in a name, unless it is abstract.
fn path_of(kernel: &Kernel, name: &[u8], follow: Follow) -> nix::Result<Option<PathBuf>> {
    let path = name
        .split(|byte| *byte == 0)
        .next()
        .filter(|path| !path.is_empty());
    path.map(|path| paths::normalize(kernel, Path::new(OsStr::from_bytes(path)), follow))
        .transpose()
}

impl Local {
    pub(super) fn new(kernel: &Kernel, kind: i32) -> Self {
        Self {
            kind,
            own: RefCell::new(Endpoint {
                name: Vec::new(),
                process: kernel.id,
            }),
            connection: OnceCell::new(),
            backlog: OnceCell::new(),
        }
    }

    /// Connects this socket to a new one, and returns that.
    pub(super) fn pair_with(&self, peer: Endpoint) -> Self {
        let [one, other] = Pipe::duplex(self.kind != libc::SOCK_STREAM);
        self.connection.get_or_init(|| Connection {
            pipe: one,
            peer: peer.clone(),
        });
        Self {
            kind: self.kind,
            own: RefCell::new(peer),
            connection: OnceCell::from(Connection {
                pipe: other,
                peer: self.own.borrow().clone(),
            }),
            backlog: OnceCell::new(),
        }
    }

    pub(super) fn pipe(&self) -> nix::Result<&Pipe> {
        Ok(&self.connection.get().ok_or(Errno::ENOTCONN)?.pipe)
    }

    pub(super) fn peer(&self) -> nix::Result<&Endpoint> {
        Ok(&self.connection.get().ok_or(Errno::ENOTCONN)?.peer)
    }

    pub(super) fn is_listening(&self) -> bool {
        self.backlog
            .get()
            .is_some_and(|backlog| backlog.limit.get().is_some())
    }

    pub(super) fn events(&self) -> Events {
        match (self.pipe(), self.backlog.get()) {
            (Ok(pipe), _) => pipe.events(),
            (Err(_), Some(backlog)) if self.is_listening() => {
                Events::new(backlog.arrivals.get(), 0)
                    .with(libc::EPOLLIN, !backlog.waiting.borrow().is_empty())
            }
            (Err(_), _) => Events::new(0, 0).with(libc::EPOLLOUT | libc::EPOLLHUP, true),
        }
    }

    pub(super) async fn bind(&self, kernel: &Kernel, mut name: Vec<u8>) -> Outcome {
        if name.is_empty() {
            // Linux would choose a name, which only matters to a peer that responds.
            return Ok(0);
        } else if self.kind == libc::SOCK_DGRAM {
            return unsupported("named Unix sockets for datagrams");
        } else if self.backlog.get().is_some() {
            return fail(Errno::EINVAL);
        }
        let key = if let Some(path) = path_of(kernel, &name, Follow::Never)? {
            let in_use = |failure: Failure| failure.replace(Errno::EEXIST, Errno::EADDRINUSE);
            paths::prepare_creation(kernel, &path).map_err(in_use)?;
            let flags = libc::O_CREAT | libc::O_EXCL;
            let file = paths::open_on_disk(kernel, path, flags, libc::S_IFSOCK | 0o777).await;
            // Linux reports a path with exactly one null byte, whatever followed it.
            name.truncate(name.iter().take_while(|byte| **byte != 0).count());
            name.push(0);
            Name::Inode(file.map_err(in_use)?.inode())
        } else {
            Name::Abstract(name.clone())
        };
        let mut names = kernel.machine.socket_names.0.borrow_mut();
        names.retain(|_, backlog| backlog.strong_count() > 0);
        if names.contains_key(&key) {
            return fail(Errno::EADDRINUSE);
        }
        self.own.borrow_mut().name = name;
        let backlog = Backlog {
            owner: self.own.borrow().clone(),
            ..Backlog::default()
        };
        let backlog = self.backlog.get_or_init(|| Rc::new(backlog));
        names.insert(key, Rc::downgrade(backlog));
        Ok(0)
    }

    pub(super) fn listen(&self, limit: u32) -> Outcome {
        self.backlog
            .get()
            .ok_or(Errno::EINVAL)?
            .limit
            .set(Some(limit as usize));
        Ok(0)
    }

    pub(super) fn accept(&self, kernel: &Kernel) -> Poll<Outcome<Self>> {
        let backlog = self.backlog.get().ok_or(Errno::EINVAL)?;
        if !self.is_listening() {
            return Poll::Ready(Err(Errno::EINVAL.into()));
        }
        let Some(accepted) = backlog.waiting.borrow_mut().pop_front() else {
            return Poll::Pending;
        };
        kernel.pollers.wake();
        Poll::Ready(Ok(accepted))
    }

    /// Connects to a listener. It is pending while the backlog is full.
    pub(super) fn connect(&self, kernel: &Kernel, name: &[u8]) -> Poll<Outcome> {
        let key = match path_of(kernel, name, Follow::Always)? {
            Some(path) => Name::Inode(
                Metadata::peek(kernel, &path, Follow::Always)
                    .ok_or(Errno::ENOENT)?
                    .inode,
            ),
            None => Name::Abstract(name.to_vec()),
        };
        let backlog = kernel
            .machine
            .socket_names
            .0
            .borrow()
            .get(&key)
            .and_then(Weak::upgrade);
        let backlog = backlog.ok_or(Errno::ECONNREFUSED)?;
        let limit = backlog.limit.get().ok_or(Errno::ECONNREFUSED)?;
        let mut waiting = backlog.waiting.borrow_mut();
        if self.kind == libc::SOCK_DGRAM {
            return Poll::Ready(fail(Errno::EPROTOTYPE));
        } else if self.connection.get().is_some() {
            return Poll::Ready(fail(Errno::EISCONN));
        } else if waiting.len() >= limit {
            return Poll::Pending;
        }
        waiting.push_back(self.pair_with(backlog.owner.clone()));
        backlog.arrivals.update(|count| count + 1);
        kernel.pollers.wake();
        Poll::Ready(Ok(0))
    }
}
