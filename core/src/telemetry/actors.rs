//! The metrics of actors, by type. Without the feature `http`, there are none.

#[cfg(not(feature = "http"))]
pub(crate) use disabled::ActorMetrics;
#[cfg(feature = "http")]
pub(crate) use enabled::{ActorFamilies, ActorMetrics};

/// The result of a call, as its caller sees it.
#[derive(Clone, Copy)]
pub(crate) enum CallOutcome {
    Replied,
    Overloaded,
    NotDelivered,
    Unknown,
    Failed,
}

#[cfg(feature = "http")]
mod enabled {
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    use prometheus_client::metrics::counter::Counter;
    use prometheus_client::metrics::family::Family;
    use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
    use prometheus_client::registry::Registry;

    use super::super::metrics::{SECONDS, add};
    use super::CallOutcome;
    use crate::sync::RwLock;

    /// The labels of [`CallOutcome`], in its order.
    const OUTCOMES: [&str; 5] = ["ok", "overloaded", "not_delivered", "unknown", "failed"];

    type Labels<const N: usize> = [(&'static str, &'static str); N];
    type Histograms = Family<Labels<1>, Histogram, fn() -> Histogram>;

    /// The metrics of all types on one node.
    pub(crate) struct ActorFamilies {
        calls: Family<Labels<2>, Counter>,
        latency: Histograms,
        checkpoints: Histograms,
        sizes: Histograms,
        by_type: RwLock<BTreeMap<&'static str, Arc<ActorMetrics>>>,
    }

    impl ActorFamilies {
        pub(in super::super) fn new(registry: &mut Registry) -> Self {
            let seconds = || {
                Histograms::new_with_constructor(|| {
                    Histogram::new([0.000_1, 0.000_3].into_iter().chain(SECONDS))
                })
            };
            let bytes = || Histogram::new(exponential_buckets(64.0, 2.0, 13));
            let calls = "Calls from this node to actors, by type and outcome";
            let latency = "Time from a call on this node to its reply, by actor type";
            let checkpoints = "Time to store an actor's state, by type";
            let sizes = "Size of the states that were stored, by actor type";
            Self {
                calls: add(registry, "actor_calls", calls, Family::default()),
                latency: add(registry, "actor_call_seconds", latency, seconds()),
                checkpoints: add(registry, "actor_checkpoint_seconds", checkpoints, seconds()),
                sizes: add(
                    registry,
                    "actor_state_bytes",
                    sizes,
                    Histograms::new_with_constructor(bytes),
                ),
                by_type: RwLock::default(),
            }
        }

        pub(crate) fn of(&self, actor_type: &'static str) -> Arc<ActorMetrics> {
            if let Some(known) = self.by_type.read().get(actor_type) {
                return known.clone();
            }
            let labels = [("type", actor_type)];
            let counter = |outcome| {
                let labels = [("type", actor_type), ("outcome", outcome)];
                self.calls.get_or_create(&labels).clone()
            };
            let metrics = Arc::new(ActorMetrics {
                calls: OUTCOMES.map(counter),
                latency: self.latency.get_or_create(&labels).clone(),
                checkpoints: self.checkpoints.get_or_create(&labels).clone(),
                sizes: self.sizes.get_or_create(&labels).clone(),
            });
            self.by_type.write().insert(actor_type, metrics.clone());
            metrics
        }
    }

    /// The metrics of one type.
    pub(crate) struct ActorMetrics {
        calls: [Counter; OUTCOMES.len()],
        latency: Histogram,
        checkpoints: Histogram,
        sizes: Histogram,
    }

    impl ActorMetrics {
        pub(crate) fn count_call(&self, outcome: CallOutcome, took: Duration) {
            self.calls[outcome as usize].inc();
            if let CallOutcome::Replied = outcome {
                self.latency.observe(took.as_secs_f64());
            }
        }

        pub(crate) fn count_save(&self, len: usize, took: Duration) {
            self.checkpoints.observe(took.as_secs_f64());
            #[expect(clippy::cast_precision_loss, reason = "no state is that large")]
            self.sizes.observe(len as f64);
        }
    }
}

#[cfg(not(feature = "http"))]
mod disabled {
    use std::time::Duration;

    pub(crate) struct ActorMetrics(std::convert::Infallible);

    impl ActorMetrics {
        pub(crate) const fn count_call(&self, _: super::CallOutcome, _: Duration) {
            match self.0 {}
        }

        pub(crate) const fn count_save(&self, _: usize, _: Duration) {
            match self.0 {}
        }
    }
}
