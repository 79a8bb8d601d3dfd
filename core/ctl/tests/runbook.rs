//! Follows `docs/operating.md` on three processes of `job_service`, which works throughout.
//! `cargo test --workspace` builds that example. `--nocapture` shows the transcript.

#![expect(clippy::print_stdout, reason = "the transcript is the test's output")]

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use nix::sys::signal::{Signal, kill};
use nix::sys::stat::Mode;
use nix::unistd::{Pid, mkfifo};
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{Run, command, finish, until};

struct Service {
    directory: TempDir,
    nodes: BTreeMap<u64, Child>,
}

impl Service {
    /// Writes the example's configuration for each node, with free ports and a journal of its own.
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/job_service");
        let mut config = fs::read_to_string(example.join("config.toml")).unwrap();
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        for (port, listener) in (7101..).zip(&listeners) {
            let free = listener.local_addr().unwrap();
            config = config.replace(&format!("\"127.0.0.1:{port}\""), &format!("\"{free}\""));
        }
        for node in 1..=3 {
            let config = config.replace("target/job_service", ".");
            let config = config.replace("journal.txt", &format!("{node}.txt"));
            fs::write(directory.path().join(format!("{node}.toml")), config).unwrap();
        }
        let nodes = BTreeMap::new();
        let service = Self { directory, nodes };
        service.succeeds("secret --out secret", "wrote");
        service
    }

    fn path(&self, name: impl Display) -> PathBuf {
        self.directory.path().join(name.to_string())
    }

    fn start(&mut self, node: u64) {
        println!("# start n{node}");
        let ctl = Path::new(env!("CARGO_BIN_EXE_steadfastctl"));
        let mut command = Command::new(ctl.with_file_name("examples/job_service"));
        command.args([format!("{node}.toml"), node.to_string()]);
        command.env("NO_COLOR", "1");
        let log = File::create(self.path(format!("{node}.log"))).unwrap();
        command.stdout(log.try_clone().unwrap()).stderr(log);
        let child = command.current_dir(&self.directory).spawn();
        let child = child.expect("run `cargo build -p steadfast --features raft --examples`");
        self.nodes.insert(node, child);
    }

    /// Sends a signal to a node, and returns whether it exits successfully.
    fn signal(&mut self, node: u64, signal: Signal) -> bool {
        println!("# send {signal} to n{node}");
        let mut child = self.nodes.remove(&node).unwrap();
        kill(Pid::from_raw(child.id().cast_signed()), signal).unwrap();
        child.wait().unwrap().success()
    }

    /// Kills a node and deletes its data.
    fn destroy(&mut self, node: u64) {
        self.signal(node, Signal::SIGKILL);
        println!("# delete the data of n{node}");
        fs::remove_dir_all(self.path(node)).unwrap();
    }

    /// Runs a command as part of the transcript.
    fn run(&self, line: &str) -> Run {
        let run = finish(&mut command(self.directory.path(), line));
        println!("$ steadfastctl {line}\n{}[exit {}]", run.text, run.code);
        run
    }

    /// Runs a command that must succeed and print `part`.
    #[track_caller]
    fn succeeds(&self, line: &str, part: &str) {
        self.run(line).expect(0, part);
    }

    /// Returns the result of a command, or `Null` if it fails.
    fn query(&self, node: u64, line: &str) -> Value {
        let line = format!("-s {node}.sock --format json {line}");
        let run = finish(&mut command(self.directory.path(), &line));
        if run.code == 0 {
            run.json()
        } else {
            Value::Null
        }
    }

    fn log(&self, node: u64) -> String {
        fs::read_to_string(self.path(format!("{node}.log"))).unwrap()
    }

    /// Returns the totals that a node has reported since it started.
    fn totals(&self, node: u64) -> Vec<u64> {
        let log = self.log(node);
        let lines = log.lines();
        let lines = lines.filter_map(|line| line.strip_suffix(" in total"));
        let totals = lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap());
        totals.collect()
    }

    fn await_job(&self, node: u64) {
        self.await_job_after(node, self.totals(node).len());
    }

    fn await_job_after(&self, node: u64, before: usize) {
        until(&format!("n{node} finishes a job"), || {
            self.totals(node).len() > before
        });
    }

    fn await_health(&self) {
        for node in 1..=3 {
            until(&format!("n{node} is ready with three voters"), || {
                self.query(node, "status")["store"]["voters"] == Value::from([1, 2, 3])
            });
            self.await_job(node);
        }
    }

    fn leader(&self) -> u64 {
        let mut leader = None;
        until("there is a leader", || {
            leader = self.query(1, "status")["store"]["leader"].as_u64();
            leader.is_some()
        });
        leader.unwrap()
    }

    /// Waits until the election has a leader, and returns its node and its token.
    fn scheduler(&self, node: u64) -> (u64, u64) {
        let mut leader = Value::Null;
        until("there is a scheduler", || {
            leader = self.query(node, "election list")["elections"][0]["leader"].clone();
            leader["node"].is_u64()
        });
        let number = |field: &str| leader[field].as_u64().unwrap();
        (number("node"), number("token"))
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        for (node, mut child) in std::mem::take(&mut self.nodes) {
            // It may have exited already.
            drop(child.kill());
            drop(child.wait());
            println!("# log of n{node}:\n{}", self.log(node));
        }
    }
}

/// Loses the node that assigns the jobs, and replaces it.
fn replace_a_node(service: &mut Service) {
    let (lost, _) = service.scheduler(1);
    let own = lost % 3 + 1;
    let other = (lost + 1) % 3 + 1;
    service.destroy(lost);
    until("another node assigns the jobs", || {
        service.scheduler(own).0 != lost
    });
    service.await_job(own);
    service.succeeds(&format!("-s {own}.sock status"), "ready");
    let remove = |node| format!("-s {own}.sock member remove {node}");
    service.run(&(remove(other) + " --yes")).expect(4, "quorum");
    let unconfirmed = service.run(&remove(lost));
    unconfirmed.expect(4, "2 voters, and tolerate 0 failures");
    service.succeeds(&(remove(lost) + " --yes"), "removed");
    let audit = service.log(own);
    let uid = std::os::unix::fs::MetadataExt::uid(&service.path("").metadata().unwrap());
    let completed = format!("event=\"control.completed\" node=n{own}");
    assert!(audit.contains(&completed), "{audit}");
    assert!(audit.contains(&format!(" uid={uid} ")), "{audit}");
    service.start(lost);
    service.await_health();
    service.succeeds("-s 1.sock member list", "leader");
}

/// Makes n3 hang while it holds the lock, as a hung file system would.
fn break_a_lock(service: &Service) {
    println!("# the journal of n3 hangs");
    mkfifo(&service.path("fifo"), Mode::S_IRWXU).unwrap();
    fs::hard_link(service.path("fifo"), service.path("link")).unwrap();
    fs::rename(service.path("link"), service.path("3.txt")).unwrap();
    // Once n3 has written to the pipe, each later hold blocks.
    let written = fs::read_to_string(service.path("fifo")).unwrap();
    let done = format!("done: {},", written.lines().last().unwrap());
    until("n3 finishes that job", || service.log(3).contains(&done));
    let mut lock = Value::Null;
    until("n3 holds the lock and the others wait", || {
        lock = service.query(1, "lock list journal")["locks"][0].clone();
        lock["holders"][0]["node"] == 3 && lock["waiting"][1].is_object()
    });
    service.succeeds("-s 1.sock lock list", "app/worker");
    let line = "-s 1.sock lock break journal";
    service.run(line).expect(4, "app/worker on n3");
    let token = &lock["holders"][0]["token"];
    // The worker of n3 restarts and hangs again, so each of the others finishes only one job.
    let before = [1, 2].map(|node| (node, service.totals(node).len()));
    service.succeeds(&format!("{line} --token {token} --yes"), "ended");
    for (node, jobs) in before {
        service.await_job_after(node, jobs);
    }
    println!("# the journal of n3 recovers");
    fs::remove_file(service.path("3.txt")).unwrap();
    fs::read(service.path("fifo")).unwrap();
    service.await_job(3);
    service.succeeds("-s 3.sock incidents", "worker");
}

fn upgrade_a_node(service: &mut Service) {
    service.succeeds("-s 1.sock child move tally worker-1 2 --yes", "moved");
    service.succeeds("-s 1.sock child list", "worker-3");
    let leader = service.leader();
    let transfer = format!("-s {leader}.sock member transfer 1");
    service.succeeds(&transfer, "n1 is the leader");
    service.succeeds("-s 1.sock drain 2", "drained n2");
    assert_eq!(service.query(1, "child list --node 2")["total"], 0);
    assert!(service.signal(2, Signal::SIGTERM));
    service.start(2);
    service.await_health();
    service.succeeds("-s 1.sock status", "0 (drained)");
    service.succeeds("-s 1.sock undrain 2", "accepts children");
    until("the child returns to n2", || {
        service.query(1, "child find tally worker-1")["node"] == 2
    });
    let totals = service.totals(1);
    let is_increasing = totals.is_sorted_by(|earlier, later| earlier < later);
    assert!(is_increasing, "{totals:?}");
}

#[test]
fn registry_of_all_nodes_is_switched() {
    // The published package does not contain the example.
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    if package.join("Cargo.toml.orig").exists() {
        return;
    }
    let mut service = Service::new();
    service.succeeds("bootstrap --cluster jobs --node 1 --data 1", "");
    for node in 1..=3 {
        service.start(node);
    }
    service.await_health();
    let switch = "-s 1.sock registry switch replicated";
    service.run(switch).expect(4, "overrides");
    service.succeeds("-s 2.sock registry show", "consistent");
    service.succeeds(&format!("{switch} --yes"), "all nodes use");
    assert_eq!(service.query(2, "registry show")["backend"], "replicated");
}

#[test]
fn operator_handles_a_lost_node_a_stuck_lock_an_upgrade_and_a_lost_cluster() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    // The published package does not contain the example.
    if package.join("Cargo.toml.orig").exists() {
        return;
    }
    let mut service = Service::new();
    let new_cluster = "--cluster jobs --node 1 --data 1";
    service.succeeds(&format!("bootstrap {new_cluster}"), "bootstrapped");
    for node in 1..=3 {
        service.start(node);
    }
    service.await_health();
    service.succeeds("-s 1.sock key put settings/mode fast", "wrote");
    let backed_up = *service.totals(1).last().unwrap();
    service.succeeds("-s 2.sock backup jobs.backup", "backed up");
    service.succeeds("verify jobs.backup", "intact");
    service.succeeds("-s 1.sock key put settings/later lost", "wrote");

    replace_a_node(&mut service);
    break_a_lock(&service);
    upgrade_a_node(&mut service);

    let (_, old_token) = service.scheduler(1);
    service.destroy(2);
    service.destroy(3);
    service.run("-s 1.sock status").expect(7, "not ready");
    service
        .run("-s 1.sock key get settings/mode --timeout 1s")
        .expect(5, "quorum");
    service.succeeds("-s 1.sock key list settings/ --local", "fast");
    service.destroy(1);
    service.succeeds(&format!("restore jobs.backup {new_cluster}"), "restored");
    for node in 1..=3 {
        service.start(node);
    }
    service.await_health();
    service.succeeds("-s 1.sock status", "ready");
    service.succeeds("-s 3.sock key list settings/", "fast");
    assert_eq!(service.query(3, "key list settings/")["total"], 1);
    assert!(service.totals(1)[0] > backed_up);
    assert!(service.scheduler(1).1 > old_token);
    for node in 1..=3 {
        assert!(service.signal(node, Signal::SIGTERM));
    }
}
