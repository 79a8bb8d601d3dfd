//! Conversion of state machine responses into operation results.

use super::error::{CompactError, LeaseError, TransactError, Unavailable, Unknown};
use super::lease::{Granted, Revoked};
use super::machine::{Refusal, Response};
use super::transaction::Transacted;

/// Returns the error for a response that does not match the command.
fn unexpected(found: &impl std::fmt::Debug) -> Unavailable {
    Unavailable::Failed {
        reason: format!("unexpected state machine response: {found:?}"),
    }
}

/// Converts the response to a transaction.
pub(super) fn transacted(response: Result<Response, Refusal>) -> Result<Transacted, TransactError> {
    match response {
        Ok(Response::Transacted(transacted)) => Ok(transacted),
        Err(Refusal::LeaseNotFound(lease)) => Err(TransactError::LeaseNotFound { lease }),
        Err(Refusal::Full { bytes, bytes_max }) => Err(TransactError::Full { bytes, bytes_max }),
        Err(Refusal::SessionForgotten) => Err(Unknown::Forgotten.into()),
        other => Err(unexpected(&other).into()),
    }
}

/// Converts the response to a grant.
pub(super) fn granted(response: Result<Response, Refusal>) -> Result<Granted, LeaseError> {
    match response {
        Ok(Response::Granted(granted)) => Ok(granted),
        other => Err(lease(other)),
    }
}

/// Converts the response to a revocation.
pub(super) fn revoked(response: Result<Response, Refusal>) -> Result<Revoked, LeaseError> {
    match response {
        Ok(Response::Revoked(revoked)) => Ok(revoked),
        other => Err(lease(other)),
    }
}

/// Converts the response to a compaction.
pub(super) fn compacted(response: Result<Response, Refusal>) -> Result<(), CompactError> {
    match response {
        Ok(Response::Compacted) => Ok(()),
        Err(Refusal::Compacted {
            requested,
            compacted,
        }) => Err(CompactError::Compacted {
            requested,
            compacted,
        }),
        Err(Refusal::Future { requested, current }) => {
            Err(CompactError::Future { requested, current })
        }
        Err(Refusal::SessionForgotten) => Err(Unknown::Forgotten.into()),
        other => Err(unexpected(&other).into()),
    }
}

fn lease(response: Result<Response, Refusal>) -> LeaseError {
    match response {
        Err(Refusal::LeaseNotFound(lease)) => LeaseError::NotFound { lease },
        Err(Refusal::LeaseExists(lease)) => LeaseError::Exists { lease },
        Err(Refusal::TooManyLeases(limit)) => LeaseError::TooMany { limit },
        Err(Refusal::SessionForgotten) => Unknown::Forgotten.into(),
        other => unexpected(&other).into(),
    }
}
