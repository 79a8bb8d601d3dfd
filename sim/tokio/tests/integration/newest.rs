//! Behaviours that the oldest supported tokio lacks, so that `on_tokio.rs` cannot include them.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use steadfast_sim::test;
use tokio::fs::{self, File, FileTimes, OpenOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::net::unix::pipe;
use tokio::process::Command;
use tokio::runtime::{Handle, LocalRuntime};
use tokio::task::{JoinSet, LocalSet};

crate::behaviours! {
    Real:
    interval_deadline_is_its_next_tick
    new_listener_has_no_error
}

async fn interval_deadline_is_its_next_tick() -> Duration {
    let mut ticks = tokio::time::interval(Duration::from_secs(3));
    let first = ticks.tick().await;
    ticks.deadline() - first
}

async fn new_listener_has_no_error() -> io::Result<Option<io::Error>> {
    TcpListener::bind("127.0.0.1:0").await?.take_error()
}

#[test]
fn metadata_and_set_permissions_complete_the_last_write() {
    let client = || async {
        let mut file = File::create("file").await?;
        for round in 0..10 {
            file.write_all(b"a").await?;
            let metadata = file.metadata().await?;
            assert_eq!(metadata.len(), 2 * round + 1);
            file.write_all(b"b").await?;
            file.set_permissions(metadata.permissions()).await?;
            assert_eq!(fs::metadata("file").await?.len(), 2 * round + 2);
        }
        file.flush().await
    };
    let test = test("last_write").seeds(0..2).client("client", client);
    test.run_programs();
}

async fn use_ids_and_buffer_limits(folder: std::path::PathBuf) -> io::Result<()> {
    let mut tasks = JoinSet::new();
    tasks.spawn_blocking_on(|| Handle::current().id(), &Handle::current());
    assert_eq!(tasks.join_all().await, [Handle::current().id()]);
    assert_ne!(LocalSet::new().id(), Handle::current().id());

    fs::write(folder.join("a"), "abcde").await?;
    let mut reader = File::open(folder.join("a")).await?;
    let mut writer = File::create(folder.join("b")).await?;
    assert_eq!(reader.max_buf_size(), 2 << 20);
    reader.set_max_buf_size(2);
    writer.set_max_buf_size(3);
    assert_eq!(reader.read(&mut [0; 5]).await?, 2);
    assert_eq!(writer.write(b"abcde").await?, 3);
    let metadata = reader.metadata().await?;
    assert_eq!((metadata.size(), metadata.mode() >> 12), (5, 0o10));
    let mut entries = fs::read_dir(folder).await?;
    let first = entries.next_entry().await?.unwrap();
    assert_ne!(first.ino(), entries.next_entry().await?.unwrap().ino());
    writer.flush().await
}

#[test]
fn ids_and_buffer_limits_match_those_of_a_local_runtime() {
    let client = || use_ids_and_buffer_limits("/".into());
    let test = test("ids").seeds(0..1).client("client", client);
    test.run_programs();
    let folder = tempfile::tempdir().unwrap();
    let runtime = LocalRuntime::new().unwrap();
    let task = runtime.spawn_local(use_ids_and_buffer_limits(folder.path().into()));
    runtime.block_on(task).unwrap().unwrap();
}

#[tokio::test(flavor = "local")]
async fn converted_open_options_apply_until_overridden() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let mut options = OpenOptions::from(std::fs::File::options().create_new(true).clone());
    options.write(true).open(&path).await.unwrap();
    options.open(&path).await.unwrap_err();
    options.create_new(false).open(&path).await.unwrap();
}

#[track_caller]
fn assert_refused<T>(result: io::Result<T>) {
    assert_eq!(result.map(drop).unwrap_err().kind(), ErrorKind::Unsupported);
}

#[test]
fn unsupported_call_returns_an_error() {
    let client = || async {
        let file = File::create("a").await.unwrap();
        assert_refused(file.try_clone().await);
        assert_refused(file.set_times(FileTimes::new()).await);
        assert_refused(file.metadata().await.unwrap().modified());
        assert_refused(fs::hard_link("a", "b").await);
        assert_refused(File::options().custom_flags(1).open("a").await);
        assert_refused(OpenOptions::from(std::fs::File::options()).open("a").await);
        assert_refused(Command::new("true").status().await);
        assert_refused(LocalRuntime::new());
        assert_refused(pipe::pipe());
        assert_refused(pipe::OpenOptions::new().open_receiver("a"));
    };
    let test = test("unsupported").seeds(0..1).client("client", client);
    test.run_programs();
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn unix_socket_fails_before_it_reaches_the_real_machine() {
    use tokio::net::{UnixDatagram, UnixListener, UnixStream};

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("socket");
    let probe = |path: std::path::PathBuf| async move {
        let kinds = [
            UnixStream::connect(&path).await.unwrap_err().kind(),
            UnixListener::bind(&path).unwrap_err().kind(),
            UnixDatagram::bind(&path).unwrap_err().kind(),
        ];
        assert_eq!(kinds, [ErrorKind::Unsupported; 3]);
    };
    let client = move || probe(path.clone());
    let test = test("unix").seeds(0..1).client("client", client);
    test.allow_site("unix socket").run_programs();
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}
