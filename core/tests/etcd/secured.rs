//! Password authentication and TLS.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::pin::pin;
use std::process::Command;
use std::time::Duration;

use etcd_client::{Client, ConnectOptions};
use futures_util::future::join_all;
use steadfast::coordination::Election;
use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::etcd::{EtcdCluster, EtcdOptions, EtcdStore, EtcdTls};
use steadfast::store::{KeyRange, Store, TransactError, Unavailable};

use super::server::{
    ROOT_PASSWORD as PASSWORD, Server, configured, node, serving, session, succeed,
    wait_until_serving, with_etcd, with_openssl, with_server,
};

const REJECTED: &str = "login to etcd was rejected";

/// Connects as `root`. Each change to users invalidates this client's token.
async fn operator(server: &Server) -> Client {
    let options = ConnectOptions::new().with_user("root", PASSWORD);
    let client = Client::connect([server.address()], Some(options));
    client.await.unwrap()
}

fn as_user(server: &Server, name: &str, password: &str) -> Store {
    let cluster = EtcdCluster::new([server.address()]).user(name, password);
    let runtime = node().runtime().clone();
    EtcdStore::connect(runtime, cluster, EtcdOptions::default())
}

fn is_forbidden(error: &TransactError) -> bool {
    matches!(
        error,
        TransactError::Unavailable(Unavailable::Failed { .. })
    )
}

#[test]
fn password_authenticates_also_after_a_restart() {
    with_server(Server::open, async |mut server, node, anonymous| {
        server.enable_users().await;
        for store in [&anonymous, &as_user(&server, "root", "another one")] {
            let error = store.put("a", "1").await.unwrap_err();
            assert!(is_forbidden(&error), "{error:?}");
        }
        let store = as_user(&server, "root", PASSWORD);
        let first = store.put("a", "1").await.unwrap();
        let mut watch = store.watch_from(KeyRange::all(), first).await.unwrap();
        assert_eq!(watch.next().await.unwrap().revision, first);
        // The restart invalidates the auth token. The watch detects this first.
        server.kill();
        server.run();
        let another = as_user(&server, "root", PASSWORD);
        wait_until_serving(&node, &another).await;
        let second = another.put("a", "2").await.unwrap();
        let events = timeout(node.runtime(), Duration::from_secs(20), watch.next());
        assert_eq!(events.await.unwrap().unwrap().revision, second);
        let third = store.put("a", "3").await.unwrap();
        assert_eq!(third, second.next());
    });
}

/// Returns the number of logins that the server has received, from its metrics.
fn logins(server: &Server) -> u32 {
    let mut stream = TcpStream::connect(("127.0.0.1", server.client_port)).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics).unwrap();
    let name = "grpc_server_started_total{grpc_method=\"Authenticate\"";
    let line = metrics.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

#[test]
fn login_that_outlasts_an_attempt_completes_and_is_not_repeated() {
    with_server(Server::open, async |server, node, _| {
        server.enable_users().await;
        let cluster = EtcdCluster::new([server.address()]).user("root", PASSWORD);
        let options = EtcdOptions::default().attempt(Duration::from_millis(10));
        let store = EtcdStore::connect(node.runtime().clone(), cluster, options);

        server.hang();
        let hasty = store.within(Duration::from_millis(200));
        let write = hasty.put("a", "").await.unwrap_err();
        assert!(matches!(write, TransactError::Unavailable(_)), "{write}");
        let read = hasty.get("a").await.unwrap_err();
        let watch = hasty.watch(KeyRange::all()).await.unwrap_err();
        for error in [write.to_string(), read.to_string(), watch.to_string()] {
            assert!(error.contains("login to etcd is still in"), "{error}");
        }
        server.resume();

        wait_until_serving(&node, &store).await;
        store.put("b", "").await.unwrap();
        assert_eq!(logins(&server), 1);
        assert_eq!(as_user(&server, "root", PASSWORD).get("a").await, Ok(None));
    });
}

#[test]
fn wrong_password_is_not_sent_for_every_request() {
    with_server(Server::open, async |server, _, _| {
        server.enable_users().await;
        let store = as_user(&server, "root", "another one").within(Duration::from_secs(30));
        for _ in 0..40 {
            let error = store.put("a", "").await.unwrap_err().to_string();
            assert!(error.contains(REJECTED), "{error}");
        }
        // Ten logins are separated by over 20 s of backoff.
        assert!(logins(&server) < 10);
    });
}

#[test]
fn configured_credentials_authenticate_and_are_never_shown() {
    with_server(Server::open, async |server, _, _| {
        let name = "name-of-a-test";
        let mut client = server.client().await;
        client.user_add(name, PASSWORD, None).await.unwrap();
        client.user_grant_role(name, "root").await.unwrap();
        server.enable_users().await;
        let directory = tempfile::tempdir().unwrap();
        let [user, password] = ["user", "password"].map(|name| directory.path().join(name));
        let settings = format!("etcd_user.file = {user:?}\netcd_password.file = {password:?}");
        let builder = configured([&server], &settings);
        std::fs::write(&user, name).unwrap();

        std::fs::write(&password, format!("not {PASSWORD}")).unwrap();
        let rejected = format!("{:?}", builder.clone().start().await.unwrap_err());
        assert!(rejected.contains(REJECTED), "{rejected}");

        std::fs::write(&password, format!("{PASSWORD}\n")).unwrap();
        let system = builder.clone().start().await.unwrap();
        let store = system.store().unwrap();
        store.put("a", "").await.unwrap();
        let status = serde_json::to_string(&system.status().await).unwrap();
        let config = toml::to_string(system.config()).unwrap();
        let shown = format!("{rejected} {builder:?} {system:?} {store:?} {status} {config}");
        for secret in [name, PASSWORD] {
            assert!(!shown.contains(secret), "{shown}");
        }
        system.stop().await.unwrap();
    });
}

/// Runs `openssl` with space-separated arguments.
fn openssl(directory: &Path, arguments: &str) {
    let mut command = Command::new("openssl");
    succeed(command.args(arguments.split(' ')).current_dir(directory));
}

#[test]
fn tokens_invalidated_by_a_user_change_are_refreshed() {
    with_openssl(async {
        let directory = tempfile::tempdir().unwrap();
        openssl(directory.path(), "genrsa -out key 2048");
        openssl(directory.path(), "rsa -in key -pubout -out public");
        let [public, key] =
            ["public", "key"].map(|name| directory.path().join(name).display().to_string());
        // JWT tokens contain the auth revision.
        let token = format!("jwt,pub-key={public},priv-key={key},sign-method=RS256,ttl=10m");
        let server = Server::open_cluster(1, &["--auth-token", &token]).remove(0);
        serving(&server).await;
        server.enable_users().await;
        let store = as_user(&server, "root", PASSWORD);
        let mut last = store.put("a", "").await.unwrap();
        let mut watch = store.watch(KeyRange::all()).await.unwrap();
        for name in ["one", "two"] {
            let mut operator = operator(&server).await;
            operator.user_add(name, PASSWORD, None).await.unwrap();
            let puts = (0..20).map(|number| store.put(format!("{number}"), ""));
            for put in join_all(puts).await {
                last = last.max(put.unwrap());
            }
        }
        while watch.next().await.unwrap().revision < last {}
        let mut operator = operator(&server).await;
        operator.user_add("three", PASSWORD, None).await.unwrap();
        let mut watch = store.watch_from(KeyRange::all(), last).await.unwrap();
        assert_eq!(watch.next().await.unwrap().revision, last);
    });
}

#[test]
fn password_is_used_only_while_authentication_is_enabled() {
    with_etcd(async {
        let server = Server::open();
        let node = node();
        let store = as_user(&server, "root", PASSWORD);
        wait_until_serving(&node, &store).await;
        store.put("a", "before there are users").await.unwrap();
        server.enable_users().await;
        store.put("a", "with users").await.unwrap();
        operator(&server).await.auth_disable().await.unwrap();
        store.put("a", "without users").await.unwrap();
        let another = as_user(&server, "root", PASSWORD);
        another.put("a", "without users").await.unwrap();
        server.client().await.auth_enable().await.unwrap();
        store.put("a", "with users again").await.unwrap();
        another.put("a", "with users again").await.unwrap();
    });
}

/// Creates a CA and signs a server and a client certificate.
fn certificates() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    let authority = "-keyout ca.key -out ca.pem -subj /CN=authority -days 2";
    openssl(path, &format!("req -x509 {key} {authority}"));
    std::fs::write(path.join("names"), "subjectAltName=IP:127.0.0.1").unwrap();
    let signer = "-CA ca.pem -CAkey ca.key -CAcreateserial";
    for name in ["server", "client"] {
        let request = format!("req {key} -keyout {name}.key -out {name}.csr -subj /CN={name}");
        openssl(path, &request);
        let sign =
            format!("x509 -req -in {name}.csr {signer} -out {name}.pem -days 2 -extfile names");
        openssl(path, &sign);
    }
    directory
}

#[test]
fn tls_rejects_a_server_of_another_ca() {
    with_openssl(async {
        let ours = certificates();
        let theirs = certificates();
        let read = |directory: &tempfile::TempDir, name: &str| {
            std::fs::read(directory.path().join(name)).unwrap()
        };
        let server = Server::with_certificates(ours.path());
        let node = node();
        let store = |authority| {
            let tls = EtcdTls::new(read(authority, "ca.pem"))
                .identity(read(&ours, "client.pem"), read(&ours, "client.key"));
            let cluster = EtcdCluster::new([server.address()]).tls(tls);
            EtcdStore::connect(node.runtime().clone(), cluster, EtcdOptions::default())
        };
        let trusting = store(&ours);
        wait_until_serving(&node, &trusting).await;
        trusting.put("a", "1").await.unwrap();
        let limit = Duration::from_millis(500);
        let started_at = node.runtime().now();
        let rejected = store(&theirs).within(limit).put("a", "2").await;
        assert!(rejected.is_err(), "{rejected:?}");
        assert!(node.runtime().now().since(started_at) < limit * 10);
        let found = trusting.get("a").await.unwrap().unwrap();
        assert_eq!(found.version, 1);
    });
}

#[test]
fn configured_certificates_authenticate_both_sides() {
    with_openssl(async {
        let directory = certificates();
        let server = Server::with_certificates(directory.path());
        let [authority, certificate, key] =
            ["ca.pem", "client.pem", "client.key"].map(|name| directory.path().join(name));
        let files = format!(
            "[etcd_tls]\nauthority = {authority:?}\ncertificate = {certificate:?}\nkey = {key:?}"
        );
        let system = configured([&server], &files).start().await.unwrap();
        system.stop().await.unwrap();
        let other = format!("start_limit_ms = 500\n{files}\ndomain = 'other.test'");
        configured([&server], &other).start().await.unwrap_err();
    });
}

#[test]
fn campaign_continues_when_a_restart_invalidates_the_token() {
    with_server(Server::open, async |mut server, first_node, _anonymous| {
        let nodes = [first_node, node()];
        server.enable_users().await;
        let mut elections = Vec::new();
        for node in &nodes {
            let store = as_user(&server, "root", PASSWORD);
            let session = session(node, store, Duration::from_secs(3)).await;
            elections.push(Election::new(&session, "leader"));
        }
        let limit = Duration::from_secs(20);
        let first = elections[0].campaign("one", limit).await.unwrap();
        let mut second = pin!(elections[1].campaign("two", limit));
        let waits = timeout(nodes[1].runtime(), Duration::from_millis(500), &mut second);
        assert!(waits.await.is_err(), "two leaders");
        server.kill();
        server.run();
        let waits = timeout(nodes[1].runtime(), Duration::from_secs(2), &mut second);
        assert!(waits.await.is_err(), "the restart ended the campaign");
        first.resign().await.unwrap();
        let second = second.await.unwrap();
        assert!(second.term() > first.term());
        for node in nodes {
            assert!(node.stop(limit).await, "killed");
        }
    });
}
