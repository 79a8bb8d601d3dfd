//! Handling of `SIGINT` and `SIGTERM`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::error::CommandError;
use crate::exit_code::ExitCode;

/// A flag that the first termination signal sets. A second signal exits the process.
pub(crate) struct Interruption(Arc<AtomicBool>);

impl Interruption {
    /// Installs the signal handlers.
    pub(crate) fn awaited() -> Result<Self, CommandError> {
        let wanted = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM] {
            listen(signal, &wanted).map_err(|error| {
                CommandError::internal("cannot install signal handlers", &error)
            })?;
        }
        Ok(Self(wanted))
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns the flag that the first signal sets.
    pub(crate) fn flag(&self) -> Arc<AtomicBool> {
        self.0.clone()
    }
}

fn listen(signal: i32, wanted: &Arc<AtomicBool>) -> io::Result<()> {
    let code = ExitCode::Interrupted.number();
    // Order matters: the shutdown handler must see the flag unset on the first signal.
    flag::register_conditional_shutdown(signal, code.into(), wanted.clone())?;
    flag::register(signal, wanted.clone())?;
    Ok(())
}
