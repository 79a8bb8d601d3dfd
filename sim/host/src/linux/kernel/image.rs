//! The read-only part of a host's file system: the software that is installed on the real
//! machine, and the files that describe the simulated one.
//!
//! The simulated disk lies on top. Its files hide those of the image, and new files go to it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__private::host::unmonitored;

use super::call::{Outcome, fail};
use super::identity::USER;
use super::lookups::Lookups;
use super::paths::Follow;
use super::plain::{PathKey, is_within, plain};
use super::{Kernel, resolver};
use crate::Process;
use crate::process::Source;

/// The link to the executable of the process that follows it.
pub(super) const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// The real files and directories that every program can read.
const ROOTS: [&str; 15] = [
    "/bin",
    "/etc/alternatives",
    "/etc/ca-certificates",
    "/etc/ld.so.cache",
    "/etc/pki",
    "/etc/protocols",
    "/etc/services",
    "/etc/ssl/cert.pem",
    "/etc/ssl/certs",
    "/etc/ssl/openssl.cnf",
    "/lib",
    "/lib64",
    "/nix/store",
    "/sbin",
    "/usr",
];

/// The entries that a program in `PREFIX/bin` or `PREFIX/sbin` can read in `PREFIX`.
const BESIDE_EXECUTABLE: [&str; 12] = [
    "bin",
    "conf",
    "config",
    "lib",
    "lib64",
    "libexec",
    "libs",
    "plugins",
    "pyvenv.cfg",
    "release",
    "sbin",
    "share",
];

/// The prefixes that do not belong to one program.
const SHARED_PREFIXES: [&str; 2] = ["/usr", "/usr/local"];

/// The maximum number of links that are followed from an executable.
const LINKS_MAX: usize = 8;

const DIRECTORIES: [&str; 2] = ["/dev/shm", "/home/user"];

type Generator = fn(&Kernel) -> String;

const GENERATED: [(&str, Generator); 8] = [
    ("/etc/group", |_| format!("user:x:{USER}:\n")),
    ("/etc/hostname", |kernel| {
        format!("{}\n", kernel.program.name)
    }),
    ("/etc/hosts", resolver::hosts_file),
    ("/etc/nsswitch.conf", |_| {
        "passwd: files\ngroup: files\nhosts: files dns\n".to_owned()
    }),
    ("/etc/passwd", |_| {
        format!("user:x:{USER}:{USER}::/home/user:/bin/sh\n")
    }),
    ("/etc/resolv.conf", |_| {
        format!("nameserver {}\n", resolver::ADDRESS.ip())
    }),
    ("/sys/devices/system/cpu/online", cpu_list),
    ("/sys/devices/system/cpu/possible", cpu_list),
];

fn cpu_list(kernel: &Kernel) -> String {
    format!("0-{}\n", kernel.program.process.cpus - 1)
}

/// Returns the interpreter that a script names.
fn interpreter(script: &Path) -> Option<PathBuf> {
    let mut start = [0; 256];
    let len = File::open(script).ok()?.read_at(&mut start, 0).ok()?;
    let text = String::from_utf8_lossy(start[..len].strip_prefix(b"#!")?);
    Some(text.split_whitespace().next()?.into())
}

/// Returns the path that a real link leads to, which can be another link.
fn next_link(link: &Path) -> Option<PathBuf> {
    let target = link.parent()?.join(link.read_link().ok()?);
    Some(
        target
            .parent()?
            .canonicalize()
            .ok()?
            .join(target.file_name()?),
    )
}

/// Returns whether a real path is configuration that every user can read.
fn is_public_configuration(real: &Path) -> bool {
    let is_public = |path: &Path| {
        path.metadata()
            .is_ok_and(|status| status.mode() & libc::S_IROTH != 0)
    };
    real.parent()
        .is_some_and(|parent| parent.starts_with("/etc"))
        && real.ancestors().all(is_public)
}

/// Returns the paths whose ancestors exist only to lead to them.
fn leaves(roots: &[PathBuf]) -> impl Iterator<Item = &Path> {
    let generated = GENERATED.iter().map(|(path, _)| *path);
    let fixed = generated.chain(DIRECTORIES).map(Path::new);
    fixed.chain(roots.iter().map(PathBuf::as_path))
}

/// An entry of the image.
#[derive(Clone)]
pub(super) enum Node {
    /// A real file or directory, by its canonical path.
    Real(PathBuf, Metadata),
    Link(PathBuf),
    Generated(RefCell<Vec<u8>>),
    /// A directory that leads to other entries.
    Directory,
}

impl Node {
    pub(super) fn is_directory(&self) -> bool {
        match self {
            Self::Real(_, status) => status.is_dir(),
            Self::Link(_) | Self::Generated(_) => false,
            Self::Directory => true,
        }
    }
}

/// A file to execute.
pub(super) struct ExecutableFile {
    /// The path to give to the real kernel.
    pub(super) real: PathBuf,
    /// The path that the process sees.
    pub(super) path: PathBuf,
}

/// The image of one program.
pub(super) struct Image {
    lookups: Arc<Lookups>,
    /// The [plain] paths of the real files and directories that it includes.
    roots: RefCell<Vec<PathBuf>>,
    /// The directories in which the executed programs are installed, such as that of a JDK.
    prefixes: RefCell<BTreeSet<PathBuf>>,
    /// The real directories that it has listed, and the real paths that were missing or are the test's own.
    searched: RefCell<BTreeMap<PathKey, PathBuf>>,
    /// The executable that the program starts with, as it sees it.
    executable: PathBuf,
    /// Whether that path stands for the test's own executable.
    is_linked: bool,
    /// The real files that the program has opened.
    dependencies: RefCell<BTreeSet<PathBuf>>,
}

impl Image {
    pub(super) fn new(
        name: &str,
        process: &Process,
        libraries: &[PathBuf],
        lookups: Arc<Lookups>,
    ) -> Self {
        let mut image = Self {
            lookups,
            roots: RefCell::default(),
            prefixes: RefCell::default(),
            executable: Path::new("/usr/bin").join(name),
            is_linked: matches!(process.source, Source::Linked(_)),
            dependencies: RefCell::default(),
            searched: RefCell::default(),
        };
        for root in ROOTS
            .map(PathBuf::from)
            .iter()
            .chain(libraries)
            .chain(&process.visible)
        {
            image.reveal(root);
        }
        if let Source::Command(path) = &process.source {
            image.executable = image.reveal_program(path);
        }
        image
    }

    /// Adds a real file or directory, if it exists, by this name and by its canonical one.
    fn reveal(&self, path: &Path) {
        let path = plain(path).into_owned();
        let Some(found) = self.lookups.find(&path) else {
            return;
        };
        for root in [path, found.canonical.clone()] {
            if !self.contains(&root) {
                self.roots.borrow_mut().push(root);
            }
        }
    }

    /// Adds the files of a program and of its interpreter, and returns the binary that runs. Each
    /// link on the way counts, because that of a virtual environment has a prefix of its own.
    fn reveal_program(&self, program: &Path) -> PathBuf {
        let mut running = program.to_owned();
        for first in [program.to_owned()].into_iter().chain(interpreter(program)) {
            running = first.canonicalize().unwrap_or(running);
            let links = std::iter::successors(Some(first), |link| next_link(link));
            for path in links.take(LINKS_MAX).chain([running.clone()]) {
                self.reveal_prefix(&path);
                self.reveal(&path);
            }
        }
        self.depend_on(&running);
        running
    }

    /// Adds the rest of the installation of an executable in `PREFIX/bin` or `PREFIX/sbin`.
    fn reveal_prefix(&self, executable: &Path) {
        if let Some(directory) = executable.parent()
            && (directory.ends_with("bin") || directory.ends_with("sbin"))
            && let Some(prefix) = directory.parent()
            && prefix != "/"
            && !self.prefixes.borrow().contains(prefix)
        {
            self.prefixes.borrow_mut().insert(prefix.to_owned());
            for name in BESIDE_EXECUTABLE {
                self.reveal(&prefix.join(name));
            }
        }
    }

    pub(super) fn first_executable(&self) -> PathBuf {
        self.executable.clone()
    }

    pub(super) fn is_own_executable(&self, path: &Path) -> bool {
        self.is_linked && path == self.executable
    }

    /// Looks up a normalized path, which must also be [plain].
    pub(super) fn find(&self, kernel: &Kernel, path: &Path, follow: Follow) -> Option<Node> {
        let mut generated = GENERATED.iter();
        if let Some((_, generate)) = generated.find(|(known, _)| path.as_os_str() == *known) {
            return Some(Node::Generated(generate(kernel).into_bytes().into()));
        }
        if self.is_own_executable(path) {
            let status = unmonitored(|| Path::new(OWN_EXECUTABLE).metadata()).ok()?;
            return Some(Node::Real(OWN_EXECUTABLE.into(), status));
        }
        if self.contains(path) {
            let node = unmonitored(|| self.find_real(path, follow));
            // A script can depend on a file that it never opens, or on the target of a link.
            let is_own_file = match &node {
                Some(Node::Real(real, status)) => {
                    !status.is_dir() || real.as_os_str() != path.as_os_str()
                }
                other => matches!(other, Some(Node::Link(_))),
            } && kernel.program.process.is_beside_test_file(path);
            if node.is_none() || is_own_file {
                self.note_search(path);
            }
            return node;
        }
        let roots = self.roots.borrow();
        let leads_on = leaves(&roots).any(|leaf| is_within(leaf, path));
        leads_on.then_some(Node::Directory)
    }

    /// Runs lookups of the kernel's own, on whose paths the program does not depend.
    pub(super) fn without_notes<T>(&self, look_up: impl FnOnce() -> T) -> T {
        let searched = self.searched.take();
        let result = look_up();
        self.searched.replace(searched);
        result
    }

    pub(super) fn note_search(&self, path: &Path) {
        let mut searched = self.searched.borrow_mut();
        searched
            .entry(PathKey::of(path))
            .or_insert_with(|| path.into());
    }

    fn find_real(&self, path: &Path, follow: Follow) -> Option<Node> {
        let found = self.lookups.find(path)?;
        let real = &found.canonical;
        // Links can lead out of the image, for example to private keys. But distributions also
        // move a program's own configuration to `/etc`, and leave a link.
        if !self.contains(real) {
            let prefixes = self.prefixes.borrow();
            let is_shared = |prefix: &Path| SHARED_PREFIXES.map(Path::new).contains(&prefix);
            let is_own = prefixes
                .iter()
                .any(|prefix| path.starts_with(prefix) && !is_shared(prefix));
            if !is_own || !is_public_configuration(real) {
                return None;
            }
            self.reveal(real);
        }
        if follow != Follow::Always
            && let Some(target) = &found.link
        {
            return Some(Node::Link(target.clone()));
        }
        let status = &found.status;
        (status.is_file() || status.is_dir()).then(|| Node::Real(real.clone(), status.clone()))
    }

    /// Returns whether a path would be in the image, but the real machine lacks it.
    pub(super) fn is_not_installed(&self, path: &Path) -> bool {
        let path = &*plain(path);
        self.contains(path) && self.lookups.find(path).is_none()
    }

    /// Returns whether a [plain] path is at or below a root.
    fn contains(&self, path: &Path) -> bool {
        self.roots.borrow().iter().any(|root| is_within(path, root))
    }

    /// Returns the names in a directory.
    pub(super) fn list(&self, path: &Path) -> BTreeSet<OsString> {
        if self.contains(&plain(path)) {
            self.note_search(path);
            return self.lookups.list(path);
        }
        // A linked program starts in the root, which it may use as its own directory.
        if self.is_linked && path.parent().is_none() {
            return BTreeSet::new();
        }
        let roots = self.roots.borrow();
        let below = leaves(&roots).flat_map(|leaf| leaf.strip_prefix(path));
        below
            .filter_map(|rest| Some(rest.iter().next()?.to_owned()))
            .collect()
    }

    /// Prepares the execution of the entry at `path`.
    pub(super) fn executable(&self, path: &Path, node: &Node) -> Outcome<ExecutableFile> {
        match node {
            Node::Real(real, _) if real == OWN_EXECUTABLE => Ok(ExecutableFile {
                real: std::env::current_exe()?,
                path: self.executable.clone(),
            }),
            Node::Real(real, _) => {
                self.depend_on(real);
                // A script sees the name by which it was executed.
                let name = if self.contains(&plain(path)) {
                    path
                } else {
                    real
                };
                let running = unmonitored(|| self.reveal_program(name));
                Ok(ExecutableFile {
                    real: name.to_owned(),
                    path: running,
                })
            }
            Node::Link(_) | Node::Generated(_) | Node::Directory => fail(Errno::EACCES),
        }
    }

    /// Notes that the run depends on the contents of a real file.
    pub(super) fn depend_on(&self, real: &Path) {
        self.dependencies.borrow_mut().insert(real.to_owned());
    }

    pub(super) fn take_opened(&self) -> BTreeSet<PathBuf> {
        self.dependencies.take()
    }

    pub(super) fn take_searched(&self) -> BTreeMap<PathKey, PathBuf> {
        self.searched.take()
    }
}

/// Returns whether a real file is configuration that not every user can read. No process opens it.
pub(super) fn is_private(real: &Path, status: &Metadata) -> bool {
    status.mode() & libc::S_IROTH == 0 && real.starts_with("/etc")
}

/// An open file or directory of the image.
pub(super) struct Installed {
    pub(super) path: PathBuf,
    pub(super) node: Node,
    file: Option<File>,
}

impl Installed {
    pub(super) fn open(kernel: &Kernel, path: PathBuf, node: Node, flags: i32) -> Outcome<Self> {
        let has = |flag: i32| flags & flag == flag;
        let writes = flags & (libc::O_ACCMODE | libc::O_TRUNC) != 0;
        let file = match &node {
            _ if has(libc::O_CREAT | libc::O_EXCL) => return fail(Errno::EEXIST),
            Node::Link(_) => return fail(Errno::ELOOP),
            _ if writes && node.is_directory() => return fail(Errno::EISDIR),
            _ if writes => return fail(Errno::EROFS),
            _ if has(libc::O_DIRECTORY) && !node.is_directory() => return fail(Errno::ENOTDIR),
            Node::Real(real, status) if is_private(real, status) => {
                kernel.program.hints.misses(real);
                return fail(Errno::EACCES);
            }
            Node::Real(real, status) if status.is_file() => {
                if !kernel.executable.borrow().is_loading() {
                    kernel.program.image.depend_on(real);
                }
                Some(unmonitored(|| File::open(real))?)
            }
            Node::Real(..) | Node::Generated(_) | Node::Directory => None,
        };
        Ok(Self { path, node, file })
    }

    /// Returns the real file, for a mapping.
    pub(super) fn real(&self) -> nix::Result<&File> {
        self.file.as_ref().ok_or(Errno::ENODEV)
    }

    pub(super) fn len(&self) -> u64 {
        match &self.node {
            Node::Real(_, status) if status.is_file() => status.len(),
            Node::Generated(bytes) => bytes.borrow().len() as u64,
            Node::Real(..) | Node::Link(_) | Node::Directory => 0,
        }
    }

    pub(super) fn read_at(&self, at: u64, max: usize) -> Outcome<Vec<u8>> {
        let start = at.min(self.len());
        let len = max.min((self.len() - start) as usize);
        if let Node::Generated(bytes) = &self.node {
            return Ok(bytes.borrow()[start as usize..][..len].to_vec());
        }
        let mut bytes = vec![0; len];
        self.file
            .as_ref()
            .ok_or(Errno::EISDIR)?
            .read_exact_at(&mut bytes, start)?;
        Ok(bytes)
    }
}
