//! The nodes and the clients of the status server that a cluster on real sockets admits.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use steadfast::__private::control::generate_secret;
use steadfast::runtime::NodeId;
use steadfast::{SecretSource, System, SystemBuilder, SystemError, TlsSettings};
use tempfile::TempDir;

use crate::matching::assert_matches;

/// The start limit of a node that must be rejected. An admitted one needs a tenth of it.
const REJECTED_AFTER: Duration = Duration::from_secs(3);

/// The files and addresses of the nodes 1 to 3.
struct Site {
    files: TempDir,
    addresses: [String; 3],
}

impl Site {
    fn new() -> Self {
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
        let addresses = listeners.map(|listener| listener.local_addr().expect("it is bound"));
        Self {
            files: TempDir::new().expect("failed to create a directory"),
            addresses: addresses.map(|address| address.to_string()),
        }
    }

    /// Returns a node without credentials that lists `peers`.
    fn node(&self, id: u32, peers: &[u32]) -> SystemBuilder {
        let address = |peer: &u32| (*peer, self.addresses[*peer as usize - 1].clone());
        let builder = System::builder().id(id).peers(peers.iter().map(address));
        builder.data(self.files.path().join(id.to_string())).store()
    }

    /// Writes a file for the node `id`, and returns the reference to it.
    fn file(&self, id: u32, name: &str, text: &str) -> SecretSource {
        let path = self.files.path().join(format!("{name}-{id}"));
        fs::write(&path, text).expect("failed to write the file");
        SecretSource::file(path)
    }

    fn with_secret(&self, id: u32, peers: &[u32], text: &str) -> SystemBuilder {
        self.node(id, peers).secret(self.file(id, "secret", text))
    }

    fn plaintext(&self, id: u32, peers: &[u32]) -> SystemBuilder {
        let builder = self.node(id, peers);
        builder.configure(|config| config.tls = Some(TlsSettings::Off))
    }
}

fn new_secret() -> String {
    generate_secret().expect("the operating system has random bytes")
}

/// Asserts that a node cannot join the cluster of `member`.
async fn assert_rejected(stranger: SystemBuilder, member: &System) {
    let stranger = stranger.configure(|config| config.start_limit = REJECTED_AFTER);
    let started = stranger.join().start().await.map(drop);
    assert_matches!(started, Err(SystemError::Start { part: "store", .. }));
    let raft = member.raft().expect("the member has a Raft store");
    let status = raft.status().expect("its store is running");
    assert_eq!(&status.voters | &status.learners, [NodeId(1)].into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_peers_does_not_start_without_credentials() {
    let site = Site::new();
    let started = site.node(1, &[1]).start().await.map(drop);
    let error = started.unwrap_err().to_string();
    for remedy in ["STEADFAST_SECRET", "steadfastctl secret", "tls = \"off\""] {
        assert!(error.contains(remedy), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_tls_a_node_joins_only_once_a_member_lists_it() {
    let site = Site::new();
    let first = site.plaintext(1, &[1]).start().await.unwrap();
    assert_rejected(site.plaintext(2, &[1, 2]), &first).await;
    first.stop().await.unwrap();

    let first = site.plaintext(1, &[1, 2]).join().start().await.unwrap();
    let second = site.plaintext(2, &[1, 2]).join().start().await.unwrap();
    second.store().unwrap().put("a", "1").await.unwrap();
    second.stop().await.unwrap();
    first.stop().await.unwrap();

    // A member stays admitted, although no other node lists it.
    let first = site.plaintext(1, &[1]).join().start().await.unwrap();
    let second = site.plaintext(2, &[1, 2]).join().start().await.unwrap();
    second.store().unwrap().put("a", "2").await.unwrap();
    second.stop().await.unwrap();
    first.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_joins_only_with_the_secret_of_the_cluster() {
    let (site, secret) = (Site::new(), new_secret());
    // The name is not valid in a DNS name, as certificate files would require.
    let named = |builder: SystemBuilder| builder.configure(|config| config.cluster = "_ 1".into());
    let first = named(site.with_secret(1, &[1], &secret));
    let first = first.start().await.unwrap();
    tokio::join!(
        Box::pin(assert_rejected(named(site.plaintext(2, &[1, 2])), &first)),
        Box::pin(assert_rejected(
            named(site.with_secret(3, &[1, 3], &new_secret())),
            &first
        )),
    );

    let second = named(site.with_secret(2, &[1, 2], &format!("{secret}\r\n")));
    let second = second.join().start().await.unwrap();
    second.store().unwrap().put("a", "1").await.unwrap();
    let shown = format!(
        "{second:?} {:?} {:?}",
        second.config(),
        second.status().await
    );
    assert!(!shown.contains(&secret), "{shown}");
    second.stop().await.unwrap();
    first.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_of_the_start_names_the_rejection_and_suggests_no_bootstrap() {
    let fail = async |builder: SystemBuilder, expected: &str| {
        let builder = builder.configure(|config| config.start_limit = REJECTED_AFTER);
        let error = format!("{:?}", Box::pin(builder.start()).await.unwrap_err());
        assert!(
            error.contains(expected) && !error.contains("bootstrap"),
            "{error}"
        );
    };
    let (secured, plain) = (Site::new(), Site::new());
    let first = secured.with_secret(1, &[1], &new_secret());
    let members = [first, plain.plaintext(1, &[1])].map(|member| Box::pin(member.start()));
    let members = futures_util::future::try_join_all(members).await.unwrap();
    let with_other_secret = |id| secured.with_secret(id, &[1, id], &new_secret());
    tokio::join!(
        fail(with_other_secret(2), "cluster secret"),
        fail(with_other_secret(3).join(), "cluster secret"),
        fail(plain.plaintext(2, &[1, 2]), "n2 has no credentials"),
    );
    for member in members {
        member.stop().await.unwrap();
    }
}

/// The variable that is set in the process whose standard error a test reads.
const IS_PROGRAM: &str = "STEADFAST_TEST_STRANGERS";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn problems_with_credentials_reach_standard_error_once() {
    if std::env::var_os(IS_PROGRAM).is_some() {
        let site = Site::new();
        let first = site.with_secret(1, &[1], &new_secret());
        let first = first.configure(|config| config.tls = Some(TlsSettings::Optional));
        let first = first.start().await.unwrap();
        assert_rejected(site.with_secret(2, &[1, 2], &new_secret()), &first).await;
        site.file(1, "secret", "damaged");
        while first.ready().await.reasons.is_empty() {
            first.sleep(Duration::from_millis(100)).await;
        }
        return first.stop().await.unwrap();
    }
    let test = "strangers::problems_with_credentials_reach_standard_error_once";
    let mut program = Command::new(std::env::current_exe().unwrap());
    let output = program.args(["--exact", test]).env(IS_PROGRAM, "1");
    let output = output.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{output:?}");
    for (start, cause) in [
        ("warning on n1: TLS is optional", "unauthenticated"),
        ("warning on n1: refused a connection", "cluster secret"),
        ("warning on n2: no connection to n1", "cluster secret"),
        ("error on n1: cannot reload", "hexadecimal"),
    ] {
        let lines = text.lines();
        let lines = lines.filter(|line| line.contains(start) && line.contains(cause));
        assert_eq!(lines.count(), 1, "`{start}` in: {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unusable_secret_fails_the_start_and_is_not_shown() {
    let (site, valid) = (Site::new(), new_secret());
    let with_text = |id, text: &str| site.with_secret(id, &[id], text);
    for (builder, hidden, expected) in [
        (
            with_text(1, &valid[1..]),
            &valid[1..],
            "64 hexadecimal digits",
        ),
        (with_text(2, &"5a".repeat(32)), "5a5a5a5a", "not random"),
        (with_text(3, &valid).without_tls(), &valid[..], "remove one"),
        (
            site.node(1, &[1]).secret(SecretSource::env(&valid)),
            &valid[..],
            "not the value itself",
        ),
    ] {
        let error = builder.start().await.unwrap_err().to_string();
        assert!(
            error.contains(expected) && !error.contains(hidden),
            "{error}"
        );
    }
}

/// Each step restarts one node, as in a rolling restart, and the two must stay connected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_moves_from_plaintext_to_a_secret_and_then_to_another() {
    let (site, old, new) = (Site::new(), new_secret(), new_secret());
    let both = &[1, 2];
    let optional = Some(TlsSettings::Optional);
    let steps = [
        (old.clone(), optional),
        (old.clone(), None),
        (format!("{old}\n{new}\n"), None),
        (format!("{new}\n{old}\n"), None),
        (new, None),
    ];
    let start = |id| Box::pin(site.plaintext(id, both).start());
    let mut nodes = Vec::from(<[System; 2]>::from(
        tokio::try_join!(start(1), start(2)).unwrap(),
    ));
    for (secrets, tls) in steps {
        for id in [1, 2] {
            nodes.remove(0).stop().await.unwrap();
            let builder = site.with_secret(id, both, &secrets);
            let builder = builder.configure(|config| config.tls.clone_from(&tls));
            // The start needs the vote of the other node.
            nodes.push(builder.start().await.unwrap());
        }
    }
    for node in nodes {
        node.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_server_gives_a_request_without_its_token_only_probes_and_metrics() {
    let (site, secret, token) = (Site::new(), new_secret(), new_secret());
    let with_token = |text: &str| {
        let token = site.file(1, "token", text);
        let builder = site.with_secret(1, &[1], &secret).http("0");
        builder.configure(|config| config.http_token = Some(token))
    };
    for (text, expected) in [
        ("short", "at least 32"),
        (&secret[..], "the cluster secret"),
    ] {
        let error = with_token(text).start().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let system = with_token(&format!("{token}\n")).start().await.unwrap();
    let lock = system.lock("payroll", REJECTED_AFTER * 10).await.unwrap();
    // The node reads the file again, and its readiness probe then quotes the error.
    site.file(1, "secret", "damaged");
    while system.ready().await.reasons.is_empty() {
        system.sleep(Duration::from_millis(100)).await;
    }
    let get = |path: &str, headers: &str| {
        let mut stream = TcpStream::connect(system.http_address().unwrap()).unwrap();
        write!(stream, "GET {path} HTTP/1.0\r\n{headers}\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    };
    let forwarded = "X-Forwarded-For: 192.0.2.7\r\n";
    for (path, code) in [
        ("/", 401),
        ("/status", 401),
        ("/ready", 200),
        ("/alive", 200),
        ("/metrics", 200),
    ] {
        // A proxy on this machine need not add a header.
        for response in [get(path, forwarded), get(path, "")] {
            assert!(
                response.starts_with(&format!("HTTP/1.0 {code}")),
                "{response}"
            );
            assert!(
                !response.contains("payroll") && !response.contains("hexadecimal"),
                "{response}"
            );
        }
    }
    let authorized = format!("Authorization: Bearer {token}\r\n");
    for headers in [format!("{forwarded}{authorized}"), authorized] {
        let status = get("/status", &headers);
        assert!(
            status.contains("payroll") && !status.contains(&token),
            "{status}"
        );
        assert!(get("/ready", &headers).contains("hexadecimal"));
    }
    lock.release().await.unwrap();
    system.stop().await.unwrap();
}
