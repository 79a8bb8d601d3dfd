//! The status of whole nodes.

use std::future::pending;
use std::time::Duration;

use super::{MemberState, Status};
use crate::process::Context;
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
    system
        .registry()?
        .await_registered("shops", "tea", LIMIT)
        .await?;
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
        system.sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_node_says_who_holds_what_and_who_waits() {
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

    let [app, parts] = &status.trees[..] else {
        panic!("{:#?}", status.trees);
    };
    let children = |tree: &super::TreeStatus| -> Vec<String> {
        let children = tree.children.iter();
        children.map(|child| child.name.to_string()).collect()
    };
    assert_eq!(children(app), ["shop", "waiter"]);
    assert_eq!(children(parts), ["store", "coordination", "names"]);
    let scope = &status.names[0];
    assert_eq!((&*scope.scope, scope.entries), ("shops", 1));
    assert_eq!(scope.names[0].process, app.children[0].process.unwrap());

    let json = serde_json::to_string(&status).unwrap();
    assert_eq!(serde_json::from_str::<Status>(&json).unwrap(), status);
    assert!(system.stop().await);
}

#[tokio::test]
async fn a_worker_that_fails_is_an_incident_and_a_tree_that_gave_up_is_not_ready() {
    let fail = |_context: Context| async { Err::<(), _>("no tea") };
    let system = System::builder()
        .worker("shop", fail)
        .start()
        .await
        .unwrap();
    assert!(system.ended().await.is_err());
    let ready = system.ready().await;
    assert!(!ready.ok);
    assert_eq!(ready.reasons, ["the application has exited"]);
    let incidents = system.status().await.incidents;
    let said = |event: &str, what: &str| {
        let mut incidents = incidents.iter();
        incidents.any(|incident| incident.event == event && incident.what.contains(what))
    };
    assert!(
        said("child.exited", "`shop` ended: error: no tea"),
        "{incidents:#?}"
    );
    assert!(
        said("supervisor.intensity_exceeded", "`shop`"),
        "{incidents:#?}"
    );
    system.stop().await;
}
