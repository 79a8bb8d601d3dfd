//! Directories that a program creates once, in a simulation of its own, for all later runs.
//!
//! A real execution would not do: `initdb` refuses to run as root, and its output would differ
//! between machines.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use steadfast_sim::__host::{build_directory, spawn_thread};
use steadfast_sim::files::{OpenFlags, SimFiles};
use steadfast_sim::isolation::{Ending, on_fresh_thread};
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, ScenarioBuilder, SimRuntime, TestError, World, run_plan};
use xxhash_rust::xxh3::Xxh3;

use crate::Process;
use crate::process::Source;

/// The simulated time that the program may take.
const DURATION_MAX: Duration = Duration::from_secs(600);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Keeps the tests of one executable from preparing the same directory at the same time.
static PREPARING: Mutex<()> = Mutex::new(());

/// Returns a real copy of the directory `output` that `process` creates. The copy is kept in
/// cargo's target directory until the executable of `process`, or the file `input`, changes.
pub(crate) fn prepared_directory(
    process: Process,
    input: &Path,
    output: &'static str,
) -> Result<PathBuf, TestError> {
    let Source::Command(executable) = &process.source else {
        return Err("only a command can prepare a directory".into());
    };
    let mut hash = Xxh3::new();
    hash.update(&fs::read(executable)?);
    hash.update(&fs::read(input)?);
    hash.update(format!("{:?}", process.arguments).as_bytes());
    let root = build_directory(&std::env::current_exe()?).unwrap_or_else(std::env::temp_dir);
    let name = executable.file_name().unwrap_or_default().display();
    let directory = root.join(format!("steadfast-prepared/{name}-{:016x}", hash.digest()));
    let _guard = PREPARING.lock().unwrap_or_else(PoisonError::into_inner);
    if directory.exists() {
        return Ok(directory);
    }
    let unfinished = directory.with_extension(std::process::id().to_string());
    let simulated = simulate(process, output, unfinished.clone());
    // Another executable may have finished first.
    if simulated.is_err() || fs::rename(&unfinished, &directory).is_err() {
        drop(fs::remove_dir_all(&unfinished));
    }
    simulated.map(|()| directory)
}

fn simulate(process: Process, output: &'static str, real: PathBuf) -> Result<(), TestError> {
    let process = Arc::new(process);
    let drive = move |world| drive(world, process.clone(), output, real.clone());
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
    } else {
        Err(format!("{ending:?}").into())
    }
}

async fn drive(
    world: World,
    process: Arc<Process>,
    output: &'static str,
    real: PathBuf,
) -> Result<(), TestError> {
    let runtime = SimRuntime::current().ok_or("a process runs only in a simulation")?;
    let result = Arc::new(OnceLock::new());
    let sender = result.clone();
    let files = runtime.files();
    spawn_thread(&runtime, "preparation".to_owned(), async move {
        let exported = match super::run("preparation", process).await {
            Ok(()) => export(&files, output.into(), real)
                .await
                .map_err(|error| error.to_string()),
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

/// Copies a simulated directory to a real one that only its owner can access.
async fn export(files: &SimFiles, simulated: PathBuf, real: PathBuf) -> io::Result<()> {
    let mut flags = OpenFlags::default();
    flags.read = true;
    let mut directories = vec![(simulated, real)];
    while let Some((simulated, real)) = directories.pop() {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&real)?;
        for (name, status) in files.list(&simulated).await? {
            let path = simulated.join(&name);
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
