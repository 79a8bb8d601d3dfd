//! A single node with its workers, names, locks and cluster children.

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
    system.stop().await.unwrap();
}

#[tokio::test]
async fn run_succeeds_if_a_worker_that_traps_exits_awaits_the_stop() {
    async fn job(context: Context) -> Result<(), SystemError> {
        context.trap_exit(true);
        context.sleep(Duration::from_millis(50)).await;
        context.system()?.stop().await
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
    system.stop().await.unwrap();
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
    system.stop().await.unwrap();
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
    system.stop().await.unwrap();
}

#[tokio::test]
async fn singleton_starts_after_a_rejected_watch_although_no_record_changes() {
    let builder = System::builder().store_from(|node| {
        let faults = Arc::new(lagging::Faults::default());
        faults.rejects_watch.store(true, Ordering::Relaxed);
        lagging::faulty(custom_store(node), faults)
    });
    let builder = builder.child_type(ChildType::singleton("pong", pong));
    let system = builder.start().await.unwrap();
    let address = system.cluster().unwrap().singleton("pong");
    address.call(LIMIT, Ping).await.unwrap();
    system.stop().await.unwrap();
}

#[cfg(feature = "http")]
#[tokio::test(flavor = "multi_thread")]
async fn filter_of_the_status_finds_a_child_beyond_the_listed_ones() {
    use std::io::{Read as _, Write as _};

    let builder = System::builder().child_type(ChildType::new("pongs", pong));
    let system = builder.http("0").start().await.unwrap();
    let numbers = (0..crate::status::Status::NAMES_MAX).map(|number| number.to_string());
    for name in numbers.chain(["Zoë & co".to_owned()]) {
        let cluster = system.cluster().unwrap();
        let started = cluster.start_child("pongs", &*name, LIMIT, ()).await;
        started.unwrap();
        let child = cluster.address("pongs", name);
        child.call(LIMIT, Ping).await.unwrap();
    }
    for (query, is_listed) in [("", false), ("?filter=zO%C3%AB+%26", true)] {
        let mut stream = std::net::TcpStream::connect(system.http_address().unwrap()).unwrap();
        write!(stream, "GET /status{query} HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let listed = r#"{"name":"Zoë & co","node":1"#;
        assert_eq!(response.contains(listed), is_listed, "{query}");
    }
    system.stop().await.unwrap();
}
