//! Faults as data.

use std::collections::BTreeSet;

use super::{episode, node, plan};
use crate::fault::{Fault, Target};
use crate::plan::fault::FAULTS;
use crate::report::describe_episode;

/// Returns the limits of a link, an uplink and a disk.
pub(super) const fn limits(bytes_per_second: u64) -> [Fault; 3] {
    [
        Fault::LinkBandwidth { bytes_per_second },
        Fault::UplinkBandwidth { bytes_per_second },
        Fault::DiskThroughput { bytes_per_second },
    ]
}

#[test]
fn every_fault_has_a_unique_name_and_description() {
    let names = BTreeSet::from_iter(FAULTS.iter().map(|(fault, _)| fault.word()));
    let descriptions = BTreeSet::from_iter(FAULTS.iter().map(|(_, description)| description));
    assert_eq!([names.len(), descriptions.len()], [FAULTS.len(); 2]);
}

#[test]
fn every_fault_is_valid_and_survives_serialization() {
    let examples = FAULTS.iter().map(|(fault, _)| *fault);
    for fault in examples.chain(limits(u64::MAX)) {
        assert_eq!(plan([episode(fault, node(1), 0, 1)]).validate(), Ok(()));
        let json = serde_json::to_string(&fault).unwrap();
        assert_eq!(serde_json::from_str::<Fault>(&json).unwrap(), fault);
        let bytes = postcard::to_vec(&fault).unwrap();
        assert_eq!(postcard::from_bytes::<Fault>(&bytes).unwrap(), fault);
    }
}

#[test]
fn fault_is_shown_with_its_name_and_rate() {
    let fault = Fault::DiskThroughput {
        bytes_per_second: 500,
    };
    assert_eq!(
        describe_episode(&episode(fault, node(2), 10, 30)),
        "disk_throughput on n2 (500 bytes/s) at 10ms for 20ms"
    );
}

#[test]
fn reordering_with_an_invalid_probability_is_rejected() {
    for probability in [-1.0, -0.5, 2.0, f64::MIN, f64::NEG_INFINITY, f64::NAN] {
        let window = super::ms(1_000);
        let fault = Fault::Reorder {
            probability,
            window,
        };
        assert!(fault.validate().is_err());
    }
}

#[test]
fn rate_of_zero_and_disk_target_are_rejected() {
    let error = |bytes_per_second, target| {
        let fault = Fault::DiskThroughput { bytes_per_second };
        let invalid = plan([episode(fault, target, 0, 1)]).validate();
        invalid.unwrap_err().to_string()
    };
    assert_eq!(
        error(0, node(1)),
        "episode 0: bytes_per_second is 0, but must be at least 1"
    );
    let on_disk = error(1, Target::disk(Target::LEADER));
    assert!(on_disk.ends_with("must target the node"), "{on_disk}");
}
