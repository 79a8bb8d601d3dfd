//! Work that a crash, a failure or a request loses is reported, and fails the request.

use std::future::pending;

use futures_util::future::join_all;
use steadfast::actor::{ActorResult, ClusterActor as _};
use steadfast::cluster::{Child, ChildError, ChildType};
use steadfast::process::{DurableMailbox, ExitReason, FullPolicy, ProcessSpec};
use steadfast::runtime::NodeId;
use steadfast::supervision::{ChildSpec, Restart};
use steadfast::{Context, System};
use steadfast_sim::{World, fault};

use super::{Counter, Job, bare_node, counter_on, counters, counters_once, nodes, only_host};
use crate::conformance::actors::{count_incidents, is_reported};
use crate::conformance::cluster_moves::{LIMIT, TestExt as _};
use crate::conformance::harness::{SECOND, assert_contains, assert_matches};

const LOST_HOST: &str = "without a handover";
const STALLERS: &str = "stallers";

/// Hangs at its first message.
async fn staller(_: Context, mut child: Child<(), u8>) -> Result<u8, ExitReason> {
    if child.mailbox.receive().await.is_some() {
        pending::<()>().await;
    }
    Ok(child.state)
}

/// Returns the nodes that have reported an incident with this text, once for each incident.
fn reporters(world: &World, text: &str) -> Vec<u32> {
    let mut incidents = world.incidents();
    incidents.retain(|incident| incident.what.contains(text));
    let mut nodes = Vec::from_iter(incidents.iter().map(|incident| incident.node.0));
    nodes.sort_unstable();
    nodes
}

#[test]
fn crash_of_a_host_is_one_incident_on_each_other_node_for_all_its_actors() {
    let test = only_host("crashed_host", 3, 2).seeds(0..1);
    test.run_first(async |world, system| {
        for number in 0..40 {
            let counter = system.actor::<Counter>(number.to_string())?;
            counter.send(Job::Sleep(SECOND * 60)).await?;
        }
        fault::crash("n2");
        world.sleep(SECOND * 20).await;
        assert_eq!(reporters(&world, LOST_HOST), [1, 3]);
        assert_eq!(count_incidents(&world, "40 of the type `counters`"), 2);
        Ok(())
    });
}

#[test]
fn crash_of_the_sender_and_the_host_is_reported_after_their_restart() {
    let test = nodes("crashed_cluster", 3).seeds(0..1).system(|builder| {
        let builder = builder.actors::<Counter>();
        builder.child_type(ChildType::new(STALLERS, staller))
    });
    test.run_first(async |world, system| {
        let counter = system.actor::<Counter>("a")?;
        counter.send(Job::Sleep(SECOND * 60)).await?;
        let cluster = system.cluster()?;
        cluster.start_child(STALLERS, "a", LIMIT, 0_u8).await?;
        cluster.address(STALLERS, "a").send(LIMIT, ()).await?;
        for node in ["n1", "n2", "n3"] {
            fault::restart(node);
        }
        world.sleep(SECOND * 30).await;
        assert!(is_reported(&world, "1 of the type `counters`"));
        assert!(is_reported(&world, "1 of the type `stallers`"));
        Ok(())
    });
}

#[test]
fn host_that_returns_after_its_lease_has_expired_reports_its_own_crash() {
    let test = only_host("late_return", 3, 2).seeds(0..1);
    test.run_first(async |world, system| {
        let counter = system.actor::<Counter>("a")?;
        counter.send(Job::Sleep(SECOND * 60)).await?;
        fault::crash("n2");
        world.sleep(SECOND * 20).await;
        fault::restart("n2");
        world.sleep(SECOND * 5).await;
        assert_eq!(reporters(&world, LOST_HOST), [1, 2, 3]);
        Ok(())
    });
}

#[test]
fn planned_stop_of_all_nodes_has_no_incident() {
    let test = nodes("quiet_stop", 3).system(|builder| builder.names("names").actors::<Counter>());
    test.run_systems(async |world, all| {
        for node in 1..=3 {
            counter_on(&all[0], &node.to_string(), node).await?;
        }
        let earlier = world.incidents().len();
        for stopped in join_all(all.iter().map(System::stop)).await {
            stopped?;
        }
        let incidents = world.incidents().split_off(earlier);
        assert!(incidents.is_empty(), "{incidents:?}");
        Ok(())
    });
}

#[test]
fn call_in_a_suspended_cluster_names_the_suspension() {
    counters_once("suspended_call", 3).run_systems(async |_, all| {
        let counter = counter_on(&all[2], "a", 3).await?;
        all[0].stop().await?;
        all[1].stop().await?;
        let inactive = all[2].actor::<Counter>("b")?;
        for counter in [counter, inactive] {
            let error = counter.within(SECOND).call(Job::Read).await.unwrap_err();
            assert_contains(error, "the cluster is suspended");
        }
        Ok(())
    });
}

#[test]
fn request_that_kills_an_actor_or_a_child_takes_effect_and_fails() {
    let test = nodes("lossy_requests", 2).system(|builder| {
        let builder = builder.actors::<Counter>();
        builder.child_type(ChildType::new(STALLERS, staller))
    });
    test.run_systems(async |_, all| {
        let cluster = all[1].cluster()?;
        for name in ["stop", "restart", "move"] {
            let counter = counter_on(&all[1], name, 1).await?;
            counter.send(Job::Sleep(SECOND * 3_600)).await?;
            counter.send(Job::Add).await?;
            cluster.start_child(STALLERS, name, LIMIT, 0_u8).await?;
            for _ in 0..2 {
                cluster.address(STALLERS, name).send(LIMIT, ()).await?;
            }
            for kind in [Counter::NAME, STALLERS] {
                let result = match name {
                    "stop" => cluster.stop_child(kind, name, LIMIT).await,
                    "restart" => cluster.restart_child(kind, name, LIMIT).await,
                    _ => cluster.move_child(kind, name, NodeId(2), LIMIT).await,
                };
                assert_matches!(result, Err(ChildError::WorkLost(child)) if child.scope == kind);
                let found = cluster.find_child(kind, name, LIMIT).await?;
                assert_eq!(found.is_none(), name == "stop");
                // The loss does not fail a later request.
                cluster.stop_child(kind, name, LIMIT).await?;
            }
        }
        Ok(())
    });
}

#[test]
fn stop_child_fails_if_the_host_crashes_during_the_handover() {
    counters("crash_in_stop", 3)
        .allow_site("missed failover")
        .run_first(async |world, system| {
            let counter = counter_on(&system, "a", 2).await?;
            counter.send(Job::Sleep(SECOND * 5)).await?;
            let stop = system.cluster()?.stop_child(Counter::NAME, "a", LIMIT * 3);
            let crash = async {
                world.sleep(SECOND).await;
                fault::crash("n2");
            };
            let (stopped, ()) = tokio::join!(biased; stop, crash);
            assert_matches!(stopped, Err(ChildError::WorkLost(_)));
            Ok(())
        });
}

#[test]
fn messages_that_a_failed_worker_drops_are_reported_with_their_number() {
    let importer = async |context: Context| -> ActorResult {
        let (address, _mailbox) = context.mailbox(8, FullPolicy::Wait);
        for row in 0..3 {
            address.try_send(row)?;
        }
        Err("requested failure".into())
    };
    let test = nodes("failed_worker", 1).system(move |builder| {
        builder.child(ChildSpec::worker("importer", importer).restart(Restart::Temporary))
    });
    test.run_first(async |world, system| {
        let report = "importer` stopped without handling 3 messages";
        assert_eq!(count_incidents(&world, report), 1);
        // The loss precedes the stop.
        Ok(system.stop().await?)
    });
}

#[test]
fn durable_mailbox_reports_its_messages_once_no_instance_can_receive_them() {
    nodes("abandoned_mailbox", 1).run(async |world| {
        let node = bare_node(&world, 1).await;
        let durable = std::sync::Arc::new(DurableMailbox::new(8, FullPolicy::Wait));
        durable.address().try_send(1)?;
        durable.address().try_send(2)?;
        let lender = durable.clone();
        let body = async move |context: Context| lender.lend(&context).map(drop);
        let process = node.start(ProcessSpec::new("importer"), body)?;
        node.exited(process).await;
        assert!(!is_reported(&world, "without handling"));
        drop(durable);
        let report = "`importer` stopped without handling 2 messages";
        assert_eq!(count_incidents(&world, report), 1);
        Ok(())
    });
}

/// Accepts two messages, and never handles them.
async fn hoarder(context: Context, policy: FullPolicy) {
    let (address, _mailbox) = context.mailbox(4, policy);
    address.try_send(1).unwrap();
    address.try_send(2).unwrap();
    pending::<()>().await;
}

#[test]
fn stop_succeeds_if_the_policy_of_the_mailbox_drops_messages() {
    let sampler = |context| hoarder(context, FullPolicy::DropOldest);
    let test = nodes("sampler", 1).system(move |builder| builder.worker("sampler", sampler));
    test.run_first(async |world, system| {
        system.stop().await?;
        assert!(is_reported(&world, "without handling 2 messages"));
        Ok(())
    });
}

#[test]
fn stop_of_a_node_without_a_system_fails_after_a_loss() {
    nodes("bare_hoarder", 1).run(async |world| {
        let node = bare_node(&world, 1).await.clone();
        let body = |context| hoarder(context, FullPolicy::Reject);
        node.start(ProcessSpec::new("hoarder"), body)?;
        world.sleep(SECOND).await;
        assert!(!node.stop(LIMIT).await);
        Ok(())
    });
}
