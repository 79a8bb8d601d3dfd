//! Locates, starts, kills and restarts a real etcd.

use std::io::Write as _;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use etcd_client::{CompactionOptions, ConnectOptions, Permission};
use steadfast::coordination::{Coordinator, CoordinatorOptions, Session, SessionOptions};
use steadfast::process::Node;
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{Clock as _, NodeId, timeout};
use steadfast::store::etcd::{EtcdCluster, EtcdOptions, EtcdStore};
use steadfast::store::{Revision, Store};
use steadfast::{System, SystemBuilder};

/// The name and the password of the user with which the tests access a restricted server.
const USER: &str = "shop";
/// The only prefix that [`USER`] may access.
const PREFIX: &str = "shop/";
pub(crate) const ROOT_PASSWORD: &str = "of a test";

/// Returns `true` and prints a skip notice if etcd is not installed. Panics instead if etcd
/// is required.
pub(crate) fn is_etcd_missing() -> bool {
    is_missing("etcd", "--version", "etcd-server")
}

fn is_missing(program: &str, argument: &str, package: &str) -> bool {
    let found = Command::new(program).arg(argument).output();
    if found.is_ok_and(|output| output.status.success()) {
        return false;
    }
    let what = format!("{program} was not found; install it with `sudo apt-get install {package}`");
    let required = std::env::var_os("STEADFAST_REQUIRE_ETCD").is_some();
    assert!(!required, "{what}");
    // The test harness names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    // Not `eprintln!`, whose output is shown only for failed tests.
    let skipped = format!("\nskipped: {test}: {what}\n");
    std::io::stderr().write_all(skipped.as_bytes()).unwrap();
    true
}

/// Runs one test on an executor of its own.
pub(crate) fn run<F: Future>(test: F) -> F::Output {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let executor = builder.worker_threads(2).enable_all().build();
    executor.unwrap().block_on(test)
}

/// Like [`run`], but skips the test if etcd is not installed.
pub(crate) fn with_etcd(test: impl Future<Output = ()>) {
    if !is_etcd_missing() {
        run(test);
    }
}

/// Like [`with_etcd`], but also skips the test if `openssl` is not installed.
pub(crate) fn with_openssl(test: impl Future<Output = ()>) {
    if !is_missing("openssl", "version", "openssl") {
        with_etcd(test);
    }
}

/// Like [`with_etcd`], but also skips the test if `etcdctl` is not installed.
pub(crate) fn with_etcdctl(test: impl Future<Output = ()>) {
    if !is_missing("etcdctl", "version", "etcd-client") {
        with_etcd(test);
    }
}

/// Like [`with_etcd`], with a single server that is serving, and a client node and its store.
pub(crate) fn with_serving(test: impl AsyncFnOnce(Server, Client, Store)) {
    with_server(Server::start, test);
}

/// Like [`with_serving`], with the server that `start` returns.
pub(crate) fn with_server(start: fn() -> Server, test: impl AsyncFnOnce(Server, Client, Store)) {
    with_etcd(async {
        let server = start();
        let (node, store) = serving(&server).await;
        test(server, node, store).await;
    });
}

type Client = Node;

/// Creates a client node.
pub(crate) fn node() -> Client {
    Node::new(TokioRuntime::builder(NodeId(1)).build().unwrap())
}

/// A store over the given members.
pub(crate) fn connect<'a>(node: &Client, members: impl IntoIterator<Item = &'a Server>) -> Store {
    let (cluster, options) = access(members);
    EtcdStore::connect(node.runtime().clone(), cluster, options)
}

/// Returns the endpoints, the user and the prefix for the given members.
pub(crate) fn access<'a>(
    members: impl IntoIterator<Item = &'a Server>,
) -> (EtcdCluster, EtcdOptions) {
    let members = Vec::from_iter(members);
    let cluster = EtcdCluster::new(members.iter().map(|member| member.address()));
    let options = EtcdOptions::default();
    if members[0].is_restricted {
        return (cluster.user(USER, USER), options.prefix(PREFIX));
    }
    (cluster, options)
}

/// Returns a builder from a configuration file with these further settings. It accepts any release.
pub(crate) fn configured<'a>(
    members: impl IntoIterator<Item = &'a Server>,
    settings: &str,
) -> SystemBuilder {
    with_any_release(configured_strictly(members, settings))
}

/// Overrides the refusal of an old etcd, such as Debian's.
pub(crate) fn with_any_release(builder: SystemBuilder) -> SystemBuilder {
    builder.configure(|config| config.allow_unsafe_etcd_release = true)
}

/// Like [`configured`], without that override.
pub(crate) fn configured_strictly<'a>(
    members: impl IntoIterator<Item = &'a Server>,
    settings: &str,
) -> SystemBuilder {
    let members = Vec::from_iter(members);
    let endpoints = Vec::from_iter(members.iter().map(|member| member.address()));
    let mut lines = vec![format!(
        "store = {{ engine = 'etcd', endpoints = {endpoints:?} }}"
    )];
    if members[0].is_restricted {
        let file = members[0].directory.path().join("user");
        std::fs::write(&file, USER).unwrap();
        lines.push(format!(
            "etcd_user.file = {file:?}\netcd_password.file = {file:?}"
        ));
        lines.push(format!("etcd_prefix = '{PREFIX}'"));
    } else if !settings.contains("cluster") {
        // The keys are then those of `connect`.
        lines.push("etcd_prefix = ''".to_owned());
    }
    lines.push(settings.to_owned());
    System::from_config(toml::from_str(&lines.join("\n")).unwrap())
}

/// Candidate ports. They are below the ephemeral range, because an outgoing connection
/// could otherwise take the port of a restarting server.
const PORTS: std::ops::Range<u32> = 20_000..32_000;

/// Number of ports probed so far.
static PROBED: AtomicU32 = AtomicU32::new(0);

/// Returns an unused port that has not been returned before.
pub(crate) fn free_port() -> u16 {
    loop {
        // Each process starts at a different offset.
        let first = std::process::id().wrapping_mul(131);
        let number = PROBED.fetch_add(1, Ordering::Relaxed).wrapping_add(first);
        let port = (PORTS.start + number % (PORTS.end - PORTS.start)) as u16;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// An etcd member and its data directory.
pub(crate) struct Server {
    name: String,
    scheme: &'static str,
    pub(crate) client_port: u16,
    peer_port: u16,
    /// All cluster members, in the format of `--initial-cluster`.
    cluster: String,
    more: Vec<String>,
    is_restricted: bool,
    directory: tempfile::TempDir,
    running: Option<Child>,
}

impl Server {
    /// Starts a single-member [cluster](Self::cluster).
    pub(crate) fn start() -> Self {
        Self::cluster(1, &[]).remove(0)
    }

    /// Starts a single-member cluster without users.
    pub(crate) fn open() -> Self {
        Self::open_cluster(1, &[]).remove(0)
    }

    /// Adds a learner to the cluster of `first` and starts it. Learners do not serve
    /// requests.
    pub(crate) async fn learner_of(first: &Self) -> Self {
        let more = ["--initial-cluster-state", "existing"].map(str::to_owned);
        let mut server = Self::new("m1".to_owned(), "http", more.into());
        server.cluster = format!("{},{}", first.cluster, server.peer());
        let options = etcd_client::MemberAddOptions::new().with_is_learner();
        let peer = [format!("http://127.0.0.1:{}", server.peer_port)];
        let added = first.client().await.member_add(peer, Some(options)).await;
        drop(added.unwrap());
        server.run();
        server
    }

    /// Connects an admin client, which logs in only if the server is restricted.
    pub(crate) async fn client(&self) -> etcd_client::Client {
        let root = ConnectOptions::new().with_user("root", ROOT_PASSWORD);
        let client =
            etcd_client::Client::connect([self.address()], self.is_restricted.then_some(root));
        client.await.unwrap()
    }

    /// Compacts the history through this member. Current releases allow that only to `root`.
    pub(crate) async fn compact(&self, revision: Revision) {
        let options = CompactionOptions::new().with_physical();
        let mut client = self.client().await;
        client
            .compact(revision.0 as i64, Some(options))
            .await
            .unwrap();
    }

    /// Enables password authentication.
    pub(crate) async fn enable_users(&self) {
        let mut client = self.client().await;
        client.user_add("root", ROOT_PASSWORD, None).await.unwrap();
        client.user_grant_role("root", "root").await.unwrap();
        client.auth_enable().await.unwrap();
    }

    /// Starts a cluster with extra arguments, and returns its members. The tests access it as a
    /// user who is restricted to a prefix.
    pub(crate) fn cluster(members: usize, more: &[&str]) -> Vec<Self> {
        let mut servers = Self::open_cluster(members, &[more, &["--bcrypt-cost", "4"]].concat());
        let restrict = async {
            serving(&servers[0]).await;
            let mut client = servers[0].client().await;
            let permission = Permission::read_write(PREFIX).with_prefix();
            client.role_add(USER).await.unwrap();
            client
                .role_grant_permission(USER, permission)
                .await
                .unwrap();
            client.user_add(USER, USER, None).await.unwrap();
            client.user_grant_role(USER, USER).await.unwrap();
            servers[0].enable_users().await;
        };
        tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(restrict));
        for server in &mut servers {
            server.is_restricted = true;
        }
        servers
    }

    /// Like [`cluster`](Self::cluster), without users.
    pub(crate) fn open_cluster(members: usize, more: &[&str]) -> Vec<Self> {
        let more: Vec<_> = more.iter().map(ToString::to_string).collect();
        let mut servers: Vec<_> = (0..members)
            .map(|number| Self::new(format!("m{number}"), "http", more.clone()))
            .collect();
        let peers: Vec<_> = servers.iter().map(Self::peer).collect();
        for server in &mut servers {
            server.cluster = peers.join(",");
            server.run();
        }
        servers
    }

    /// Starts a single-member TLS cluster with the certificates in `directory`.
    pub(crate) fn with_certificates(directory: &Path) -> Self {
        let file = |name: &str| directory.join(name).display().to_string();
        let mut more = vec!["--cert-file".to_owned(), file("server.pem")];
        more.extend(["--key-file".to_owned(), file("server.key")]);
        more.extend(["--trusted-ca-file".to_owned(), file("ca.pem")]);
        more.push("--client-cert-auth".to_owned());
        let mut server = Self::new("m0".to_owned(), "https", more);
        server.cluster = server.peer();
        server.run();
        server
    }

    fn new(name: String, scheme: &'static str, more: Vec<String>) -> Self {
        Self {
            name,
            scheme,
            client_port: free_port(),
            peer_port: free_port(),
            cluster: String::new(),
            more,
            is_restricted: false,
            directory: tempfile::tempdir().unwrap(),
            running: None,
        }
    }

    fn peer(&self) -> String {
        format!("{}=http://127.0.0.1:{}", self.name, self.peer_port)
    }

    /// Returns the client URL.
    pub(crate) fn address(&self) -> String {
        format!("{}://127.0.0.1:{}", self.scheme, self.client_port)
    }

    /// Starts the server on its existing data directory.
    pub(crate) fn run(&mut self) {
        let client = self.address();
        let peer = format!("http://127.0.0.1:{}", self.peer_port);
        let data = self.directory.path().join("data").display().to_string();
        let arguments = [
            ("--name", &*self.name),
            ("--data-dir", &data),
            ("--listen-client-urls", &client),
            ("--advertise-client-urls", &client),
            ("--listen-peer-urls", &peer),
            ("--initial-advertise-peer-urls", &peer),
            ("--initial-cluster", &self.cluster),
            // A short election timeout allows short leases.
            ("--heartbeat-interval", "20"),
            ("--election-timeout", "200"),
            ("--experimental-watch-progress-notify-interval", "300ms"),
            ("--log-level", "error"),
        ];
        let arguments = arguments.iter().flat_map(|(name, value)| [*name, *value]);
        let mut etcd = Command::new("etcd");
        etcd.args(arguments).args(&self.more);
        etcd.stdout(Stdio::null()).stderr(Stdio::null());
        self.running = Some(etcd.spawn().unwrap());
    }

    /// Selects another client port for the next start, and returns the previous one.
    pub(crate) fn change_port(&mut self) -> u16 {
        std::mem::replace(&mut self.client_port, free_port())
    }

    /// Suspends the server. Its connections stay open.
    pub(crate) fn hang(&self) {
        self.signal("STOP");
    }

    /// Resumes a suspended server.
    pub(crate) fn resume(&self) {
        self.signal("CONT");
    }

    fn signal(&self, name: &str) {
        let id = self.running.as_ref().unwrap().id();
        succeed(Command::new("sh").args(["-c", &format!("kill -{name} {id}")]));
    }

    /// Saves a snapshot in a new directory.
    pub(crate) fn snapshot(&self) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let mut save = Command::new("etcdctl");
        save.args(["--user", "root", "--password", ROOT_PASSWORD]);
        save.args(["--endpoints", &self.address(), "snapshot", "save"]);
        succeed(save.arg(directory.path().join("snapshot")));
        directory
    }

    /// Replaces the data of a stopped server with a snapshot.
    pub(crate) fn restore(&self, snapshot: &tempfile::TempDir) {
        let data = self.directory.path().join("data");
        std::fs::remove_dir_all(&data).unwrap();
        let peer = format!("http://127.0.0.1:{}", self.peer_port);
        // From etcd 3.6, only `etcdutl` restores snapshots.
        let has_etcdutl = Command::new("etcdutl").arg("version").output().is_ok();
        let mut restore = Command::new(if has_etcdutl { "etcdutl" } else { "etcdctl" });
        let snapshot = snapshot.path().join("snapshot");
        restore.args(["snapshot", "restore"]).arg(snapshot);
        restore.args(["--name", &self.name, "--initial-cluster", &self.cluster]);
        restore.args(["--initial-advertise-peer-urls", &peer]);
        succeed(restore.arg("--data-dir").arg(data));
    }

    /// Kills the server abruptly, as the OOM killer would.
    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.running.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }
}

pub(crate) fn succeed(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Waits until the store serves requests.
pub(crate) async fn wait_until_serving(node: &Client, store: &Store) {
    let serving = async {
        while store.get("any").await.is_err() {
            node.runtime().sleep(Duration::from_millis(20)).await;
        }
    };
    let limit = Duration::from_secs(30);
    timeout(node.runtime(), limit, serving).await.unwrap();
}

/// Returns a client node and its store, once the server serves requests.
pub(crate) async fn serving(server: &Server) -> (Client, Store) {
    let node = node();
    let store = connect(&node, [server]);
    wait_until_serving(&node, &store).await;
    (node, store)
}

pub(crate) async fn coordinator(node: &Client, store: Store) -> Coordinator {
    let started = Coordinator::start(node, "coordination", store, CoordinatorOptions::default());
    started.await.unwrap()
}

/// Opens a session with a coordinator of its own.
pub(crate) async fn session(node: &Client, store: Store, ttl: Duration) -> Session {
    let coordinator = coordinator(node, store).await;
    coordinator.session(SessionOptions::ttl(ttl)).await.unwrap()
}

pub(crate) async fn assert_not_ready(system: &System, reason: &str) {
    let ready = system.ready().await;
    assert!(!ready.ok && ready.reasons[0].contains(reason), "{ready:?}");
}
