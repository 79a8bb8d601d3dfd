//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser, Subcommand, ValueEnum, ValueHint};
use steadfast::registry::ClusterBackend;
use steadfast::runtime::NodeId;
use steadfast_ctl::__private::certificates::{self, CertificatesArguments};

const EXIT_CODES: &str = "\
Exit codes:
  0  Success
  1  Any other error, such as a damaged backup, a full store or lost work
  2  Invalid arguments
  3  The key, lock, child, state, node or file does not exist
  4  Refused or not confirmed; nothing was changed
  5  The node or the store is unavailable; nothing was changed
  6  The outcome is unknown; the change may still take effect
  7  `status` only: the node is not ready
  128 + N: ended by signal N, or the output was closed";

/// Operates a Steadfast cluster through the control socket of one of its nodes.
///
/// Results go to standard output. Errors, notes, questions and progress bars go to standard error.
/// The command runs on Unix, as the node's user or as root.
///
/// A change is not applied if the command has disconnected before the node reads it, as when the
/// node was paused. Once the change has started, it continues without the command.
///
/// Unlike `etcdctl`, this command does not connect over the network or to several nodes, and has no
/// users or roles. It cannot acquire locks, campaign in elections, mirror a cluster or check
/// performance. The store compacts itself and compares hashes on its own.
#[derive(Debug, Parser)]
#[command(name = "steadfastctl", version, after_help = EXIT_CODES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) options: Options,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Options {
    /// The node's control socket: `control` in its configuration.
    #[arg(
        long,
        short,
        global = true,
        env = "STEADFAST_SOCKET",
        value_name = "PATH"
    )]
    pub(crate) socket: Option<PathBuf>,
    /// Output format.
    ///
    /// With `json`, a command prints one object on one line, whose fields its help lists. Later
    /// releases may add fields. A change prints `message`, with `revision` for a write, and `count`
    /// for deleted keys, ended sessions and removed actors.
    ///
    /// A key or value is a string if it is valid UTF-8, and otherwise an object such as
    /// `{"hex":"00ff"}`. An error is reported by the exit code and as text.
    #[arg(long, global = true, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,
    /// Do not ask for confirmation.
    ///
    /// A command needs confirmation if it removes, overwrites or converts data, removes a member,
    /// ends a session, or stops a running child. Without this option and without a terminal, it
    /// prints its effects, changes nothing, and exits with 4.
    #[arg(long, short, global = true)]
    pub(crate) yes: bool,
    /// Timeout of the operation, such as 30s. [default: 10s; 10m for `drain`, `actor check` and
    /// `actor convert`; 1m for the rest of `actor`, for `registry switch` and `member remove`, and to
    /// restart, move or stop a child]
    ///
    /// The command waits 5 s longer for a node that does not respond at all. A watch and the
    /// transfer of a backup have no timeout.
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_timeout)]
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Text,
    Json,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the node's health, the store and the members.
    ///
    /// This is the node's own view, which stops advancing while it has no quorum. The help of
    /// `member list` explains the table.
    ///
    /// Tolerance is the number of further voters that the store can lose, including the leader. A
    /// voter counts if it has data and has responded to the leader within an election timeout. The
    /// number is unknown on a node without contact to the leader, and on a follower if some of five
    /// or more voters are missing.
    ///
    /// JSON: `node`, `cluster`, `cluster_id`, `version`, `uptime_ms`, `members`, and `ready`,
    /// `alive`, `store` and `reminders` as in the node's `/status`. `store.fault_tolerance` is `null`
    /// if it is unknown.
    Status,
    /// List and remove members, and transfer leadership.
    ///
    /// There is no command to add or promote a member, because nodes join and are promoted on their
    /// own.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Read, watch, write and delete keys.
    ///
    /// Keys and values are bytes: up to 1 KiB for a key, and 256 KiB for a value. Tables escape
    /// backslashes, control characters and invalid UTF-8. To paste a listed key back, pass
    /// `--escaped`.
    ///
    /// Steadfast's own keys start with `steadfast/`, `steadfast-actors/`, `steadfast-cluster/` and
    /// `steadfast-reserve`. You can read them, but a write to one, or the deletion of a prefix that
    /// includes them, is refused even with `--yes`. The keys of a `Coordinator` with another root
    /// are not protected.
    ///
    /// Transactions, leases, sorting, arbitrary ranges and reads at an earlier revision are not
    /// supported.
    #[command(subcommand)]
    Key(KeyCommand),
    /// List and break locks.
    ///
    /// The locks of a `Coordinator` with a custom root are not listed.
    #[command(subcommand)]
    Lock(QueueCommand),
    /// List elections, and depose a leader.
    #[command(subcommand)]
    Election(QueueCommand),
    /// List, find, restart, move and stop cluster children and active actors.
    #[command(subcommand)]
    Child(ChildCommand),
    /// List actors, and show, repair, check and convert their stored states.
    #[command(subcommand)]
    Actor(ActorCommand),
    /// Show and switch the backend of the process registry.
    #[command(subcommand)]
    Registry(RegistryCommand),
    /// Move all children and actors off a node, and keep it empty.
    ///
    /// Waits until each has started on another node. Exits with 1 if one cannot start elsewhere. It
    /// also exits with 1, although the drain has taken effect, if a child lost work, as one does
    /// that hangs and is killed. `child restart` ends such a child sooner.
    ///
    /// The drain is recorded in the store under the node's ID, and so is part of backups. It lasts
    /// until `undrain`.
    Drain(NodeArgument),
    /// Let a drained node run children again.
    Undrain(NodeArgument),
    /// Show the node's supervision trees.
    ///
    /// JSON: `trees` as in the node's `/status`.
    Tree,
    /// Show the node's recent incidents.
    ///
    /// JSON: `incidents` as in the node's `/status`.
    Incidents,
    /// Write a backup of the running store to a file.
    ///
    /// Only the owner can read the file, and it gets its name only once it is complete and synced.
    /// A process that is killed earlier leaves a `.steadfast-*.partial` file in the same directory.
    /// The next backup to that directory removes it, unless a running backup holds its file lock.
    /// Machines that share the directory must therefore share file locks, which NFS does not with
    /// `nolock`.
    ///
    /// JSON: `revision`, `bytes`.
    Backup {
        /// The file to write.
        file: PathBuf,
    },
    /// Create a cluster in the empty data directory of its first node. Needs no running node.
    ///
    /// If the directory already contains data, the command fails and names the cluster that the
    /// data belongs to. Other files only cause a warning.
    ///
    /// JSON: `cluster`, `cluster_id`, `node`.
    Bootstrap(NewCluster),
    /// Create a cluster from a backup, in the empty data directory of one node. Needs no running node.
    ///
    /// To avoid issuing a fencing token twice, revisions resume at the wall-clock time in
    /// microseconds plus 10^12. This also holds if you restore the same backup again, provided that
    /// the clock has not been set back. A watch that resumes from an earlier revision fails with
    /// `Compacted`.
    ///
    /// JSON: `cluster`, `cluster_id`, `node`.
    Restore {
        /// A backup, or the data directory of a stopped node.
        backup: PathBuf,
        #[command(flatten)]
        cluster: NewCluster,
    },
    /// Check that a backup or a stopped node's data directory is intact. Needs no running node.
    ///
    /// Fails if `restore` could not use it, and lists any damage that does not prevent a restore.
    ///
    /// JSON: `cluster_id`, `revision`, `keys`, `damage`.
    Verify {
        /// A backup, or the data directory of a stopped node.
        path: PathBuf,
    },
    /// Print a new random secret for a cluster, or for `http_token`. Needs no running node.
    ///
    /// Give the same secret to every node, in the environment variable STEADFAST_SECRET or in the
    /// file that its setting `secret` names. A process that has it can join the cluster.
    ///
    /// JSON: `secret`, or `file` with --out.
    Secret {
        /// Write the secret to a new file that only its owner can read.
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
        out: Option<PathBuf>,
    },
    /// Generate a CA and TLS certificates for the nodes. Needs no running node.
    ///
    /// JSON: `nodes`, each with `node`, `authority`, `certificate` and `key`.
    Certificates(CertificatesArguments),
    /// Print a completion script for a shell.
    ///
    /// For example: `source <(steadfastctl completions bash)`.
    Completions {
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Write the manual pages of all commands.
    Man {
        /// An existing directory, such as ~/.local/share/man/man1.
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct NodeArgument {
    /// A node ID, such as 2 or n2.
    #[arg(value_parser = parse_node)]
    pub(crate) node: NodeId,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the nodes, with their roles in the store.
    ///
    /// This is the node's own view, which stops advancing while it has no quorum.
    ///
    /// STATE is `this node` (`itself` in JSON), `up`, `suspect` (it has missed a probe),
    /// `unreachable`, `down`, `left` (it has stopped gracefully), or `unknown` (the two nodes have
    /// not communicated). A node without a ROLE is known from `peers`, but is not a member of the
    /// store. LAG is the number of log entries that a member lacks, which only the leader reports.
    ///
    /// JSON: `members`, each with `node`, `address`, `state`, `role`, `lag`, `children` and
    /// `drained`.
    List,
    /// Remove a node from the Raft store.
    ///
    /// If the node is the leader, it transfers leadership first. If it is a voter, a learner is
    /// promoted in its place. The removal is refused if the responding voters would have no quorum
    /// afterwards, or if the node is the last voter and no learner can replace it.
    ///
    /// A running node first hands over its children, and the removal is refused if no other node can
    /// run one of them. If the node has crashed, the command waits until its session has expired.
    ///
    /// The other nodes then refuse its requests, and it cannot start again. To rejoin it, start it
    /// with an empty data directory.
    Remove(NodeArgument),
    /// Make another voter the leader of the Raft store. Run it on the leader.
    Transfer(NodeArgument),
}

#[derive(Debug, Subcommand)]
pub(crate) enum RegistryCommand {
    /// Print this node's backend.
    ///
    /// JSON: `backend`.
    Show,
    /// Switch all nodes to a backend. All must be up.
    Switch {
        /// `replicated` or `consistent`.
        #[arg(value_parser = parse_backend)]
        backend: ClusterBackend,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ActorCommand {
    /// List the actors of a type, active or not.
    ///
    /// JSON: `actors`, each with `active` and the fields of `child find`; and `next`, the value for
    /// `--from` if more may follow.
    List {
        #[arg(value_name = "TYPE")]
        actor_type: String,
        /// List at most this many actors, instead of all.
        #[arg(long, value_parser = parse_limit)]
        limit: Option<usize>,
        /// Continue a list at the position that it has printed.
        #[arg(long, value_name = "POSITION")]
        from: Option<String>,
    },
    /// List the stuck and the busiest actors of this node.
    ///
    /// JSON: `types`, `busiest` and `stuck`, as in the node's `/status`.
    Top,
    /// Print an actor's last stored state as JSON.
    ///
    /// JSON: `version` and `state`, or `stored`.
    Show(ChildName),
    /// Replace an actor's state, and print the previous one. This kills a running instance.
    ///
    /// The actor keeps its reminders, unless the file has `stored` bytes with others.
    ///
    /// JSON: `message`, and `previous`, which is the output of `show` or `null`.
    Replace {
        #[command(flatten)]
        actor: ChildName,
        /// The state as `show` prints it, or `-` for standard input.
        #[arg(long)]
        file: PathBuf,
    },
    /// Delete an actor's state with its reminders, and print it. This kills a running instance.
    ///
    /// JSON: `message`, and `previous`, which is the output of `show` or `null`.
    Delete(ChildName),
    /// List an actor's reminders, in the order in which they fire.
    ///
    /// Without an actor, lists all actors that have a reminder whose last attempt has failed, or that
    /// is over 30 s late. DUE is then the time of the first reminder, and FAILURES the highest count.
    ///
    /// JSON: `reminders`, each with `name`, `due_ms` (since the Unix epoch), `failures` and `message`.
    /// Without an actor: `total`, and `actors`, each with `type`, `name`, `due_ms` and `failures`.
    #[command(mut_args(|argument| argument.required(false)))]
    Reminders {
        #[command(flatten)]
        actor: Option<ChildName>,
        /// List at most this many actors. Without it, the command fails above 100000.
        #[arg(long, value_parser = parse_limit)]
        limit: Option<usize>,
    },
    /// Retry an actor's failed and due reminders now. This stops a running instance.
    ///
    /// JSON: `message` and `previous`, as for `delete`.
    RetryReminder {
        #[command(flatten)]
        actor: ChildName,
        /// Retry only the reminder of this name.
        #[arg(long, value_name = "NAME")]
        reminder: Option<String>,
    },
    /// Cancel a reminder, and print the previous state for `replace`. This stops a running instance.
    ///
    /// JSON: `message` and `previous`, as for `delete`.
    CancelReminder {
        #[command(flatten)]
        actor: ChildName,
        /// The name of the reminder.
        #[arg(long, value_name = "NAME")]
        reminder: String,
    },
    /// Remove the actors of a type that no node has any more.
    Retire {
        #[arg(value_name = "TYPE")]
        actor_type: String,
        /// Also delete their states in the store.
        #[arg(long)]
        states: bool,
    },
    /// Count the states that are outdated, or that this node cannot read.
    ///
    /// JSON: an object for each type, with `current`, `outdated`, `unnamed` (the outdated states
    /// without field names), `positional`, `unreadable` and `problems`.
    Check(ActorTypeArgument),
    /// Store all outdated states as this node would, also those of inactive actors.
    Convert(ActorTypeArgument),
}

#[derive(Debug, Args)]
pub(crate) struct ActorTypeArgument {
    /// The type of actors. [default: all that the node runs]
    #[arg(value_name = "TYPE")]
    pub(crate) name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Escaping {
    /// Interpret \\, \n, \r, \t and \xFF in keys, values and names, as this command prints them.
    #[arg(long)]
    pub(crate) escaped: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Locality {
    /// Read this node's replica. It needs no quorum, and may be stale.
    ///
    /// With etcd, it needs one reachable member.
    #[arg(long)]
    pub(crate) local: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Print a value: escaped on a terminal, and otherwise as raw bytes.
    ///
    /// JSON: `key`, `value`, `create_revision`, `mod_revision`, `version`, `lease`.
    Get {
        key: OsString,
        #[command(flatten)]
        escaping: Escaping,
        #[command(flatten)]
        locality: Locality,
    },
    /// List the keys that start with a prefix, at one revision.
    ///
    /// JSON: `revision`, `total`, and `entries` with the fields of `get`.
    List {
        #[arg(default_value = "", hide_default_value = true)]
        prefix: OsString,
        /// List at most this many keys, instead of all.
        #[arg(long, value_parser = parse_limit)]
        limit: Option<usize>,
        #[command(flatten)]
        escaping: Escaping,
        #[command(flatten)]
        locality: Locality,
    },
    /// Print the changes to the keys that start with a prefix, until interrupted.
    ///
    /// JSON: one object for each change, with `revision`, `change` (`put` or `delete`), `key` and
    /// `value`.
    Watch {
        #[arg(default_value = "", hide_default_value = true)]
        prefix: OsString,
        /// Start at this revision instead of the next one.
        #[arg(long, value_name = "REVISION")]
        from: Option<u64>,
        #[command(flatten)]
        escaping: Escaping,
    },
    /// Write a value.
    Put {
        key: OsString,
        #[arg(required_unless_present = "file", allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Read the value from this file as raw bytes, or from standard input if it is `-`.
        #[arg(long, conflicts_with = "value")]
        file: Option<PathBuf>,
        #[command(flatten)]
        escaping: Escaping,
    },
    /// Delete a key.
    Delete {
        key: OsString,
        /// Delete all keys that start with KEY.
        #[arg(long)]
        prefix: bool,
        #[command(flatten)]
        escaping: Escaping,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// List the holders and the waiters.
    ///
    /// JSON: `locks` or `elections` as in the node's `/status`, and `truncated`, which is false:
    /// the command fails if the list would be incomplete.
    List {
        /// List only those with this name.
        name: Option<String>,
        #[command(flatten)]
        locality: Locality,
    },
    /// End the holder's session, so that the next waiter proceeds with a higher fencing token.
    ///
    /// The store then rejects the fenced transactions of the former holder. Its guard reports the
    /// loss at the session's next renewal, within a third of `session_ttl_ms`.
    ///
    /// If the holder changes while you read the question, the new holder is left alone. A script
    /// gets the same protection with `--token`. Without that option, all holders of a semaphore or
    /// a read lock lose their sessions.
    Break {
        name: String,
        /// End only the session of the holder with this fencing token.
        #[arg(long)]
        token: Option<u64>,
    },
}

// clap derives an empty group for a struct that flattens another, and then never finds an optional one.
#[derive(Debug, Args)]
#[group(args = ["child_type"])]
pub(crate) struct ChildName {
    /// The name of the child type or actor type, or TYPE/NAME or TYPE:NAME.
    ///
    /// If the type contains a single `:`, pass the type and the name as two arguments.
    #[arg(value_name = "TYPE")]
    pub(crate) child_type: String,
    /// The child's name or the actor's key, unless TYPE includes it.
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) escaping: Escaping,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChildCommand {
    /// List children, starting with those that are not running.
    ///
    /// An actor is listed only while it is active. This is the node's own view, which stops
    /// advancing while it has no quorum.
    ///
    /// JSON: `total`, and `children` with the fields of `find`.
    List {
        /// List only those whose name contains this text.
        #[arg(default_value = "", hide_default_value = true)]
        text: String,
        /// List only those of this type.
        #[arg(long = "type", value_name = "TYPE")]
        child_type: Option<String>,
        /// List only those on this node.
        #[arg(long, value_parser = parse_node)]
        node: Option<NodeId>,
        /// List at most this many children. Without it, the command fails above 100000.
        #[arg(long, value_parser = parse_limit)]
        limit: Option<usize>,
    },
    /// Show where a child runs.
    ///
    /// JSON: `type`, `name`, `node`, `restarts`, `given_up`, and `problem` if it cannot start.
    Find(ChildName),
    /// Restart a child with its state, also if it is given up. This undoes `move`.
    ///
    /// Exits with 1 if the restart took effect, but the previous instance lost work.
    Restart(ChildName),
    /// Move a child to a node, where it stays while that node is available.
    ///
    /// Waits until the child has started on the node. If it cannot start there, the move is undone,
    /// and the command exits with 1. It also exits with 1 if the move took effect, but the previous
    /// instance lost work.
    Move {
        #[command(flatten)]
        child: ChildName,
        /// A node ID, such as 2 or n2. It is required.
        #[arg(value_parser = parse_node)]
        node: Option<NodeId>,
    },
    /// Stop a child and delete its state, or passivate an actor.
    Stop(ChildName),
}

/// The settings must equal those in the node's configuration.
#[derive(Debug, Args)]
pub(crate) struct NewCluster {
    /// The node's data directory: `data` in its configuration.
    #[arg(long, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
    pub(crate) data: PathBuf,
    /// The node's ID: `id` in its configuration.
    #[arg(long, value_parser = parse_node)]
    pub(crate) node: NodeId,
    /// The cluster name: `cluster` in its configuration. [default: steadfast]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) cluster: Option<String>,
}

pub(crate) fn parse_node(text: &str) -> Result<NodeId, &'static str> {
    certificates::parse_node(text).map(NodeId)
}

fn parse_backend(text: &str) -> Result<ClusterBackend, &'static str> {
    match text {
        "replicated" => Ok(ClusterBackend::Replicated),
        "consistent" => Ok(ClusterBackend::Consistent),
        _ => Err("expected `replicated` or `consistent`"),
    }
}

fn parse_limit(text: &str) -> Result<usize, &'static str> {
    match text.parse() {
        Ok(0) | Err(_) => Err("expected a positive number"),
        Ok(limit) => Ok(limit),
    }
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if timeout.is_zero() || timeout > Duration::from_secs(24 * 3_600) {
        return Err("it must be greater than zero and at most 24h".to_owned());
    }
    Ok(timeout)
}
