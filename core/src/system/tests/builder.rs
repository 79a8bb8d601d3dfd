//! The store and the registry that the methods of a builder select.

use super::*;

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

fn tuned_raft() -> StoreSettings {
    StoreSettings::Raft {
        voters: [NodeId(1)].into(),
        election: Duration::from_secs(3),
    }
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
