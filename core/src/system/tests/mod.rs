//! Whole nodes on tokio, as programs start them.

mod interrupted;
mod lagging;

use std::future::pending;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::{StartMode, StoreSettings, System, SystemBuilder, SystemConfig, SystemError};
use crate::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use crate::cluster::{Child, ChildType, Message};
use crate::process::{Context, ExitReason, Node, ProcessId, Reply};
use crate::registry::{BackendConfig, RegistryConfig};
use crate::store::{LocalOptions, LocalStore, Store};
use crate::testing::{Log, assert_contains, assert_matches, run};
use crate::types::{Keys, NodeId};

const LIMIT: Duration = Duration::from_secs(20);

async fn shop(context: Context) -> Result<(), SystemError> {
    context.register("shops", "tea").await?;
    pending().await
}

/// Waits until [`shop`] has registered its name, and returns its process.
async fn await_shop(system: &System) -> ProcessId {
    let names = system.registry().expect("the system has a registry");
    let found = names.await_registered("shops", "tea", LIMIT).await;
    found.expect("the shop is registered").process
}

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

/// Returns addresses that are currently free.
#[cfg(feature = "raft")]
fn free_addresses() -> [String; 3] {
    // Bind all ports before releasing any, so that they differ.
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    let addresses = ports.map(|port| port.local_addr().expect("the listener is bound"));
    addresses.map(|address| address.to_string())
}

/// Waits until the store of a system has these voters.
#[cfg(feature = "raft")]
async fn wait_for_voters(system: &System, voters: &[u32]) {
    let voters = voters.iter().copied().map(NodeId).collect();
    let mut seen = None;
    for _ in 0..6_000 {
        seen = system.raft().expect("the system has a Raft store").status();
        if seen.as_ref().is_some_and(|status| status.voters == voters) {
            return;
        }
        system.sleep(Duration::from_millis(10)).await;
    }
    panic!("the voters never became {voters:?}: {seen:?}");
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread")]
async fn cluster_is_bootstrapped_joined_reduced_and_restored() {
    let files = tempfile::tempdir().unwrap();
    let addresses = free_addresses();
    let node = |id: u32, directory: &str| {
        // One other node is enough to find the rest.
        let peers = (1..).zip(addresses.clone());
        let known = peers.filter(|(peer, _)| [1, id].contains(peer));
        let builder = System::builder().id(id).peers(known).names("shops");
        builder.data(files.path().join(directory)).join()
    };
    let cluster = node(1, "1").bootstrap().await.unwrap();
    let error = node(1, "1").bootstrap().await.unwrap_err().to_string();
    assert!(error.contains(&cluster.to_string()), "{error}");
    let (first, second, third) = tokio::try_join!(
        node(1, "1").start(),
        node(2, "2").start(),
        node(3, "3").worker("shop", shop).start()
    )
    .unwrap();
    wait_for_voters(&first, &[1, 2, 3]).await;
    assert_eq!(await_shop(&second).await.node, NodeId(3));
    let status = second.raft().unwrap().status().unwrap();
    assert_eq!(status.cluster, Some(cluster));

    let file = files.path().join("backup");
    third.store().unwrap().put("shop", "tea").await.unwrap();
    // Backups to one path may overlap.
    let backups = [(); 4].map(|()| second.backup(&file));
    futures_util::future::try_join_all(backups).await.unwrap();
    let held = first.lock("archive", LIMIT).await.unwrap();
    let mut last_token = held.token();
    held.release().await.unwrap();
    second.remove_node(3).await.unwrap();
    wait_for_voters(&first, &[1, 2]).await;
    for system in [third, second, first] {
        assert!(system.stop().await);
    }

    let error = node(2, "1").start().await.unwrap_err();
    assert_contains(format!("{error:?}"), "belongs to n1 of cluster");

    #[cfg(unix)]
    {
        let backup = std::fs::metadata(files.path().join("backup")).unwrap();
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&backup) & 0o077, 0);
    }
    // Restore from the backup, and from the data directory of a stopped node.
    for (source, directory) in [
        ("backup", "restored"),
        ("backup", "again"),
        ("2", "salvaged"),
    ] {
        let source = files.path().join(source);
        let restored = node(2, directory).restore(source).await.unwrap();
        assert_ne!(restored, cluster);
        let system = node(2, directory).start().await.unwrap();
        let found = system.store().unwrap().get("shop").await.unwrap();
        assert_eq!(found.unwrap().value, "tea".into());
        let held = system.lock("archive", LIMIT).await.unwrap();
        let token = held.token();
        assert!(token > last_token, "{token} after {last_token}");
        last_token = token;
        held.release().await.unwrap();
        assert!(system.stop().await);
    }
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread")]
async fn failed_join_names_the_peers_and_the_remedy() {
    let files = tempfile::tempdir().unwrap();
    let config = toml::from_str("start_limit_ms = 1000").unwrap();
    let alone = System::from_config(config).peers((1..).zip(free_addresses()));
    let error = alone.data(files.path()).join().start().await.unwrap_err();
    let text = format!("{error:?}");
    for part in ["no response from n2, n3", "call `bootstrap` once"] {
        assert!(text.contains(part), "{text}");
    }
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_share_names_and_locks_across_a_restart() {
    let files = tempfile::tempdir().unwrap();
    let addresses = free_addresses();
    let builder = |id: u32| {
        let data = files.path().join(id.to_string());
        let node = System::builder().id(id).peers((1..).zip(addresses.clone()));
        node.data(data).names("shops").store()
    };
    for round in 0..2 {
        let third = builder(3).worker("shop", shop).start();
        let (first, second, third) =
            tokio::try_join!(builder(1).start(), builder(2).start(), third).unwrap();
        let systems = [first, second, third];
        assert_eq!(await_shop(&systems[0]).await.node, NodeId(3));
        let mut last = None;
        for system in &systems {
            let held = system.lock("archive", LIMIT).await.unwrap();
            assert!(Some(held.token()) > last, "round {round}");
            last = Some(held.token());
            held.release().await.unwrap();
        }
        for system in systems {
            assert!(system.stop().await);
        }
    }
}

#[test]
fn configuration_round_trips_through_toml() {
    let text = r#"
        id = 2
        data = "data/2"
        scopes = { workers = "unique" }
        store = { engine = "raft" }
        stop_limit_ms = 3000
        learner = true
        [peers]
        1 = "node-1:7100"
        2 = "node-2:7100"
    "#;
    let config: SystemConfig = toml::from_str(text).unwrap();
    assert_eq!(config.peers[&NodeId(2)], "node-2:7100");
    assert_eq!(config.scopes["workers"], Keys::Unique);
    assert_eq!(config.store, Some(StoreSettings::raft()));
    assert_eq!(config.stop_limit, Duration::from_secs(3));
    assert!(config.learner);
    config.validate().unwrap();
    let written = toml::to_string(&config).unwrap();
    assert_eq!(toml::from_str::<SystemConfig>(&written).unwrap(), config);
}

#[test]
fn configurations_of_the_deployment_manual_are_valid() {
    let package = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    // The published package does not contain the manual.
    if package.join("Cargo.toml.orig").exists() {
        return;
    }
    let manual = std::fs::read_to_string(package.join("../docs/deploying.md")).unwrap();
    let blocks = manual.split("```");
    let texts = Vec::from_iter(blocks.filter_map(|text| text.strip_prefix("toml")));
    assert_eq!(texts.len(), 2);
    for text in texts {
        let config: SystemConfig = toml::from_str(text).unwrap();
        config.validate().unwrap();
    }
}

#[test]
fn http_port_is_read_with_and_without_quotes() {
    for text in ["http = 7180", "http = \"7180\""] {
        let config: SystemConfig = toml::from_str(text).unwrap();
        assert_eq!(config.http.as_deref(), Some("7180"));
    }
}

#[test]
fn data_directory_that_starts_with_a_tilde_is_reported() {
    for (data, expected) in [("~/shop", 1), ("shop/~", 0)] {
        run(0, async |node| {
            let builder = System::builder().data(data);
            let system = builder.start_on(&node).await.unwrap();
            let incidents = system.status().await.incidents;
            assert_eq!(incidents.len(), expected, "{incidents:?}");
            assert!(system.stop().await);
        });
    }
}

#[tokio::test]
async fn node_with_actors_starts_with_a_stop_limit_of_zero() {
    let config = toml::from_str("stop_limit_ms = 0").unwrap();
    let builder = System::from_config(config).actors::<Idle>();
    builder.start().await.unwrap().stop().await;
}

#[test]
fn invalid_settings_are_rejected_with_the_field_name() {
    let error_of = |text: &str| match toml::from_str::<SystemConfig>(text) {
        Ok(config) => config.validate().unwrap_err().to_string(),
        Err(error) => error.message().to_owned(),
    };
    let cases = [
        (
            "id = 3\npeers = { 1 = \"a:1\" }",
            "`peers` has no address for this node (3)",
        ),
        ("listen = \"a:1\"", "`listen` is set, but `peers` is empty"),
        ("store = { engine = \"raft\" }", "`data` is not set"),
        (
            "start = \"join\"",
            "`start` is `join`, but `store` is not replicated",
        ),
        ("session_ttl_ms = 0", "`session_ttl_ms` must not be zero"),
        ("peers = { n1 = \"a:1\" }", "\"n1\" is not a valid node id"),
        (
            "peers = { 1 = \"a:1\", 2 = \"b:1\", 3 = \"B:1\" }",
            "`peers` has the address \"B:1\" for both 2 and 3",
        ),
        (
            "data = \"d\"\nsession_ttl_ms = 10\nstore = { engine = \"raft\" }",
            "`session_ttl_ms` must be at least three times `election_ms` (200)",
        ),
        (
            "data = \"d\"\nstart_limit_ms = 300\nstore = { engine = \"raft\" }",
            "`start_limit_ms` must be at least twice `election_ms` (200)",
        ),
        (
            "data = \"d\"\npeers = { 1 = \"a:1\" }\nstore = { engine = \"raft\", voters = [1, 9] }",
            "`store` has the voter 9, which is not in `peers`",
        ),
        (
            "store = { engine = \"etcd\", endpoints = [] }",
            "`store` has no etcd endpoints",
        ),
        (
            "etcd_user = { env = 'USER' }",
            "`etcd_password` is not set, but `etcd_user` is",
        ),
        (
            "etcd_password = { file = 'password' }",
            "`etcd_user` is not set, but `etcd_password` is",
        ),
        (
            "etcd_tls = { authority = 'ca.pem', key = 'client.key' }",
            "`etcd_tls` must have both `certificate` and `key`, or neither",
        ),
        (
            "store = { engine = 'etcd', endpoints = ['http://a:1'] }\netcd_tls.authority = 'ca.pem'",
            "`etcd_tls` is set, but an endpoint in `store` starts with `http://`",
        ),
        (
            "etcd_tls = { authority = 'a', certificate = 'c', key = '-----BEGIN PRIVATE KEY' }",
            "`etcd_tls` must have the paths of files",
        ),
        ("quota_bytes = 0", "`quota_bytes` must not be zero"),
        ("http = 71800", "or a port up to 65535"),
        ("identity = 3", "unknown field `identity`"),
    ];
    for (text, expected) in cases {
        let error = error_of(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn store_is_replicated_whether_peers_are_set_before_or_after_it() {
    let peers = [(1, "a:7100"), (2, "b:7100")];
    let join = |config: &mut SystemConfig| config.start = StartMode::Join;
    for builder in [
        System::builder().peers(peers).store(),
        System::builder().store().peers(peers),
        System::builder().store().nodes([1, 2]),
        System::builder().store().join(),
        System::builder().store().configure(join),
    ] {
        assert_eq!(builder.config.store, Some(StoreSettings::raft()));
    }
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Idle;

impl Actor for Idle {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl ClusterActor for Idle {
    const NAME: &str = "idle";
}

type Method = fn(SystemBuilder) -> SystemBuilder;

/// The methods that add a default store or influence its engine.
const STORE_METHODS: [(&str, Method); 7] = [
    ("store", SystemBuilder::store),
    ("join", SystemBuilder::join),
    ("actors", SystemBuilder::actors::<Idle>),
    ("singleton", |builder| builder.singleton("pong", pong)),
    ("peers", |builder| builder.peers([(1, "a:1"), (2, "b:1")])),
    ("nodes", |builder| builder.nodes([1, 2])),
    ("data", |builder| builder.data("data")),
];

fn with_store(builder: SystemBuilder, store: &StoreSettings) -> SystemBuilder {
    builder.configure(|config| config.store = Some(store.clone()))
}

fn tuned_raft() -> StoreSettings {
    StoreSettings::Raft {
        voters: [NodeId(1)].into(),
        election: Duration::from_secs(3),
    }
}

fn custom_store(node: &Node) -> Store {
    LocalStore::start(node, "store", LocalOptions::default()).expect("the node is running")
}

#[test]
fn explicit_store_survives_other_methods_in_any_order() {
    let endpoints = vec!["http://etcd:2379".to_owned()];
    let (etcd, memory) = (StoreSettings::Etcd { endpoints }, StoreSettings::Memory {});
    for store in [etcd, memory, StoreSettings::raft(), tuned_raft()] {
        let config = SystemConfig {
            store: Some(store.clone()),
            ..SystemConfig::default()
        };
        for (first_name, first) in STORE_METHODS {
            for (second_name, second) in STORE_METHODS {
                for builder in [
                    second(first(System::from_config(config.clone()))),
                    second(with_store(first(System::builder()), &store)),
                    with_store(second(first(System::builder())), &store),
                ] {
                    let actual = builder.config.store;
                    assert_eq!(actual, config.store, "{first_name}, {second_name}");
                }
            }
        }
    }
}

#[test]
fn methods_that_name_a_store_commute_with_the_others() {
    let selectors: [Method; 3] = [
        |builder| builder.etcd(["http://etcd:2379"]),
        |builder| builder.store_from(custom_store),
        SystemBuilder::raft,
    ];
    for select in selectors {
        for (name, method) in STORE_METHODS {
            let before = method(select(System::builder()));
            let after = select(method(System::builder()));
            assert_eq!(before.config, after.config, "{name}");
        }
    }
}

#[test]
fn raft_keeps_the_raft_settings_of_the_configuration() {
    let builder = with_store(System::builder(), &tuned_raft()).raft();
    assert_eq!(builder.config.store, Some(tuned_raft()));
}

#[test]
fn registry_keeps_configured_settings_in_place_of_its_defaults() {
    let text = r#"
        [registry]
        backend = { kind = "partitioned", partitions = 2 }
        scopes = { shops = "unique" }
        deadline_ms = 1
    "#;
    let builder = System::from_config(toml::from_str(text).unwrap()).registry(RegistryConfig {
        scopes: [("rooms".into(), Keys::Duplicate)].into(),
        deadline_ms: 2,
        ..RegistryConfig::default()
    });
    let registry = builder.config.registry.unwrap();
    assert_eq!(registry.backend, BackendConfig::partitioned(2));
    assert_eq!(registry.scopes.len(), 2);
    assert_eq!(registry.deadline_ms, 2);
}

#[cfg(feature = "raft")]
#[tokio::test]
async fn standalone_raft_store_survives_a_restart_and_is_not_abandoned() {
    let files = tempfile::tempdir().unwrap();
    let builder = System::builder().data(files.path());
    let system = builder.clone().raft().start().await.unwrap();
    system.store().unwrap().put("shop", "tea").await.unwrap();
    assert!(system.stop().await);

    let memory = with_store(builder.clone(), &StoreSettings::Memory {});
    let error = memory.store().start().await.unwrap_err().to_string();
    assert!(error.contains("holds a Raft store"), "{error}");

    let system = builder.raft().store().start().await.unwrap();
    assert!(system.store().unwrap().get("shop").await.unwrap().is_some());
    assert!(system.stop().await);
}

#[test]
fn memory_store_logs_a_warning_with_actors_peers_or_a_data_directory() {
    let memory = || with_store(System::builder(), &StoreSettings::Memory {});
    let custom = System::builder().store_from(custom_store);
    let in_memory = "system.checkpoints_in_memory";
    for (builder, expected) in [
        (System::builder().store(), ""),
        (System::builder().data("data"), ""),
        (System::builder().actors::<Idle>(), in_memory),
        (custom.actors::<Idle>(), in_memory),
        (System::builder().store().data("data"), "system.data_unused"),
        (memory().nodes([1, 2]).store(), "system.store_not_shared"),
    ] {
        let lines = Log::capture(tracing::Level::WARN, "steadfast", |_| {
            run(0, async |node| {
                let system = builder.start_on(&node).await.unwrap();
                assert!(system.stop().await);
            });
        });
        let events: Vec<_> = lines.iter().map(|line| &*line.fields["event"]).collect();
        assert_eq!(events.join(" "), expected);
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Ping(Reply<()>);

impl Message for Ping {
    const NAME: &str = "ping";
}

async fn pong(_: Context, mut child: Child<Ping, ()>) -> Result<(), ExitReason> {
    while let Some(Ping(reply)) = child.mailbox.receive().await {
        reply.answer(());
    }
    Ok(())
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
