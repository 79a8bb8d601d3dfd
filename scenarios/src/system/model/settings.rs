//! Random calls of the builder, and the configuration that its documentation derives from them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use steadfast::membership::MembershipConfig;
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{BackendConfig, Keys, MonitorConfig, RegistryConfig};
use steadfast::runtime::NodeId;
use steadfast::store::Store;
use steadfast::{
    EtcdTlsFiles, SecretSource, StartMode, StoreSettings, System, SystemBuilder, SystemConfig,
    TlsSettings,
};

use super::Outcome;
use super::application::Remote;
use crate::common::Rng;
use crate::common::model::{Checked, expect_eq, expect_matches, ms};

const DATA_PATHS: [&str; 6] = ["data", "data", "data", "data/~", "./~/data", "~/data"];

/// The model of a builder.
#[derive(Debug, Default)]
pub(super) struct Settings {
    pub(super) config: SystemConfig,
    nodes: BTreeSet<NodeId>,
    needs_store: bool,
    pub(super) has_custom_store: bool,
    pub(super) has_messaging: bool,
    has_actors: bool,
}

/// Changes a setting that has no method. Most values are at or next to a limit.
fn change(config: &mut SystemConfig, rng: &mut Rng) {
    let secret = |rng: &mut Rng| match rng.between(0, 7) {
        0 => None,
        1 => serde_json::from_str("\"literal\"").ok(),
        _ => Some(SecretSource::env("NAME")),
    };
    match rng.between(0, 15) {
        0 | 1 => config.session_ttl = ms(rng.one_of(&[0, 599, 600, 1_199, 1_200, 4_000])),
        2..=4 => config.start_limit = ms(rng.one_of(&[399, 400, 799, 800, 3_000, 7_000])),
        5 | 6 => config.quota_bytes = Some(rng.one_of(&[0, 1 << 16, 1 << 20, 1 << 31])),
        7 | 8 => config.snapshot_entries = Some(rng.one_of(&[0, 1, 5, 5])),
        9 | 10 => config.snapshot_bytes = Some(rng.one_of(&[0, 1, 2_000, 2_000])),
        11 if rng.chance(0.5) => config.allow_unshared_store = true,
        11 => config.cluster = "shop".into(),
        12 => config.listen = Some("node:1".into()),
        13 => config.tls = Some(TlsSettings::Off),
        14 => (config.etcd_user, config.etcd_password) = (secret(rng), secret(rng)),
        _ => {
            let mut path = || rng.one_of(&["a.pem", "a.pem", "b.pem", "c.pem", "-----BEGIN"]);
            let mut tls = EtcdTlsFiles::new(path());
            [tls.certificate, tls.key] =
                [path(), path()].map(|path| (path != "a.pem").then(|| path.into()));
            config.etcd_tls = Some(tls);
        }
    }
}

/// Changes a setting of the registry to a value other than its default.
fn change_registry(config: RegistryConfig, rng: &mut Rng) -> RegistryConfig {
    match rng.between(0, 8) {
        0 => config.backend(BackendConfig::partitioned(2)),
        1 | 2 => config.backend(BackendConfig::consistent(ConsistentConfig::default())),
        3 => config.entries_max(rng.one_of(&[0, 7, 8])),
        4 => config.watch_capacity(9).deadline_ms(3_000),
        5 => config.owner_only().monitor(MonitorConfig::new()),
        6 if config.indexes.is_empty() => config.index("tier"),
        6 => config,
        _ => config.scope(rng.one_of(&["a", "c"]), Keys::Duplicate),
    }
}

impl Settings {
    /// Returns a builder after random calls, and its model. `custom` is for `store_from`.
    pub(super) fn generate(rng: &mut Rng, custom: &Store) -> (SystemBuilder, Self) {
        let mut this = Self::default();
        // A Raft store without a quorum holds elections until then, which is slow to simulate.
        if rng.chance(0.95) {
            this.config.start_limit = ms(2_000);
        }
        if rng.chance(0.3) {
            change(&mut this.config, rng);
        }
        let mut builder = System::from_config(this.config.clone());
        for _ in 0..rng.between(0, 9) {
            builder = if rng.chance(0.35) {
                this.select_store(builder, rng, custom)
            } else {
                this.call(builder, rng)
            };
        }
        let config = &mut this.config;
        let is_alone = config.peers.is_empty() && this.nodes.is_empty();
        let is_durable = config.data.is_some();
        if config.store.is_none() && this.needs_store {
            config.store = match config.start {
                StartMode::Found if this.has_custom_store => None,
                StartMode::Found if is_alone && !is_durable => Some(StoreSettings::Memory {}),
                StartMode::Found | StartMode::Join | _ => Some(StoreSettings::raft()),
            };
        }
        (builder, this)
    }

    pub(super) fn lists_nodes(&self) -> bool {
        !self.config.peers.is_empty() || !self.nodes.is_empty()
    }

    fn select_store(
        &mut self,
        builder: SystemBuilder,
        rng: &mut Rng,
        custom: &Store,
    ) -> SystemBuilder {
        let kind = rng.between(0, 15);
        self.needs_store |= kind <= 4;
        let config = &mut self.config;
        let store = match kind {
            0..=2 => return builder.store(),
            3 => {
                config.start = StartMode::Join;
                return builder.join();
            }
            4 => {
                config.learner = true;
                return builder.learner();
            }
            5..=7 => {
                let raft = config.store.take();
                let raft = raft.filter(|store| matches!(store, StoreSettings::Raft { .. }));
                config.store = raft.or(Some(StoreSettings::raft()));
                return builder.raft();
            }
            8 | 9 => {
                self.has_custom_store = true;
                let custom = custom.clone();
                let builder = builder.store_from(move |_| custom.clone());
                if kind == 8 {
                    return builder;
                }
                // The custom store takes precedence, so the node never connects to these.
                let endpoints = rng.one_of(&[&[][..], &["http://etcd:1"], &["https://etcd:1"]]);
                config.store = Some(StoreSettings::Etcd {
                    endpoints: endpoints.iter().map(ToString::to_string).collect(),
                });
                return builder.etcd(endpoints.iter().copied());
            }
            10..=12 => Some(StoreSettings::Memory {}),
            _ => Some(StoreSettings::Raft {
                voters: ids(rng.one_of(&[&[][..], &[1], &[1], &[1, 7]])),
                election: ms(400),
            }),
        };
        config.store.clone_from(&store);
        builder.configure(|config| config.store = store)
    }

    fn call(&mut self, builder: SystemBuilder, rng: &mut Rng) -> SystemBuilder {
        let config = &mut self.config;
        let nodes = rng.one_of(&[&[1][..], &[1, 6], &[1, 6, 7]]).iter().copied();
        let scope = rng.one_of(&["a", "b"]);
        // The builder and the model draw the same change from it.
        let seed = rng.between(0, 1 << 30);
        let same = || Rng::new(seed, "change");
        match rng.between(0, 19) {
            0 | 1 => {
                let addresses = ["a:1", "b:1", "c:1", " A:1", "a:0", "a:0"];
                let peers = Vec::from_iter(nodes.map(|id| (id, rng.one_of(&addresses))));
                let typed = peers.iter().map(|(id, at)| (NodeId(*id), (*at).to_owned()));
                config.peers = typed.collect();
                builder.peers(peers)
            }
            2 => {
                self.nodes = nodes.clone().map(NodeId).collect();
                builder.nodes(nodes)
            }
            3..=5 => builder.data(&*config.data.insert(rng.one_of(&DATA_PATHS).into())),
            6 => {
                config.id = NodeId(rng.one_of(&[1, 6]));
                config.etcd_prefix = Some(scope.into());
                let control = config
                    .control
                    .insert(rng.one_of(&["a/~", "a/~", "./~/a", "~/a"]).into());
                builder
                    .id(config.id.0)
                    .etcd_prefix(scope)
                    .control(&*control)
            }
            7 => {
                config.scopes.insert(scope.into(), Keys::Unique);
                builder.names(scope)
            }
            8 => {
                config.scopes.insert(scope.into(), Keys::Duplicate);
                builder.groups(scope)
            }
            9 => {
                let backend = BackendConfig::replicated(
                    MembershipConfig::lan(""),
                    ReplicatedConfig::default(),
                );
                config.registry = Some(config.registry.take().unwrap_or_default().backend(backend));
                builder.replicated_names()
            }
            10 | 11 => {
                let earlier = config.registry.take().unwrap_or_default();
                config.registry = Some(change_registry(earlier, &mut same()));
                builder.registry(change_registry(RegistryConfig::new(), &mut same()))
            }
            12 => {
                self.has_messaging = true;
                builder.messaging()
            }
            13 | 14 if !self.has_actors => {
                (self.has_actors, self.has_messaging, self.needs_store) = (true, true, true);
                builder.actors::<Remote>()
            }
            _ => {
                change(config, &mut same());
                builder.configure(|config| change(config, &mut same()))
            }
        }
    }

    /// Returns the nodes of the cluster. The runtime determines this node's ID.
    pub(super) fn cluster(&self) -> BTreeSet<NodeId> {
        let nodes = self.config.peers.keys().chain(&self.nodes);
        nodes.copied().chain([NodeId(1)]).collect()
    }

    pub(super) const fn is_raft(&self) -> bool {
        matches!(self.config.store, Some(StoreSettings::Raft { .. }))
    }

    pub(super) fn joins(&self) -> bool {
        self.is_raft() && (self.config.start == StartMode::Join || self.config.learner)
    }

    /// Returns the settings that are invalid on any runtime.
    pub(super) fn invalid(&self) -> Vec<Outcome> {
        let config = &self.config;
        let is_literal = |secret| serde_json::json!(secret).is_string();
        let (user, password) = (&config.etcd_user, &config.etcd_password);
        let is_unexpanded = |path: &Option<PathBuf>| path.iter().any(|path| path.starts_with("~"));
        let mut rules = vec![
            ("data", is_unexpanded(&config.data)),
            ("control", is_unexpanded(&config.control)),
            ("start", config.start == StartMode::Join && !self.is_raft()),
            ("session_ttl_ms", config.session_ttl.is_zero()),
            ("quota_bytes", config.quota_bytes == Some(0)),
            ("snapshot_entries", config.snapshot_entries == Some(0)),
            ("snapshot_bytes", config.snapshot_bytes == Some(0)),
            (
                "etcd_user",
                is_literal(user) || user.is_none() && password.is_some(),
            ),
            (
                "etcd_password",
                is_literal(password) || user.is_some() && password.is_none(),
            ),
        ];
        if let Some(tls) = &config.etcd_tls {
            rules.push(("etcd_tls", tls.certificate.is_some() != tls.key.is_some()));
            rules.push(("etcd_tls", format!("{tls:?}").contains("BEGIN")));
        }
        if let Some(StoreSettings::Etcd { endpoints }) = &config.store {
            let is_plain = endpoints.iter().any(|url| url.starts_with("http:"));
            rules.push(("store", endpoints.is_empty()));
            rules.push(("etcd_tls", is_plain && config.etcd_tls.is_some()));
        }
        if let Some(StoreSettings::Raft { voters, election }) = &config.store {
            let is_unknown = voters.iter().any(|voter| !config.peers.contains_key(voter));
            rules.push((
                "store",
                is_unknown && !self.joins() && !config.peers.is_empty(),
            ));
            rules.push(("session_ttl_ms", config.session_ttl < *election * 3));
            rules.push(("start_limit_ms", config.start_limit < *election * 2));
        }
        violated(rules)
    }

    /// Checks the serialization of the configuration, and `validate`, which also has the rules for
    /// addresses and directories.
    pub(super) fn check_config(&self) -> Checked {
        let config = &self.config;
        let mut text = serde_json::to_value(config)?;
        text["http"] = 7_180.into();
        let mut parsed: SystemConfig = serde_json::from_value(text)?;
        expect_eq!(
            "a port is an address",
            parsed.http.take(),
            Some("7180".into())
        )?;
        expect_eq!("serialization keeps each setting", &parsed, config)?;
        let fixed = config
            .peers
            .values()
            .filter(|address| !address.ends_with(":0"));
        let fixed = fixed.map(|address| address.trim().to_lowercase());
        let is_alone = config.peers.is_empty();
        let mut invalid = self.invalid();
        invalid.extend(violated(vec![
            ("peers", !is_alone && !config.peers.contains_key(&config.id)),
            (
                "peers",
                fixed.clone().count() > BTreeSet::from_iter(fixed).len(),
            ),
            ("listen", is_alone && config.listen.is_some()),
            ("data", self.is_raft() && config.data.is_none()),
        ]));
        expect_one_of(
            "validation names an invalid setting",
            &Outcome::of(&config.validate()),
            &invalid,
        )
    }
}

pub(super) fn ids(ids: &[u32]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn violated(rules: Vec<(&'static str, bool)>) -> Vec<Outcome> {
    let violated = rules.into_iter().filter(|(_, is_violated)| *is_violated);
    violated.map(|(field, _)| Outcome::Config(field)).collect()
}

/// Checks that `found` is one of `errors`, or a success if there is none. The manual does not rank
/// invalid settings.
#[track_caller]
pub(super) fn expect_one_of(what: &str, found: &Outcome, errors: &[Outcome]) -> Checked {
    expect_matches!(what, (found, errors), (found, errors)
        if errors.contains(found) || errors.is_empty() && **found == Outcome::Ok)
}
