//! Process exit reasons.

use std::error::Error;
use std::fmt;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::outage::Outage;
use crate::label::Label;

/// The reason a process exited. The variants and their semantics follow Erlang/OTP.
///
/// | reason | abnormal | terminates a linked process | restarts a transient child |
/// |---|---|---|---|
/// | `Normal` | no | no | no |
/// | `Shutdown` | no | yes | no |
/// | `Error`, `Panic`, `Killed` | yes | yes | yes |
/// | `NoProcess` | yes | yes | never a child's own reason |
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ExitReason {
    /// The process completed its work.
    Normal,
    /// The process was shut down or stopped gracefully, with an optional detail.
    Shutdown(Option<Label>),
    /// The process failed with an error.
    Error(ErrorCause),
    /// The process panicked with this message.
    Panic(Label),
    /// The process was killed.
    Killed,
    /// The process did not exist. Seen only in link and monitor signals for a process that
    /// had already exited.
    NoProcess,
}

impl ExitReason {
    /// `Shutdown` without a detail.
    pub const SHUTDOWN: Self = Self::Shutdown(None);

    /// Creates an error exit with the cause chain of `error`.
    #[must_use]
    pub fn error(error: &(dyn Error + 'static)) -> Self {
        Self::Error(ErrorCause::new(error))
    }

    /// Creates an error exit with this message and no causes.
    #[must_use]
    pub fn failed(message: impl Into<Label>) -> Self {
        Self::Error(ErrorCause::with_message(message.into()))
    }

    /// Returns `true` if the reason is abnormal, so that a transient child is restarted.
    #[must_use]
    pub const fn is_abnormal(&self) -> bool {
        match self {
            Self::Normal | Self::Shutdown(_) => false,
            Self::Error(_) | Self::Panic(_) | Self::Killed | Self::NoProcess => true,
        }
    }
}

#[doc(hidden)]
impl ExitReason {
    /// Returns the cause outside the process, if the exit has one.
    pub fn outage(&self) -> Option<Outage> {
        let Self::Error(error) = self else {
            return None;
        };
        error.outage.filter(|outage| *outage != Outage::Refusal)
    }

    /// Returns `true` if the exit follows the signal for a lost name, lock or leadership.
    pub fn is_holder_loss(&self) -> bool {
        matches!(self.outage(), Some(Outage::NameLost | Outage::LockLost))
    }
}

impl Error for ExitReason {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        let Self::Error(error) = self else {
            return None;
        };
        Some(error.outage.as_ref()?)
    }
}

impl fmt::Display for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Normal => f.write_str("normal"),
            Self::Shutdown(None) => f.write_str("shutdown"),
            Self::Shutdown(Some(detail)) => write!(f, "shutdown: {detail}"),
            Self::Error(cause) => write!(f, "error: {cause}"),
            Self::Panic(text) => write!(f, "panic: {text}"),
            Self::Killed => f.write_str("killed"),
            Self::NoProcess => f.write_str("no process"),
        }
    }
}

/// An error and its causes, stored as text so that they can be serialized.
#[derive(Clone, Eq, Serialize, Deserialize)]
pub struct ErrorCause {
    /// The error message.
    pub message: Label,
    /// The causes, nearest first. At most [`ErrorCause::DEPTH_MAX`].
    pub causes: Vec<Label>,
    /// The typed cause, which only the supervisors of this node use. It is neither sent nor stored,
    /// and takes no part in comparisons, so that a reason equals its decoded copy.
    #[serde(skip)]
    outage: Option<Outage>,
}

impl ErrorCause {
    /// The maximum number of causes retained.
    pub const DEPTH_MAX: usize = 16;

    /// Captures an error and its source chain.
    #[must_use]
    pub fn new(error: &(dyn Error + 'static)) -> Self {
        let mut causes = Vec::new();
        let mut outage = Outage::of(error);
        let mut next = error.source();
        while let Some(cause) = next
            && causes.len() < Self::DEPTH_MAX
        {
            outage = outage.or_else(|| Outage::of(cause));
            // An outage ends its chain, and its text is added when the exit is published.
            if cause.is::<Outage>() {
                break;
            }
            causes.push(cause.to_string().into());
            next = cause.source();
        }
        Self {
            message: error.to_string().into(),
            causes,
            outage,
        }
    }
}

#[doc(hidden)]
impl ErrorCause {
    /// Creates an error without causes.
    pub const fn with_message(message: Label) -> Self {
        Self {
            message,
            causes: Vec::new(),
            outage: None,
        }
    }

    /// Returns the typed cause.
    pub const fn outage(&self) -> Option<Outage> {
        self.outage
    }

    /// Replaces the typed cause.
    pub const fn set_outage(&mut self, outage: Outage) {
        self.outage = Some(outage);
    }
}

impl PartialEq for ErrorCause {
    fn eq(&self, other: &Self) -> bool {
        self.message == other.message && self.causes == other.causes
    }
}

impl Hash for ErrorCause {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.message.hash(state);
        self.causes.hash(state);
    }
}

impl fmt::Debug for ErrorCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ErrorCause")
            .field("message", &self.message)
            .field("causes", &self.causes)
            .finish()
    }
}

impl fmt::Display for ErrorCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.message.fmt(f)?;
        self.causes
            .iter()
            .try_for_each(|cause| write!(f, ": {cause}"))
    }
}

/// A value that a process body can return.
///
/// `()` is a normal exit, and an [`ExitReason`] is used as is. `Ok` converts its value.
/// `Err` exits with the error and its causes, and settles a
/// `Failure` as escalated. The error can be one of the library's, a
/// string, an [`std::io::Error`], an [`anyhow::Error`] or a `Box<dyn Error + Send + Sync>`. With
/// either of the last two, `?` accepts any error.
pub trait IntoExit {
    /// Converts the value into an exit reason.
    fn into_exit(self) -> ExitReason;
}

impl IntoExit for () {
    fn into_exit(self) -> ExitReason {
        ExitReason::Normal
    }
}

impl IntoExit for ExitReason {
    fn into_exit(self) -> ExitReason {
        self
    }
}

impl<T: IntoExit, E: Into<ExitReason>> IntoExit for Result<T, E> {
    fn into_exit(self) -> ExitReason {
        match self {
            Ok(end) => end.into_exit(),
            Err(error) => error.into(),
        }
    }
}

impl From<Box<dyn Error + Send + Sync>> for ExitReason {
    fn from(error: Box<dyn Error + Send + Sync>) -> Self {
        Self::error(&*error)
    }
}

impl From<anyhow::Error> for ExitReason {
    fn from(error: anyhow::Error) -> Self {
        Self::error(error.as_ref())
    }
}

impl From<String> for ExitReason {
    fn from(message: String) -> Self {
        Self::failed(message)
    }
}

impl From<&str> for ExitReason {
    fn from(message: &str) -> Self {
        Self::failed(message)
    }
}

impl From<std::io::Error> for ExitReason {
    fn from(error: std::io::Error) -> Self {
        Self::error(&error)
    }
}
