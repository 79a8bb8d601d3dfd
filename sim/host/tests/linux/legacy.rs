//! A capsule of format 2 replays under the kernel of release 0.1.4.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use nix::libc;
use steadfast_host::{Process, ProcessHosts as _};

use super::{Checked, SECOND, assert_fails, read_capsule};

/// Fails with the list of the later features that it finds.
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
    let found = features.into_iter().filter(|(_, is_found)| *is_found);
    let names = Vec::from_iter(found.map(|(name, _)| name));
    Err(format!("found [{}]", names.join(" ")).into())
}

#[test]
fn capsule_of_format_2_lacks_the_later_features() {
    let test = || {
        steadfast_sim::test("legacy")
            .seeds(0..1)
            .shrink(Duration::ZERO)
            .process_host("server", Process::new(probe))
            .process_client("client", Process::command("sleep").args(["2"]))
    };
    let all = "found [reopening handles names renames refresh zombies maps]";
    let report = assert_fails(test(), &[all]);
    let mut capsule: serde_json::Value = serde_json::from_str(&read_capsule(&report)).unwrap();
    capsule["format_version"] = 2.into();
    assert_fails(test().replay(&capsule.to_string()), &["found []"]);
}
