//! The form in which a [`Fault`] is serialized and printed.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::extended::ExtendedFault;
use super::kind::{Delay, Fault};

/// Defines [`StoredFault`] and its conversions from one list of variants.
macro_rules! stored_fault {
    ($($variant:ident $(($item:ident: $item_type:ty))? $({ $($field:ident: $type:ty),* })?,)*) => {
        /// The variants of [`Fault`], followed by one for extended faults. Digests depend on
        /// their order.
        #[derive(Debug, Serialize, Deserialize)]
        #[serde(rename = "Fault")]
        pub(super) enum StoredFault {
            $($variant $(($item_type))? $({ $($field: $type),* })?,)*
            Extended(ExtendedFault),
        }

        impl From<Fault> for StoredFault {
            fn from(fault: Fault) -> Self {
                if let Some(extended) = fault.extended() {
                    return Self::Extended(extended);
                }
                match fault {
                    $(Fault::$variant $(($item))? $({ $($field),* })? => {
                        Self::$variant $(($item))? $({ $($field),* })?
                    })*
                }
            }
        }

        impl From<StoredFault> for Fault {
            fn from(stored: StoredFault) -> Self {
                match stored {
                    $(StoredFault::$variant $(($item))? $({ $($field),* })? => {
                        Self::$variant $(($item))? $({ $($field),* })?
                    })*
                    StoredFault::Extended(extended) => extended.into(),
                }
            }
        }
    };
}

stored_fault! {
    Drop { probability: f64 },
    Delay(delay: Delay),
    Duplicate { probability: f64 },
    Reorder { probability: f64, window: Duration },
    Hold,
    Cut { in_flight: bool },
    Crash { wipe_disk: bool },
    Pause,
    Slow { factor: f64 },
    ClockOffset { offset_ms: i64 },
    ClockDrift { rate_ppm: i64 },
    TornTail,
    DiskError { probability: f64 },
    DiskFull,
}

impl fmt::Debug for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&StoredFault::from(*self), f)
    }
}
