//! Cluster actors whose states are in a `CheckpointStore`.

use std::collections::BTreeSet;

use steadfast::SystemBuilder;
use steadfast::actor::{
    Actor, ActorContext, ActorRef, ActorResult, ActorType, Checkpoint, CheckpointStore,
    ClusterActor,
};
use steadfast::cluster::ChildError;
use steadfast::coordination::FencingToken;
use steadfast::runtime::NodeId;
use steadfast::store::{KeyRange, Read, Revision};
use steadfast_scenarios::__private::{Connection, Database};
use steadfast_sim::Test;

use super::actor_states::{deploy, release, with_deployments};
use super::actors::{
    Account, READ, Request, call_all, cluster, is_reported, move_actor, short_lived,
};
use super::cluster_moves::{LIMIT, TestExt as _, short, systems};
use super::harness::{SECOND, assert_matches};

fn in_database() -> ActorType<Account> {
    ActorType::new().checkpoints(Connection)
}

#[test]
fn saves_and_activations_wait_for_an_outage_of_a_custom_checkpoint_store() {
    let test = cluster("database", 20, || short_lived().checkpoints(Connection));
    test.run_systems(async |world, all| {
        let database = world.shared_state::<Database>();
        let active = all[0].actor::<Account>("active")?;
        let new = all[0].actor::<Account>("new")?;
        active.call(Request::Deposit(1)).await?;
        database.table().is_down = true;
        let recovers_at = world.time() + SECOND * 3;
        let deposit = async |account: &ActorRef<Account>| {
            let balance = account.call(Request::Deposit(2)).await;
            assert!(world.time() >= recovers_at, "{balance:?}");
            balance
        };
        let recover = async {
            world.sleep_until(recovers_at).await;
            database.table().is_down = false;
        };
        let balances = tokio::join!(biased; deposit(&active), deposit(&new), recover);
        assert_eq!(balances, (Ok(3), Ok(2), ()));
        let cluster = all[0].cluster()?;
        assert!(world.until(LIMIT, || cluster.children().is_empty()).await);
        assert_eq!(active.call(READ).await?, 3);
        let store = all[0].store()?;
        assert_eq!(store.get("steadfast-actors/accounts/active").await?, None);
        Ok(())
    });
}

#[test]
fn restart_waits_for_a_checkpoint_that_outlasts_the_handover_limit() {
    cluster("slow_checkpoint", 20, in_database).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let database = world.shared_state::<Database>();
        let account = all[0].actor::<Account>("a")?;
        account.call(Request::Add(1)).await?;
        database.table().is_down = true;
        account.send(Request::Deposit(2)).await?;
        let recover = async {
            world.sleep(SECOND * 8).await;
            database.table().is_down = false;
        };
        let restart = cluster.restart_child(Account::NAME, "a", LIMIT);
        tokio::join!(biased; restart, recover).0?;
        assert_eq!(account.call(READ).await?, 3);
        Ok(())
    });
}

/// Admits the memory store of a single node that never restarts.
fn without_restarts(builder: SystemBuilder) -> SystemBuilder {
    builder.configure(|config| config.allow_fencing_token_reset = true)
}

fn alone(name: &'static str, seconds: u32, settings: fn() -> ActorType<Account>) -> Test {
    let test = short(name, seconds).nodes(1);
    test.system(move |builder| without_restarts(builder).actors_with(settings()))
}

fn one_node(name: &'static str) -> Test {
    alone(name, 100, in_database).end_early()
}

#[test]
fn missing_or_locked_row_fails_only_its_own_actor() {
    one_node("bad_row").run_systems(async |world, all| {
        let database = world.shared_state::<Database>();
        database.table().save_latency = SECOND / 200;
        call_all(&all[0], 0..40, || READ).await;
        database.table().rows.remove("10");
        database.table().locked = Some("30");
        let replies = call_all(&all[0], 0..40, || Request::Deposit(1)).await;
        let failed = (0..40).filter(|number| replies[*number].is_err());
        assert_eq!(Vec::from_iter(failed), [10, 30]);
        Ok(())
    });
}

#[test]
fn stop_waits_for_saves_that_outlast_its_limit() {
    let test = short("slow_saves", 100)
        .nodes(1)
        .end_early()
        .system(|builder| {
            let builder = builder.configure(|config| config.stop_limit = SECOND);
            without_restarts(builder).actors_with(in_database())
        });
    test.run_systems(async |world, all| {
        let database = world.shared_state::<Database>();
        call_all(&all[0], 0..20, || Request::Add(1)).await;
        database.table().save_latency = SECOND * 9;
        all[0].stop().await.unwrap();
        assert!(
            database
                .table()
                .rows
                .values()
                .all(|row| row.state.is_some())
        );
        Ok(())
    });
}

/// A pool with one connection.
#[derive(Default)]
struct Pool(tokio::sync::Mutex<()>);

impl CheckpointStore for Pool {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        let _connection = self.0.lock().await;
        Connection.load(key, token).await
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let _connection = self.0.lock().await;
        Connection.save(checkpoints).await
    }
}

#[test]
fn saves_that_queue_for_one_slow_connection_lose_no_state_in_a_stop() {
    let settings = || ActorType::new().checkpoints(Pool::default());
    let test = alone("one_connection", 100, settings);
    test.end_early().run_first(async |world, system| {
        let database = world.shared_state::<Database>();
        call_all(&system, 0..200, || Request::Add(1)).await;
        database.table().save_latency = SECOND * 9;
        system.stop().await.unwrap();
        let table = database.table();
        let saved = table.rows.values().filter(|row| row.state.is_some());
        assert_eq!(saved.count(), 200);
        Ok(())
    });
}

#[test]
fn actors_stay_available_instead_of_rebalancing_while_the_database_is_down() {
    cluster("no_rebalancing", 20, in_database).run_systems(async |world, all| {
        let database = world.shared_state::<Database>();
        all[0].cluster()?.drain(NodeId(3), LIMIT).await?;
        call_all(&all[0], 0..10, || Request::Add(1)).await;
        call_all(&all[0], 10..20, || Request::Deposit(1)).await;
        database.table().is_down = true;
        all[0].cluster()?.undrain(NodeId(3), LIMIT).await?;
        world.sleep(LIMIT).await;
        assert_eq!(call_all(&all[0], 0..20, || READ).await, vec![Ok(1); 20]);
        database.table().is_down = false;
        Ok(())
    });
}

fn with_database_in_release_1(builder: SystemBuilder) -> SystemBuilder {
    match release() {
        0 => builder.actors::<Account>(),
        _ => builder.actors_with(in_database()),
    }
}

#[test]
fn states_move_to_a_database_in_a_rolling_restart() {
    let test = with_deployments(short("adoption", 150), &[3, 3, 3, 2, 1, 2]);
    test.system(with_database_in_release_1).run(async |world| {
        let mut all = systems(&world).await;
        call_all(&all[0], 0..20, || Request::Deposit(1)).await;
        for number in 10..20 {
            all[0].actor::<Account>(number.to_string())?.stop().await?;
        }
        // A canary and its rollback come first.
        for (balance, (node, release)) in (2..).zip([(3, 1), (3, 0), (3, 1), (2, 1), (1, 1)]) {
            if node == 1 {
                let early = all[2].cluster()?.convert_states(Account::NAME, LIMIT).await;
                assert_matches!(early, Err(ChildError::States(_)));
            }
            all = deploy(&world, node, release).await;
            let balances = call_all(&all[0], 0..10, || Request::Add(1)).await;
            assert_eq!(balances, vec![Ok(balance); 10]);
        }
        let cluster = all[0].cluster()?;
        let report = cluster.convert_states(Account::NAME, LIMIT).await?;
        assert_eq!((report.current, report.outdated), (20, 0));
        let left = Read::new(KeyRange::prefix("steadfast-actors/"));
        assert_eq!(all[0].store()?.read(left).await?.count, 0);
        all = deploy(&world, 2, 0).await;
        let expected = [vec![Ok(6); 10], vec![Ok(1); 10]].concat();
        assert_eq!(call_all(&all[0], 0..20, || READ).await, expected);
        assert!(is_reported(&world, "which this node lacks"));
        Ok(())
    });
}

#[test]
fn interrupted_move_resumes_and_a_row_takes_precedence() {
    one_node("resumed_move").run_systems(async |world, all| {
        let store = all[0].store()?;
        let database = world.shared_state::<Database>();
        // These are states in version 1, and a leading zero marks one that is moving.
        for (key, value, row) in [
            ("0", vec![0, 1, 5], None),
            ("1", vec![0, 1, 5], Some(vec![1, 5])),
            ("2", vec![1, 9], Some(vec![1, 5])),
        ] {
            let stored_key = format!("steadfast-actors/accounts/{key}");
            let revision = store.put(stored_key, value).await?;
            let row = Checkpoint::new(key, FencingToken(revision), 0, row);
            database.table().rows.insert(key.into(), row);
        }
        assert_eq!(call_all(&all[0], 0..3, || READ).await, vec![Ok(5); 3]);
        let kept = store.get("steadfast-superseded/accounts/2").await?;
        assert_eq!(*kept.unwrap().value, [1, 9]);
        let cluster = all[0].cluster()?;
        let report = cluster.convert_states(Account::NAME, LIMIT).await?;
        assert_eq!((report.current, report.outdated), (3, 0));
        let balances = call_all(&all[0], 0..3, || Request::Deposit(1)).await;
        assert_eq!(balances, vec![Ok(6); 3]);
        Ok(())
    });
}

#[test]
fn conversion_moves_the_state_of_an_actor_that_is_passivated_meanwhile() {
    let test = with_deployments(short("passivated_move", 100), &[1, 2, 3]).seeds(0..1);
    test.system(with_database_in_release_1).run(async |world| {
        systems(&world).await;
        let all = deploy(&world, 1, 1).await;
        let cluster = all[0].cluster()?;
        let account = all[0].actor::<Account>("a")?;
        account.call(Request::Deposit(1)).await?;
        move_actor::<Account>(cluster, "a", 1).await?;
        deploy(&world, 2, 1).await;
        deploy(&world, 3, 1).await;
        account.send(Request::Sleep(SECOND / 2)).await?;
        account.stop().await?;
        let report = cluster.convert_states(Account::NAME, LIMIT).await?;
        assert_eq!(report.current, 1);
        Ok(())
    });
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Sorted(BTreeSet<u8>);

impl Actor for Sorted {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl ClusterActor for Sorted {
    const NAME: &str = "sorted";
}

#[test]
fn conversion_of_only_the_order_is_stored_or_reported() {
    let test = short("sorted", 60).nodes(1).end_early();
    let settings = || ActorType::<Sorted>::new().checkpoints(Connection);
    let test = test.system(move |builder| without_restarts(builder).actors_with(settings()));
    test.run_first(async |world, system| {
        let cluster = system.cluster()?;
        let database = world.shared_state::<Database>();
        let state = vec![2, 1, 0, 0x92, 9, 7];
        let row = Checkpoint::new("a", FencingToken(Revision(1)), 1, Some(state));
        database.table().rows.insert("a".into(), row);
        for (locked, outdated, last) in [(Some("a"), 1, 7), (None, 0, 9)] {
            database.table().locked = locked;
            let report = cluster.convert_states(Sorted::NAME, LIMIT * 3).await?;
            assert_eq!(report.outdated, outdated);
            assert_eq!(report.problems.len(), outdated);
            assert_eq!(database.table().rows["a"].state.as_ref().unwrap()[5], last);
        }
        Ok(())
    });
}

#[test]
fn hung_saves_do_not_prolong_a_stop_for_each_queued_message() {
    let test = alone("hung_backlog", 400, in_database);
    let test = test.seeds(0..1).end_early();
    test.run_first(async |world, system| {
        world.shared_state::<Database>().table().locked = Some("a");
        let account = system.actor::<Account>("a")?;
        // The checkpoint fails during the stop, so the next instance saves after each message.
        account.send(Request::Deposit(1)).await?;
        for _ in 0..8 {
            account.send(Request::Add(1)).await?;
        }
        assert!(matches!(
            world.within(SECOND * 70, system.stop()).await,
            Some(Err(_))
        ));
        Ok(())
    });
}

#[tokio::test(start_paused = true)]
async fn database_with_a_memory_store_is_refused() {
    let builder = steadfast::System::builder().actors_with(in_database());
    let error = builder.start().await.unwrap_err().to_string();
    assert!(error.contains("allow_fencing_token_reset"), "{error}");
}
