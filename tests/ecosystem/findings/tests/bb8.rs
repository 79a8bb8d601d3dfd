//! A bug in bb8 0.9.1. The test fails once it is fixed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A manager whose first `connect` hangs, and whose later ones succeed.
struct Manager(AtomicBool);

impl bb8::ManageConnection for Manager {
    type Connection = ();
    type Error = ();

    async fn connect(&self) -> Result<(), ()> {
        if self.0.swap(false, Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        Ok(())
    }

    async fn is_valid(&self, (): &mut ()) -> Result<(), ()> {
        Ok(())
    }

    fn has_broken(&self, (): &mut ()) -> bool {
        false
    }
}

#[tokio::test]
async fn hanging_connect_keeps_its_slot_after_the_timeout() {
    let builder = bb8::Pool::builder().connection_timeout(Duration::from_millis(50));
    let pool = builder.max_size(1).build_unchecked(Manager(true.into()));
    for _ in 0..20 {
        assert_eq!(pool.get().await.err(), Some(bb8::RunError::TimedOut));
    }
}
