//! The text of a test file, and errors that point into it.

use std::fs::File;
use std::io::{self, Read as _};
use std::ops::Range;
use std::path::{Path, PathBuf};

use steadfast_sim::trace::file::DecodedText;
use toml::Spanned;

use super::format::TestFile;
use crate::catalogue::suggestions;
use crate::error::CommandError;

/// The maximum size of a file's text, in bytes.
const LEN_MAX: u64 = 1 << 20;

/// The number of characters of a line that an error quotes.
const QUOTED_MAX: usize = 120;

/// The hint for a mistake whose message is enough.
pub(super) const MANUAL: &str = "docs/test-file-reference.md describes every key";

pub(super) const RAISE_DURATION: &str = "raise `duration` in [workload]";

/// A mistake in a test file.
#[derive(Debug)]
pub(super) struct Mistake {
    pub(super) span: Option<Range<usize>>,
    pub(super) message: String,
    pub(super) hint: String,
}

impl Mistake {
    pub(super) fn at<T>(
        value: &Spanned<T>,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self {
            span: Some(value.span()),
            message: message.into(),
            hint: hint.into(),
        }
    }

    /// Creates the mistake of a `noun` that is not among the `known` ones.
    pub(super) fn unknown(name: &Spanned<String>, noun: &str, known: &[&str]) -> Self {
        let choices = || match known {
            [] => format!("the file has no {noun}"),
            _ => format!("choose one of {}", known.join(", ")),
        };
        let hint = similar(name.get_ref(), known.iter().copied()).unwrap_or_else(choices);
        Self::at(name, format!("unknown {noun} {:?}", name.get_ref()), hint)
    }
}

fn similar<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<String> {
    let best = suggestions(name, known).into_iter().next()?;
    Some(format!("did you mean `{best}`?"))
}

/// A test file that has been read.
pub(super) struct Source<'a> {
    path: &'a str,
    /// The canonical path of the directory that contains it.
    pub(super) directory: PathBuf,
    pub(super) text: String,
}

impl<'a> Source<'a> {
    pub(super) fn read(path: &'a str) -> Result<Self, CommandError> {
        let unreadable = |error: io::Error| {
            CommandError::usage(
                format!("cannot read {path}: {error}"),
                "pass the path of a test file; replay a capsule from the directory in which its \
                 test ran",
            )
        };
        // Opening a FIFO would block.
        if !Path::new(path).metadata().map_err(unreadable)?.is_file() {
            return Err(unreadable(io::Error::other("it is not a regular file")));
        }
        let mut bytes = Vec::new();
        let decoded = File::open(path).map(DecodedText::new);
        let read = decoded.and_then(|text| text.take(LEN_MAX + 1).read_to_end(&mut bytes));
        if read.map_err(unreadable)? as u64 > LEN_MAX {
            return Err(CommandError::usage(
                format!("{path} is larger than {} MiB", LEN_MAX >> 20),
                "move the `text` of large files into files of their own",
            ));
        }
        let real = Path::new(path).canonicalize().map_err(unreadable)?;
        let Some(directory) = real.parent().filter(|parent| parent.parent().is_some()) else {
            return Err(CommandError::usage(
                format!("{path} is in the root directory, all of which its programs would see"),
                "move it to a directory of its own",
            ));
        };
        // Scripts in the file must not depend on the line endings of the editor.
        let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
        let source = Self {
            path,
            directory: directory.to_owned(),
            text,
        };
        if str::from_utf8(&bytes).is_err() {
            let start = source.text.find(char::REPLACEMENT_CHARACTER);
            return Err(source.error(Mistake {
                span: start.map(|start| start..start),
                message: "the text is not valid UTF-8".to_owned(),
                hint: "save the file as UTF-8".to_owned(),
            }));
        }
        Ok(source)
    }

    pub(super) fn parse(&self) -> Result<TestFile, Mistake> {
        toml::from_str(&self.text).map_err(|error| {
            let message = error.message();
            // serde provides an unknown name and the known ones only as text, in backticks.
            let mut names = message.split('`').skip(1).step_by(2);
            let unknown = names.next().filter(|_| message.starts_with("unknown "));
            let hint = unknown.and_then(|unknown| similar(unknown, names));
            Mistake {
                span: error.span(),
                message: message.to_owned(),
                hint: hint.unwrap_or_else(|| MANUAL.to_owned()),
            }
        })
    }

    /// Returns the error for a mistake, with the number and the text of its line.
    pub(super) fn error(&self, mistake: Mistake) -> CommandError {
        let path = self.path;
        let message = mistake.message;
        let Some(before) = mistake.span.and_then(|span| self.text.get(..span.start)) else {
            return CommandError::usage(format!("{path}: {message}"), mistake.hint);
        };
        let index = before.matches('\n').count();
        let line = self.text.lines().nth(index).unwrap_or_default();
        let quoted: String = line.chars().take(QUOTED_MAX).collect();
        let quoted = quoted.replace(char::is_control, " ");
        let text = format!("{path}, line {}: {message}\n  {quoted}", index + 1);
        CommandError::usage(text, mistake.hint)
    }
}
