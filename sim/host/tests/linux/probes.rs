//! Details of paths, descriptors and `/proc` that programs probe for.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::process::Command;
use std::thread::sleep;

use nix::libc;
use steadfast_host::Process;

use super::{Checked, SECOND, as_client};

fn probe() -> Checked {
    fs::create_dir("/a")?;
    fs::write("/a/file", "text")?;
    let mut file = File::open("/a/file")?;
    file.read_exact(&mut [0])?;
    let reopened = fs::read_to_string(format!("/dev/fd/{}", file.as_raw_fd()))?;
    let mut options = File::options();
    options.read(true).custom_flags(libc::O_PATH);
    let handle = options.open("/a/file")?;
    let long_name = fs::metadata("x".repeat(256)).unwrap_err().raw_os_error();

    std::env::set_current_dir("/a")?;
    fs::rename("/a", "/b")?;
    let is_tracked = fs::exists("file")?;
    std::env::set_current_dir("/")?;

    let uptime = File::open("/proc/uptime")?;
    let (mut earlier, mut later) = ([0; 8], [0; 8]);
    uptime.read_at(&mut earlier, 0)?;
    let mut child = Command::new("true").spawn()?;
    sleep(SECOND);
    uptime.read_at(&mut later, 0)?;
    let has_zombie = fs::exists(format!("/proc/{}/stat", child.id()))?;
    child.wait()?;

    let features = [
        ("reopening", reopened == "text"),
        ("handles", io::read_to_string(handle).is_err()),
        ("names", long_name == Some(libc::ENAMETOOLONG)),
        ("renames", is_tracked),
        ("refresh", earlier != later),
        ("zombies", has_zombie),
        ("maps", fs::exists("/proc/self/maps")?),
    ];
    for (name, is_found) in features {
        assert!(is_found, "{name}");
    }
    Ok(())
}

#[test]
fn paths_descriptors_and_proc_behave_as_on_linux() {
    as_client(Process::new(probe)).run_programs();
}
