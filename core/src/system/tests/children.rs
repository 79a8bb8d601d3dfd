//! Cluster children and singletons on one node.

use super::*;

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
    assert!(system.stop().await);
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
    assert!(system.stop().await);
}
