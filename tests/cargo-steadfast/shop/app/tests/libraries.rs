//! The behaviour that the simulator has only under `cargo steadfast`.

#![cfg(steadfast)]

use std::io;
use std::net::{TcpListener, ToSocketAddrs};
use std::time::Duration;

use steadfast_sim::{Test, this_test};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[track_caller]
fn test() -> Test {
    this_test().no_faults().seeds(0..2)
}

async fn server() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80")?;
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        listener.accept().await?.0.write_u8(7).await?;
    }
}

#[test]
fn std_listener_and_names_reach_the_simulation() {
    let client = || async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let address = "server:80".to_socket_addrs()?.next().unwrap();
        let mut stream = tokio::net::TcpStream::connect(address).await?;
        assert_eq!(stream.read_u8().await?, 7);
        let own = "client:0".to_socket_addrs()?.next().unwrap();
        assert_eq!(own.ip(), stream.local_addr()?.ip());
        io::Result::Ok(())
    };
    let test = test().host("server", server).client("client", client);
    test.run_programs();
}

#[test]
fn simulated_file_has_the_standard_metadata() {
    let client = || async {
        tokio::fs::write("menu", "tea").await?;
        let metadata: std::fs::Metadata = tokio::fs::metadata("menu").await?;
        assert_eq!((metadata.len(), metadata.is_file()), (3, true));
        io::Result::Ok(())
    };
    test().client("client", client).run_programs();
}

#[test]
fn random_numbers_from_a_raw_system_call_depend_on_the_seed() {
    let client = || tokio::time::sleep(Duration::from_millis(courier::random().into()));
    let test = test().client("client", client).check_determinism();
    test.run_programs();
}

#[test]
#[cfg(feature = "failing")]
fn start_of_a_program_is_reported() {
    let client = || async { std::process::Command::new("true").status() };
    test().client("client", client).run_programs();
}

#[test]
#[cfg(feature = "failing")]
fn start_of_a_program_through_fork_is_reported() {
    let client = || async {
        std::process::Command::new("true")
            .env("PATH", "/bin")
            .status()
    };
    test().client("client", client).run_programs();
}

#[test]
#[cfg(feature = "failing")]
fn datagram_to_a_real_socket_is_reported() {
    let client = || async { std::os::unix::net::UnixDatagram::unbound()?.send_to(b"", "missing") };
    test().client("client", client).run_programs();
}

#[test]
#[cfg(feature = "failing")]
fn use_of_the_real_disk_by_a_client_is_reported() {
    let client = || async { std::fs::read("Cargo.toml") };
    test().client("client", client).run_programs();
}

#[test]
fn snapshot_is_in_the_project() {
    steadfast_sim::assert_trace_snapshot!(test().seeds(1..2).nodes(1), seed = 1);
}

#[test]
#[cfg(feature = "failing")]
fn library_leaks() {
    let server = || async {
        let listener = tokio::net::TcpListener::bind("0.0.0.0:80").await.unwrap();
        while listener.accept().await.is_ok() {
            courier::dispatch(); // The report names this line.
        }
    };
    let client = || async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        tokio::net::TcpStream::connect("server:80").await
    };
    let test = test().host("server", server).client("client", client);
    test.run_programs();
}
