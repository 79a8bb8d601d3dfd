//! Strategies for faults and episodes.

use std::time::Duration;

use proptest::prelude::{Just, Strategy};
use proptest::strategy::{BoxedStrategy, Union};
use proptest::{bool, collection, prop_oneof, sample};
use steadfast_base::runtime::NodeId;

use crate::fault::{Corruption, Delay, Episode, Fault, FaultKind, Start, Target};
use crate::plan::Key;

/// Maximum number of episodes in a plan.
const EPISODES_MAX: usize = 8;

/// Maximum duration of an episode, in milliseconds.
const LENGTH_MAX: u64 = 3_000;

/// Maximum additional delay, in milliseconds.
const DELAY_MAX: u64 = 500;

/// Generates up to 8 episodes of the given fault kinds for a cluster of `nodes` nodes. Each
/// starts no later than `last` and lasts up to 3 seconds. Rates range from 100 kB/s to
/// 100 MB/s, and shrink towards the highest.
///
/// # Panics
///
/// Panics if `kinds` is empty or `nodes` is zero.
pub fn episodes(
    kinds: &[FaultKind],
    nodes: u32,
    last: Duration,
) -> impl Strategy<Value = Vec<Episode>> + use<> {
    let of_kinds = kinds.iter().map(|kind| {
        let target = if kind.is_on_links() {
            links(nodes)
        } else {
            node(nodes).prop_map(Target::Node).boxed()
        };
        (of_kind(*kind), target).boxed()
    });
    let last = u64::try_from(last.as_millis()).unwrap_or(u64::MAX);
    let episode = (Union::new(of_kinds), 0..=last, 1..=LENGTH_MAX);
    let episode = episode.prop_map(|((fault, target), start, length)| Episode {
        fault,
        target,
        start: Start::At(Duration::from_millis(start)),
        duration: Some(Duration::from_millis(length)),
    });
    collection::vec(episode, 0..=EPISODES_MAX)
}

/// Generates a fault of one of the given kinds. Shrinks towards the first kind and towards
/// a probability of 1.
///
/// # Panics
///
/// Panics if `kinds` is empty.
pub fn faults(kinds: &[FaultKind]) -> impl Strategy<Value = Fault> + use<> {
    Union::new(kinds.iter().map(|kind| of_kind(*kind)))
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only parameters need a strategy"
)]
fn of_kind(kind: FaultKind) -> BoxedStrategy<Fault> {
    let rate = (0..=10_u32).prop_map(|halvings| 102_400_000_u64 >> halvings);
    match kind {
        FaultKind::Drop => {
            (probability().prop_map(|probability| Fault::Drop { probability })).boxed()
        }
        FaultKind::Delay => delay().prop_map(Fault::Delay).boxed(),
        FaultKind::Duplicate => probability()
            .prop_map(|probability| Fault::Duplicate { probability })
            .boxed(),
        FaultKind::Reorder => (probability(), time())
            .prop_map(|(probability, window)| Fault::Reorder {
                probability,
                window,
            })
            .boxed(),
        FaultKind::Cut => bool::ANY
            .prop_map(|in_flight| Fault::Cut { in_flight })
            .boxed(),
        FaultKind::Slow => (2..=50_u32)
            .prop_map(|factor| Fault::Slow {
                factor: f64::from(factor),
            })
            .boxed(),
        FaultKind::ClockOffset => (-3_600_000..=3_600_000_i64)
            .prop_map(|offset_ms| Fault::ClockOffset { offset_ms })
            .boxed(),
        FaultKind::ClockDrift => (-200_000..=200_000_i64)
            .prop_map(|rate_ppm| Fault::ClockDrift { rate_ppm })
            .boxed(),
        FaultKind::DiskError => probability()
            .prop_map(|probability| Fault::DiskError { probability })
            .boxed(),
        FaultKind::Corrupt => sample::select(Corruption::ALL)
            .prop_map(Fault::Corrupt)
            .boxed(),
        FaultKind::LinkBandwidth => rate
            .prop_map(|bytes_per_second| Fault::LinkBandwidth { bytes_per_second })
            .boxed(),
        FaultKind::UplinkBandwidth => rate
            .prop_map(|bytes_per_second| Fault::UplinkBandwidth { bytes_per_second })
            .boxed(),
        FaultKind::DiskThroughput => rate
            .prop_map(|bytes_per_second| Fault::DiskThroughput { bytes_per_second })
            .boxed(),
        FaultKind::SplitSegments => time()
            .prop_map(|delay_max| Fault::SplitSegments { delay_max })
            .boxed(),
        _ => Just(kind.sample(Key::new(0, "strategy"), Duration::ZERO)).boxed(),
    }
}

/// Generates a probability that shrinks towards 1.
fn probability() -> impl Strategy<Value = f64> {
    (0..100_u32).prop_map(|missing| f64::from(100 - missing) / 100.0)
}

fn time() -> impl Strategy<Value = Duration> {
    (1..=DELAY_MAX).prop_map(Duration::from_millis)
}

fn delay() -> impl Strategy<Value = Delay> {
    prop_oneof![
        (time(), 0..=DELAY_MAX).prop_map(|(min, more)| Delay::Uniform {
            min,
            max: min + Duration::from_millis(more),
        }),
        time().prop_map(|mean| Delay::Exponential { mean }),
        (time(), probability()).prop_map(|(slow, slow_probability)| Delay::Bimodal {
            fast: Duration::ZERO,
            slow,
            slow_probability,
        }),
    ]
}

pub(super) fn node(nodes: u32) -> impl Strategy<Value = NodeId> + use<> {
    (1..=nodes).prop_map(NodeId)
}

/// Generates a network target: an isolated node, a link, a partition, or the whole network.
fn links(nodes: u32) -> BoxedStrategy<Target> {
    if nodes < 2 {
        return Just(Target::All).boxed();
    }
    prop_oneof![
        node(nodes).prop_map(Target::Node),
        (1..=nodes, 1..nodes).prop_map(move |(from, further)| Target::Link {
            from: NodeId(from),
            to: NodeId((from + further - 1) % nodes + 1),
        }),
        (1..nodes).prop_map(move |last| Target::Between {
            left: (1..=last).map(NodeId).collect(),
            right: (last + 1..=nodes).map(NodeId).collect(),
        }),
        Just(Target::All),
    ]
    .boxed()
}
