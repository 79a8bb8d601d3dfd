//! The status of whole nodes.

use std::future::pending;
use std::time::Duration;

use super::{MemberState, Status};
use crate::process::Context;
use crate::store::{Limits, LocalOptions, LocalStore};
use crate::system::{System, SystemError};

const LIMIT: Duration = Duration::from_secs(20);

async fn shop(context: Context) -> Result<(), SystemError> {
    context.register("shops", "tea").await?;
    let held = context.system()?.lock("archive", LIMIT).await?;
    pending::<()>().await;
    drop(held);
    Ok(())
}

async fn waiter(context: Context) -> Result<(), SystemError> {
    let system = context.system()?;
    let names = system.registry()?;
    names.await_registered("shops", "tea", LIMIT).await?;
    drop(system.lock("archive", Duration::MAX).await?);
    Ok(())
}

/// Polls the status until it satisfies `expected`.
async fn status_when(system: &System, expected: impl Fn(&Status) -> bool) -> Status {
    loop {
        let status = system.status().await;
        if expected(&status) {
            return status;
        }
        assert!(status.uptime < 6 * LIMIT, "{status:#?}");
        system.sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn status_lists_lock_holders_waiters_trees_and_names() {
    let builder = System::builder().names("shops").store();
    let builder = builder.worker("shop", shop).worker("waiter", waiter);
    let system = builder.start().await.unwrap();
    let status = status_when(&system, |status| {
        status.locks.iter().any(|lock| lock.waiting.len() == 1)
    });
    let status = status.await;
    assert!(status.ready.ok && status.alive.ok, "{status:#?}");
    assert_eq!(status.missing, Vec::<crate::Label>::new());
    assert_eq!(status.members.len(), 1);
    assert_eq!(status.members[0].state, MemberState::Itself);

    let lock = &status.locks[0];
    assert_eq!((&*lock.name, &*lock.kind), ("archive", "mutex"));
    assert_eq!(lock.holders[0].process.as_deref(), Some("app/shop"));
    assert_eq!(lock.waiting[0].process.as_deref(), Some("app/waiter"));
    assert!(lock.holders[0].token < lock.waiting[0].token);
    assert_eq!(status.sessions.len(), 2);

    let [app, components] = &status.trees[..] else {
        panic!("{:#?}", status.trees);
    };
    let children = |tree: &super::TreeStatus| -> Vec<String> {
        let children = tree.children.iter();
        children.map(|child| child.name.to_string()).collect()
    };
    assert_eq!(children(app), ["shop", "waiter"]);
    assert_eq!(children(components), ["store", "coordination", "names"]);
    let scope = &status.names[0];
    assert_eq!((&*scope.scope, scope.entries), ("shops", 1));
    assert_eq!(scope.names[0].process, app.children[0].process.unwrap());

    let json = serde_json::to_string(&status).unwrap();
    assert_eq!(serde_json::from_str::<Status>(&json).unwrap(), status);
    system.stop().await.unwrap();
}

#[tokio::test]
async fn failed_application_is_not_ready_and_has_incidents() {
    let fail = |_context: Context| async { Err::<(), _>("no tea") };
    let builder = System::builder().worker("shop", fail);
    let system = builder.start().await.unwrap();
    assert!(system.ended().await.is_err());
    let ready = system.ready().await;
    assert!(!ready.ok);
    assert_eq!(ready.reasons, ["the application has exited"]);
    let incidents = system.status().await.incidents;
    for (event, what) in [
        ("child.exited", "`shop` ended: error: no tea"),
        ("supervisor.intensity_exceeded", "`shop`"),
    ] {
        let mut of_event = incidents.iter().filter(|incident| incident.event == event);
        let is_reported = of_event.any(|incident| incident.what.contains(what));
        assert!(is_reported, "{event}: {incidents:#?}");
    }
    system.stop().await.unwrap();
}

#[tokio::test]
async fn almost_full_and_full_stores_warn_and_stay_ready() {
    const QUOTA: usize = 100_000;
    let builder = System::builder().store_from(|node| {
        let options = LocalOptions::default().limits(Limits::default().bytes_max(QUOTA));
        LocalStore::start(node, "store", options).unwrap()
    });
    let system = builder.start().await.unwrap();
    let steps = [
        (92_000, false, Some("is almost full")),
        (99_500, true, Some("is full")),
        (50_000, false, None),
    ];
    for (len, is_full, reason) in steps {
        let put = system.store().unwrap().put("k", vec![0; len]).await;
        put.unwrap();
        let status = system.status().await;
        let store = status.store.unwrap();
        assert_eq!(store.bytes, Some(len as u64 + 1));
        assert_eq!(store.bytes_max, Some(QUOTA as u64));
        let ready = system.ready().await;
        assert_eq!((ready.ok, &ready), (true, &status.ready));
        assert_eq!(store.is_full, is_full);
        let first = ready.reasons.first();
        let clause = first.and_then(|reason| reason.split([',', ':']).next());
        let found = clause.and_then(|clause| clause.strip_prefix("the store "));
        assert_eq!(found, reason);
    }
    system.stop().await.unwrap();
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread")]
async fn leader_and_follower_without_a_quorum_report_no_leader() {
    let files = tempfile::tempdir().unwrap();
    let ports = [(); 4].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = ports.map(|port| port.local_addr().unwrap().to_string());
    let start = |id: u32| {
        let builder = System::builder().id(id).peers((1..).zip(addresses.clone()));
        let data = files.path().join(id.to_string());
        Box::pin(builder.without_tls().data(data).store().start())
    };
    let started = tokio::try_join!(start(1), start(2), start(3), start(4));
    let mut systems = <[System; 4]>::from(started.unwrap());
    let leader = |status: &Status| status.store.as_ref().unwrap().leader;
    let status = status_when(&systems[0], |status| leader(status).is_some()).await;
    systems.swap(0, leader(&status).unwrap().0 as usize - 1);
    let [first, second, third, fourth] = &systems;
    drop(tokio::join!(third.stop(), fourth.stop()));

    let has_none = |status: &Status| leader(status).is_none();
    tokio::join!(status_when(first, has_none), status_when(second, has_none));
    // The follower still receives heartbeats at intervals.
    let (one, other) = tokio::join!(first.status(), second.status());
    assert!(has_none(&one) && has_none(&other), "{one:#?} {other:#?}");
    drop(tokio::join!(first.stop(), second.stop()));
}
