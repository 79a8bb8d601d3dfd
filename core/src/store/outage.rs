//! Detects that a store is full or unavailable, from the errors of this node's requests.

use std::time::Duration;

use super::error::{CompactError, LeaseError, ReadError, TransactError, Unknown, WatchError};
use crate::runtime::{AnyRuntime, Clock as _, Timestamp};
use crate::sync::Mutex;

/// The time for which an error counts. It is twice the default timeout, so that consecutive
/// timeouts leave no gap.
const OUTAGE_AFTER_ERROR: Duration = Duration::from_secs(10);

/// The default maximum size of a transaction.
const RESERVE_MAX: u64 = 1 << 20;

/// Returns `true` if a store has no room for a transaction of the default maximum size, or, if its
/// quota is small, if less than 1% is free.
pub(crate) fn is_full(bytes: u64, quota: u64) -> bool {
    quota.saturating_sub(bytes) <= RESERVE_MAX.min(quota / 100)
}

/// The time of the latest error that indicates an outage.
pub(super) struct OutageDetector {
    clock: AnyRuntime,
    failed_at: Mutex<Option<Timestamp>>,
}

impl OutageDetector {
    pub(super) fn new(clock: AnyRuntime) -> Self {
        let failed_at = Mutex::default();
        Self { clock, failed_at }
    }

    pub(super) fn record(&self, error: &impl StoreError) {
        if error.is_outage() {
            let now = self.clock.now();
            *self.failed_at.lock() = Some(now);
        }
    }

    pub(super) fn has_recent_error(&self) -> bool {
        let failed_at = *self.failed_at.lock();
        failed_at.is_some_and(|time| self.clock.now().since(time) <= OUTAGE_AFTER_ERROR)
    }
}

/// The error of a request to the store.
pub(super) trait StoreError: std::fmt::Display {
    /// Returns `true` if the store is full, or unavailable in a way that can end without a
    /// restart of this node.
    fn is_outage(&self) -> bool;

    /// Returns the budget of the whole store whose exhaustion has caused the error.
    fn exhausted_budget(&self) -> Option<&'static str> {
        None
    }
}

impl StoreError for ReadError {
    fn is_outage(&self) -> bool {
        matches!(self, Self::Unavailable(error) if error.is_retryable())
    }
}

impl StoreError for WatchError {
    fn is_outage(&self) -> bool {
        matches!(self, Self::Unavailable(error) if error.is_retryable())
    }
}

impl StoreError for TransactError {
    fn is_outage(&self) -> bool {
        match self {
            Self::Unavailable(error) => error.is_retryable(),
            Self::Unknown(_) | Self::Full { .. } => true,
            Self::Invalid(_) | Self::LeaseNotFound { .. } => false,
        }
    }

    fn exhausted_budget(&self) -> Option<&'static str> {
        if *self == Self::Unknown(Unknown::Forgotten) {
            return Some("client sessions");
        }
        self.is_full().then_some("stored data")
    }
}

impl StoreError for LeaseError {
    fn is_outage(&self) -> bool {
        match self {
            Self::Unavailable(error) => error.is_retryable(),
            Self::Unknown(_) | Self::TooMany { .. } => true,
            Self::Invalid(_) | Self::NotFound { .. } | Self::Exists { .. } => false,
        }
    }

    fn exhausted_budget(&self) -> Option<&'static str> {
        matches!(self, Self::TooMany { .. }).then_some("leases")
    }
}

impl StoreError for CompactError {
    fn is_outage(&self) -> bool {
        match self {
            Self::Unavailable(error) => error.is_retryable(),
            Self::Unknown(_) => true,
            Self::Compacted { .. } | Self::Future { .. } => false,
        }
    }
}
