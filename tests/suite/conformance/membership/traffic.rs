//! Size and rate of membership messages.

use std::collections::BTreeMap;

use steadfast::membership::MembershipConfig;
use steadfast::runtime::NodeId;
use steadfast_sim::trace::{NetEvent, TraceEvent};

use super::fixture::History;
use crate::conformance::harness::{Cluster, SECOND};

/// Counts the messages that each node sent in each second.
fn sends(history: &History) -> BTreeMap<(NodeId, u64), u64> {
    let mut sends = BTreeMap::new();
    for record in history.trace() {
        if let TraceEvent::Net(NetEvent::Sent { message, .. } | NetEvent::Refused { message }) =
            &record.event
        {
            let second = record.time / 1_000_000_000;
            *sends.entry((message.from, second)).or_default() += 1;
        }
    }
    sends
}

#[test]
fn idle_message_rate_is_independent_of_cluster_size() {
    let config = MembershipConfig::fast("test");
    // Per period: a probe and its ack, and a member request and its response.
    let idle_rate =
        2.0 / config.probe_period.as_secs_f64() + 2.0 / config.announce_period.as_secs_f64();
    for size in [10, 20, 40, 100] {
        let history = Cluster::membership(size)
            .length(35 * SECOND)
            .converges_within(10 * SECOND)
            .run(u64::from(size));
        let sends = sends(&history);
        let idle = |node| {
            let seconds = (15..35).map(|second| sends.get(&(node, second)).copied().unwrap_or(0));
            seconds.collect::<Vec<_>>()
        };
        let all: Vec<_> = (1..=size).map(|node| idle(NodeId(node))).collect();
        let total: u64 = all.iter().flatten().sum();
        let mean = total as f64 / 20.0 / f64::from(size);
        let totals = all.iter().map(|node| node.iter().sum::<u64>());
        let busiest = totals.max().unwrap_or(0) as f64 / 20.0;
        let burst = all.iter().flatten().max().copied().unwrap_or(0);
        let start = sends.values().max().copied().unwrap_or(0);
        let expected = 0.9 * idle_rate..1.1 * idle_rate;
        assert!(expected.contains(&mean), "{mean} of {idle_rate}");
        assert!(busiest < 1.5 * idle_rate, "{busiest} of {idle_rate}");
        assert!(burst < 30, "{burst}");
        // Even startup stays within one second's rate limit plus the burst allowance.
        let limit = 2 * u64::from(config.sends_per_second_max);
        assert!(start <= limit, "{start}");
    }
}

#[test]
fn cluster_converges_within_a_tight_rate_limit() {
    let history = Cluster::membership(10)
        .configured(|_| {
            MembershipConfig::fast("test")
                .seeds([NodeId(1)])
                .sends_per_second_max(16)
        })
        .lossy(0.1)
        .length(40 * SECOND)
        .converges_within(20 * SECOND)
        .run(1);
    for ((node, second), sends) in sends(&history).into_iter().filter(|((_, at), _)| *at < 39) {
        assert!(sends <= 32, "{node} sent {sends} in second {second}");
    }
}

#[test]
fn cluster_converges_within_the_message_size_limit() {
    let len_max = 256;
    let history = Cluster::membership(40)
        .configured(|_| {
            let config = MembershipConfig::fast("test").seeds([NodeId(1)]);
            config.message_len_max(256)
        })
        .length(30 * SECOND)
        .converges_within(20 * SECOND)
        .run(1);
    let mut longest = 0;
    for record in history.trace() {
        if let TraceEvent::Net(NetEvent::Sent { len, .. }) = &record.event {
            longest = longest.max(*len);
        }
    }
    // Long enough to have been at the limit, never over it.
    assert!((len_max - 16..=len_max).contains(&longest), "{longest}");
}
