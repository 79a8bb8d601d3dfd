//! Runs the same behaviours directly on tokio, without this package, to verify the expected
//! observations. This is a separate binary so that it does not link the simulator, which
//! replaces functions of libc.

#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::unwrap_used,
    reason = "these are programs under test, written as people write them"
)]

#[path = "integration/budget.rs"]
mod budget;
#[path = "integration/datagrams.rs"]
mod datagrams;
#[path = "integration/expected.rs"]
mod expected;
#[path = "integration/intervals.rs"]
mod intervals;
#[path = "integration/join_sets.rs"]
mod join_sets;
#[path = "integration/linux.rs"]
mod linux;
#[path = "integration/selects.rs"]
mod selects;
#[path = "integration/socket_states.rs"]
mod socket_states;
#[path = "integration/streams.rs"]
mod streams;
#[path = "integration/sync.rs"]
mod sync;
#[path = "integration/tasks.rs"]
mod tasks;
#[path = "integration/time.rs"]
mod time;

/// Turns each function into a test that must match its recorded observation.
macro_rules! behaviours {
    ($clock:ident: $($name:ident)*) => {
        mod on_tokio {
            $(
                #[test]
                fn $name() {
                    let paused = stringify!($clock) == "Paused";
                    let seen = format!("{:?}", crate::runtime(paused).block_on(super::$name()));
                    assert_eq!(seen, crate::expected::observation(stringify!($name)));
                }
            )*
        }
    };
}

use behaviours;

fn runtime(paused: bool) -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().start_paused(paused).build().unwrap()
}

/// Runs the calling test again, in a new network namespace with the addresses of the node `n1`.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn on_one_host(ports: std::ops::RangeInclusive<u16>, case: impl AsyncFn() -> std::io::Result<()>) {
    use std::io::Write;

    const SETUP: &str = "set -e
        ip link add eth0 type veth peer name other
        echo 1 >/proc/sys/net/ipv6/conf/other/disable_ipv6
        echo $NAMESPACE_PORTS >/proc/sys/net/ipv4/ip_local_port_range
        for link in lo other eth0; do ip link set $link up; done
        ip address add 10.0.0.1/8 dev eth0
        ip address add fd00::1/64 dev eth0 nodad
        ip route add default dev eth0
        exec \"$0\" --exact \"$1\"";
    if std::env::var_os("NAMESPACE_PORTS").is_some() {
        return runtime(false).block_on(case()).unwrap();
    }
    let ports = format!("{} {}", ports.start(), ports.end());
    let run = |program: &std::path::Path| {
        std::process::Command::new("unshare")
            .args(["--map-root-user", "--net", "sh", "-c", SETUP])
            .arg(program)
            .args(std::thread::current().name())
            .env("NAMESPACE_PORTS", &ports)
            .output()
    };
    let probe = run("true".as_ref());
    if !probe.as_ref().is_ok_and(|probe| probe.status.success()) {
        let reason = format!("the test needs `unshare`, `ip` and user namespaces: {probe:?}");
        let is_required = std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_some();
        assert!(!is_required, "{reason}");
        // Output of `eprintln!` would be shown only for failed tests.
        let notice = format!("\nskipped: {reason}\n");
        return std::io::stderr().write_all(notice.as_bytes()).unwrap();
    }
    let output = run(&std::env::current_exe().unwrap()).unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains(" 1 passed"), "{text}");
}
