//! Stored plans that run before or instead of a test's seeds.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

use super::command::variable;
use super::test::CAPSULE_VARIABLE;
use crate::capsule::Capsule;
use crate::plan::Plan;

/// Parses the plan from a capsule or from a bare plan.
pub(super) fn parse(text: &str) -> Result<Plan, String> {
    let value: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let plan = match value.get("format_version") {
        Some(version) if *version == Capsule::FORMAT_VERSION => decode::<Capsule>(&value)?.plan,
        Some(version) => {
            let known = Capsule::FORMAT_VERSION;
            return Err(format!(
                "format_version is {version}, and this build reads {known}"
            ));
        }
        None => decode(&value)?,
    };
    plan.validate().map_err(|error| error.to_string())?;
    Ok(plan)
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
pub(super) fn named(test: &str) -> Option<Plan> {
    let name = variable(CAPSULE_VARIABLE)?;
    // Cargo runs tests in the package directory, but the path may be relative to the user's
    // shell.
    let typed = variable("PWD").map(|folder| PathBuf::from(folder).join(&name));
    let path = typed
        .filter(|path| path.is_file())
        .unwrap_or_else(|| PathBuf::from(&name));
    let plan = fs::read_to_string(&path)
        .map_err(|error| error.to_string())
        .and_then(|text| parse(&text))
        .unwrap_or_else(|error| panic!("{CAPSULE_VARIABLE}: {}: {error}", path.display()));
    if plan.scenario == test {
        return Some(plan);
    }
    // A failed write does not affect the test.
    drop(writeln!(
        io::stderr(),
        "note: {CAPSULE_VARIABLE} names a run of {:?}, so {test:?} runs its seeds",
        plan.scenario.as_str()
    ));
    None
}
