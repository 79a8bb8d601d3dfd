//! The name of a test and the command that reruns it.

use std::panic::Location;
use std::path::Path;

use super::variables::{CAPSULE_VARIABLE, SEED_VARIABLE, variable};
use crate::run::isolation::test_name;

/// The environment variable in which `cargo steadfast` passes the command that tests the same build.
const COMMAND_VARIABLE: &str = "STEADFAST_TEST_COMMAND";

/// The names that identify a test.
pub(super) struct TestId {
    /// The package, if cargo runs the test.
    package: Option<String>,
    /// The path of the test function, if a harness runs it.
    test: Option<String>,
    /// The source file, as reported by the compiler.
    source: &'static str,
}

impl TestId {
    /// Returns the names of the calling test, which is defined at `location`.
    pub(super) fn current(location: &'static Location<'static>) -> Self {
        Self {
            package: variable("CARGO_PKG_NAME"),
            test: test_name(),
            source: location.file(),
        }
    }

    /// Returns the command that reruns the test with the given seed or, without one, with
    /// the capsule that is being replayed.
    pub(super) fn command(&self, seed: Option<u64>) -> String {
        let mut command = match (seed, variable(CAPSULE_VARIABLE)) {
            (Some(seed), _) => format!("{SEED_VARIABLE}={seed} "),
            (None, Some(capsule)) => format!("{CAPSULE_VARIABLE}={} ", shell_quote(&capsule)),
            (None, None) => String::new(),
        };
        match (variable(COMMAND_VARIABLE), &self.package) {
            (Some(cargo), _) => command.push_str(&cargo),
            (None, Some(package)) => command.push_str(&format!("cargo test -p {package}")),
            (None, None) => command.push_str("cargo test"),
        }
        if let Some(test) = &self.test {
            command.push(' ');
            command.push_str(test);
            command.push_str(" -- --exact --include-ignored");
        }
        command
    }

    /// Returns the path of the test function, sanitized for use in a file name.
    pub(super) fn file_stem(&self) -> String {
        let test = self.test.as_deref().unwrap_or("main");
        sanitize(&test.replace("::", "-"))
    }

    /// Returns the directory of the source file.
    pub(super) fn source_directory(&self) -> String {
        let directory = Path::new(self.source)
            .parent()
            .map(|directory| directory.display().to_string());
        directory
            .filter(|directory| !directory.is_empty())
            .unwrap_or_else(|| ".".to_owned())
    }
}

/// Quotes a word for a POSIX shell, if necessary.
#[must_use]
#[expect(clippy::missing_panics_doc, reason = "NUL bytes are allowed")]
pub fn shell_quote(word: &str) -> String {
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only a NUL byte can fail").into_owned()
}

/// Sanitizes `name` for use in a file name.
pub(super) fn sanitize(name: &str) -> String {
    let sanitize = |c: char| {
        if c.is_alphanumeric() || "_-.".contains(c) {
            c
        } else {
            '-'
        }
    };
    name.chars().map(sanitize).take(100).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_of_one_name_in_two_modules_have_different_files() {
        let stem = |test: &str| {
            let id = TestId {
                package: None,
                test: Some(test.to_owned()),
                source: file!(),
            };
            id.file_stem()
        };
        assert_eq!(stem("recovers"), "recovers");
        assert_eq!(stem("orders::recovers"), "orders-recovers");
        assert_eq!(stem("stock::recovers"), "stock-recovers");
    }

    #[test]
    fn words_with_spaces_and_quotes_are_quoted() {
        assert_eq!(shell_quote("capsules/a-1.json"), "capsules/a-1.json");
        assert_eq!(shell_quote("my caps/a.json"), "'my caps/a.json'");
        assert_eq!(shell_quote("it's"), r#""it's""#);
        assert_eq!(shell_quote(""), "''");
    }
}
