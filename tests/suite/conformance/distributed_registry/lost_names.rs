//! Holders that lose a name, and nodes that start next to a holder, with default settings.

use std::future::pending;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use steadfast::actor::{self, Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::cluster::{Child, ChildType};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::registry::Registration;
use steadfast::runtime::NodeId;
use steadfast::supervision::{
    ChildSpec, DynamicSupervisor, DynamicSupervisorSpec, Restart, Strategy, SupervisorSpec,
};
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, World};

use super::systems::{SCOPE, cluster, consistent, replicated};
use crate::conformance::actors::is_reported;
use crate::conformance::cluster_moves::CUT;
use crate::conformance::harness::{SECOND, assert_matches};

fn holder(system: &System, name: &str) -> Option<ProcessId> {
    system.registry().unwrap().whereis(SCOPE, name).unwrap()
}

/// Registers a name, and returns normally after a signal, if it traps exits.
async fn hold(context: Context, name: String) -> Result<(), ExitReason> {
    context.register(SCOPE, name).await?;
    context.ready();
    context.signal().await;
    Ok(())
}

fn worker(name: &str) -> ChildSpec {
    let name = name.to_owned();
    ChildSpec::worker(name.clone(), move |context| hold(context, name.clone()))
}

#[derive(Default, Serialize, Deserialize)]
struct Desk(Option<String>);

impl Actor for Desk {
    type Message = ();
    type Reply = ();

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        let name = self.0.clone().unwrap_or_else(|| "actor".into());
        Ok(context.register(SCOPE, name).await?)
    }

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl ClusterActor for Desk {
    const NAME: &str = "desk";
}

/// Starts every kind of local holder, and returns their names.
async fn start_holders(world: &World, system: &System) -> Result<Vec<String>, TestError> {
    let top = system.supervisor()?;
    let kinds = |prefix: &str| {
        let transient = |kind| worker(&format!("{prefix}-{kind}")).restart(Restart::Transient);
        let name = format!("{prefix}-actor");
        [
            worker(&format!("{prefix}-permanent")),
            transient("transient"),
            transient("acknowledged").acknowledged(SECOND * 10),
            transient("trapping").trap_exit(true),
            actor::child_spec(name.clone(), move || Desk(Some(name.clone()))).0,
        ]
    };
    for spec in kinds("top") {
        top.start_child(spec).await?;
    }
    for strategy in [
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
        Strategy::DependentsForOne,
    ] {
        let id = format!("{strategy:?}");
        let children = kinds(&id).into_iter();
        let spec = children.fold(SupervisorSpec::new(strategy), SupervisorSpec::child);
        top.start_child(ChildSpec::supervisor(id, spec)).await?;
    }
    // The restart of the outer supervisor's children fails the start of the inner one.
    let inner =
        SupervisorSpec::new(Strategy::OneForOne).child(worker("inner").acknowledged(SECOND * 10));
    let outer = SupervisorSpec::new(Strategy::OneForAll)
        .child(ChildSpec::supervisor("inner", inner))
        .child(worker("outer"));
    top.start_child(ChildSpec::supervisor("outer", outer))
        .await?;
    let pool =
        DynamicSupervisor::start(system.node(), "pool", DynamicSupervisorSpec::new()).await?;
    for spec in kinds("dynamic") {
        pool.start_child(spec).await?;
    }
    system.spawn(|| Desk(Some("spawned".into()))).await?;
    world.sleep(SECOND * 2).await;
    let names = system.registry()?.names(SCOPE)?;
    assert_eq!(names.len(), 33);
    Ok(names.iter().map(ToString::to_string).collect())
}

/// Registers the names for a new process, which wins every conflict.
async fn usurp(system: &System, names: &[String]) -> Result<ProcessId, TestError> {
    let spec = ChildSpec::worker("usurper", |_| pending::<()>());
    let process = system.supervisor()?.start_child(spec).await?.process;
    for name in names {
        let request = Registration::new(SCOPE, name.clone(), process).priority(1);
        system.registry()?.register(request).await?;
    }
    Ok(process)
}

/// n3 is away for 20 s, and n1 holds its names for another 30 s.
fn local_holders_return(test: Test, fault: Fault) {
    let away = SECOND * 6..SECOND * 26;
    let away = Episode::during(fault, Target::Node(NodeId(3)), away);
    let test = test.faults(move |_| vec![away.clone()]);
    test.run(|world| async move {
        let (first, third) = (world.system(NodeId(1)).await, world.system(NodeId(3)).await);
        let names = start_holders(&world, &third).await?;
        let before = Vec::from_iter(names.iter().map(|name| holder(&third, name).unwrap()));
        world.sleep_until(SECOND * 23).await;
        usurp(&first, &names).await?;
        world.sleep_until(SECOND * 56).await;
        // The waiting holders have left the restart limit to other failures.
        let other = third.supervisor()?.start_child(worker("other")).await?;
        third.node().kill(other.process);
        first.supervisor()?.terminate_child("usurper").await?;
        world.sleep(SECOND * 8).await;
        let incidents = world.incidents();
        for (name, before) in names.iter().zip(before) {
            let now = holder(&first, name);
            assert!(now.is_some_and(|id| third.node().is_alive(id)), "{name}");
            let parts = [before.to_string(), format!("{SCOPE}:{name}")];
            let names_both = |what: &str| parts.iter().all(|part| what.contains(part));
            let is_explained = incidents.iter().any(|incident| names_both(&incident.what));
            assert!(is_explained, "{name}");
        }
        Ok(())
    });
}

#[test]
fn local_holders_return_after_a_pause() {
    local_holders_return(cluster(3).system(consistent), Fault::Pause);
}

#[test]
fn local_holders_return_after_a_store_outage() {
    local_holders_return(cluster(3).system(consistent), CUT);
}

#[test]
fn local_holders_return_after_a_conflict() {
    local_holders_return(cluster(3).system(replicated), CUT);
}

#[test]
fn cluster_holders_return_after_a_conflict() {
    let service = |system: SystemBuilder| {
        let trapping = |context: Context, child: Child| async move {
            let _mailbox = child;
            context.trap_exit(true);
            hold(context, "child".into()).await
        };
        replicated(system.store())
            .actors::<Desk>()
            .child_type(ChildType::new("child", trapping))
            .singleton("single", |context, _: Child| hold(context, "single".into()))
    };
    let test = cluster(3).system(service);
    // The children run in the majority, so they lose only their names.
    test.partition("n3", SECOND * 4..SECOND * 30)
        .allow_site("Desk")
        .run(|world| async move {
            let (first, third) = (world.system(NodeId(1)).await, world.system(NodeId(3)).await);
            world.sleep_until(SECOND * 22).await;
            first.actor::<Desk>("a")?.call(()).await?;
            let cluster = first.cluster()?;
            cluster.start_child("child", "a", SECOND * 5, ()).await?;
            let names = ["actor", "child", "single"].map(String::from);
            let usurper = usurp(&third, &names).await?;
            world.sleep_until(SECOND * 100).await;
            for name in &names {
                assert_eq!(holder(&first, name), Some(usurper), "{name}");
            }
            third.supervisor()?.terminate_child("usurper").await?;
            world.sleep(SECOND * 35).await;
            for name in names {
                assert!(holder(&first, &name).is_some(), "{name}");
            }
            Ok(())
        });
}

#[test]
fn holder_finishes_only_if_it_regains_all_its_names() {
    for backend in [consistent, replicated] {
        let test = cluster(3).system(backend);
        test.partition("n2", SECOND * 4..SECOND * 26)
            .run(|world| async move {
                let (first, second) =
                    (world.system(NodeId(1)).await, world.system(NodeId(2)).await);
                let (mut jobs, mut all) = (Vec::new(), Vec::new());
                for (id, regained) in [("first", 0..1), ("second", 1..2), ("both", 0..2)] {
                    let names = [0, 1].map(|n| format!("{id}{n}"));
                    all.extend(names.clone());
                    let spec = ChildSpec::worker(id, move |context: Context| {
                        let (names, regained) = (names.clone(), regained.clone());
                        async move {
                            for name in &names {
                                context.register(SCOPE, name.clone()).await?;
                            }
                            context.sleep(SECOND * 40).await;
                            for name in &names[regained] {
                                context.register(SCOPE, name.clone()).await?;
                            }
                            ActorResult::Ok(())
                        }
                    });
                    let spec = spec.restart(Restart::Transient).trap_exit(true);
                    jobs.push(second.supervisor()?.start_child(spec).await?.process);
                }
                world.sleep_until(SECOND * 23).await;
                usurp(&first, &all).await?;
                world.sleep_until(SECOND * 35).await;
                first.supervisor()?.terminate_child("usurper").await?;
                let exits = join_all(jobs.iter().map(|job| second.node().exited(*job))).await;
                use ExitReason::{Error, Normal};
                assert_matches!(&exits[..], [Error(_), Error(_), Normal]);
                Ok(())
            });
    }
}

#[test]
fn crash_loops_and_explicit_limits_end_the_supervisor() {
    cluster(2)
        .system(replicated)
        .allow_site("app/nested/buggy")
        .allow_site("app/nested/local")
        .allow_site("app/nested/remote")
        .run(|world| async move {
            let (first, second) = (world.system(NodeId(1)).await, world.system(NodeId(2)).await);
            usurp(&first, &["remote".into()]).await?;
            usurp(&second, &["local".into()]).await?;
            world.sleep(SECOND * 2).await;
            let buggy = ChildSpec::worker("buggy", |context: Context| async move {
                context.register(SCOPE, "remote").await.unwrap_err();
                ExitReason::failed("a bug")
            });
            let new = || SupervisorSpec::new(Strategy::OneForOne);
            for spec in [
                new().child(buggy),
                new().child(worker("local")),
                new().intensity(2, SECOND * 5).child(worker("remote")),
            ] {
                let spec = ChildSpec::supervisor("nested", spec).restart(Restart::Temporary);
                let nested = second.supervisor()?.start_child(spec).await?.process;
                world.sleep(SECOND).await;
                assert!(!second.node().is_alive(nested));
            }
            Ok(())
        });
}

/// The last node runs alone for 20 s, and then `late` others start together.
fn holder_survives_starts(nodes: u32, late: u32) {
    let test = cluster(nodes).seeds(0..8);
    let mut test = test.system(|builder| replicated(builder).child(worker("billing")));
    for node in 1..nodes {
        let until = SECOND * if node <= late { 20 } else { 100 };
        let name = ["n1", "n2", "n3", "n4", "n5"][node as usize - 1];
        test = test.crash(name, Duration::ZERO..until);
    }
    test.run(move |world| async move {
        let last = world.system(NodeId(nodes)).await;
        world.sleep_until(SECOND).await;
        let before = holder(&last, "billing").ok_or("no holder")?;
        world.sleep_until(SECOND * 45).await;
        let first = world.system(NodeId(1)).await;
        assert_eq!(holder(&first, "billing"), Some(before));
        // With two nodes, the first attempt finds the holder.
        let has_loser = is_reported(&world, "lost a name");
        assert!(nodes > 2 || !has_loser);
        Ok(())
    });
}

#[test]
fn starting_node_leaves_a_name_to_its_holder() {
    holder_survives_starts(2, 1);
}

#[test]
fn starting_nodes_that_find_each_other_first_leave_a_name_to_its_holder() {
    holder_survives_starts(6, 2);
}

#[test]
fn nodes_that_start_together_start_promptly() {
    let test = cluster(3).seeds(0..8).system(replicated);
    test.run(|world| async move {
        for node in 1..=3 {
            world.system(NodeId(node)).await;
        }
        assert!(world.time() < SECOND / 10, "{:?}", world.time());
        Ok(())
    });
}

#[test]
fn value_of_a_restarted_node_replaces_an_older_one() {
    let publish = |context: Context| async move {
        if context.id().incarnation.0 > 1 {
            context.system()?.registry()?.put_meta("release", 2).await?;
        }
        pending::<Result<(), ExitReason>>().await
    };
    let test = cluster(3).system(move |builder| replicated(builder).worker("publish", publish));
    test.restart("n2", SECOND * 5..SECOND * 7)
        .run(|world| async move {
            let first = world.system(NodeId(1)).await;
            for _ in 0..5 {
                first.registry()?.put_meta("release", 1).await?;
            }
            world.sleep_until(SECOND * 15).await;
            assert_eq!(first.registry()?.meta("release"), Some(2.into()));
            Ok(())
        });
}

#[test]
fn earlier_registration_of_a_busier_node_wins() {
    let test = cluster(3).system(replicated);
    test.partition("n3", SECOND * 3..SECOND * 30)
        .run(|world| async move {
            let (first, third) = (world.system(NodeId(1)).await, world.system(NodeId(3)).await);
            world.sleep_until(SECOND * 5).await;
            let earlier = usurp(&first, &["other".into(), "billing".into()]).await?;
            world.sleep_until(SECOND * 25).await;
            usurp(&third, &["billing".into()]).await?;
            world.sleep_until(SECOND * 50).await;
            assert_eq!(holder(&third, "billing"), Some(earlier));
            Ok(())
        });
}
