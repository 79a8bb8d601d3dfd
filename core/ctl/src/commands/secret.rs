//! `secret`, which generates a cluster secret.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::Path;

use serde_json::json;
use steadfast::__private::control::generate_secret;
use steadfast::__private::control::{Failure, FailureKind};

use super::offline::file_error;
use crate::output::Output;

pub(super) fn run(output: &Output, file: Option<&Path>) -> Result<(), Failure> {
    let secret = generate_secret().map_err(|error| FailureKind::Failed.of(&error))?;
    let Some(file) = file else {
        return output.print(|| json!({ "secret": secret }), || vec![secret.clone()]);
    };
    write(file, &secret).map_err(|error| {
        if error.kind() != io::ErrorKind::AlreadyExists {
            return file_error("write", file, &error);
        }
        FailureKind::Refused.because(format!(
            "{} already exists, and a cluster may depend on it: choose another path",
            file.display()
        ))
    })?;
    output.print(
        || json!({ "file": file.to_string_lossy() }),
        || vec![format!("wrote a new secret to {}", file.display())],
    )
}

fn write(path: &Path, secret: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(path)?;
    writeln!(file, "{secret}")?;
    file.sync_all()
}
