//! The parsing and validation of a configuration.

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
