//! Configurations, from TOML and from the methods of a builder.

use super::*;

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
fn tilde_is_refused_only_at_the_start_of_a_path() {
    let validate = |text: &str| toml::from_str::<SystemConfig>(text).unwrap().validate();
    for text in [
        "data = '~/shop'",
        "data = '~ann'",
        "control = '~/shop.sock'",
    ] {
        let error = validate(text).unwrap_err().to_string();
        assert!(error.contains("`~` is not expanded"), "{text}: {error}");
        assert!(error.contains("write \"./~"), "{text}: {error}");
    }
    for text in ["data = './~/shop'", "data = 'shop/~'"] {
        validate(text).unwrap();
    }
}

#[test]
fn memory_store_with_peers_is_refused_unless_it_is_allowed() {
    let memory = with_store(System::builder(), &StoreSettings::Memory {});
    for builder in [memory, System::builder().store_from(custom_store)] {
        let builder = builder.nodes([1, 2]);
        run(0, async |node| {
            let error = builder
                .clone()
                .start_on(&node)
                .await
                .unwrap_err()
                .to_string();
            assert!(error.contains("allow_unshared_store"), "{error}");

            let allowed = builder.configure(|config| config.allow_unshared_store = true);
            let system = allowed.start_on(&node).await.unwrap();
            system.stop().await.unwrap();
        });
    }
}

#[tokio::test]
async fn node_with_actors_starts_with_a_stop_limit_of_zero() {
    let config = toml::from_str("stop_limit_ms = 0").unwrap();
    let builder = System::from_config(config).actors::<Idle>();
    let system = builder.start().await.unwrap();
    // No process has time to stop.
    system.stop().await.unwrap_err();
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
fn store_is_raft_whether_peers_or_data_are_set_before_or_after_it() {
    let peers = [(1, "a:7100"), (2, "b:7100")];
    let join = |config: &mut SystemConfig| config.start = StartMode::Join;
    for builder in [
        System::builder().peers(peers).store(),
        System::builder().store().peers(peers),
        System::builder().store().nodes([1, 2]),
        System::builder().data("data").store(),
        System::builder().store().data("data"),
        System::builder().data("data").singleton("pong", pong),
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
fn memory_store_logs_a_warning_with_actors_or_a_data_directory() {
    let memory = || with_store(System::builder(), &StoreSettings::Memory {});
    let custom = System::builder().store_from(custom_store);
    let in_memory = "system.checkpoints_in_memory";
    for (builder, expected) in [
        (System::builder().store(), ""),
        (System::builder().data("data"), ""),
        (System::builder().actors::<Idle>(), in_memory),
        (custom.actors::<Idle>(), in_memory),
        (memory().data("data"), "system.data_unused"),
    ] {
        let lines = Log::capture(tracing::Level::WARN, "steadfast", |_| {
            run(0, async |node| {
                let system = builder.start_on(&node).await.unwrap();
                system.stop().await.unwrap();
            });
        });
        let events: Vec<_> = lines.iter().map(|line| &*line.fields["event"]).collect();
        assert_eq!(events.join(" "), expected);
    }
}
