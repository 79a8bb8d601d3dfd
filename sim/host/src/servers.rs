//! Ready-made processes for installed servers.
//!
//! Each listens on its usual port on all addresses, needs no password, and keeps its data in
//! `/data`. Further [arguments](Process::args) override these settings.
//!
//! ```no_run
//! use steadfast_host::{ProcessHosts as _, servers};
//!
//! steadfast_sim::test("orders")
//!     .process_host("db", servers::postgres())
//!     .process_host("cache", servers::redis().args(["--appendfsync", "everysec"]))
//!     .run_programs();
//! ```

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use steadfast_sim::TestError;
use steadfast_sim::files::FileSystem;

use crate::Process;
use crate::platform::prepared_directory;
use crate::process::{Source, find_executable};

const DATA: &str = "/data";

/// Repairs the append-only file, and executes Redis, whose path is `$0`.
const START_REDIS: &str = r#"
manifest=/data/appendonlydir/appendonly.aof.manifest
if [ -f $manifest ]; then echo y | "${0%/*}/redis-check-aof" --fix $manifest; fi
exec "$0" "$@"
"#;

/// The part of a server's setup that happens when it is added to a test.
#[derive(Debug, Clone)]
pub(crate) enum Server {
    Postgres,
    Redis,
    /// A member of a cluster with these hosts, or a cluster of its own if there are none.
    Etcd(Vec<String>),
}

/// Returns PostgreSQL on port 5432, with the superuser and the database `postgres`.
///
/// `initdb` runs only once. Its result is kept in cargo's target directory.
///
/// A crash can leave a lock file empty, and PostgreSQL then refuses to start. So each start first
/// removes these files.
pub fn postgres() -> Process {
    let mut process = Process::command(find_postgres())
        .args(["-D", DATA, "-h", "*", "-k", "/tmp"])
        .args(["-c", "hba_file=/etc/pg_hba.conf"])
        .file(
            "/etc/pg_hba.conf",
            "local all all trust\nhost all all all trust\nhost replication all all trust\n",
        );
    // After `SIGTERM`, it would wait for its clients.
    process.stops_on_interrupt = true;
    process.lock_files = &["/data/postmaster.pid", "/tmp/.s.PGSQL.5432.lock"];
    process.server = Some(Server::Postgres);
    process
}

/// Returns Redis on port 6379. It syncs its append-only file before it acknowledges a write.
///
/// A torn write can leave zeros at the end of that file, and Redis then refuses to start. So each
/// start first runs `redis-check-aof --fix`, which truncates the file at its first invalid command.
pub fn redis() -> Process {
    let mut process = Process::command("redis-server")
        .minimal_proc()
        .directory(DATA)
        .args(["--dir", DATA, "--protected-mode", "no"])
        .args(["--appendonly", "yes", "--appendfsync", "always"]);
    process.server = Some(Server::Redis);
    process
}

/// Returns an etcd cluster of one member, with clients on port 2379.
pub fn etcd() -> Process {
    etcd_member(&[])
}

/// Returns a member of an etcd cluster. `hosts` names all its hosts, each of which must run this
/// process.
///
/// Its disk is an [ext4](FileSystem::Ext4), because etcd 3.4 does not sync the directories of
/// its first log file and its database.
pub fn etcd_member(hosts: &[&str]) -> Process {
    let mut process = Process::command("etcd")
        .minimal_proc()
        .file_system(FileSystem::Ext4)
        .args(["--data-dir", DATA])
        .args(["--listen-client-urls", "http://0.0.0.0:2379"])
        .args(["--listen-peer-urls", "http://0.0.0.0:2380"]);
    process.server = Some(Server::Etcd(
        hosts.iter().map(ToString::to_string).collect(),
    ));
    process
}

impl Server {
    /// Returns the names of its packages in Debian and in conda-forge.
    pub(crate) const fn packages(&self) -> [&'static str; 2] {
        match self {
            Self::Postgres => ["postgresql"; 2],
            Self::Redis => ["redis-server"; 2],
            Self::Etcd(_) => ["etcd-server", "etcd"],
        }
    }

    /// Returns the text that it prints once it accepts requests.
    pub(crate) const fn ready_text(&self) -> &'static str {
        match self {
            Self::Postgres => "database system is ready to accept",
            Self::Redis => "Ready to accept connections",
            Self::Etcd(_) => "ready to serve client requests",
        }
    }

    /// Completes the process of the host `name`.
    pub(crate) fn complete(&self, name: &str, process: &mut Process) -> Result<(), TestError> {
        match (self, &process.source) {
            (Self::Postgres, Source::Command(postgres)) => {
                let postgres = postgres.canonicalize()?;
                let initdb = Process::command(postgres.with_file_name("initdb"))
                    .args(["-D", DATA, "-U", "postgres", "-A", "trust", "-E", "UTF8"])
                    .args(["--no-locale", "--no-sync", "--wal-segsize", "1"]);
                let data = prepared_directory(initdb, DATA.as_ref())
                    .map_err(|error| format!("`initdb` failed: {error}"))?;
                process.add_prepared(data, DATA.into());
            }
            (Self::Redis, Source::Command(redis)) => {
                let directory = redis.parent().unwrap_or(redis);
                let needed = [directory.to_owned(), directory.with_file_name("lib")];
                process
                    .visible
                    .extend(needed.into_iter().filter(|path| path.exists()));
                let arguments = ["-c".into(), START_REDIS.into(), redis.into()];
                process.arguments.splice(..0, arguments);
                process.source = Source::Command("/bin/sh".into());
            }
            (Self::Etcd(hosts), _) => {
                let alone = [name.to_owned()];
                let hosts = if hosts.is_empty() { &alone[..] } else { hosts };
                if !hosts.contains(&alone[0]) {
                    return Err(format!("it is not among the members {hosts:?}").into());
                }
                let peers = hosts
                    .iter()
                    .map(|host| format!("{host}=http://{host}:2380"));
                let arguments = [
                    format!("--name={name}"),
                    format!("--advertise-client-urls=http://{name}:2379"),
                    format!("--initial-advertise-peer-urls=http://{name}:2380"),
                    format!("--initial-cluster={}", peers.collect::<Vec<_>>().join(",")),
                ];
                process.arguments.splice(..0, arguments.map(OsString::from));
            }
            (Self::Postgres | Self::Redis, _) => {}
        }
        Ok(())
    }
}

/// Returns `postgres` from the search path, or else the latest version that Debian's packages have
/// installed outside of it.
fn find_postgres() -> PathBuf {
    let installed = || {
        let versions = Path::new("/usr/lib/postgresql").read_dir().ok()?.flatten();
        let executables = versions.map(|version| version.path().join("bin/postgres"));
        executables.filter(|path| path.is_file()).max()
    };
    let found = find_executable("postgres".as_ref()).or_else(installed);
    found.unwrap_or_else(|| "postgres".into())
}
