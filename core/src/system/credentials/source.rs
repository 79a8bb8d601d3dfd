//! Reading the text that a [`SecretSource`] refers to. No error quotes it.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::{NOT_A_SOURCE, SecretSource, Source};

/// The maximum size of a file, in case the path is that of a device or a log.
pub(super) const FILE_BYTES_MAX: usize = 1 << 20;

/// Returns the text without its final line breaks, or the problem of the setting.
pub(super) fn secret(source: &SecretSource) -> Result<String, String> {
    let bytes = match &source.0 {
        Source::File(path) => file(path)?,
        Source::Env(name) => std::env::var_os(name)
            .ok_or_else(|| defect(source, "is not set"))?
            .into_encoded_bytes(),
        Source::Invalid => return Err(NOT_A_SOURCE.to_owned()),
    };
    match std::str::from_utf8(&bytes).map(|text| text.trim_end_matches(['\r', '\n'])) {
        Ok("") => Err(defect(source, "is empty")),
        Ok(text) => Ok(text.to_owned()),
        Err(_) => Err(defect(source, "is not UTF-8")),
    }
}

/// Returns the problem of a setting whose file or variable has a defect, such as "is empty".
pub(super) fn defect(source: &SecretSource, defect: &str) -> String {
    match &source.0 {
        Source::File(path) => format!("refers to the file {path:?}, which {defect}"),
        Source::Env(name) => format!("refers to the environment variable {name:?}, which {defect}"),
        Source::Invalid => NOT_A_SOURCE.to_owned(),
    }
}

pub(super) fn file(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let limit = FILE_BYTES_MAX as u64 + 1;
    let problem = match File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)) {
        Ok(..=FILE_BYTES_MAX) => return Ok(bytes),
        Ok(_) => format!("is larger than {FILE_BYTES_MAX} bytes"),
        Err(error) => format!("cannot be read: {error}"),
    };
    Err(format!("refers to the file {path:?}, which {problem}"))
}
