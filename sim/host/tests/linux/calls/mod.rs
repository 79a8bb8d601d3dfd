//! Behaviours of system calls. Each must hold on a process host and on the real kernel.

/// Defines a test for each function, which may take a directory for its files.
macro_rules! on_both_kernels {
    ($(fn $name:ident($($directory:ident: &Path)?) $body:block)*) => {$(
        #[test]
        fn $name() {
            fn behaviour() -> crate::linux::Checked {
                $(
                    let temporary = tempfile::tempdir()?;
                    let $directory = temporary.path();
                )?
                $body
                Ok(())
            }
            super::check(behaviour);
        }
    )*};
}

mod datagrams;
mod fifos;
mod files;
mod links;
mod local;
mod locks;
mod processes;
mod procfs;
pub(super) mod raw;
mod readiness;
mod streams;
mod threads;
mod transfers;

use std::io;
use std::net::{TcpListener, TcpStream};

use nix::errno::Errno;
use steadfast_host::{Process, ProcessHosts as _};

use super::{Checked, SECOND, of_test_file, seeds, test};

fn check(behaviour: fn() -> Checked) {
    let process = || Process::new(behaviour);
    for (process, seeds) in [(process(), seeds(2)), (of_test_file(process()), 2..3)] {
        let test = test().seeds(seeds).duration(100 * SECOND);
        test.process_client("calls", process).run_programs();
    }
    // In the harness's process, a child of another test could hold a descriptor open.
    let real = steadfast_sim::__private::isolation::relay(|_| {
        behaviour().map_err(|error| error.to_string())
    });
    assert_eq!(real.unwrap(), Ok(()), "on the real kernel");
}

#[track_caller]
fn errno<T: std::fmt::Debug>(result: io::Result<T>) -> Errno {
    Errno::from_raw(result.unwrap_err().raw_os_error().unwrap())
}

/// Returns both ends of a loopback connection.
fn connection() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let client = TcpStream::connect(listener.local_addr()?)?;
    Ok((client, listener.accept()?.0))
}
