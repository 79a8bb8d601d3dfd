//! The serialized form of a [`Fault`], which plans, traces and their digests have.
//!
//! The faults of release 0.1.0 are variants at the top level, as in `{"Crash": …}`. All others are
//! nested in a last variant, as in `{"Extended": "Kill"}`. A digest covers the positions of the
//! variants, so add a new fault at the end of the second list and change nothing else.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::kind::{Corruption, Delay, Fault};

/// Defines the serialized form and its conversions from the variants at each level.
macro_rules! stored_faults {
    (
        top_level {
            $($top:ident $(($top_item:ident: $top_item_type:ty))?
                $({ $($top_field:ident: $top_type:ty),* })?,)*
        }
        nested {
            $($nested:ident $(($item:ident: $item_type:ty))? $({ $($field:ident: $type:ty),* })?,)*
        }
    ) => {
        #[derive(Serialize, Deserialize)]
        #[serde(rename = "Fault")]
        enum Stored {
            $($top $(($top_item_type))? $({ $($top_field: $top_type),* })?,)*
            Extended(Nested),
        }

        #[derive(Serialize, Deserialize)]
        #[serde(rename = "Fault", deny_unknown_fields)]
        enum Nested {
            $($nested $(($item_type))? $({ $($field: $type),* })?,)*
        }

        impl Stored {
            const fn of(fault: Fault) -> Self {
                match fault {
                    $(Fault::$top $(($top_item))? $({ $($top_field),* })? => {
                        Self::$top $(($top_item))? $({ $($top_field),* })?
                    })*
                    $(Fault::$nested $(($item))? $({ $($field),* })? => {
                        Self::Extended(Nested::$nested $(($item))? $({ $($field),* })?)
                    })*
                }
            }

            const fn into_fault(self) -> Fault {
                match self {
                    $(Self::$top $(($top_item))? $({ $($top_field),* })? => {
                        Fault::$top $(($top_item))? $({ $($top_field),* })?
                    })*
                    $(Self::Extended(Nested::$nested $(($item))? $({ $($field),* })?) => {
                        Fault::$nested $(($item))? $({ $($field),* })?
                    })*
                }
            }
        }
    };
}

stored_faults! {
    top_level {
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
    nested {
        Corrupt(corruption: Corruption),
        LinkBandwidth { bytes_per_second: u64 },
        UplinkBandwidth { bytes_per_second: u64 },
        DiskThroughput { bytes_per_second: u64 },
        Stop,
        Kill,
        StoreErrors,
        FaultPoints,
        Reset,
        FailedWrite,
        FailedSync,
        PortDelay { milliseconds: u64 },
        LowLimits,
        SplitSegments { delay_max: Duration },
    }
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored::of(*self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Stored::deserialize(deserializer).map(Stored::into_fault)
    }
}

#[cfg(test)]
mod tests {
    use super::super::kind::FAULTS;
    use super::*;

    #[test]
    fn faults_keep_the_json_of_earlier_releases() {
        let bytes_per_second = 500;
        let cases = [
            (Fault::Pause, r#""Pause""#),
            (
                Fault::Crash { wipe_disk: true },
                r#"{"Crash":{"wipe_disk":true}}"#,
            ),
            (Fault::Kill, r#"{"Extended":"Kill"}"#),
            (
                Fault::Corrupt(Corruption::ZeroPage),
                r#"{"Extended":{"Corrupt":"ZeroPage"}}"#,
            ),
            (
                Fault::DiskThroughput { bytes_per_second },
                r#"{"Extended":{"DiskThroughput":{"bytes_per_second":500}}}"#,
            ),
        ];
        for (fault, json) in cases {
            assert_eq!(serde_json::to_string(&fault).unwrap(), json);
            assert_eq!(serde_json::from_str::<Fault>(json).unwrap(), fault);
        }
    }

    #[test]
    fn faults_keep_the_positions_that_digests_cover() {
        let top_level = "drop delay_uniform duplicate reorder hold cut crash pause slow clock_offset \
                         clock_drift torn_tail disk_error disk_full";
        let nested = "flip_bit link_bandwidth uplink_bandwidth disk_throughput stop kill store_errors \
                      fault_points reset failed_write failed_sync port_delay low_limits \
                      split_segments";
        let bytes = |word: &str| {
            let (fault, _) = FAULTS
                .iter()
                .find(|(fault, _)| fault.word() == word)
                .unwrap();
            postcard::to_vec(fault).unwrap()
        };
        for (position, word) in (0..).zip(top_level.split(' ')) {
            assert_eq!(bytes(word)[0], position, "{word}");
        }
        for (position, word) in (0..).zip(nested.split(' ')) {
            assert_eq!(bytes(word)[..2], [14, position], "{word}");
        }
    }
}
