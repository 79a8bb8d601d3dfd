//! Mutating operations. None is `async`, so that dependent crates do not recompile them.

use std::time::Duration;

use super::metrics::RegistryOperation;
use super::shared::{Shared, Submitted};
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::backend::{Answer, Backend};
use crate::registry::consistent::is_queue_full;
use crate::registry::data::{
    Key, Keys, Metadata, MetadataUpdate, Query, Registered, Registration, RegistryEntry,
    RegistryError, Removal, Update, Updated, Validate as _, Value, check_scope,
};
use crate::runtime::{BoxFuture, Clock, timeout};

/// Maximum number of registrations in one batch.
pub(super) const ROWS_MAX: usize = 65_536;

/// An error from a batch registration, which applies either all of its rows or none.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RegisterAllError {
    /// The first row that could not be registered. The batch had no effect. Whether a retry
    /// can succeed depends on the cause.
    #[error("batch rejected: entry {row} ({key}) could not be registered")]
    Row {
        /// The zero-based index of the row.
        row: usize,
        /// The row's key.
        key: Key,
        /// The cause.
        #[source]
        error: RegistryError,
    },
    /// The batch was rejected as a whole, or it
    /// [may have happened](RegistryError::may_have_happened).
    #[error(transparent)]
    Whole(RegistryError),
}

impl From<RegistryError> for RegisterAllError {
    fn from(error: RegistryError) -> Self {
        Self::Whole(error)
    }
}

impl AsRef<RegistryError> for RegisterAllError {
    fn as_ref(&self) -> &RegistryError {
        match self {
            Self::Row { error, .. } | Self::Whole(error) => error,
        }
    }
}

impl AsRef<Self> for RegistryError {
    fn as_ref(&self) -> &Self {
        self
    }
}

/// The state of a submitted change.
pub(super) enum Progress<'a, T> {
    /// Completed immediately, without an allocation, as with local backends.
    Done(T),
    /// Waiting for the gate or the backend.
    Waiting(BoxFuture<'a, T>),
}

impl<T> Progress<'_, T> {
    pub(super) async fn finished(self) -> T {
        match self {
            Self::Done(result) => result,
            Self::Waiting(future) => future.await,
        }
    }
}

impl<T, E> Progress<'_, Result<T, E>> {
    const fn rejected(error: E) -> Self {
        Self::Done(Err(error))
    }
}

/// Each method takes the timeout of the calling handle.
impl Shared {
    pub(super) fn open_scope(
        &self,
        scope: Label,
        keys: Keys,
        limit: Duration,
    ) -> Progress<'_, Result<(), RegistryError>> {
        if let Err(error) = check_scope(&scope) {
            return Progress::rejected(error);
        }
        self.change(RegistryOperation::OpenScope, limit, move |backend| {
            backend.open_scope(&scope, keys)
        })
    }

    pub(super) fn close_scope(
        &self,
        scope: Label,
        limit: Duration,
    ) -> Progress<'_, Result<usize, RegistryError>> {
        self.change(RegistryOperation::CloseScope, limit, move |backend| {
            backend.close_scope(&scope)
        })
    }

    pub(super) fn register(
        &self,
        request: Registration,
        limit: Duration,
    ) -> Progress<'_, Result<Registered, RegistryError>> {
        if let Err(error) = check(&request) {
            return Progress::rejected(error);
        }
        self.change(RegistryOperation::Register, limit, |backend| {
            backend.register(request)
        })
    }

    pub(super) fn register_all(
        &self,
        requests: Vec<Registration>,
        limit: Duration,
    ) -> Progress<'_, Result<Vec<Registered>, RegisterAllError>> {
        if requests.len() > ROWS_MAX {
            let error = RegistryError::limit_reached("the number of rows", ROWS_MAX);
            return Progress::rejected(error.into());
        }
        let validate_row = |(row, request): (usize, &Registration)| {
            let error = check(request).err()?;
            let key = request.key.clone();
            Some(RegisterAllError::Row { row, key, error })
        };
        if let Some(error) = requests.iter().enumerate().find_map(validate_row) {
            return Progress::rejected(error);
        }
        let keys: Vec<Key> = requests.iter().map(|request| request.key.clone()).collect();
        self.change(RegistryOperation::RegisterAll, limit, move |backend| {
            backend.register_all(requests).map(move |result| {
                result.map_err(|(row, error)| match keys.get(row) {
                    Some(key) if !error.may_have_happened() => RegisterAllError::Row {
                        row,
                        key: key.clone(),
                        error,
                    },
                    Some(_) | None => RegisterAllError::Whole(error),
                })
            })
        })
    }

    pub(super) fn unregister(
        &self,
        removal: Removal,
        limit: Duration,
    ) -> Progress<'_, Result<RegistryEntry, RegistryError>> {
        if let Err(error) = removal.key.check() {
            return Progress::rejected(error);
        }
        self.change(RegistryOperation::Unregister, limit, |backend| {
            backend.unregister(removal)
        })
    }

    pub(super) fn unregister_matching<'a>(
        &'a self,
        scope: Label,
        query: &'a Query,
        owner: ProcessId,
        limit: Duration,
    ) -> Progress<'a, Result<Vec<RegistryEntry>, RegistryError>> {
        if let Err(error) = query.check() {
            return Progress::rejected(error);
        }
        if query.most().is_some() {
            let why = "a query for removal must not have a limit".into();
            return Progress::rejected(RegistryError::InvalidQuery { why });
        }
        self.change(
            RegistryOperation::UnregisterMatching,
            limit,
            move |backend| backend.unregister_matching(&scope, query, owner),
        )
    }

    pub(super) fn update(
        &self,
        update: Update,
        limit: Duration,
    ) -> Progress<'_, Result<Updated, RegistryError>> {
        let checked = update.key.check().and_then(|()| match &update.revision {
            MetadataUpdate::Replace(metadata) | MetadataUpdate::CompareAndSet(_, metadata) => {
                metadata.check()
            }
            // The backend validates the function's result.
            MetadataUpdate::With(_) => Ok(()),
        });
        if let Err(error) = checked {
            return Progress::rejected(error);
        }
        self.change(RegistryOperation::Update, limit, |backend| {
            backend.update(update)
        })
    }

    pub(super) fn put_meta(
        &self,
        field: Label,
        value: Value,
        limit: Duration,
    ) -> Progress<'_, Result<Option<Value>, RegistryError>> {
        let checked = Metadata::new().with(field.clone(), value.clone()).check();
        if let Err(error) = checked {
            return Progress::rejected(error);
        }
        self.change(RegistryOperation::PutMeta, limit, |backend| {
            backend.put_meta(field, value)
        })
    }

    pub(super) fn delete_meta<'a>(
        &'a self,
        field: &'a str,
        limit: Duration,
    ) -> Progress<'a, Result<Option<Value>, RegistryError>> {
        self.change(RegistryOperation::DeleteMeta, limit, move |backend| {
            backend.delete_meta(field)
        })
    }

    pub(super) fn drain(&self, limit: Duration) -> Progress<'_, Result<usize, RegistryError>> {
        self.change(RegistryOperation::HandOver, limit, |_| self.backend.drain())
    }

    /// Executes one change and records its metrics.
    fn change<'a, T, E, C>(
        &'a self,
        operation: RegistryOperation,
        limit: Duration,
        change: C,
    ) -> Progress<'a, Result<T, E>>
    where
        T: Send + Unpin + 'a,
        E: From<RegistryError> + AsRef<RegistryError> + Send + Unpin + 'a,
        C: FnOnce(&dyn Backend) -> Answer<Result<T, E>> + Send + 'a,
    {
        let metrics = &self.metrics;
        let started_at = metrics.should_time(operation).then(|| self.clock().now());
        match self.submit(change) {
            Ok(Submitted::Now(result)) => {
                if let Some(started_at) = started_at {
                    metrics.record_duration(operation, self.clock().now().since(started_at));
                }
                self.record(operation, result.as_ref().err().map(AsRef::as_ref));
                Progress::Done(result)
            }
            waiting => Progress::Waiting(Box::pin(async move {
                let result = self.finish(operation, limit, waiting).await;
                self.record(operation, result.as_ref().err().map(AsRef::as_ref));
                result
            })),
        }
    }

    /// Counts the result of a change, and reports a budget that has refused it.
    fn record(&self, operation: RegistryOperation, error: Option<&RegistryError>) {
        use RegistryOperation::{DeleteMeta, OpenScope, PutMeta};
        self.metrics.record_result(operation, error);
        let Some(error) = error else { return };
        let budget = match (error, operation) {
            (RegistryError::LimitReached { .. }, OpenScope) => "registry scopes",
            (RegistryError::LimitReached { .. }, PutMeta | DeleteMeta) => "registry values",
            (RegistryError::LimitReached { .. }, _) => "registry entries",
            _ if is_queue_full(error) => "registry changes",
            _ => return,
        };
        self.node.refuse(budget, error);
    }

    /// Completes a change that must wait for the gate or for its result.
    async fn finish<T, E, C>(
        &self,
        operation: RegistryOperation,
        limit: Duration,
        submitted: Result<Submitted<'_, Result<T, E>>, C>,
    ) -> Result<T, E>
    where
        T: Unpin,
        E: From<RegistryError> + Unpin,
        C: FnOnce(&dyn Backend) -> Answer<Result<T, E>>,
    {
        let clock = self.clock();
        let started_at = clock.now();
        let work = async {
            let mut submitted = submitted;
            loop {
                match submitted {
                    Ok(Submitted::Now(result)) => return result,
                    Ok(Submitted::Later(pending, in_flight)) => {
                        let result = pending.await;
                        drop(in_flight);
                        return result;
                    }
                    Err(change) => {
                        self.wait_until_open().await;
                        submitted = self.submit(change);
                    }
                }
            }
        };
        let result = timeout(clock, limit, work).await;
        self.metrics
            .record_duration(operation, clock.now().since(started_at));
        result.unwrap_or_else(|_| Err(RegistryError::DeadlineExceeded { limit }.into()))
    }
}

fn check(request: &Registration) -> Result<(), RegistryError> {
    request.key.check()?;
    request.metadata.check()
}
