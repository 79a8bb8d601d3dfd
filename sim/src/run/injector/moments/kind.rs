//! Names the kind of a moment, so that the repetitions of one operation share a name.
//!
//! Capsules store these names, so a released one must not change.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use crate::trace::render::without_numbers;

/// The number of patterns of one directory, and of one host, after which all names are `*`. It
/// bounds the names whose random part is not recognized.
const SIBLINGS_MAX: usize = 8;
const PATTERNS_MAX: usize = 64;

/// The maximum number of characters of a path in a kind.
const PATH_CHARS_MAX: usize = 100;

/// The time after its first moment, in nanoseconds, for which a restarted host counts as recovering
/// unless it accepts a connection.
const RECOVERY_MAX: u64 = 1_000_000_000;

/// The time, in nanoseconds, within which writes count as parts of one reply.
const REPLY_TIME: u64 = 100_000;

/// A system call of a process host that has succeeded.
#[derive(Debug)]
#[non_exhaustive]
pub enum Moment {
    /// An operation on the disk, such as `write`, with its path.
    Disk(&'static str, PathBuf),
    /// The acceptance of a connection. No fault is aimed at it, but it ends a recovery.
    Accept,
    /// A write to a connection that the host has accepted on this port.
    Reply(u16),
    /// A write to a connection that the host has opened to this address.
    Request(SocketAddr),
    /// A write to a UDP socket.
    Datagram,
}

/// The name that similar moments share, such as `write of /data/log.*`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kind(pub(super) String);

impl Kind {
    /// Returns the kind of the moments for which a host has too many kinds already.
    pub(super) fn overflow() -> Self {
        Self("another operation".to_owned())
    }

    pub(crate) fn name(&self) -> &str {
        &self.0
    }
}

/// Names the moments of one host.
#[derive(Default)]
pub(super) struct Classifier {
    incarnation: u32,
    recovers_until: u64,
    /// The last disk operation. It distinguishes the reply to a read from that
    /// to a write, and the reply after a sync from one without.
    last_change: Option<String>,
    /// The start of the reply that has followed it.
    replied_at: Option<u64>,
    patterns: BTreeSet<String>,
}

impl Classifier {
    /// Returns the kind of the next moment. `name_of` returns the name of the host with an address.
    pub(super) fn kind(
        &mut self,
        now: u64,
        incarnation: u32,
        moment: &Moment,
        name_of: impl FnOnce(IpAddr) -> String,
    ) -> Option<Kind> {
        let has_restarted = incarnation > 1 && incarnation != self.incarnation;
        self.incarnation = incarnation;
        if has_restarted {
            self.recovers_until = now.saturating_add(RECOVERY_MAX);
            self.last_change = None;
        }
        let is_recovering = self.is_recovering(now);
        let kind = match moment {
            Moment::Accept => {
                self.recovers_until = 0;
                return None;
            }
            Moment::Disk(operation, path) => {
                let kind = format!("{operation} of {}", self.pattern(path));
                self.last_change = (!is_recovering).then(|| kind.clone());
                self.replied_at = None;
                kind
            }
            Moment::Reply(port) => {
                let is_first = now - *self.replied_at.get_or_insert(now) < REPLY_TIME;
                match self.last_change.as_ref().filter(|_| is_first) {
                    Some(change) => format!("reply on port {port} that follows {change}"),
                    None => format!("reply on port {port}"),
                }
            }
            Moment::Request(to) => {
                format!(
                    "request to {}:{}",
                    without_numbers(&name_of(to.ip())),
                    to.port()
                )
            }
            Moment::Datagram => "datagram".to_owned(),
        };
        let suffix = if is_recovering { " in recovery" } else { "" };
        Some(Kind(kind + suffix))
    }

    pub(super) const fn is_recovering(&self, now: u64) -> bool {
        now < self.recovers_until
    }

    fn pattern(&mut self, path: &Path) -> String {
        let pattern = generalize(&path.to_string_lossy());
        if self.patterns.contains(&pattern) {
            return pattern;
        }
        if self.patterns.len() >= PATTERNS_MAX {
            return "*".to_owned();
        }
        let parent = directory(&pattern);
        let siblings = self.patterns.iter();
        let siblings = siblings.filter(|known| directory(known) == parent);
        if siblings.count() >= SIBLINGS_MAX {
            return format!("{parent}/*");
        }
        self.patterns.insert(pattern.clone());
        pattern
    }
}

fn directory(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Replaces the numbers and the random words of a path with `*`.
pub(crate) fn generalize(path: &str) -> String {
    let is_separator = |char: char| !char.is_ascii_alphanumeric() && char != '_';
    let mut pattern = String::new();
    for part in path.split_inclusive(is_separator) {
        let word = part.trim_end_matches(is_separator);
        // The temporary files of Python and Rust have at least six characters after this prefix.
        if word.starts_with("tmp") && word.len() >= 9 {
            pattern.push_str("tmp*");
        } else {
            let pieces = word.split('_');
            let pieces = pieces.map(|piece| if is_random(piece) { "*" } else { piece });
            pattern.push_str(&Vec::from_iter(pieces).join("_"));
        }
        pattern.extend(part[word.len()..].chars().flat_map(char::escape_debug));
    }
    let pattern = without_numbers(&pattern);
    pattern.chars().take(PATH_CHARS_MAX).collect()
}

/// Returns whether a word is hexadecimal, or often changes between digits and the cases of letters.
fn is_random(word: &str) -> bool {
    let bytes = word.as_bytes();
    let class = |byte: u8| (byte.is_ascii_digit(), byte.is_ascii_uppercase());
    let changes = bytes.windows(2);
    let changes = changes.filter(|pair| class(pair[0]) != class(pair[1]));
    let is_hexadecimal = bytes.iter().all(u8::is_ascii_hexdigit)
        && (bytes.len() >= 8 || bytes.len() >= 4 && bytes.iter().any(u8::is_ascii_digit));
    is_hexadecimal || changes.count() >= 3
}
