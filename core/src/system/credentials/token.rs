//! Reading the token of the status server. No error quotes it.

use super::{SecretSource, source};
use crate::status::http::Token;
use crate::system::{SystemConfig, SystemError};

/// Returns the token, if one is configured.
pub(in crate::system) fn read(config: &SystemConfig) -> Result<Option<Token>, SystemError> {
    let token = config.http_token.as_ref().map(|token| check(config, token));
    token.transpose().map_err(|problem| SystemError::Config {
        field: "http_token",
        problem: problem.into(),
    })
}

fn check(config: &SystemConfig, token: &SecretSource) -> Result<Token, String> {
    let text = source::secret(token)?;
    if is_cluster_secret(config, &text) {
        let defect = "has the cluster secret, but a token is sent unencrypted: generate another";
        return Err(source::defect(token, defect));
    }
    Token::new(&text).map_err(|error| {
        let defect = format!("{error}: use the output of `steadfastctl secret`");
        source::defect(token, &defect)
    })
}

#[cfg(feature = "tls")]
fn is_cluster_secret(config: &SystemConfig, token: &str) -> bool {
    let secrets = super::cluster_secret::location(config).map(|secret| source::secret(&secret));
    // The network reports a secret that cannot be read.
    matches!(secrets, Some(Ok(secrets)) if secrets.to_lowercase().contains(&token.to_lowercase()))
}

#[cfg(not(feature = "tls"))]
const fn is_cluster_secret(_: &SystemConfig, _: &str) -> bool {
    false
}
