//! Test files, which describe a workload of process hosts. `docs/test-file-reference.md`
//! specifies them.
//!
//! [`source`] reads the text and locates mistakes in it, and [`mod@format`] defines its keys.
//! [`names`] expands replicas and clients. [`programs`], with [`command`] and [`search_path`], and
//! [`faults`] translate the keys into calls of the builders.

mod command;
mod faults;
mod format;
mod model;
mod names;
mod programs;
mod search_path;
mod source;

use std::path::Path;
use std::sync::Arc;

use steadfast_host::__private::Inconclusive;
use steadfast_host::__private::{check_platform, randomization_warning};
use steadfast_host::WorkloadError;
use steadfast_sim::__private::into_program_scenario;
use steadfast_sim::Scenario;
use steadfast_sim::trace::Digest;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::CommandError;
use crate::output::note;
use faults::Faults;
pub(crate) use faults::is_optional;
use format::TestFile;
use names::Names;
use source::{Mistake, Source};

/// Returns whether the name of a scenario is the path of a test file.
pub(crate) fn is_test_file(name: &str) -> bool {
    without_extension(name).is_some()
}

/// Removes the extension of a test file, in any letter case.
fn without_extension(name: &str) -> Option<&str> {
    let (stem, extension) = name.rsplit_once('.')?;
    extension.eq_ignore_ascii_case("toml").then_some(stem)
}

/// Returns the reason why a test file's run has no verdict, given the key of its outcome.
pub(crate) fn inconclusive_run(name: &str, outcome: &str) -> Option<Inconclusive> {
    Inconclusive::from_key(outcome).filter(|_| is_test_file(name))
}

/// Returns the digest of a test file's text.
pub(crate) fn digest(path: &str) -> Result<Digest, CommandError> {
    Ok(Digest(xxh3_128(Source::read(path)?.text.as_bytes())))
}

/// Returns the start of the names of a scenario's output files.
pub(crate) fn stem(name: &str) -> &str {
    let file = name.rsplit('/').next().unwrap_or(name);
    without_extension(file).unwrap_or(name)
}

/// Reads a test file and runs its preparations. The scenario is named by `path`, so that the
/// commands in reports, and capsules, lead back to the file.
pub(crate) fn load(path: &str) -> Result<Arc<dyn Scenario>, CommandError> {
    if check_platform().is_err() {
        return Err(CommandError::usage(
            "test files need x86-64 Linux with glibc",
            "run `steadfast` on such a machine, or in a virtual machine or container",
        ));
    }
    let source = Source::read(path)?;
    let name = path.strip_prefix("./").unwrap_or(path);
    // A command line would take it for an option.
    let prefix = if name.starts_with('-') { "./" } else { "" };
    let name = format!("{prefix}{name}").leak();
    let file = source.parse();
    let scenario = file.and_then(|file| scenario(name, &file, &source.directory));
    let scenario = scenario.map_err(|mistake| source.error(mistake))?;
    if let Some(warning) = randomization_warning() {
        note(&warning);
    }
    Ok(scenario)
}

fn scenario(
    name: &'static str,
    file: &TestFile,
    directory: &Path,
) -> Result<Arc<dyn Scenario>, Mistake> {
    let names = Names::of(file)?;
    let faults = Faults::of(file, &names)?;
    let workload = programs::workload(file, &names, directory)?.duration(file.workload.duration());
    let (mut test, mut workload) = faults.add_to(steadfast_sim::test(name), workload);
    if let Some(timeout) = file.workload.timeout {
        workload = workload.timeout(timeout.0);
    }
    if file.workload.allow_unavailability {
        workload = workload.allow_unavailability();
    }
    if file.workload.check_tasks == Some(false) {
        test = test.no_task_checks();
    }
    for site in &file.workload.allow_sites {
        test = test.allow_site(site.clone().leak());
    }
    let workload = model::add(workload, &file.workload)?;
    let test = workload.add_to(test).map_err(|error| {
        let span = if let WorkloadError::Name(name)
        | WorkloadError::Dependency(name)
        | WorkloadError::EarlyUpgrade(name)
        | WorkloadError::Process(name, _) = &error
        {
            let selector = file.faults.select.keys().find(|key| key.get_ref() == name);
            selector.map(toml::Spanned::span).or(names.span(name))
        } else {
            file.workload.model.as_ref().map(toml::Spanned::span)
        };
        Mistake {
            span,
            message: error.to_string(),
            hint: source::MANUAL.to_owned(),
        }
    })?;
    Ok(into_program_scenario(test))
}
