//! Tests of the configuration.

use std::time::Duration;

use super::fixture::{Fixture, LIMIT, for_all_backends};
use crate::membership::{self, MembershipConfig};
use crate::registry::consistent::ConsistentConfig;
use crate::registry::data::{Keys, Metadata, Query, Registration, RegistryError, Removal};
use crate::registry::replicated::{OnConflict, ReplicatedConfig};
use crate::registry::{
    BackendConfig, FailOver, MonitorConfig, Registry, RegistryConfig, RegistryConfigError,
    StartRegistryError,
};
use crate::runtime::{NodeId, Port};

/// Asserts that `config` is valid, equals the TOML `text` and survives a JSON round trip.
fn assert_equivalent(text: &str, config: &RegistryConfig) {
    assert_eq!(toml::from_str::<RegistryConfig>(text).unwrap(), *config);
    assert_eq!(config.validate(), Ok(()));
    let json = serde_json::to_string(config).unwrap();
    let read: RegistryConfig = serde_json::from_str(&json).unwrap();
    assert_eq!(read, *config);
}

fn zero(field: &str) -> RegistryConfigError {
    let field = field.into();
    RegistryConfigError::Zero { field }
}

const TEXT: &str = r#"
backend = { kind = "partitioned", partitions = 4 }
owner_only = true
indexes = ["role"]
scopes = { agents = "unique", workers = "duplicate" }
entries_max = 2
watch_capacity = 16
deadline_ms = 2000

[monitor]
interval_ms = 500
fail_over = { to = { kind = "memory" } }
"#;

#[test]
fn toml_and_builder_configs_are_equal() {
    let fail_over = FailOver::to(BackendConfig::memory());
    let built = RegistryConfig::new()
        .backend(BackendConfig::partitioned(4))
        .owner_only()
        .index("role")
        .scope("agents", Keys::Unique)
        .scope("workers", Keys::Duplicate)
        .entries_max(2)
        .watch_capacity(16)
        .deadline_ms(2_000)
        .monitor(MonitorConfig::new().interval_ms(500).fail_over(fail_over));
    assert_equivalent(TEXT, &built);
    let nothing: RegistryConfig = toml::from_str("").unwrap();
    assert_eq!(nothing, RegistryConfig::new());
}

const SHARED: &str = r#"
owner_only = true
indexes = ["role"]
scopes = { agents = "unique" }
entries_max = 2

[backend]
kind = "replicated"

[backend.membership]
cluster = "shop"
port = 1
seeds = [1, 2]
probe_period_ms = 400
probe_timeout_ms = 100

[backend.replication]
port = 2
sync_interval_ms = 250
on_conflict = "tell"
"#;

#[test]
fn replicated_toml_and_builder_configs_are_equal() {
    let membership = MembershipConfig::lan("shop")
        .port(Port(1))
        .seeds([NodeId(1), NodeId(2)])
        .probe(Duration::from_millis(400), Duration::from_millis(100));
    let mut replication = ReplicatedConfig::on(Port(2)).on_conflict(OnConflict::Tell);
    replication.sync_interval = Duration::from_millis(250);
    let built = RegistryConfig::new()
        .backend(BackendConfig::replicated(membership, replication))
        .owner_only()
        .index("role")
        .scope("agents", Keys::Unique)
        .entries_max(2);
    assert_equivalent(SHARED, &built);
    let text = "[backend]\nkind = 'replicated'\nmembership = { cluster = 'shop' }";
    let least: RegistryConfig = toml::from_str(text).unwrap();
    let backend =
        BackendConfig::replicated(MembershipConfig::lan("shop"), ReplicatedConfig::default());
    assert_eq!(least, RegistryConfig::new().backend(backend));
}

#[test]
fn invalid_replicated_config_names_the_field() {
    let validate = |membership: MembershipConfig, replication| {
        let backend = BackendConfig::replicated(membership, replication);
        RegistryConfig::new().backend(backend).validate()
    };
    let lan = || MembershipConfig::lan("shop");
    let none = ReplicatedConfig {
        pulls_max: 0,
        ..ReplicatedConfig::default()
    };
    let field = "backend.replication.pulls_max";
    assert_eq!(validate(lan(), none), Err(zero(field)));
    let nameless: RegistryConfig =
        toml::from_str("[backend]\nkind = 'replicated'\nmembership = {}").unwrap();
    let field = "backend.membership".into();
    let source = membership::MembershipConfigError::NamelessCluster;
    let expected = RegistryConfigError::Membership { field, source };
    assert_eq!(nameless.validate(), Err(expected));
    let same = validate(lan(), ReplicatedConfig::on(lan().port));
    assert!(matches!(same, Err(RegistryConfigError::SamePort { port, .. }) if port == lan().port));
}

/// Starts a registry from `text`, and asserts that it has a backend of this `kind` and that the
/// scope `agents` accepts two names, which only their holder can unregister.
async fn start_and_check(fixture: &Fixture, text: &str, kind: &str) -> Registry {
    let registry = fixture.start(toml::from_str(text).unwrap()).await;
    assert_eq!(registry.backend_kind(), kind);
    let process = fixture.idle_process();
    let other = fixture.idle_process();
    for name in ["a", "b", "a"] {
        let registration = Registration::new("agents", name, process);
        let registration = registration.metadata(Metadata::new().with("role", name));
        registry.register(registration).await.unwrap();
    }
    let query = Query::all().is("role", "b");
    assert_eq!(registry.count("agents", &query), Ok(1));
    let found = registry.select("agents", &query).unwrap();
    let names = found.iter().map(|entry| entry.key.name.clone());
    assert_eq!(names.collect::<Vec<_>>(), ["b"]);
    let third = Registration::new("agents", "c", process);
    let full = registry.register(third).await;
    assert!(matches!(full, Err(RegistryError::LimitReached { .. })));
    let removal = Removal::new("agents", "a").by(Some(other));
    let rejected = registry.unregister(removal).await;
    assert!(matches!(rejected, Err(RegistryError::NotOwner { .. })));
    assert!(registry.audit().is_empty());
    assert_eq!(registry.health().entries, 2);
    registry
}

#[test]
fn replicated_registry_follows_its_config() {
    for_all_backends(async |fixture| {
        let _registry = start_and_check(&fixture, SHARED, "replicated").await;
        assert!(fixture.node.stop(LIMIT).await);
    });
}

#[test]
fn consistent_registry_follows_its_config() {
    let text = r#"
owner_only = true
scopes = { agents = "unique" }
entries_max = 2

[backend]
kind = "consistent"
store = { engine = "local" }
session = { ttl_ms = 3000, on_loss = "tell" }
"#;
    for_all_backends(async |fixture| {
        let _registry = start_and_check(&fixture, text, "consistent").await;
        assert!(fixture.node.stop(LIMIT).await);
    });
}

#[test]
fn unknown_config_field_is_rejected_by_name() {
    for (text, unknown) in [
        ("owner_onyl = true", "owner_onyl"),
        (
            "backend = { kind = 'memory', partitions = 4 }",
            "partitions",
        ),
        ("backend = { kind = 'ets' }", "ets"),
        ("monitor = { interval = 4 }", "interval"),
        ("scopes = { a = 'both' }", "both"),
        (
            "backend = { kind = 'replicated', membership = { cluster = 'c', sedes = [] } }",
            "sedes",
        ),
        (
            "backend = { kind = 'replicated', membership = { cluster = 'c' }, \
             replication = { lag_max = 4 } }",
            "lag_max",
        ),
    ] {
        let error = toml::from_str::<RegistryConfig>(text).unwrap_err();
        assert!(error.to_string().contains(unknown), "{text}: {error}");
    }
}

#[test]
fn invalid_config_names_the_field() {
    let config = RegistryConfig::new;
    let monitored = |monitor| config().monitor(monitor);
    let partitioned = |count| config().backend(BackendConfig::partitioned(count));
    let monitor = MonitorConfig::new;
    let no_ttl = BackendConfig::consistent(ConsistentConfig::default().ttl(Duration::ZERO));
    for (config, field) in [
        (partitioned(0), "backend.partitions"),
        (config().backend(no_ttl), "backend.session.ttl_ms"),
        (config().entries_max(0), "entries_max"),
        (config().watch_capacity(0), "watch_capacity"),
        (config().deadline_ms(0), "deadline_ms"),
        (monitored(monitor().interval_ms(0)), "monitor.interval_ms"),
        (monitored(monitor().threshold(0)), "monitor.threshold"),
    ] {
        assert_eq!(config.validate(), Err(zero(field)));
    }
    let empty = RegistryConfigError::EmptyIndex;
    assert_eq!(config().index("").validate(), Err(empty));
    let duplicate = RegistryConfigError::DuplicateIndex { field: "a".into() };
    assert_eq!(config().index("a").index("a").validate(), Err(duplicate));
    let too_large = RegistryConfigError::TooLarge {
        field: "backend.partitions".into(),
        value: 1_000,
        most: crate::registry::Local::PARTITIONS_MAX,
    };
    assert_eq!(partitioned(1_000).validate(), Err(too_large));
    let unnamed = config().scope("", Keys::Unique).validate();
    assert!(matches!(unnamed, Err(RegistryConfigError::Scope { .. })));
}

#[test]
fn local_registry_follows_its_config() {
    for_all_backends(async |fixture| {
        let registry = start_and_check(&fixture, TEXT, "partitioned").await;
        let agents = ("agents".into(), Keys::Unique);
        let workers = ("workers".into(), Keys::Duplicate);
        assert_eq!(registry.scopes(), [agents, workers]);
        let wrong = RegistryConfig::new().deadline_ms(0);
        let rejected = Registry::start(&fixture.node, "wrong", wrong).await;
        assert!(matches!(rejected, Err(StartRegistryError::Config(_))));
        assert!(fixture.node.stop(LIMIT).await);
    });
}
