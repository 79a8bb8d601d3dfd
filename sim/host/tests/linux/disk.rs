//! What a process's files lose in a crash, and how disk faults reach it.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::sync::atomic::Ordering::SeqCst;
use std::thread::{park, sleep};

use nix::libc;
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::Test;
use steadfast_sim::fault::Fault;
use steadfast_sim::files::FileSystem;

use super::calls::raw::{map_shared, sync_first_page};
use super::{
    CRASH, Checked, MILLISECOND, SECOND, assert_contains, assert_fails, server_log, test, test_with,
};

fn under(fault: Fault, process: Process) -> Test {
    test_with(fault).process_host("server", process)
}

fn on_ext4(process: Process) -> Process {
    process.file_system(FileSystem::Ext4)
}

fn open(path: &str) -> std::io::Result<File> {
    File::options().read(true).write(true).open(path)
}

fn open_for_writing(flags: i32) -> std::io::Result<File> {
    File::options().write(true).custom_flags(flags).open("file")
}

/// Changes names without syncing their directory, and fails if a crash has undone that.
fn rename_files() -> Checked {
    if fs::exists("/started")? {
        let is_committed = fs::exists("/data/created")? && !fs::exists("/data/journal")?;
        assert!(is_committed, "a commit is gone");
        return Ok(());
    }
    fs::create_dir("/data")?;
    for path in ["/started", "/data/journal", "/data/old"] {
        File::create(path)?;
    }
    File::open("/")?.sync_all()?;
    File::open("/data")?.sync_all()?;
    fs::remove_file("/data/journal")?;
    fs::rename("/data/old", "/data/new")?;
    File::create("/data/created")?.sync_all()?;
    park();
    Ok(())
}

#[test]
fn report_names_the_changes_that_a_crash_undid_and_ext4_keeps_them() {
    let process = Process::new(rename_files);
    let host = |process| under(CRASH, process);
    let parts = [
        "a commit is gone",
        "undid the creation of /data/created (POSIX only, not on ext4), because the directory /data was not synced",
        "undid the rename of /data/old to /data/new",
        "undid the removal of /data/journal",
    ];
    assert_fails(host(process.clone()), &parts);
    host(on_ext4(process.clone())).run_programs();
    host(process).file_system(FileSystem::Ext4).run_programs();
}

#[test]
fn writes_through_a_mapping_are_durable_only_after_msync() {
    fn main() -> Checked {
        let memory = map_shared(Some(&open("file")?))?;
        let bytes = [&memory[0], &memory[4_096]];
        println!("{:?}", bytes.map(|byte| byte.swap(1, SeqCst)));
        sync_first_page(memory)?;
        park();
        Ok(())
    }
    let process = Process::new(main).file("file", [0; 8_192]);
    assert_contains(&server_log(CRASH, process.clone()), &["[server] [1, 0]"]);
    assert_contains(&server_log(Fault::Kill, process), &["[server] [1, 1]"]);
}

#[test]
fn synchronous_write_makes_only_its_own_range_durable() {
    fn main() -> Checked {
        println!("{:?}", fs::read("file")?);
        open("file")?.set_len(4)?;
        open("file")?.write_all(b"ab")?;
        let marker = open_for_writing(libc::O_DSYNC)?;
        marker.write_all_at(b"cd", 1)?;
        park();
        Ok(())
    }
    let process = Process::new(main).file("file", "");
    assert_contains(&server_log(CRASH, process), &["[0, 99, 100, 0]"]);
}

#[test]
fn repeated_msync_does_not_save_what_a_failed_one_has_lost() {
    fn main() -> Checked {
        let memory = map_shared(Some(&open("file")?))?;
        println!("found {}", memory[0].swap(1, SeqCst));
        sleep(1_500 * MILLISECOND);
        while sync_first_page(memory).is_err() {
            sleep(SECOND);
        }
        park();
        Ok(())
    }
    let process = Process::new(main).file("file", [0; 8_192]);
    let test = under(Fault::DiskError { probability: 1.0 }, process);
    let log = test.crash("server", 5 * SECOND..6 * SECOND).event_log(0);
    assert_eq!(log.matches("found 0").count(), 2, "{log}");
}

#[test]
fn file_in_a_directory_of_the_image_is_durable_without_syncing_others() {
    fn main() -> Checked {
        let found = [fs::exists("/home/user/file")?, fs::exists("/data")?];
        println!("found {found:?}");
        let home = File::open("/home/user")?;
        fs::create_dir_all("/data")?;
        File::create("/home/user/file")?;
        home.sync_all()?;
        park();
        Ok(())
    }
    let log = server_log(CRASH, Process::new(main));
    assert_contains(&log, &["found [true, false]"]);
}

#[test]
fn failed_sync_is_reported_once_to_every_open_descriptor() {
    fn main() -> Checked {
        let [writer, other] = [open("file")?, open("file")?];
        writer.write_all_at(b"x", 0)?;
        sleep(1_500 * MILLISECOND);
        assert!(other.sync_all().is_err());
        sleep(SECOND);
        let files = [&writer, &writer, &other, &open("file")?];
        let are_synced = files.map(|file| file.sync_all().is_ok());
        assert_eq!(are_synced, [false, true, true, true]);
        Ok(())
    }
    let process = Process::new(main).file("file", "");
    under(Fault::DiskError { probability: 1.0 }, process).run_programs();
}

#[test]
fn full_disk_fails_only_the_changes_that_need_space() {
    fn main() -> Checked {
        let [reserved, sparse] = [File::create("reserved")?, File::create("sparse")?];
        nix::fcntl::posix_fallocate(&reserved, 0, 100)?;
        sparse.set_len(100)?;
        sleep(1_500 * MILLISECOND);
        reserved.write_all_at(b"x", 99)?;
        reserved.set_len(50)?;
        for (file, offset) in [(reserved, 50), (sparse, 0)] {
            let error = file.write_at(b"x", offset).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::StorageFull);
        }
        Ok(())
    }
    under(Fault::DiskFull, Process::new(main)).run_programs();
}

#[test]
fn links_are_durable_once_their_directory_is_synced() {
    let script = "test -e kept/hard && { echo $(cat kept/*) $(stat -c %h file) lost/*; exit; }
        for to in kept lost; do ln file $to/hard; ln -s ../file $to/soft; done
        echo unsynced >> kept/hard; sync kept; sleep 100";
    let process = Process::command("sh")
        .args(["-c", script])
        .file("file", "a");
    let process = process.directory("kept").directory("lost");
    let parts = ["[server] aa 2 lost/*", "undid the creation of /lost/hard"];
    assert_contains(&server_log(CRASH, process), &parts);
}

#[test]
fn sync_makes_all_earlier_changes_durable() {
    for sync in ["sync", "sync -f /tmp"] {
        let script = format!(
            "echo found $(cat a/b); mkdir a; echo old > a/b; {sync}; echo new > a/b; sleep 100"
        );
        let process = Process::command("sh").args(["-c", &script]);
        assert_contains(&server_log(CRASH, process), &["[server] found old"]);
    }
}

#[test]
fn ext4_loses_only_recent_changes() {
    fn main() -> Checked {
        let memory = map_shared(Some(&open("mapped")?))?;
        println!("{:?} {:?}", fs::read("log").ok(), &memory[..2]);
        let mut log = File::create("log")?;
        log.write_all(&[1])?;
        memory[0].store(1, SeqCst);
        sleep(7 * SECOND);
        memory[1].store(2, SeqCst);
        log.write_all(&[2])?;
        park();
        Ok(())
    }
    let second_start = |file_system| {
        let process = Process::new(main)
            .file("mapped", [0; 8_192])
            .file_system(file_system);
        let test = test().duration(45 * SECOND).process_host("server", process);
        let log = test.crash("server", 41 * SECOND..42 * SECOND).event_log(0);
        log.rsplit("[server] ").next().unwrap().to_owned()
    };
    assert_contains(&second_start(FileSystem::Ext4), &["Some([1]) [1, 0]"]);
    assert_contains(&second_start(FileSystem::Posix), &["None [0, 0]"]);
}

#[test]
fn ext4_keeps_the_data_of_a_replacement_but_not_of_a_new_file() {
    // The pause lets the writeback of the replacements finish before the commit.
    let script = "test -e new && { echo $(cat renamed truncated open new); exit; }
        for to in renamed new; do echo $to > next; mv next $to; done
        echo truncated > truncated; exec 3> open; echo open >&3; sleep 0.1; sync .; sleep 100";
    let process = on_ext4(Process::command("sh").args(["-c", script]));
    let files = ["renamed", "truncated", "open"].into_iter();
    let process = files.fold(process, |process, path| process.file(path, "old"));
    assert_contains(
        &server_log(CRASH, process),
        &["[server] renamed truncated\n"],
    );
}

#[test]
fn report_prefers_a_damaged_file_that_was_read_to_harmless_losses() {
    fn main() -> Checked {
        if let Ok(id) = fs::read("/id") {
            // The output competes with the losses for the lines of the report.
            (0..40).for_each(|line| println!("line {line}"));
            assert!(!id.is_empty());
        }
        for path in ["/id", "/pid1", "/pid2", "/pid3", "/pid4", "/pid5", "/pid6"] {
            fs::write(path, "1")?;
        }
        File::open("/")?.sync_all()?;
        fs::write("/tmp.conf", "new")?;
        fs::rename("/tmp.conf", "/conf")?;
        park();
        Ok(())
    }
    let process = on_ext4(Process::new(main).file("conf", "old"));
    let parts = [
        "lost 1 bytes of /id in the crash (possible on ext4), an empty file is left",
        "undid the replacement of /conf (possible on ext4)",
    ];
    assert_fails(under(CRASH, process), &parts);
}

#[test]
fn report_shows_the_changed_bytes_of_each_file_that_was_read_again() {
    fn main() -> Checked {
        let is_restart = fs::exists("/new")?;
        File::create("/new")?.sync_all()?;
        for path in ["/index", "/pages", "/undo"] {
            let mut options = File::options();
            let file = options.read(true).write(true).create(true).open(path)?;
            file.read_at(&mut [0], 0)?;
            file.write_all_at(b"abc", 10)?;
        }
        (0..40).for_each(|line| println!("line {line}"));
        assert!(!is_restart);
        fs::rename("/old", "/moved")?;
        park();
        Ok(())
    }
    let files = ["index", "pages", "undo", "old"].into_iter();
    let process = on_ext4(Process::new(main));
    let process = files.fold(process, |process, path| process.file(path, [0; 9_000]));
    let parts = [
        "lost 3 bytes of /index",
        "lost 3 bytes of /pages",
        "lost 3 bytes of /undo",
        "undid the rename of /old to /moved",
    ];
    let report = assert_fails(under(CRASH, process), &parts);
    assert!(!report.contains("bytes of /moved"), "{report}");
}

#[test]
fn report_shows_a_failed_call_that_the_program_ignored_long_before() {
    let process = Process::new(|| {
        sleep(1_500 * MILLISECOND);
        let created = fs::create_dir("/data");
        sleep(SECOND);
        for line in 0..40 {
            fs::metadata(format!("/missing{line}")).unwrap_err();
            println!("line {line}");
        }
        assert!(created.is_ok());
    });
    let parts = ["disk `mkdir` of \"/data\" failed: No space left on device"];
    assert_fails(under(Fault::DiskFull, process), &parts);
}

#[test]
fn direct_write_is_durable_after_a_sync_of_another_file() {
    #[repr(align(512))]
    struct Sector([u8; 512]);
    fn main() -> Checked {
        println!("found {}", fs::read("file")?[0]);
        let direct = open_for_writing(libc::O_DIRECT)?;
        let sector = Box::new(Sector([7; 512]));
        direct.write_all_at(&sector.0, 0)?;
        File::create("log")?.sync_all()?;
        park();
        Ok(())
    }
    let process = Process::new(main).file("file", [0; 512]);
    assert!(!server_log(CRASH, process.clone()).contains("found 7"));
    assert_contains(&server_log(CRASH, on_ext4(process)), &["found 7"]);
}
