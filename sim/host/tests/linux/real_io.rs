//! Ordinary hosts that use the real network or disk are reported.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use steadfast_sim::__private::isolation::relay;
use steadfast_sim::Test;

use super::{assert_fails, test};

fn save_state(path: &Path) {
    drop(fs::write(path, "state"));
}

fn saving(test: Test, directory: &Path) -> Test {
    let path = directory.join("state");
    test.host("server", move || {
        let path = path.clone();
        async move { save_state(&path) }
    })
}

#[test]
fn denied_calls_fail_the_run_before_they_have_an_effect() {
    // In the relayed process, the simulations see the same listener and directory.
    let checked = relay(|_| {
        let directory = tempfile::tempdir().unwrap();
        let parts = ["n1 used the real disk", "write", "save_state"];
        assert_fails(saving(test(), directory.path()), &parts);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let client = move || async move { drop(TcpStream::connect(address)) };
        let parts = ["the workload used the real network", "`connect`"];
        assert_fails(test().client("client", client), &parts);
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    });
    checked.unwrap();
}

#[test]
fn socket_of_a_library_is_reported_with_its_name_and_the_remedy() {
    let client = async || {
        // The library sets a timer before it opens its socket.
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().build()?;
        let _entered = runtime.enter();
        let listener =
            steadfast_sim::__private::host::unmonitored(|| TcpListener::bind("127.0.0.1:0"))?;
        let client = redis::Client::open(format!("redis://{}", listener.local_addr()?))?;
        client.get_multiplexed_async_connection().await.map(drop)
    };
    let parts = ["these crates: redis", "on a process host"];
    let report = assert_fails(test().client("client", client), &parts);
    assert!(!report.contains("enable_io"), "{report}");
}

#[test]
fn backtraces_are_not_reported() {
    let server = || async { drop(std::backtrace::Backtrace::force_capture().to_string()) };
    test().host("server", server).run_programs();
}

#[test]
fn only_the_allowed_directory_can_be_used() {
    let checked = relay(|_| {
        let (allowed, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let allowing = || test().allow_real_io(allowed.path());
        saving(allowing(), allowed.path()).run_programs();
        assert!(allowed.path().join("state").exists());
        let escaping = allowed
            .path()
            .join("..")
            .join(other.path().file_name().unwrap());
        for outside in [other.path(), &escaping] {
            assert_fails(saving(allowing(), outside), &["n1 used the real disk"]);
        }
    });
    checked.unwrap();
}

#[test]
fn only_the_allowed_address_can_be_used() {
    let checked = relay(|_| {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [allowed, other] = listeners
            .each_ref()
            .map(|listener| listener.local_addr().unwrap());
        let connecting = |address| {
            let client = move || async move { TcpStream::connect(address).map(drop) };
            test()
                .allow_real_io(allowed.to_string())
                .client("client", client)
        };
        connecting(allowed).run_programs();
        assert_fails(connecting(other), &["used the real network"]);
    });
    checked.unwrap();
}
