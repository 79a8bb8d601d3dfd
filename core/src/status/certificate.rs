//! The status of a node's TLS certificate, and incidents for its problems.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, Node};
use crate::runtime::Clock as _;
use crate::supervision::ChildSpec;

/// The interval between two checks of the certificate.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The certificate that a node presents to other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CertificateStatus {
    /// The time from which the node warns of the expiry, since the Unix epoch.
    #[serde(rename = "renew_at_ms", with = "crate::milliseconds")]
    pub renew_at: Duration,
    /// The earliest expiry of the certificate and its intermediates, since the Unix epoch.
    #[serde(rename = "expires_at_ms", with = "crate::milliseconds")]
    pub expires_at: Duration,
    /// The reason why the current files are unusable. The node keeps its earlier certificate, but
    /// could not start again.
    pub reload_error: Option<Label>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Problem {
    #[error("the certificate of this node expires soon: renew it")]
    Expiring,
    #[error("the certificate of this node has expired, so new connections fail: renew it")]
    Expired,
    #[error("the certificate files are unusable, so this node could not start again: {0}")]
    Unusable(Label),
}

impl CertificateStatus {
    fn problems(self, now: Duration) -> Vec<Problem> {
        let mut problems = Vec::new();
        if now > self.expires_at {
            problems.push(Problem::Expired);
        } else if now >= self.renew_at {
            problems.push(Problem::Expiring);
        }
        problems.extend(self.reload_error.map(Problem::Unusable));
        problems
    }
}

/// Reads the status of a node's certificate. Returns `None` without TLS.
pub(crate) type ReadCertificate = fn(&Node) -> Option<CertificateStatus>;

/// Returns the current problems of a node's certificate.
pub(super) fn problems(node: &Node, read: ReadCertificate) -> Vec<Problem> {
    let problems = |status: CertificateStatus| status.problems(node.runtime().unix_time());
    read(node).map(problems).unwrap_or_default()
}

/// Returns the process that reports the problems of the certificate, if the node has one.
pub(crate) fn certificate_monitor(node: &Node, read: ReadCertificate) -> Option<ChildSpec> {
    let body = move |context| monitor(context, read);
    read(node).map(|_| ChildSpec::worker("certificate", body))
}

/// Reports each problem when it begins.
async fn monitor(context: Context, read: ReadCertificate) {
    let node = context.node();
    let mut reported = Vec::new();
    loop {
        let current = problems(node, read);
        let is_new = |problem: &&Problem| !reported.contains(*problem);
        for problem in current.iter().filter(is_new) {
            let severity = match problem {
                Problem::Expiring => Severity::Warning,
                Problem::Expired | Problem::Unusable(_) => Severity::Error,
            };
            node.failure(problem.clone()).report(severity);
        }
        reported = current;
        context.sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_is_expiring_from_its_renewal_time_and_then_expired() {
        let status = CertificateStatus {
            renew_at: Duration::from_secs(10),
            expires_at: Duration::from_secs(20),
            reload_error: None,
        };
        let at = |seconds| status.clone().problems(Duration::from_secs(seconds));
        assert_eq!(at(9), []);
        assert_eq!(at(10), [Problem::Expiring]);
        assert_eq!(at(21), [Problem::Expired]);
    }
}
