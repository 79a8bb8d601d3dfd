//! A single node with its workers, names and locks.

use super::*;
use crate::testing::assert_matches;

#[tokio::test]
async fn failing_worker_is_restarted_until_the_intensity_is_exceeded() {
    let starts = Arc::new(AtomicU32::new(0));
    let counted = starts.clone();
    let fail = move |_context: Context| {
        counted.fetch_add(1, Ordering::Relaxed);
        async { Err::<(), _>("no tea") }
    };
    let builder = System::builder().worker("shop", fail);
    let system = builder.start().await.unwrap();
    let error = system.ended().await.unwrap_err().to_string();
    assert_contains(&error, "`app` gave up");
    assert_contains(&error, "no tea");
    assert_eq!(starts.load(Ordering::Relaxed), 4);
    assert!(system.stop().await);
}

#[tokio::test]
async fn run_succeeds_if_a_worker_that_traps_exits_awaits_the_stop() {
    async fn job(context: Context) -> Result<(), SystemError> {
        context.trap_exit(true);
        context.sleep(Duration::from_millis(50)).await;
        context.system()?.stop().await;
        Ok(())
    }
    let builder = System::builder().worker("job", job);
    builder.run_until(pending()).await.unwrap();
}

#[tokio::test]
async fn name_is_registered_until_the_node_stops() {
    let builder = System::builder().names("shops").worker("shop", shop);
    let system = builder.start().await.unwrap();
    let registry = system.registry().unwrap();
    let shop = await_shop(&system).await;
    assert_eq!(registry.whereis("shops", "tea").unwrap(), Some(shop));
    assert!(system.stop().await);
    assert_eq!(registry.whereis("shops", "tea").unwrap(), None);
}

#[tokio::test]
async fn missing_component_error_names_the_builder_method() {
    let system = System::builder().start().await.unwrap();
    let error = system.lock("a", LIMIT).await.unwrap_err().to_string();
    let expected = "this system has no store: add `.store()` to its builder";
    assert_eq!(error, expected);
    let error = system.registry().unwrap_err().to_string();
    let expected = "this system has no registry: add `.names(…)` to its builder";
    assert_eq!(error, expected);
    system.stop().await;
}

#[tokio::test]
async fn lock_excludes_tasks_of_the_same_node() {
    let system = System::builder().store().start().await.unwrap();
    let first = system.lock("archive", LIMIT).await.unwrap();
    let early = system.lock("archive", Duration::from_millis(50)).await;
    assert_matches!(early, Err(SystemError::Lock(_)));
    let token = first.token();
    let (released, second) = tokio::join!(first.release(), system.lock("archive", LIMIT));
    released.unwrap();
    assert!(second.unwrap().token() > token);
    assert!(system.stop().await);
}
