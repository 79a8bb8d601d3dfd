//! Reading the cluster secret. No error quotes it.

use std::sync::Arc;

use super::{SecretSource, source};
use crate::runtime::tokio::secret::{ReadSecrets, Secrets};
use crate::system::{SystemConfig, SystemError};

/// The variable that has the secret unless the setting `secret` is set.
const VARIABLE: &str = "STEADFAST_SECRET";

const MISSING: &str = "is not set, but a node with `peers` needs credentials: run `steadfastctl \
    secret` once, and give its output to every node in the environment variable STEADFAST_SECRET. \
    To use neither encryption nor authentication, set `tls = \"off\"`";

/// Checks the secret, and returns the function with which the network reads it again.
pub(in crate::system) fn reader(config: &SystemConfig) -> Result<ReadSecrets, SystemError> {
    let invalid = |problem: String| SystemError::Config {
        field: "secret",
        problem: problem.into(),
    };
    let source = location(config).ok_or_else(|| invalid(MISSING.to_owned()))?;
    read(&source).map_err(invalid)?;
    Ok(Arc::new(move || {
        read(&source).map_err(|problem| invalid(problem).to_string())
    }))
}

/// Returns the location of the secret, if there is one.
pub(super) fn location(config: &SystemConfig) -> Option<SecretSource> {
    let default = || std::env::var_os(VARIABLE).map(|_| SecretSource::env(VARIABLE));
    config.secret.clone().or_else(default)
}

fn read(source: &SecretSource) -> Result<Secrets, String> {
    Secrets::parse(&source::secret(source)?).map_err(|error| {
        let defect = format!("{error}: use the output of `steadfastctl secret`");
        source::defect(source, &defect)
    })
}
