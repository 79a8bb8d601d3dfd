//! Tests of the socket and its limits. The tests of `steadfastctl` cover the commands.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::server::{CONNECTIONS_MAX, WATCHES_MAX};
use super::{Change, Command, FailureKind, REQUEST_LEN_MAX, Request, Response, decode, encode};
use crate::cluster::{Child, ChildType};
use crate::process::{Context, ExitReason};
use crate::store::{Consistency, KeyRange};
use crate::system::{System, SystemBuilder};
use crate::testing::assert_matches;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn start(builder: SystemBuilder) -> (System, PathBuf, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("run/control");
    let system = builder.control(&path).start().await;
    (system.unwrap(), path, directory)
}

fn request(command: Command) -> Vec<u8> {
    let request = Request {
        command,
        timeout: TIMEOUT,
        consistency: Consistency::Linearizable,
    };
    encode(&request).unwrap()
}

fn send(path: &Path, bytes: &[u8]) -> UnixStream {
    let mut stream = UnixStream::connect(path).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

fn receive(stream: &mut UnixStream) -> Response {
    let mut len = [0; 4];
    stream.read_exact(&mut len).unwrap();
    let mut bytes = vec![0; u32::from_be_bytes(len) as usize];
    stream.read_exact(&mut bytes).unwrap();
    decode(&bytes).unwrap()
}

#[track_caller]
fn assert_fails(mut stream: UnixStream, kind: FailureKind, text: &str) {
    let response = receive(&mut stream);
    let Response::Failed(failure) = &response else {
        panic!("{response:?}");
    };
    assert_eq!(failure.kind, kind, "{failure}");
    assert!(failure.message.contains(text), "{failure}");
}

#[track_caller]
fn assert_serves(path: &Path) {
    let response = receive(&mut send(path, &request(Command::Status)));
    assert_matches!(response, Response::Status(_));
}

#[tokio::test(flavor = "multi_thread")]
async fn socket_is_private_and_replaces_only_a_stale_socket() {
    let (system, path, _directory) = start(System::builder().store()).await;
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o600, 0o700));
    let second = || System::builder().control(&path).start();
    let error = format!("{:?}", second().await.unwrap_err());
    assert!(error.contains("another program listens on it"), "{error}");
    assert_serves(&path);
    system.stop().await.unwrap();
    assert!(!path.exists());

    fs::write(&path, "data").unwrap();
    let error = format!("{:?}", second().await.unwrap_err());
    assert!(error.contains("is not a socket"), "{error}");
    assert_eq!(fs::read(&path).unwrap(), b"data");

    fs::remove_file(&path).unwrap();
    drop(UnixListener::bind(&path).unwrap());
    let system = second().await.unwrap();
    assert_serves(&path);
    system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_requests_are_rejected_with_the_reason() {
    let (system, path, _directory) = start(System::builder().store()).await;
    let too_long = u32::try_from(REQUEST_LEN_MAX + 1).unwrap().to_be_bytes();
    assert_fails(send(&path, &too_long), FailureKind::Invalid, "the limit is");
    // An unknown field that holds 100,000 nested arrays.
    let nested = [&[0x81, 0xa1, b'x'][..], &[0x91; 100_000]].concat();
    for body in [&b""[..], b"\xc1", &nested] {
        let len = u32::try_from(body.len()).unwrap().to_be_bytes();
        let stream = send(&path, &[&len, body].concat());
        assert_fails(stream, FailureKind::Refused, "does not support");
    }
    assert_serves(&path);
    system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_and_slow_clients_are_bounded_and_do_not_delay_others() {
    let (system, path, _directory) = start(System::builder().store()).await;
    let watch = request(Command::Watch {
        range: KeyRange::all(),
        revision: None,
    });
    let mut watches: Vec<_> = (0..WATCHES_MAX).map(|_| send(&path, &watch)).collect();
    for watch in &mut watches {
        assert!(matches!(receive(watch), Response::Watching));
    }
    assert_fails(send(&path, &watch), FailureKind::Unavailable, "watches");
    // This fills the buffers of the watches, which are no longer read.
    for _ in 0..8 {
        let store = system.store().unwrap();
        store.put("a", vec![0; 200_000]).await.unwrap();
    }
    assert_serves(&path);

    let idle = Vec::from_iter((WATCHES_MAX..CONNECTIONS_MAX).map(|_| send(&path, &[0])));
    assert_fails(send(&path, &[]), FailureKind::Unavailable, "connections");
    for stream in idle {
        assert_fails(stream, FailureKind::Unavailable, "no request arrived");
    }
    assert_serves(&path);
    system.stop().await.unwrap();
}

/// The node shares this test's thread, so it is paused until the test awaits.
#[tokio::test]
async fn change_of_a_client_that_has_given_up_is_not_applied() {
    let (system, path, _directory) = start(System::builder().store()).await;
    let put = |key: &str| {
        request(Command::Apply(Change::Put {
            key: key.into(),
            value: "1".into(),
            overwrite: true,
        }))
    };
    let store = system.store().unwrap();
    let mut watch = store.watch(KeyRange::all()).await.unwrap();
    drop(send(&path, &put("abandoned")));
    let _waiting = send(&path, &put("awaited"));
    let changes = watch.next().await.unwrap().changes;
    assert_eq!(changes[0].key().as_bytes(), b"awaited");
    assert_eq!(store.get("abandoned").await, Ok(None));
    system.stop().await.unwrap();
}

/// Fails in its first handover if its state is `true`.
async fn job(_: Context, mut child: Child<(), bool>) -> Result<bool, ExitReason> {
    while child.mailbox.receive().await.is_some() {}
    if child.state && !child.was_interrupted {
        return Err("requested failure".into());
    }
    Ok(child.state)
}

#[tokio::test(flavor = "multi_thread")]
async fn child_restart_fails_only_if_the_ended_instance_has_lost_work() {
    let builder = System::builder().child_type(ChildType::new("jobs", job));
    let (system, path, _directory) = start(builder).await;
    let cluster = system.cluster().unwrap();
    for (name, fails) in [("clean", false), ("lossy", true)] {
        let started = cluster.start_child("jobs", name, TIMEOUT, fails).await;
        started.unwrap();
        let child = cluster.address::<()>("jobs", name);
        child.process(TIMEOUT).await.unwrap();
    }
    let restart = |name: &str| {
        let change = Change::RestartChild {
            child_type: "jobs".into(),
            name: name.to_owned().into(),
            node: None,
        };
        send(&path, &request(Command::Apply(change)))
    };
    let response = receive(&mut restart("clean"));
    assert_matches!(response, Response::Done(_));
    assert_fails(restart("lossy"), FailureKind::Failed, "has lost changes");
    system.stop().await.unwrap();
}
