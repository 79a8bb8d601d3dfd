//! The decoded form of a [`Fault`], which is matched, serialized and printed.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::extended::ExtendedFault;
use super::kind::{Delay, Fault};

/// Defines [`AnyFault`] and its conversions from one list of variants.
macro_rules! any_fault {
    ($($variant:ident $(($item:ident: $item_type:ty))? $({ $($field:ident: $type:ty),* })?,)*) => {
        /// Any fault: the variants of [`Fault`], followed by one for extended faults. Digests
        /// depend on their order.
        ///
        /// Match on this type instead of `Fault`, where `Reorder` also holds extended faults.
        #[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
        #[serde(rename = "Fault")]
        pub(crate) enum AnyFault {
            $($variant $(($item_type))? $({ $($field: $type),* })?,)*
            Extended(ExtendedFault),
        }

        impl Fault {
            /// Returns the form in which an extended fault has its own variant.
            pub(crate) const fn decode(self) -> AnyFault {
                if let Some(extended) = self.extended() {
                    return AnyFault::Extended(extended);
                }
                match self {
                    $(Self::$variant $(($item))? $({ $($field),* })? => {
                        AnyFault::$variant $(($item))? $({ $($field),* })?
                    })*
                }
            }
        }

        impl From<AnyFault> for Fault {
            fn from(fault: AnyFault) -> Self {
                match fault {
                    $(AnyFault::$variant $(($item))? $({ $($field),* })? => {
                        Self::$variant $(($item))? $({ $($field),* })?
                    })*
                    AnyFault::Extended(extended) => extended.into(),
                }
            }
        }
    };
}

any_fault! {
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

impl From<Fault> for AnyFault {
    fn from(fault: Fault) -> Self {
        fault.decode()
    }
}

impl fmt::Debug for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.decode(), f)
    }
}
