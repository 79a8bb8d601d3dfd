//! The capsule format and its parser.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::error::CapsuleError;
use super::origin::CapsuleOrigin;
use crate::plan::Plan;
use crate::record::{Build, DecodedText, Run};
use crate::trace::Digest;

/// A replay file: everything needed to repeat a run and verify that it is identical.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "CapsuleFile")]
pub struct Capsule {
    /// The format version, which is 6 in a new capsule.
    pub format_version: u32,
    /// The executable that wrote the capsule.
    pub build: Build,
    /// The key of the outcome; see [`Outcome::key`](crate::Outcome::key).
    pub outcome: String,
    /// The digest of the trace, or `None` if the run's process was killed or crashed.
    pub digest: Option<Digest>,
    /// The number of trace records.
    pub records: u64,
    /// The plan.
    pub plan: Plan,
    /// The digests of the first 256, 512, … records, used to locate a divergence.
    pub prefix_digests: Vec<Digest>,
}

/// The contents of a capsule file: the fields of [`Capsule`] and an optional origin.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename = "Capsule")]
pub(super) struct CapsuleFile {
    format_version: u32,
    build: Build,
    outcome: String,
    digest: Option<Digest>,
    records: u64,
    plan: Plan,
    prefix_digests: Vec<Digest>,
    pub(super) origin: Option<CapsuleOrigin>,
    /// See [`take_reaches`].
    #[serde(default, rename = "reaches")]
    _reaches: Vec<String>,
}

impl From<CapsuleFile> for Capsule {
    fn from(file: CapsuleFile) -> Self {
        Self {
            format_version: file.format_version,
            build: file.build,
            outcome: file.outcome,
            digest: file.digest,
            records: file.records,
            plan: file.plan,
            prefix_digests: file.prefix_digests,
        }
    }
}

/// The part of a capsule that is checked before the rest is decoded.
#[derive(Deserialize)]
struct Envelope {
    build: Build,
}

impl Capsule {
    /// The format version that this build writes. It also reads all earlier ones, but cannot
    /// replay them exactly, because their simulators had other disks, sockets and clocks.
    pub(crate) const FORMAT_VERSION: u32 = 6;

    /// The maximum number of capsules per scenario and seed in a directory.
    pub(crate) const SAME_NAME_MAX: usize = 100;

    /// The maximum size of a capsule file, in bytes.
    pub(crate) const BYTES_MAX: u64 = 64 * 1024 * 1024;

    /// Creates the capsule of a run.
    #[must_use]
    pub fn new(build: Build, plan: Plan, run: &Run) -> Self {
        Self {
            format_version: Self::FORMAT_VERSION,
            build,
            outcome: run.report.outcome.key(),
            digest: run.report.known_digest(),
            records: run.report.records,
            plan,
            prefix_digests: run.prefix_digests.clone(),
        }
    }

    /// Returns whether this build reads capsules with the given `format_version`.
    fn is_readable(version: &Value) -> bool {
        let readable = 1..=u64::from(Self::FORMAT_VERSION);
        version
            .as_u64()
            .is_some_and(|version| readable.contains(&version))
    }

    /// Reads a capsule. If `build` is given, rejects a capsule from any other build.
    ///
    /// # Errors
    ///
    /// Returns the first [`CapsuleError`] found.
    pub fn read(path: &Path, build: Option<&Build>) -> Result<Self, CapsuleError> {
        let value = parse(path, &read_bounded(path)?)?;
        check_format(path, &value)?;
        if let Some(build) = build {
            let envelope: Envelope = decode(path, &value)?;
            check_build(path, &envelope.build, build)?;
        }
        let capsule: Self = decode(path, &value)?;
        check_plan(path, &capsule.plan)?;
        Ok(capsule)
    }

    /// Reads a file that contains only a plan. Returns `None` if it contains something
    /// else, such as a capsule.
    ///
    /// # Errors
    ///
    /// Returns the first [`CapsuleError`] found.
    pub fn read_bare_plan(path: &Path) -> Result<Option<Plan>, CapsuleError> {
        let mut value = parse(path, &read_bounded(path)?)?;
        if !is_bare_plan(&value) {
            return Ok(None);
        }
        take_reaches(path, &mut value)?;
        let plan = decode(path, &value)?;
        check_plan(path, &plan)?;
        Ok(Some(plan))
    }

    /// Reads the plan that a capsule was shrunk from. Returns `None` if the file has no
    /// [origin](CapsuleOrigin).
    ///
    /// # Errors
    ///
    /// Returns the first problem found; see [`CapsuleError`].
    pub fn read_original_plan(path: &Path) -> Result<Option<Plan>, CapsuleError> {
        let value = parse(path, &read_bounded(path)?)?;
        check_format(path, &value)?;
        let file: CapsuleFile = decode(path, &value)?;
        Ok(file.origin.map(|origin| origin.plan))
    }

    /// Serializes the capsule. Equal capsules produce the same text.
    ///
    /// # Panics
    ///
    /// Never panics in practice: every field can be represented in JSON.
    #[must_use]
    pub fn to_text(&self) -> String {
        self.to_text_with(None)
    }

    /// Serializes the capsule with its origin.
    pub(crate) fn to_text_with(&self, origin: Option<&CapsuleOrigin>) -> String {
        #[derive(Serialize)]
        struct Sections<'a> {
            #[serde(flatten)]
            capsule: &'a Capsule,
            #[serde(skip_serializing_if = "Option::is_none")]
            origin: Option<&'a CapsuleOrigin>,
        }
        let sections = Sections {
            capsule: self,
            origin,
        };
        let mut text = serde_json::to_string_pretty(&sections)
            .expect("a capsule serializes to JSON because all map keys are strings");
        text.push('\n');
        text
    }
}

pub(super) fn is_bare_plan(value: &Value) -> bool {
    value.get("format_version").is_none() && value.get("scenario").is_some()
}

/// Removes the list of assertions that a user may add to a capsule or a plan.
pub(super) fn take_reaches(path: &Path, value: &mut Value) -> Result<Vec<String>, CapsuleError> {
    let Some(list) = value
        .as_object_mut()
        .and_then(|object| object.remove("reaches"))
    else {
        return Ok(Vec::new());
    };
    serde_json::from_value(list).map_err(|error| CapsuleError::Field {
        path: path.to_owned(),
        field: "reaches".to_owned(),
        reason: without_position(&error),
    })
}

pub(super) fn check_plan(path: &Path, plan: &Plan) -> Result<(), CapsuleError> {
    plan.validate().map_err(|source| CapsuleError::Plan {
        path: path.to_owned(),
        source,
    })
}

/// Reads the file, which may use any encoding that [`DecodedText`] supports.
pub(super) fn read_bounded(path: &Path) -> Result<Vec<u8>, CapsuleError> {
    let failed = |source| CapsuleError::Read {
        path: path.to_owned(),
        source,
    };
    let file = File::open(path).map_err(failed)?;
    let mut bytes = Vec::new();
    let text = DecodedText::new(file);
    text.take(Capsule::BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > Capsule::BYTES_MAX {
        return Err(CapsuleError::Field {
            path: path.to_owned(),
            field: "(the file)".to_owned(),
            reason: format!("longer than {} bytes", Capsule::BYTES_MAX),
        });
    }
    Ok(bytes)
}

pub(super) fn parse(path: &Path, bytes: &[u8]) -> Result<Value, CapsuleError> {
    serde_json::from_slice(bytes).map_err(|error| CapsuleError::Syntax {
        path: path.to_owned(),
        line: error.line(),
        column: error.column(),
        reason: without_position(&error),
    })
}

/// Checks the format version. This comes first, because another version may differ in every
/// other field.
pub(super) fn check_format(path: &Path, value: &Value) -> Result<(), CapsuleError> {
    match value.get("format_version") {
        Some(version) if Capsule::is_readable(version) => Ok(()),
        Some(other) => Err(CapsuleError::Format {
            path: path.to_owned(),
            found: other.to_string(),
        }),
        None => Err(CapsuleError::Field {
            path: path.to_owned(),
            field: "format_version".to_owned(),
            reason: "missing, so this is not a capsule".to_owned(),
        }),
    }
}

/// Checks the build. This precedes decoding the plan, because another build may use
/// different names in it.
pub(super) fn check_build(path: &Path, found: &Build, running: &Build) -> Result<(), CapsuleError> {
    let fields = [
        ("version", &found.version, &running.version),
        ("target", &found.target, &running.target),
        ("profile", &found.profile, &running.profile),
        (
            "executable",
            &found.executable.to_string(),
            &running.executable.to_string(),
        ),
    ];
    for (field, found, running) in fields {
        if found != running {
            return Err(CapsuleError::OtherBuild {
                path: path.to_owned(),
                field,
                found: found.clone(),
                running: running.clone(),
            });
        }
    }
    Ok(())
}

pub(super) fn decode<'de, T: Deserialize<'de>>(
    path: &Path,
    value: &'de Value,
) -> Result<T, CapsuleError> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let field = error.path().to_string();
        let whole = field == ".";
        CapsuleError::Field {
            path: path.to_owned(),
            field: if whole {
                "(the file)".to_owned()
            } else {
                field
            },
            reason: without_position(error.inner()),
        }
    })
}

/// Returns the message of a JSON error without its position, which is reported separately.
fn without_position(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.split_once(" at line ") {
        Some((reason, _)) => reason.to_owned(),
        None => text,
    }
}
