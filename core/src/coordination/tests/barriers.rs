//! Tests of barriers: timeouts and ended sessions.

use std::time::Duration;

use super::fixture::{LONG, for_all_seeds};
use crate::coordination::{Barrier, BarrierError, SessionEnd};

#[test]
fn wait_fails_on_timeout_or_session_end() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        let held = Barrier::new(&a, "x").hold().await.unwrap();
        let within = Duration::from_secs(2);
        let waited = Barrier::new(&b, "x").wait(within).await;
        let barrier = "x".into();
        assert_eq!(waited, Err(BarrierError::TimedOut { barrier, within }));
        let closing = b.clone();
        fixture.spawn(async move { closing.close().await.unwrap() });
        let waited = Barrier::new(&b, "x").wait(LONG).await;
        let (barrier, end) = ("x".into(), SessionEnd::Closed);
        assert_eq!(waited, Err(BarrierError::SessionEnded { barrier, end }));
        held.release().await.unwrap();
        fixture.finish().await;
    });
}
