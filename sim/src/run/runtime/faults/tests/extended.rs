//! Extended faults as data.

use super::{episode, node, plan};
use crate::fault::{Corruption, ExtendedFault, Fault, Target};
use crate::report::describe_episode;

/// Returns the limits of a link, an uplink and a disk.
pub(super) const fn limits(bytes_per_second: u64) -> [ExtendedFault; 3] {
    [
        ExtendedFault::LinkBandwidth { bytes_per_second },
        ExtendedFault::UplinkBandwidth { bytes_per_second },
        ExtendedFault::DiskThroughput { bytes_per_second },
    ]
}

fn all() -> impl Iterator<Item = ExtendedFault> {
    let rates = [1, u64::MAX].into_iter().flat_map(limits);
    let corruptions = Corruption::ALL.iter().copied().map(ExtendedFault::Corrupt);
    rates.chain(corruptions).chain([
        ExtendedFault::Stop,
        ExtendedFault::Kill,
        ExtendedFault::StoreErrors,
        ExtendedFault::FaultPoints,
        ExtendedFault::Reset,
        ExtendedFault::FailedWrite,
        ExtendedFault::FailedSync,
        ExtendedFault::LowLimits,
        ExtendedFault::PortDelay { milliseconds: 7 },
    ])
}

#[test]
fn extended_faults_survive_conversion_and_serialization() {
    for extended in all() {
        let fault = Fault::from(extended);
        assert_eq!(fault.extended(), Some(extended));
        assert_eq!(plan([episode(fault, node(1), 0, 1)]).validate(), Ok(()));
        let json = serde_json::to_string(&fault).unwrap();
        assert_eq!(serde_json::from_str::<Fault>(&json).unwrap(), fault);
        let bytes = postcard::to_vec(&fault).unwrap();
        assert_eq!(postcard::from_bytes::<Fault>(&bytes).unwrap(), fault);
    }
}

#[test]
fn extended_fault_is_shown_under_its_own_name() {
    let fault = Fault::from(ExtendedFault::DiskThroughput {
        bytes_per_second: 500,
    });
    assert_eq!(
        serde_json::to_string(&fault).unwrap(),
        r#"{"Extended":{"DiskThroughput":{"bytes_per_second":500}}}"#
    );
    assert_eq!(
        format!("{fault:?}"),
        "Extended(DiskThroughput { bytes_per_second: 500 })"
    );
    assert_eq!(
        describe_episode(&episode(fault, node(2), 10, 30)),
        "disk_throughput on n2 (500 bytes/s) at 10ms for 20ms"
    );
}

#[test]
fn invalid_reordering_is_not_an_extended_fault() {
    for probability in [-1.0, -0.5, 2.0, f64::MIN, f64::NEG_INFINITY, f64::NAN] {
        let window = super::ms(1_000);
        let fault = Fault::Reorder {
            probability,
            window,
        };
        assert_eq!(fault.extended(), None);
        assert!(fault.validate().is_err());
    }
}

#[test]
fn rate_of_zero_and_disk_target_are_rejected() {
    let error = |bytes_per_second, target| {
        let fault = ExtendedFault::DiskThroughput { bytes_per_second }.into();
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
