//! Tests of locks that look at events, keys or time.

use std::time::Duration;

use super::fixture::{LONG, TTL, for_all_seeds};
use crate::coordination::{
    LockError, LossCause, MultiLock, Mutex, ReadWriteLock, ReleaseError, Semaphore, SessionEnd,
};
use crate::runtime::timeout;

#[test]
fn deleting_the_key_takes_the_lock_from_its_holder() {
    for_all_seeds(async |fixture| {
        let session = fixture.session().await;
        let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
        let place = fixture.keys().await.remove(0);
        let store = fixture.store.clone();
        fixture.spawn(async move {
            store
                .delete(crate::store::KeyRange::key(place))
                .await
                .unwrap();
        });
        assert_eq!(held.lost().await, LossCause::Removed);
        assert!(!held.is_held());
        fixture.finish().await;
    });
}
