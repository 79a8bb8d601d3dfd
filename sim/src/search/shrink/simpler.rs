//! Simpler faults, targets, durations and numbers, ordered simplest first.

use std::time::Duration;

use steadfast_base::runtime::NodeId;

use crate::fault::{Corruption, Delay, Fault, Target};

/// The maximum number of single nodes tried in place of `Target::All`.
const NODES_TRIED_MAX: u32 = 5;

/// The highest rate tried, in bytes per second.
const RATE_MAX: u64 = 1_000_000_000;

/// Returns simpler faults that may have the same effect. A disk fault is only replaced by
/// disk faults.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a fault need not have a simpler form"
)]
pub(super) fn faults(fault: &Fault, is_on_disk: bool) -> Vec<Fault> {
    const CRASH: Fault = Fault::Crash { wipe_disk: false };
    const CUT: Fault = Fault::Cut { in_flight: false };
    let certain = 1.0;
    let simplest = if is_on_disk { Fault::Hold } else { CUT };
    let mut simpler = match *fault {
        Fault::Crash { wipe_disk: true } | Fault::Pause => vec![CRASH],
        Fault::Slow { factor } => vec![
            CRASH,
            Fault::Pause,
            Fault::Slow {
                factor: factor.round(),
            },
        ],
        Fault::Cut { in_flight: true } => vec![CUT],
        Fault::Drop { .. } => vec![
            CUT,
            Fault::Drop {
                probability: certain,
            },
        ],
        Fault::Hold if !is_on_disk => vec![CUT],
        Fault::Delay(delay) => {
            let same = |time| {
                Fault::Delay(Delay::Uniform {
                    min: time,
                    max: time,
                })
            };
            let longest = match delay {
                Delay::Uniform { max, .. } => max,
                Delay::Exponential { mean } => mean,
                Delay::Bimodal { slow, .. } => slow,
            };
            let mut simpler = vec![simplest];
            simpler.extend(durations(longest).into_iter().map(same));
            if !matches!(delay, Delay::Uniform { min, max } if min == max) {
                simpler.push(same(longest));
            }
            simpler
        }
        Fault::Duplicate { .. } => vec![Fault::Duplicate {
            probability: certain,
        }],
        Fault::Reorder { window, .. } => vec![Fault::Reorder {
            probability: certain,
            window,
        }],
        Fault::DiskError { .. } => vec![Fault::DiskError {
            probability: certain,
        }],
        Fault::ClockOffset { offset_ms } => signed(offset_ms)
            .map(|offset_ms| Fault::ClockOffset { offset_ms })
            .collect(),
        Fault::ClockDrift { rate_ppm } => signed(rate_ppm)
            .map(|rate_ppm| Fault::ClockDrift { rate_ppm })
            .collect(),
        Fault::SplitSegments { delay_max } => durations(delay_max)
            .into_iter()
            .map(|delay_max| Fault::SplitSegments { delay_max })
            .collect(),
        Fault::Corrupt(_) => vec![Fault::Corrupt(Corruption::FlipBit)],
        _ => with_higher_rates(*fault),
    };
    simpler.retain(|other| other != fault);
    simpler
}

/// Returns milder or rounder forms of a fault that has a rate. A rate is never lowered, because a
/// correct program may fail at a lower one.
fn with_higher_rates(fault: Fault) -> Vec<Fault> {
    let Some(rate) = fault.rate().filter(|rate| (1..RATE_MAX).contains(rate)) else {
        return Vec::new();
    };
    let magnitude = 10_u64.pow(rate.ilog10());
    let mut rates = vec![magnitude * 10, rate.next_multiple_of(magnitude)];
    rates.dedup();
    let higher = rates.into_iter().filter(|higher| *higher > rate);
    higher.map(|rate| fault.with_rate(rate)).collect()
}

/// Returns targets that are narrower, or equivalent and simpler.
pub(super) fn targets(target: &Target, nodes: u32) -> Vec<Target> {
    match target {
        Target::All => {
            let nodes = 1..=nodes.min(NODES_TRIED_MAX);
            nodes.map(|node| Target::Node(NodeId(node))).collect()
        }
        Target::Between { left, right } => {
            let mut simpler = Vec::new();
            for (side, other) in [(left, right), (right, left)] {
                if let [node] = side.as_slice()
                    && other.len() + 1 == nodes as usize
                {
                    simpler.push(Target::Node(*node));
                }
            }
            simpler.extend(with_fewer(left).map(|left| Target::Between {
                left,
                right: right.clone(),
            }));
            simpler.extend(with_fewer(right).map(|right| Target::Between {
                left: left.clone(),
                right,
            }));
            simpler
        }
        Target::OneWay { from, to } => {
            if let ([from], [to]) = (from.as_slice(), to.as_slice()) {
                let from = *from;
                let to = *to;
                return vec![Target::Link { from, to }];
            }
            let fewer_senders = with_fewer(from).map(|from| Target::OneWay {
                from,
                to: to.clone(),
            });
            let fewer_receivers = with_fewer(to).map(|to| Target::OneWay {
                from: from.clone(),
                to,
            });
            fewer_senders.chain(fewer_receivers).collect()
        }
        Target::Node(_) | Target::Leader | Target::Link { .. } => Vec::new(),
    }
}

/// Returns each nonempty list obtained by removing one node.
fn with_fewer(nodes: &[NodeId]) -> impl Iterator<Item = Vec<NodeId>> {
    let count = if nodes.len() > 1 { nodes.len() } else { 0 };
    (0..count).map(|index| {
        let mut fewer = nodes.to_vec();
        fewer.remove(index);
        fewer
    })
}

/// Returns shorter, rounder durations of at least a millisecond.
pub(super) fn durations(time: Duration) -> Vec<Duration> {
    // Fractions of a millisecond only add noise.
    let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let mut shorter: Vec<_> = numbers(millis).into_iter().collect();
    shorter.push(millis);
    shorter.retain(|shorter| *shorter > 0);
    let mut shorter: Vec<_> = shorter.into_iter().map(Duration::from_millis).collect();
    shorter.retain(|shorter| *shorter < time);
    shorter
}

/// Returns smaller numbers in ascending order: much smaller ones first, then rounded ones.
pub(super) fn numbers(number: u64) -> Vec<u64> {
    let mut smaller = vec![
        0,
        1,
        rounded(number / 10, 1),
        rounded(number / 2, 1),
        rounded(number, 1),
        rounded(number, 2),
    ];
    smaller.retain(|smaller| *smaller < number);
    smaller.sort();
    smaller.dedup();
    smaller
}

/// Returns nonzero numbers of the same sign and smaller magnitude.
fn signed(number: i64) -> impl Iterator<Item = i64> {
    let smaller = numbers(number.unsigned_abs())
        .into_iter()
        .filter(|smaller| *smaller > 0);
    smaller.map(move |smaller| smaller.cast_signed() * number.signum())
}

/// Rounds down to `digits` significant digits.
const fn rounded(number: u64, digits: u32) -> u64 {
    match number.checked_ilog10() {
        Some(log) if log >= digits => {
            let unit = 10_u64.pow(log + 1 - digits);
            number / unit * unit
        }
        _ => number,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    #[test]
    fn numbers_get_smaller_and_rounder() {
        assert_eq!(numbers(1_138), [0, 1, 100, 500, 1_000, 1_100]);
        assert_eq!(numbers(1_000), [0, 1, 100, 500]);
        assert_eq!(numbers(1), [0]);
        assert!(numbers(0).is_empty());
        assert_eq!(signed(-250).collect::<Vec<_>>(), [-1, -20, -100, -200]);
    }

    #[test]
    fn durations_shrink_to_whole_milliseconds() {
        let time = Duration::from_nanos(20_433_738);
        let shorter: Vec<_> = durations(time).iter().map(Duration::as_millis).collect();
        assert_eq!(shorter, [1, 2, 10, 20]);
        assert!(durations(MILLISECOND).is_empty());
    }

    #[test]
    fn fault_simplification_terminates() {
        let mut faults_seen = vec![
            Fault::Slow { factor: 3.7 },
            Fault::Drop { probability: 0.37 },
            Fault::Delay(Delay::Exponential {
                mean: Duration::from_millis(77),
            }),
            Fault::ClockOffset { offset_ms: -86_400 },
            Fault::Crash { wipe_disk: true },
        ];
        let mut steps = 0;
        // Following the last alternative gives the longest chain.
        while let Some(fault) = faults_seen.pop() {
            assert!(fault.validate().is_ok(), "{fault:?}");
            faults_seen.extend(faults(&fault, false).pop());
            steps += 1;
            assert!(steps < 100, "{fault:?}");
        }
    }

    #[test]
    fn partition_of_one_node_simplifies_to_that_node() {
        let [one, two, three] = [1, 2, 3].map(NodeId);
        let alone = Target::Between {
            left: vec![two],
            right: vec![one, three],
        };
        assert_eq!(targets(&alone, 3).first(), Some(&Target::Node(two)));
        let link = Target::OneWay {
            from: vec![two],
            to: vec![three],
        };
        let from = two;
        let to = three;
        assert_eq!(targets(&link, 3), [Target::Link { from, to }]);
    }
}
