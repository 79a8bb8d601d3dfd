//! A type-erased clock, so that its users are compiled only once, in this crate.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::{BoxFuture, Clock, Timestamp};

trait DynClock: Send + Sync {
    fn now(&self) -> Timestamp;
    fn unix_time(&self) -> Duration;
    fn sleep_until(&self, deadline: Timestamp) -> BoxFuture<'static, ()>;
}

impl<C: Clock + Send + Sync> DynClock for C {
    fn now(&self) -> Timestamp {
        Clock::now(self)
    }

    fn unix_time(&self) -> Duration {
        Clock::unix_time(self)
    }

    fn sleep_until(&self, deadline: Timestamp) -> BoxFuture<'static, ()> {
        Box::pin(Clock::sleep_until(self, deadline))
    }
}

#[derive(Clone)]
pub(super) struct AnyClock(Arc<dyn DynClock>);

impl AnyClock {
    pub(super) fn new(clock: impl Clock + Send + Sync + 'static) -> Self {
        Self(Arc::new(clock))
    }
}

impl Clock for AnyClock {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn unix_time(&self) -> Duration {
        self.0.unix_time()
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        self.0.sleep_until(deadline)
    }
}
