//! The control socket of a node whose store is etcd.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use steadfast::__private::control::{Change, Command, Request, Response, decode, encode};
use steadfast::runtime::NodeId;
use steadfast::store::Consistency;

use crate::server::{Server, configured, with_etcd};

const TIMEOUT: Duration = Duration::from_secs(20);

fn call(path: &Path, command: Command) -> String {
    let request = Request {
        command,
        timeout: TIMEOUT,
        consistency: Consistency::Linearizable,
    };
    let mut stream = UnixStream::connect(path).unwrap();
    stream.write_all(&encode(&request).unwrap()).unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).unwrap();
    format!("{:?}", decode::<Response>(&response[4..]).unwrap())
}

#[test]
fn locks_are_broken_and_the_other_operations_name_etcdctl() {
    with_etcd(async {
        let server = Server::start();
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("control");
        let builder = configured([&server], "").control(&path);
        let system = builder.start().await.unwrap();
        let broken = system.lock("a", TIMEOUT).await.unwrap();
        let breaking = Change::Break {
            name: "a".into(),
            is_election: false,
            tokens: vec![broken.token()],
        };
        let remove = Change::RemoveMember(NodeId(1));
        for (command, expected) in [
            (Command::Plan(breaking.clone()), "loses the mutex"),
            (Command::Apply(breaking), "ended the session"),
            (Command::Backup, "etcdctl snapshot save"),
            (Command::Apply(remove), "etcdctl member remove"),
        ] {
            let response = call(&path, command);
            assert!(response.contains(expected), "{response}");
        }
        assert!(system.lock("a", TIMEOUT).await.unwrap().token() > broken.token());
        broken.lost().await;
        let _ = system.stop().await;
    });
}
