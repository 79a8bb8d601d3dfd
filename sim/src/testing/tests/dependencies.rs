//! A system and its hosts run on different nodes.

use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::SystemBuilder;
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::runtime::NodeId;

use super::SECOND;
use crate::run::runtime::SimRuntime;
use crate::sockets::lookup;
use crate::testing::{Test, this_test};

#[derive(Default, Serialize, Deserialize)]
struct Account(u64);

impl Actor for Account {
    type Message = u64;
    type Reply = u64;

    async fn handle(&mut self, amount: u64, _: &mut ActorContext<Self>) -> ActorResult<u64> {
        self.0 += amount;
        Ok(self.0)
    }
}

impl ClusterActor for Account {
    const NAME: &str = "account";
}

fn with_database() -> Test {
    let test = this_test().no_faults().seeds(0..2).shrink(Duration::ZERO);
    test.host("database", pending::<()>)
}

fn service(system: SystemBuilder) -> SystemBuilder {
    system.actors::<Account>()
}

#[test]
fn host_has_a_node_of_its_own_after_those_of_the_system() {
    for (test, nodes) in [(with_database(), 3), (with_database().nodes(1), 1)] {
        let test = test.system(service).duration(SECOND * 30);
        let test = test.crash("database", SECOND..SECOND * 9);
        test.run(move |world| async move {
            let database = NodeId(nodes + 1);
            assert_eq!(world.plan().topology.nodes, nodes + 1);
            world.sleep(SECOND / 2).await;
            let runtime = SimRuntime::current().ok_or("the body has no runtime")?;
            let address = lookup(&runtime, &database.to_string())?;
            assert_eq!(lookup(&runtime, "database")?, address);

            // The store's quorum does not include the host.
            world.sleep_until(SECOND * 2).await;
            assert!(!world.is_up(database));
            for node in 1..=nodes {
                let account = world.system(NodeId(node)).await.actor::<Account>("a")?;
                assert_eq!(account.call(1).await?, u64::from(node));
            }
            let system = world.within(SECOND * 9, world.system(database)).await;
            assert!(system.is_none(), "the host runs a system");
            Ok(())
        });
    }
}

#[test]
fn liveness_check_heals_a_quorum_of_the_system_and_every_host() {
    let test = with_database().host("cache", pending::<()>).system(service);
    let test = test.settle(async |world| {
        let core = world.core();
        assert_eq!((core.len(), &core[2..]), (4, &[NodeId(4), NodeId(5)][..]));
        Ok(())
    });
    test.run_programs();
}

#[test]
fn upgrade_replaces_only_the_nodes_of_the_system() {
    let test = with_database().rolling_upgrade(service, service);
    let test = test.without_rollback();
    test.run(async |world| {
        let account = world.system(NodeId(1)).await.actor::<Account>("a")?;
        account.call(1).await?;
        world.sleep_until(SECOND * 55).await;
        let upgraded = [1, 2, 3, 4].map(|node| world.is_upgraded(NodeId(node)));
        assert_eq!(upgraded, [true, true, true, false]);
        Ok(())
    });
}

#[test]
fn clients_of_an_actor_connect_only_to_the_nodes_of_the_system() {
    let test = with_database().seeds(0..1);
    let test = test.settle(async |world| {
        let operations = &world.plan().operations;
        let last = operations.iter().map(|operation| operation.node).max();
        assert_eq!(last, Some(NodeId(3)));
        Ok(())
    });
    test.run_actor::<Account>(|number| number);
}
