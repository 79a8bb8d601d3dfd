//! `steadfast.toml`: defaults for the arguments of `run`.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs, io};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use steadfast_sim::sweep::Seeds;

use crate::error::CommandError;
use crate::options::{WATCHDOG_RANGE, parse_duration, parse_jobs};

/// Name of the file, which is searched for in the working directory and its ancestors.
const FILE: &str = "steadfast.toml";

/// The contents of the file. All keys are optional, and unknown keys are rejected.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Config {
    pub(super) scenarios: Option<Vec<String>>,
    #[serde(default, deserialize_with = "seeds")]
    pub(super) seeds: Option<Seeds>,
    #[serde(default, deserialize_with = "jobs")]
    pub(super) jobs: Option<usize>,
    #[serde(default, deserialize_with = "watchdog")]
    pub(super) watchdog: Option<u64>,
    #[serde(default, deserialize_with = "duration")]
    pub(super) shrink: Option<Duration>,
    /// Relative to the directory that contains the file.
    pub(super) out: Option<PathBuf>,
}

impl Config {
    /// Reads the nearest file, or returns an empty configuration if there is none.
    pub(crate) fn find() -> Result<Self, CommandError> {
        // A missing working directory is treated like a missing file.
        let folder = env::current_dir().unwrap_or_default();
        for folder in folder.ancestors() {
            let path = folder.join(FILE);
            match fs::read_to_string(&path) {
                Ok(text) => return Self::parse(&path, &text),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(CommandError::usage(
                        format!("{}: {error}", path.display()),
                        "make the file readable, or pass --no-config",
                    ));
                }
            }
        }
        Ok(Self::default())
    }

    fn parse(path: &Path, text: &str) -> Result<Self, CommandError> {
        let mut config: Self = toml::from_str(text).map_err(|error| {
            CommandError::usage(
                format!("{}: {}", path.display(), error.to_string().trim_end()),
                "valid keys are scenarios, seeds, jobs, watchdog, shrink and out",
            )
        })?;
        if let (Some(out), Some(folder)) = (&mut config.out, path.parent()) {
            *out = folder.join(&*out);
        }
        Ok(config)
    }
}

fn seeds<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Seeds>, D::Error> {
    let text = String::deserialize(value)?;
    text.parse().map(Some).map_err(D::Error::custom)
}

fn jobs<'de, D: Deserializer<'de>>(value: D) -> Result<Option<usize>, D::Error> {
    let jobs = i64::deserialize(value)?;
    parse_jobs(&jobs.to_string())
        .map(Some)
        .map_err(D::Error::custom)
}

fn watchdog<'de, D: Deserializer<'de>>(value: D) -> Result<Option<u64>, D::Error> {
    let seconds = u64::deserialize(value)?;
    if WATCHDOG_RANGE.contains(&seconds) {
        return Ok(Some(seconds));
    }
    let least = WATCHDOG_RANGE.start();
    let most = WATCHDOG_RANGE.end();
    Err(D::Error::custom(format_args!(
        "expected a number of seconds from {least} to {most}"
    )))
}

fn duration<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(value)?;
    parse_duration(&text).map(Some).map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<Config, String> {
        let parsed = Config::parse(Path::new("/project/steadfast.toml"), text);
        parsed.map_err(|error| error.text())
    }

    #[test]
    fn every_key_is_read() {
        let text = "scenarios = ['locks', 'boot']\nseeds = '0..500'\njobs = 3\nwatchdog = 90\n\
                    shrink = '1m'\nout = 'target/capsules'\n";
        let expected = Config {
            scenarios: Some(vec!["locks".to_owned(), "boot".to_owned()]),
            seeds: "0..500".parse().ok(),
            jobs: Some(3),
            watchdog: Some(90),
            shrink: Some(Duration::from_secs(60)),
            out: Some(PathBuf::from("/project/target/capsules")),
        };
        assert_eq!(parsed(text), Ok(expected));
        assert_eq!(parsed(""), Ok(Config::default()));
    }

    #[test]
    fn invalid_config_error_has_its_location() {
        for (text, reason) in [
            ("sedes = '0..5'", "unknown field `sedes`"),
            ("seeds = '5..0'", "reversed"),
            ("seeds = 5", "expected a string"),
            ("jobs = 0", "from 1 to"),
            ("watchdog = 0", "from 1 to 86400"),
            ("shrink = '10'", "10s"),
            ("out = ", "line 2"),
        ] {
            let error = parsed(&format!("\n{text}")).unwrap_err();
            for part in ["/project/steadfast.toml: ", "line 2", reason] {
                assert!(error.contains(part), "{text}: {part}: {error}");
            }
        }
    }
}
