//! Ordinary hosts that use the real network or disk are reported.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use steadfast_sim::__private::isolation::relay;
use steadfast_sim::Test;

use super::{assert_contains, assert_fails, test, this_test_again};

/// Selects the policy in a new execution of the test.
const POLICY: &str = "STEADFAST_HOST_POLICY";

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
        assert_fails(saving(test().deny_real_io(), directory.path()), &parts);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let client = move || async move { drop(TcpStream::connect(address)) };
        let parts = ["the workload used the real network", "`connect`"];
        assert_fails(test().deny_real_io().client("client", client), &parts);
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
    test().deny_real_io().host("server", server).run_programs();
}

#[test]
fn passing_test_warns_once_unless_real_io_is_allowed() {
    if let Ok(policy) = std::env::var(POLICY) {
        let test = if policy == "allow" {
            test().allow_real_io()
        } else {
            test()
        };
        let checked = relay(|_| {
            let directory = tempfile::tempdir().unwrap();
            saving(test.seeds(0..4), directory.path()).run_programs();
            assert!(directory.path().join("state").exists());
        });
        return checked.unwrap();
    }
    let [warned, allowed] = ["default", "allow"].map(|policy| {
        let mut command = this_test_again();
        command.arg("--nocapture");
        let output = command.env(POLICY, policy).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    });
    let parts = ["warning: hosts: n1 used the real disk", "save_state"];
    assert_contains(&warned, &parts);
    assert_eq!(warned.matches("warning").count(), 1, "{warned}");
    assert!(!allowed.contains("warning"), "{allowed}");
}
