//! Stored plans that run before or instead of a test's seeds.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

use super::test::CAPSULE_VARIABLE;
use super::test_id::variable;
use crate::plan::{Plan, SimulationModel};
use crate::record::{InstalledFiles, Outcome};
use crate::search::capsule::{Capsule, CapsuleFile, CapsuleOrigin};

/// A stored plan and the model that it runs under.
#[derive(Debug, Clone)]
pub(super) struct StoredPlan {
    pub(super) plan: Plan,
    pub(super) model: SimulationModel,
    pub(super) origin: Option<CapsuleOrigin>,
    pub(super) installed_files: InstalledFiles,
    /// Whether it is a kept failure, whose original plan and nearby schedules also run.
    pub(super) is_failure: bool,
}

impl StoredPlan {
    /// Creates a stored plan that runs alone, under the latest model.
    pub(super) fn bare(plan: Plan) -> Self {
        Self {
            plan,
            model: SimulationModel::default(),
            origin: None,
            installed_files: InstalledFiles::default(),
            is_failure: false,
        }
    }
}

/// Parses the plan from a capsule or from a bare plan.
pub(super) fn parse(text: &str) -> Result<StoredPlan, String> {
    let value: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let stored = match value.get("format_version") {
        Some(version) if Capsule::is_readable(version) => {
            let mut file: CapsuleFile = decode(&value)?;
            let origin = file.origin.take();
            let installed = origin.as_ref().map(|origin| origin.installed_files.clone());
            let capsule = Capsule::from(file);
            StoredPlan {
                model: capsule.model(),
                installed_files: installed.unwrap_or_default(),
                origin,
                is_failure: capsule.outcome != Outcome::Passed.key(),
                plan: capsule.plan,
            }
        }
        Some(version) => {
            let known = Capsule::FORMAT_VERSION;
            return Err(format!(
                "format_version is {version}, and this build reads 1 to {known}"
            ));
        }
        None => StoredPlan::bare(decode(&value)?),
    };
    stored.plan.validate().map_err(|error| error.to_string())?;
    if let Some(origin) = &stored.origin {
        let valid = origin.plan.validate();
        valid.map_err(|error| format!("origin.plan: {error}"))?;
    }
    Ok(stored)
}

fn decode<'de, T: Deserialize<'de>>(value: &'de Value) -> Result<T, String> {
    serde_path_to_error::deserialize(value)
        .map_err(|error| format!("{}: {}", error.path(), error.inner()))
}

/// Returns the plan of the capsule named in the environment, if it belongs to this test.
/// It runs alone, because the user is debugging that run.
///
/// # Panics
///
/// Panics if the capsule cannot be read.
pub(super) fn named(test: &str) -> Option<StoredPlan> {
    let name = variable(CAPSULE_VARIABLE)?;
    // Cargo runs tests in the package directory, but the path may be relative to the user's
    // shell.
    let relative = variable("PWD").map(|directory| PathBuf::from(directory).join(&name));
    let path = relative
        .filter(|path| path.is_file())
        .unwrap_or_else(|| PathBuf::from(&name));
    let stored = fs::read_to_string(&path)
        .map_err(|error| error.to_string())
        .and_then(|text| parse(&text))
        .unwrap_or_else(|error| panic!("{CAPSULE_VARIABLE}: {}: {error}", path.display()));
    if stored.plan.scenario == test {
        return Some(StoredPlan {
            origin: None,
            is_failure: false,
            ..stored
        });
    }
    // A failed write does not affect the test.
    drop(writeln!(
        io::stderr(),
        "note: {CAPSULE_VARIABLE} names a run of {:?}, so {test:?} runs its seeds",
        stored.plan.scenario.as_str()
    ));
    None
}
