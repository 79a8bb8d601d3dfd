//! Directories that a program creates once, in a simulation of its own, for all later runs.
//!
//! A real execution would not do: `initdb` refuses to run as root, and its output would differ
//! between machines.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use etcetera::base_strategy::{BaseStrategy as _, Xdg};
use steadfast_base::__private::Mutex;
use steadfast_sim::__private::host::{build_directory, spawn_thread};
use steadfast_sim::__private::isolation::{Ending, on_fresh_thread};
use steadfast_sim::files::OpenFlags;
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, ScenarioBuilder, SimRuntime, TestError, World, run_plan};
use tempfile::TempDir;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::kernel::{Dependencies, is_special};
use crate::Process;
use crate::process::{Prepared, Source};

/// The simulated time that the program may take.
const DURATION_MAX: Duration = Duration::from_secs(600);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The file that lists the real paths that a program has used, separated by zero bytes.
const INPUTS: &str = "inputs";

/// The name of the copied directory until its version is known.
const OUTPUT: &str = "output";

/// Keeps the tests of one executable from preparing the same directory at the same time.
static PREPARING: Mutex<()> = Mutex::new(());

/// Returns a real copy of the directory `output` that `process` creates. The copy is cached until
/// the description of `process`, or a real path that it has used, changes.
pub(crate) fn prepared_directory(process: Process, output: &Path) -> Result<Prepared, TestError> {
    let Source::Command(executable) = &process.source else {
        return Err("only a command can prepare a directory".into());
    };
    let name = executable.file_name().unwrap_or_default().display();
    let description = xxh3_64(format!("{process:?} {output:?}").as_bytes());
    let entry = cache()?.join(format!("{name}-{description:016x}"));
    let _guard = PREPARING.lock();
    if let Ok(inputs) = fs::read(entry.join(INPUTS))
        && let directory = version(&entry, &inputs)
        && directory.exists()
    {
        return Ok(with_inputs(directory, &inputs));
    }
    let output_name = output.display();
    // Ignore write errors: the note is optional.
    drop(writeln!(
        io::stderr(),
        "note: running {name} to prepare {output_name}; the result is cached"
    ));
    create_private_directory(&entry)?;
    let unfinished = TempDir::with_prefix_in("unfinished-", &entry)?;
    create(process, output, &entry, unfinished.path())
}

/// Returns a directory in cargo's target directory, or in the user's cache for an installed program.
fn cache() -> io::Result<PathBuf> {
    let root = build_directory(&env::current_exe()?)
        .or_else(|| Some(Xdg::new().ok()?.cache_dir()))
        .unwrap_or_else(env::temp_dir);
    Ok(root.join("steadfast-prepared"))
}

/// Returns the directory in `entry` for the current state of the files that `inputs` lists.
fn version(entry: &Path, inputs: &[u8]) -> PathBuf {
    let mut hash = Xxh3::new();
    for path in inputs.split(|byte| *byte == 0) {
        hash.update(path);
        let path = Path::new(OsStr::from_bytes(path));
        let contents = contents(path).map_or(0, |bytes| xxh3_64(&bytes));
        hash.update(&contents.to_le_bytes());
        // A program also sees whether it may execute a file, and where a link leads.
        let mode = path.metadata().map_or(0, |metadata| metadata.mode());
        hash.update(&mode.to_le_bytes());
        hash.update(
            path.canonicalize()
                .unwrap_or_default()
                .as_os_str()
                .as_bytes(),
        );
    }
    entry.join(format!("{:016x}", hash.digest()))
}

/// Returns the bytes of a file, or the names in a directory.
fn contents(path: &Path) -> io::Result<Vec<u8>> {
    if path.is_file() {
        return fs::read(path);
    }
    let mut names = BTreeSet::new();
    for entry in path.read_dir()? {
        names.insert(entry?.file_name().into_encoded_bytes());
    }
    Ok(Vec::from_iter(names).join(&0))
}

/// Runs the process, and moves its output from `unfinished` to its version of `entry`.
fn create(
    process: Process,
    output: &Path,
    entry: &Path,
    unfinished: &Path,
) -> Result<Prepared, TestError> {
    simulate(process, output.to_owned(), unfinished.to_owned())?;
    let inputs = fs::read(unfinished.join(INPUTS))?;
    let directory = version(entry, &inputs);
    let moved = fs::rename(unfinished.join(OUTPUT), &directory);
    // Another executable may have finished first.
    if !directory.exists() {
        moved?;
    }
    fs::rename(unfinished.join(INPUTS), entry.join(INPUTS))?;
    Ok(with_inputs(directory, &inputs))
}

fn with_inputs(directory: PathBuf, inputs: &[u8]) -> Prepared {
    let paths = inputs
        .split(|byte| *byte == 0)
        .map(|path| PathBuf::from(OsStr::from_bytes(path)));
    let (files, searched) = paths.partition(|path| path.is_file());
    Prepared {
        directory,
        files,
        searched,
    }
}

fn simulate(process: Process, output: PathBuf, real: PathBuf) -> Result<(), TestError> {
    let process = Arc::new(process);
    let drive = move |world| drive(world, process.clone(), output.clone(), real.clone());
    let scenario = ScenarioBuilder::new("preparation", "creates a directory")
        .plan(|plan| plan.limits.safety = DURATION_MAX)
        .drive(drive)
        .drive_must_end(true)
        .ends_with_drive(true)
        .build();
    let run = || {
        run_plan(&*scenario, &scenario.plan(0), Capture::Nothing)
            .report
            .outcome
    };
    let ending = on_fresh_thread(run)?;
    if let Ending::Returned(Outcome::Violated(violation)) = ending {
        Err(violation.detail.into())
    } else if matches!(ending, Ending::Returned(Outcome::Passed)) {
        Ok(())
    } else if matches!(ending, Ending::Returned(Outcome::Stalled { .. })) {
        Err(format!("it did not exit within {DURATION_MAX:?} of simulated time").into())
    } else {
        Err(format!("{ending:?}").into())
    }
}

async fn drive(
    world: World,
    process: Arc<Process>,
    output: PathBuf,
    real: PathBuf,
) -> Result<(), TestError> {
    let runtime = SimRuntime::current().ok_or("a process runs only in a simulation")?;
    let result = Arc::new(OnceLock::new());
    let sender = result.clone();
    let host = runtime.clone();
    let dependencies = runtime.shared_state::<Dependencies>();
    spawn_thread(&runtime, "preparation".to_owned(), async move {
        let exported = match super::run("preparation", process).await {
            Ok(()) => export(&host, output, real.join(OUTPUT))
                .await
                .and_then(|()| write_inputs(&dependencies, &real.join(INPUTS)))
                .map_err(|error| format!("cannot copy the result to {real:?}: {error}")),
            failed => failed,
        };
        sender.get_or_init(|| exported);
    });
    loop {
        match result.get() {
            Some(result) => return Ok(result.clone()?),
            None => world.sleep(POLL_INTERVAL).await,
        }
    }
}

fn write_inputs(dependencies: &Dependencies, file: &Path) -> io::Result<()> {
    let paths = dependencies.paths();
    let paths = paths.iter().map(|path| path.as_os_str().as_bytes());
    fs::write(file, paths.collect::<Vec<_>>().join(&0))
}

/// Copies a simulated directory to a real one that only its owner can access.
async fn export(host: &SimRuntime, simulated: PathBuf, real: PathBuf) -> io::Result<()> {
    let files = host.files();
    let mut flags = OpenFlags::default();
    flags.read = true;
    let mut directories = vec![(simulated, real)];
    while let Some((simulated, real)) = directories.pop() {
        create_private_directory(&real)?;
        for (name, status) in files.list(&simulated).await? {
            let path = simulated.join(&name);
            let inode = files.peek(&path).map(|(inode, _)| inode);
            if inode.is_some_and(|inode| files.link_target(inode).is_some()) {
                return Err(io::Error::other(format!(
                    "{path:?} is a symbolic link, which a prepared directory cannot hold: copy its \
                     target, or create the link in the host's command"
                )));
            }
            if inode.is_some_and(|inode| is_special(host, inode)) {
                return Err(io::Error::other(format!(
                    "{path:?} is a FIFO or a socket, which a prepared directory cannot hold: delete \
                     it, or create it in the host's command"
                )));
            }
            if status.is_folder {
                directories.push((path, real.join(name)));
            } else {
                let bytes = files
                    .open(&path, flags)
                    .await?
                    .read_at(0, usize::MAX)
                    .await?;
                fs::write(real.join(name), bytes)?;
            }
        }
    }
    Ok(())
}

/// Creates a directory and its missing ancestors, which only their owner can access.
fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}
