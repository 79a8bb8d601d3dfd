//! Packet loss, injected with the Linux packet filter.
//!
//! The filter is only used in a network whose only device is the loopback, so it cannot
//! affect anything but the run.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast::runtime::NodeId;

/// Whether this process created its network namespace. Only then is the packet filter used:
/// the table disappears with the namespace, even if the process is killed.
static HAS_OWN_NAMESPACE: AtomicBool = AtomicBool::new(false);

/// Moves this process, and the children that it starts afterwards, into a new network
/// namespace. There, `play` injects faults at the packet level: a cut link
/// drops all packets, so that its TCP connections stall, and links can drop a fraction of
/// their packets.
///
/// # Errors
///
/// Returns an error if the process is already multi-threaded, `ip` or `nft` is missing, or
/// namespaces are not permitted.
pub fn enter_network_namespace() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        use std::fs;

        use nix::sched::{CloneFlags, unshare};
        let user = nix::unistd::geteuid();
        let group = nix::unistd::getegid();
        // Inside a new user namespace, creating a network namespace needs no privileges.
        unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNET)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
        fs::write("/proc/self/gid_map", format!("0 {group} 1"))?;
        run(Command::new("ip").args(["link", "set", "lo", "up"]), "")?;
        run(Command::new("nft").args(["list", "tables"]), "")?;
        HAS_OWN_NAMESPACE.store(true, Ordering::Relaxed);
        Ok(())
    }
    #[cfg(not(target_os = "linux"))]
    Err(io::ErrorKind::Unsupported.into())
}

/// The packet loss in one direction between two nodes.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Loss {
    pub(super) ends: (NodeId, NodeId),
    /// The address that the sender connects to.
    pub(super) proxy_address: SocketAddr,
    /// The address that the receiver connects to, which is the source of replies on its
    /// connections.
    pub(super) back: SocketAddr,
    /// The probability of dropping a packet.
    pub(super) probability: f64,
}

/// The packet filter of a private network namespace.
pub(super) struct PacketFilter {
    losses: Vec<Loss>,
    /// The links that have dropped packets since the last query.
    hit: BTreeSet<(NodeId, NodeId)>,
}

impl PacketFilter {
    /// Opens the filter, or returns `None` if the network is shared or no packet filter is
    /// available.
    pub(super) fn open() -> Option<Self> {
        let filter = Self {
            losses: Vec::new(),
            hit: BTreeSet::new(),
        };
        let is_own = HAS_OWN_NAMESPACE.load(Ordering::Relaxed);
        (is_own && filter.write().is_ok()).then_some(filter)
    }

    /// Replaces the loss rules. Drops that have not been [counted](Self::count) are
    /// discarded.
    pub(super) fn set(&mut self, losses: Vec<Loss>) -> io::Result<()> {
        if losses == self.losses {
            return Ok(());
        }
        self.losses = losses;
        self.write()
    }

    /// Reads the counters and records which links have dropped packets.
    pub(super) fn count(&mut self) -> io::Result<()> {
        if self.losses.is_empty() {
            return Ok(());
        }
        let listed = run(
            Command::new("nft").args(["list", "table", "inet", TABLE]),
            "",
        )?;
        let lines = listed.lines().filter(|line| !line.contains("packets 0 "));
        self.hit.extend(lines.filter_map(ends_of));
        Ok(())
    }

    pub(super) fn take_hit(&mut self) -> BTreeSet<(NodeId, NodeId)> {
        std::mem::take(&mut self.hit)
    }

    fn write(&self) -> io::Result<()> {
        // One transaction. The `add` ensures that the `delete` succeeds.
        let mut rules = format!("add table inet {TABLE}\ndelete table inet {TABLE}\n");
        rules += &format!("table inet {TABLE} {{\nchain losses {{\n");
        // Drop on input, so that the sender gets no error.
        rules += "type filter hook input priority 0; policy accept;\n";
        for loss in &self.losses {
            let Loss {
                ends,
                proxy_address,
                back,
                probability,
            } = loss;
            let sampling = match (probability * PARTS).round() {
                all if all >= PARTS => String::new(),
                parts => format!("numgen random mod {PARTS} < {parts} "),
            };
            let action = format!("{sampling}counter drop {}\n", comment(*ends));
            let to = proxy_address.ip();
            let from = back.ip();
            let port = proxy_address.port();
            rules += &format!("ip daddr {to} tcp dport {port} {action}");
            rules += &format!("ip saddr {from} tcp sport {port} {action}");
        }
        run(Command::new("nft").args(["-f", "-"]), &(rules + "}\n}\n")).map(drop)
    }
}

const TABLE: &str = "steadfast";

/// The resolution of the loss probability.
const PARTS: f64 = 10_000.0;

/// Returns the comment that names a rule's sender and receiver. `nft` lists its counters only as text,
/// so [`ends_of`] finds their links by this comment.
fn comment(ends: (NodeId, NodeId)) -> String {
    let (NodeId(from), NodeId(to)) = ends;
    format!("comment \"{from} {to}\"")
}

/// Parses the sender and receiver from a line of the rule listing.
fn ends_of(line: &str) -> Option<(NodeId, NodeId)> {
    let (_, comment) = line.split_once("comment \"")?;
    let (from, to) = comment.trim_end().trim_end_matches('"').split_once(' ')?;
    Some((NodeId(from.parse().ok()?), NodeId(to.parse().ok()?)))
}

/// Runs a command and returns its standard output.
fn run(command: &mut Command, input: &str) -> io::Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{name}: {error}"));
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(named)?;
    if let Some(mut pipe) = child.stdin.take() {
        pipe.write_all(input.as_bytes()).map_err(named)?;
    }
    let ended = child.wait_with_output().map_err(named)?;
    if ended.status.success() {
        return Ok(String::from_utf8_lossy(&ended.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&ended.stderr);
    Err(io::Error::other(format!("{name}: {}", stderr.trim())))
}
