//! The commands, against a node in the test's process.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use steadfast::__private::control::{Response, encode};
use steadfast::cluster::{Child, ChildType, Message};
use steadfast::coordination::{Election, Mutex};
use steadfast::process::ExitReason;
use steadfast::store::{Operation, Transaction};
use steadfast::{Context, StoreSettings, System, SystemBuilder, SystemConfig};
use tempfile::TempDir;

use crate::harness::{Run, command, finish, until};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A single Raft voter. Tests block their own thread while the command runs.
struct Node {
    system: System,
    directory: TempDir,
}

impl Node {
    async fn start(extend: impl FnOnce(SystemBuilder) -> SystemBuilder) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config = SystemConfig::default();
        config.store = Some(StoreSettings::raft());
        config.session_ttl = Duration::from_secs(6);
        config.data = Some(directory.path().join("data"));
        config.control = Some(directory.path().join("control"));
        let system = extend(System::from_config(config)).start().await.unwrap();
        Self { system, directory }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = command(self.directory.path(), line);
        command.env("STEADFAST_SOCKET", "control");
        command
    }

    fn run(&self, line: &str) -> Run {
        finish(&mut self.command(line))
    }

    /// Runs a command, and asserts its exit code and a part of its output.
    #[track_caller]
    fn check(&self, line: &str, code: i32, part: &str) {
        self.run(line).expect(code, part);
    }

    /// Runs a command on a terminal. Once it asks, runs `meanwhile` and types the answer.
    async fn answer(&self, line: &str, meanwhile: impl Future<Output = ()>, answer: &str) -> Run {
        let terminal = nix::pty::openpty(None, None).unwrap();
        let mut command = self.command(line);
        command.stdin(terminal.slave).stderr(Stdio::piped());
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        let mut text = Vec::new();
        stderr.read_until(b'?', &mut text).unwrap();
        meanwhile.await;
        let mut keyboard = File::from(terminal.master);
        writeln!(keyboard, "{answer}").unwrap();
        stderr.read_to_end(&mut text).unwrap();
        Run {
            code: child.wait().unwrap().code().unwrap(),
            stdout: Vec::new(),
            text: String::from_utf8(text).unwrap(),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn arbitrary_bytes_are_written_watched_and_read_back() {
    let node = Node::start(|builder| builder).await;
    let mut watch = node.command("key watch a --format json");
    watch.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut watch = watch.spawn().unwrap();
    let mut notes = BufReader::new(watch.stderr.take().unwrap()).lines();
    assert!(notes.next().unwrap().unwrap().starts_with("Watching"));

    // The largest value.
    let value: Vec<u8> = (0..=255).cycle().take(256 << 10).collect();
    fs::write(node.directory.path().join("value"), &value).unwrap();
    let key = r"a\x00\xff\x1b[2J";
    node.check(&format!("key put --escaped {key} --file value"), 0, "wrote");
    assert_eq!(node.run(&format!("key get --escaped {key}")).stdout, value);
    node.check("key list a", 0, key);
    node.check(&format!("key get {key}"), 3, "not exist");
    node.run(&format!("key delete --yes --escaped {key}"))
        .expect(0, "deleted 1 key");

    let mut changes = BufReader::new(watch.stdout.take().unwrap()).lines();
    for expected in ["put", "delete"] {
        let change = changes.next().unwrap().unwrap();
        let change: serde_json::Value = serde_json::from_str(&change).unwrap();
        assert_eq!(change["change"], expected);
        assert_eq!(change["key"], json!({ "hex": "6100ff1b5b324a" }));
    }
    node.system.stop().await.unwrap();
    assert_eq!(watch.wait().unwrap().code(), Some(5));
}

#[tokio::test(flavor = "multi_thread")]
async fn list_pages_through_many_and_large_values() {
    let node = Node::start(|builder| builder).await;
    let store = node.system.store().unwrap();
    for batch in 0..25 {
        let len = |key| if key == 0 { 250_000 } else { 1 };
        let puts = (0..100)
            .map(|key| Operation::put(format!("k/{batch:02}{key:02}"), "v".repeat(len(key))));
        store.transact(Transaction::of(puts)).await.unwrap();
    }
    store.put("l", "outside").await.unwrap();
    let listed = node.run("key list k/ --format json").json();
    let entries = listed["entries"].as_array().unwrap().iter();
    let expected = (0..2_500).map(|number| json!(format!("k/{number:04}")));
    assert!(entries.map(|entry| entry["key"].clone()).eq(expected));
    node.check("key list k/ --limit 1000", 0, "Listed 1000 of 2500 keys");
    node.system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn destructive_commands_ask_and_unsafe_ones_are_refused() {
    let node = Node::start(|builder| builder).await;
    node.check("key put a 1", 0, "wrote");
    node.check("key put a 2", 4, "replaces the value");
    node.check("key delete --prefix a", 4, "currently 1");
    let store = node.system.store().unwrap();
    let lease = store.grant(TIMEOUT).await.unwrap();
    let leased = Transaction::of([Operation::put_leased("ab", "", lease.lease)]);
    store.transact(leased).await.unwrap();
    node.check("key delete --prefix a", 4, "has a lease");
    let declined = node.answer("key delete a", async {}, "").await;
    declined.expect(4, "not confirmed");
    assert_eq!(node.run("key get a").stdout, b"1");
    let confirmed = node.answer("key delete a", async {}, "y").await;
    confirmed.expect(0, "Continue?");
    node.check("key get a", 3, "does not exist");

    let guard = node.system.lock("a", TIMEOUT).await.unwrap();
    for refused in [
        "key put --yes steadfast/x 1",
        "key put --yes steadfast-actors/a/b 1",
        "key delete --yes steadfast-cluster/suspended",
        "key delete --yes --prefix stead",
        "key delete --yes --prefix ",
    ] {
        node.check(refused, 4, "belong to Steadfast");
    }
    guard.release().await.unwrap();
    node.check("status", 0, "cannot survive the loss of a voter");
    node.check("member remove --yes 1", 4, "only voter");
    node.check("member remove --yes 7", 3, "not a member");
    node.check("child list", 4, "no messaging");
    node.system.stop().await.unwrap();
    node.check("status", 5, "cannot connect to control");
}

#[tokio::test(flavor = "multi_thread")]
async fn breaking_a_lock_fences_its_holder_and_spares_a_later_one() {
    let node = Node::start(|builder| builder).await;
    let system = &node.system;
    let first = system.lock("a", TIMEOUT).await.unwrap();
    let session = system.session().await.unwrap();
    let mut second = None;
    let change_holder = async {
        first.release().await.unwrap();
        second = Some(Mutex::new(&session, "a").lock(TIMEOUT).await.unwrap());
    };
    let late = node.answer("lock break a", change_holder, "y").await;
    late.expect(3, "its current holder was left alone");

    let second = second.unwrap();
    let election = Election::new(&session, "e");
    let leadership = election.campaign("me", TIMEOUT).await.unwrap();
    let locks = node.run("lock list a --format json").json();
    let holder = &locks["locks"][0]["holders"][0];
    assert_eq!(holder["token"], json!(second.token()));
    node.check("election list", 0, "leads");
    node.check("lock break e", 3, "not held");
    node.run("lock break a")
        .expect(4, r#"loses the election "e", the mutex "a"."#);
    let put = |value| leadership.transact([Operation::put("k", value)]);
    put("1").await.unwrap();
    node.check("lock break a --yes", 0, "ended the session");
    assert!(put("2").await.is_err());
    let third = system.lock("a", TIMEOUT).await.unwrap();
    assert!(third.token() > second.token());
    second.lost().await;
    drop(third);
    system.stop().await.unwrap();
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Ping;

impl Message for Ping {
    const NAME: &str = "ping";
}

async fn idle(_: Context, mut child: Child<Ping, ()>) -> Result<(), ExitReason> {
    while child.mailbox.receive().await.is_some() {}
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn any_child_is_listed_found_and_restarted() {
    let node = Node::start(|builder| builder.child_type(ChildType::new("idle", idle))).await;
    let cluster = node.system.cluster().unwrap();
    let names = (0..250).map(|number| format!("c{number:03}"));
    for name in names.chain(["z\x1b[2J".to_owned()]) {
        let started = cluster.start_child("idle", name, TIMEOUT, ()).await;
        started.unwrap();
    }
    until("all run", || {
        node.run("child list --node 1 --format json").json()["total"] == 251
    });
    node.check("child list z", 0, r"z\x1b[2J");
    node.check("child list c24 --limit 3", 0, "3 of 10");
    node.check("child restart idle c249", 4, "If it hangs");
    node.check("child restart idle c249 -y", 0, "restarted");
    node.check("child find idle c249", 0, "n1");
    node.check("child find idle c250", 3, "neither");
    node.check("child move idle c249 2 -y", 4, "n2 cannot run");
    node.check("drain 2", 3, "not a known node");
    node.check("drain 1", 1, "until another node can run it");
    node.check("member list", 0, "251 (drained)");
    node.check("undrain 2", 3, "not a known node");
    node.check("undrain n1", 0, "accepts children");
    node.check("tree", 0, "    messaging");
    node.system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_accepts_only_complete_backups_and_directories() {
    let node = Node::start(|builder| builder).await;
    let path = |name| node.directory.path().join(name);
    for key in 0..12 {
        let store = node.system.store().unwrap();
        let value = vec![key; 250_000];
        store.put(key.to_string(), value).await.unwrap();
    }
    node.check("backup b", 0, "backed up revision 13");
    node.check("backup b", 4, "This replaces b");
    node.check("backup data --yes", 2, "not a regular file");
    let mode = fs::metadata(path("b")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    node.check("verify b", 0, "revision 13, 12 keys");
    node.check("verify data", 4, "in use");
    node.check("verify .", 3, "no files of a Raft store");
    let backup = fs::read(path("b")).unwrap();
    fs::write(path("cut"), &backup[..backup.len() / 2]).unwrap();
    node.check("verify cut", 1, "damaged");
    node.check("restore cut --node 1 --data new", 1, "damaged");
    assert!(!path("new").exists());

    node.system.stop().await.unwrap();
    node.check("verify data", 0, "revision 13, 12 keys");
    node.check("restore b --node 1 --data data", 4, "has data of cluster");
    fs::write(path("data/store+cluster"), "?").unwrap();
    node.check("verify data", 0, "store+cluster is damaged");
    fs::write(path("data/store+log"), "").unwrap();
    node.check("verify data", 1, "cannot be used");
}

#[test]
fn interrupted_backup_leaves_the_previous_file_and_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let listener = UnixListener::bind(directory.path().join("control")).unwrap();
    fs::write(directory.path().join("b"), "previous").unwrap();
    for (signal, code) in [(None, 5), (Some(Signal::SIGINT), 130)] {
        let mut backup = command(directory.path(), "-s control backup b --yes");
        let mut backup = backup.stderr(Stdio::null()).spawn().unwrap();
        let (mut node, _) = listener.accept().unwrap();
        let data = Response::Data("sfbackup".into());
        for response in [Response::BackupStarted(9), data] {
            node.write_all(&encode(&response).unwrap()).unwrap();
        }
        match signal {
            Some(signal) => kill(Pid::from_raw(backup.id().cast_signed()), signal).unwrap(),
            None => node.shutdown(std::net::Shutdown::Write).unwrap(),
        }
        assert_eq!(backup.wait().unwrap().code(), Some(code));
        assert_eq!(fs::read(directory.path().join("b")).unwrap(), b"previous");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }
}

#[test]
fn man_writes_a_page_for_each_command() {
    let directory = TempDir::new().unwrap();
    let run = |line| finish(&mut command(directory.path(), line));
    run("man .").expect(0, "");
    let page = fs::read_to_string(directory.path().join("steadfastctl-member-list.1")).unwrap();
    assert!(page.contains(".SH SYNOPSIS"), "{page}");
    run("man missing").expect(3, "missing");
}

#[test]
fn secret_is_new_each_time_and_its_file_is_private_and_never_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let run = |line| finish(&mut command(directory.path(), line));
    let (first, second) = (run("secret"), run("--format json secret").json());
    assert_eq!(first.text.trim_end().len(), 64);
    assert_ne!(second["secret"].as_str().unwrap(), first.text.trim_end());

    let path = directory.path().join("file");
    let written = run("secret --out file");
    let secret = fs::read_to_string(&path).unwrap();
    assert!(written.code == 0 && !written.text.contains(secret.trim_end()));
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    run("secret --out file").expect(4, "already exists");
    assert_eq!(fs::read_to_string(&path).unwrap(), secret);
}
