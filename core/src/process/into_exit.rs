//! The conversion of errors to exit reasons.

/// Implements `From<E> for ExitReason` for each error type, so that process bodies can use
/// `?`.
macro_rules! impl_into_exit_reason {
    ($($error:ty),+ $(,)?) => {$(
        impl From<$error> for $crate::types::ExitReason {
            fn from(error: $error) -> Self {
                Self::error(&error)
            }
        }
    )+};
}
pub(crate) use impl_into_exit_reason;
