//! Files on a simulated disk and on the real one, and the bugs that a simulated disk exposes.

use std::io::ErrorKind::{AlreadyExists, DirectoryNotEmpty, NotFound};
use std::io::{IoSlice, SeekFrom};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, test};
use tokio::fs::{self, File, OpenOptions};
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tokio::time::sleep;

use crate::hosts::{assert_contains, assert_fails, node, report};
use crate::streams::kind;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Exercises the file API in an existing directory.
async fn use_files(folder: PathBuf) -> Result<(), TestError> {
    let path = |name: &str| folder.join(name);
    let text = path("a/b/text");
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true).create(path("a/b")).await?;
    fs::create_dir_all(path("a/b")).await?;
    fs::write(&text, "0123456789").await?;
    assert_eq!(fs::read_to_string(&text).await?, "0123456789");
    assert_eq!(fs::metadata(&text).await?.len(), 10);

    let mut options = OpenOptions::new();
    let mut file = options.read(true).write(true).open(&text).await?;
    file.seek(SeekFrom::Start(3)).await?;
    file.write_all(b"abc").await?;
    file.flush().await?;
    assert_eq!(file.seek(SeekFrom::Current(-2)).await?, 4);
    let mut rest = String::new();
    file.read_to_string(&mut rest).await?;
    assert_eq!(rest, "bc6789");
    file.set_len(4).await?;
    file.sync_all().await?;
    assert_eq!(file.metadata().await?.len(), 4);

    let mut log = OpenOptions::new().append(true).open(&text).await?;
    log.write_all(b"+").await?;
    let parts = [IoSlice::new(b"-"), IoSlice::new(b"+")];
    assert_eq!(log.write_vectored(&parts).await?, 2);
    log.flush().await?;
    assert_eq!(fs::read(&text).await?, b"012a+-+");
    let canonical = fs::canonicalize(path("a/b/../b")).await?;
    assert!(canonical.is_absolute() && canonical.ends_with("a/b"));
    assert!(!fs::metadata(canonical).await?.permissions().readonly());

    fs::rename(&text, path("a/moved")).await?;
    assert!(!fs::try_exists(&text).await?);
    let mut names = fs::read_dir(path("a")).await?;
    let mut seen = Vec::new();
    while let Some(entry) = names.next_entry().await? {
        seen.push((entry.file_name(), entry.file_type().await?.is_dir()));
    }
    seen.sort();
    assert_eq!(seen, [("b".into(), true), ("moved".into(), false)]);

    assert_eq!(kind(File::open(path("none")).await), Some(NotFound));
    assert_eq!(kind(File::open("").await), Some(NotFound));
    let existing = File::create_new(path("a/moved")).await;
    assert_eq!(kind(existing), Some(AlreadyExists));
    let full = fs::remove_dir(path("a")).await;
    assert_eq!(kind(full), Some(DirectoryNotEmpty));
    fs::remove_file(path("a/moved")).await?;
    fs::remove_dir_all(path("a")).await?;
    assert!(!fs::try_exists(path("a")).await?);
    Ok(())
}

#[test]
fn programs_use_files_of_the_operating_system() {
    let folder = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let program = use_files(folder.path().to_owned());
    runtime.unwrap().block_on(program).unwrap();
}

#[test]
fn programs_use_files_of_a_simulated_node() {
    test("programs_use_files_of_a_simulated_node")
        .no_faults()
        .nodes(1)
        .seeds(0..2)
        .run(|_| use_files(PathBuf::from("/")));
}

/// The number of starts of a program.
#[derive(Default)]
struct Starts(AtomicU32);

fn is_first_start() -> bool {
    let starts = node().shared_state::<Starts>();
    starts.0.fetch_add(1, Ordering::Relaxed) == 0
}

async fn sync_directory(path: &str) -> std::io::Result<()> {
    File::open(path).await?.sync_all().await
}

/// Returns a test of a program that is restarted once, after a crash.
fn restarted<F>(torn: bool, program: impl Fn() -> F + Send + Sync + 'static) -> Test
where
    F: Future<Output = Result<(), TestError>> + 'static,
{
    let during =
        |fault, from, to| Episode::during(fault, Target::All, MILLISECOND * from..MILLISECOND * to);
    let mut faults = vec![during(Fault::Crash { wipe_disk: false }, 100, 110)];
    faults.extend(torn.then(|| during(Fault::TornTail, 0, 200)));
    let host = move || {
        let running = program();
        async {
            running.await.expect("the program succeeds");
            std::future::pending::<()>().await;
        }
    };
    test("restarted")
        .no_faults()
        .host("program", host)
        .client("observer", || async {
            sleep(MILLISECOND * 200).await;
            assert_eq!(node().shared_state::<Starts>().0.load(Ordering::Relaxed), 2);
        })
        .faults(move |_| faults.clone())
}

/// Asserts that a program fails with `symptom` within 100 seeds, and passes once corrected.
fn assert_found(symptom: &str, test: impl Fn(bool) -> Test) {
    let wrong = test(false).seeds(0..100).jobs(1).shrink(Duration::ZERO);
    assert_fails(wrong, &[symptom]);
    test(true).seeds(0..20).jobs(1).run_programs();
}

#[test]
fn crash_without_torn_tail_loses_all_unsynced_changes() {
    let program = || async {
        if is_first_start() {
            let mut log = File::create("log").await?;
            log.write_all(b"kept").await?;
            log.sync_all().await?;
            sync_directory(".").await?;
            log.write_all(b" lost").await?;
            log.flush().await?;
            fs::write("new", "lost").await?;
            fs::rename("log", "old log").await?;
        } else {
            assert_eq!(fs::read_to_string("log").await?, "kept");
            assert!(!fs::try_exists("new").await?);
            assert!(!fs::try_exists("old log").await?);
        }
        Ok(())
    };
    restarted(false, program).seeds(0..4).run_programs();
}

async fn save_state(syncs_directories: bool) -> Result<(), TestError> {
    if !is_first_start() {
        assert_eq!(fs::read("data/wal/1").await?, b"x");
        assert_eq!(fs::read("data/state").await?, b"new");
        return Ok(());
    }
    fs::create_dir_all("data/wal").await?;
    for (path, data) in [("data/wal/1", "x"), ("data/tmp", "new")] {
        let mut file = File::create(path).await?;
        file.write_all(data.as_bytes()).await?;
        file.sync_data().await?;
    }
    fs::rename("data/tmp", "data/state").await?;
    if syncs_directories {
        for directory in ["data/wal", "data", "."] {
            sync_directory(directory).await?;
        }
    }
    // Syncing an unrelated file has no effect on the others.
    fs::create_dir("other").await?;
    Ok(File::create("other/log").await?.sync_data().await?)
}

#[test]
fn missing_directory_sync_loses_synced_files() {
    for torn in [false, true] {
        let test = |is_correct| restarted(torn, move || save_state(is_correct));
        assert_found("a directory on its path was not synced", test);
    }
}

async fn commit(has_barrier: bool) -> Result<(), TestError> {
    if !is_first_start() {
        let bytes = fs::read("db").await?;
        let is_consistent = bytes[0] == 0 || bytes[8192..12288] == [1; 4096];
        assert!(is_consistent, "commit marker without data");
        return Ok(());
    }
    let mut file = File::create("db").await?;
    file.write_all(&[0; 16384]).await?;
    file.sync_all().await?;
    sync_directory(".").await?;
    file.seek(SeekFrom::Start(8192)).await?;
    file.write_all(&[1; 4096]).await?;
    if has_barrier {
        file.sync_data().await?;
    }
    file.rewind().await?;
    file.write_all(&[1]).await?;
    Ok(file.flush().await?)
}

#[test]
fn commit_marker_without_a_barrier_may_persist_before_its_data() {
    let test = |is_correct| restarted(true, move || commit(is_correct));
    assert_found("commit marker without data", test);
}

async fn write_and_drop(flushes: bool) -> Result<(), TestError> {
    let mut file = File::create("file").await?;
    file.write_all(b"data").await?;
    if flushes {
        file.flush().await?;
    }
    drop(file);
    let early = fs::read("file").await?;
    sleep(MILLISECOND).await;
    assert_eq!(fs::read("file").await?, b"data", "the write completes");
    assert_eq!(early, b"data", "short file");
    Ok(())
}

#[test]
fn file_dropped_without_flush_is_briefly_short() {
    let test = |is_correct| test("flush").client("client", move || write_and_drop(is_correct));
    assert_found("short file", test);
}

async fn list_segments(sorts: bool) -> Result<(), TestError> {
    let names = ["1", "2", "3"];
    for name in names {
        fs::write(name, "").await?;
    }
    let mut entries = fs::read_dir(".").await?;
    let mut listed = Vec::new();
    while let Some(entry) = entries.next_entry().await? {
        listed.push(entry.file_name());
    }
    if sorts {
        listed.sort();
    }
    assert_eq!(listed, names, "segments out of order");
    Ok(())
}

#[test]
fn read_dir_order_is_arbitrary() {
    let test = |is_correct| test("order").client("client", move || list_segments(is_correct));
    assert_found("segments out of order", test);
}

#[test]
fn determinism_check_compares_file_contents() {
    let client = || fs::write("identity", format!("{:012}", std::process::id()));
    let test = test("contents").seeds(0..1).client("client", client);
    let report = report(test.check_determinism().jobs(1).shrink(Duration::ZERO));
    assert_contains(&report, &["not deterministic", "12 bytes to /identity"]);
}

#[test]
fn real_temporary_directory_is_explained_and_can_be_recreated() {
    let client = || async {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("file");
        let error = fs::write(&path, "text").await.unwrap_err();
        assert_eq!(error.kind(), NotFound);
        assert!(error.to_string().contains("simulated disk"), "{error}");
        fs::create_dir_all(directory.path()).await?;
        fs::write(&path, "text").await
    };
    let test = test("temporary").seeds(0..1).client("client", client);
    test.run_programs();
}
