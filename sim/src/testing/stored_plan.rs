//! Stored plans that run before or instead of a test's seeds.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

use super::command::variable;
use super::test::CAPSULE_VARIABLE;
use crate::capsule::Capsule;
use crate::plan::{Plan, SimulationModel};

/// A stored plan and the model that it runs under.
#[derive(Debug, Clone)]
pub(super) struct StoredPlan {
    pub(super) plan: Plan,
    pub(super) model: SimulationModel,
}

/// Parses the plan from a capsule or from a bare plan.
pub(super) fn parse(text: &str) -> Result<StoredPlan, String> {
    let value: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let (model, plan) = match value.get("format_version") {
        Some(version) if Capsule::is_readable(version) => {
            let capsule: Capsule = decode(&value)?;
            (capsule.model(), capsule.plan)
        }
        Some(version) => {
            let known = Capsule::FORMAT_VERSION;
            return Err(format!(
                "format_version is {version}, and this build reads {known}"
            ));
        }
        None => (SimulationModel::default(), decode(&value)?),
    };
    plan.validate().map_err(|error| error.to_string())?;
    Ok(StoredPlan { plan, model })
}

fn decode<'de, T: Deserialize<'de>>(value: &'de Value) -> Result<T, String> {
    serde_path_to_error::deserialize(value)
        .map_err(|error| format!("{}: {}", error.path(), error.inner()))
}

/// Returns the plan of the capsule named in the environment, if it belongs to this test.
///
/// # Panics
///
/// Panics if the capsule cannot be read.
pub(super) fn named(test: &str) -> Option<StoredPlan> {
    let name = variable(CAPSULE_VARIABLE)?;
    // Cargo runs tests in the package directory, but the path may be relative to the user's
    // shell.
    let typed = variable("PWD").map(|folder| PathBuf::from(folder).join(&name));
    let path = typed
        .filter(|path| path.is_file())
        .unwrap_or_else(|| PathBuf::from(&name));
    let stored = fs::read_to_string(&path)
        .map_err(|error| error.to_string())
        .and_then(|text| parse(&text))
        .unwrap_or_else(|error| panic!("{CAPSULE_VARIABLE}: {}: {error}", path.display()));
    if stored.plan.scenario == test {
        return Some(stored);
    }
    // A failed write does not affect the test.
    drop(writeln!(
        io::stderr(),
        "note: {CAPSULE_VARIABLE} names a run of {:?}, so {test:?} runs its seeds",
        stored.plan.scenario.as_str()
    ));
    None
}
