//! Random operations on every backend, compared with the reference model.

use std::sync::Arc;

use proptest::prelude::*;

use super::every_backend::{Kind, Settings, settings};
use super::fixture::LIMIT;
use super::mock_host::{MockHost, host, process};
use super::random_steps::{NAMES, PROCESSES, SCOPES, Step, step};
use super::reference_model::{Filter, Model, Row};
use crate::__private::few_or_all;
use crate::label::Label;
use crate::process::Node;
use crate::registry::Backend;
use crate::registry::data::{
    Key, Keys, Metadata, MetadataUpdate, Query, RegistryChange, RegistryEntry, RegistryError,
    Removal, Update,
};
use crate::testing::{TestRuntime, run};

fn query(filter: &Filter) -> Query {
    let mut query = Query::all();
    if let Some(name) = filter.name {
        query = query.name(name);
    }
    if let Some(prefix) = filter.prefix {
        query = query.prefix(prefix);
    }
    if let Some(holder) = filter.holder {
        query = query.held_by(holder);
    }
    if let Some(limit) = filter.limit {
        query = query.limit(limit);
    }
    let fields = filter.fields.iter().cloned();
    fields.fold(query, |query, (field, value)| query.is(field, value))
}

fn row(entry: &RegistryEntry) -> Row {
    Row {
        key: entry.key.clone(),
        process: entry.process,
        metadata: entry.metadata.clone(),
    }
}

fn rows(entries: &[RegistryEntry]) -> Vec<Row> {
    entries.iter().map(row).collect()
}

/// Strips error texts, which are not compared.
fn normalize(error: RegistryError) -> RegistryError {
    if let RegistryError::LimitReached { limit, .. } = error {
        let what = "names".into();
        return RegistryError::LimitReached { what, limit };
    }
    if !matches!(error, RegistryError::Unsupported { .. }) {
        return error;
    }
    RegistryError::Unsupported {
        operation: "".into(),
        why: "".into(),
    }
}

/// A backend and its reference model.
struct Harness {
    mock: Arc<MockHost>,
    backend: Arc<dyn Backend>,
    model: Model,
    /// The view of a subscriber that applies every change and never reads.
    replica: Vec<RegistryEntry>,
    revision: u64,
}

impl Harness {
    async fn new(node: &Node<TestRuntime>, kind: Kind, settings: &Settings) -> Self {
        let (mock, shared) = host();
        let model = Model {
            owner_only: settings.owner_only,
            entries_max: settings.entries_max,
            ..Model::default()
        };
        let mut harness = Self {
            mock,
            backend: kind.make(node, shared, settings).await,
            model,
            replica: Vec::new(),
            revision: 0,
        };
        for scope in 0..SCOPES.len() {
            harness.step(&Step::Open(scope)).await;
        }
        harness
    }

    async fn step(&mut self, step: &Step) {
        let backend = &self.backend;
        let model = &mut self.model;
        match step {
            Step::Register(registration) => {
                let actual = backend.register(registration.clone()).await;
                let actual = actual.map(|registered| registered.fresh).map_err(normalize);
                assert_eq!(actual, model.register(registration));
            }
            Step::Batch(registration) => {
                let actual = backend.register_all(registration.clone()).await;
                let actual = actual.map(|_| ()).map_err(|(_, error)| normalize(error));
                assert_eq!(actual, model.register_all(registration));
            }
            Step::Unregister(removal) => {
                let actual = backend.unregister(removal.clone()).await;
                let expected = model.unregister(removal);
                assert_eq!(actual.map(|entry| row(&entry)).map_err(normalize), expected);
            }
            Step::UnregisterMatching(scope, filter, owner) => {
                let label = Label::from(*scope);
                let owner = process(*owner);
                let query = query(filter);
                let actual = backend.unregister_matching(&label, &query, owner).await;
                let mut own = filter.clone();
                let expected = match *own.holder.get_or_insert(owner) == owner {
                    true => model.select(&label, &own),
                    false => model.keys(&label).map(|_| Vec::new()),
                };
                assert_eq!(actual.map(|entries| rows(&entries)), expected);
                model.remove(&expected.unwrap_or_default());
            }
            Step::Replace(target, new) => self.update(target, None, new).await,
            Step::CompareAndSet(target, old, new) => self.update(target, Some(old), new).await,
            Step::BeginExit(ending) => {
                self.mock.state().dying.insert(process(*ending));
                model.ending.insert(process(*ending));
            }
            Step::Exit(ended) => {
                self.mock.state().dying.insert(process(*ended));
                backend.process_exited(process(*ended));
                self.mock.state().dead.insert(process(*ended));
                model.exit(process(*ended));
            }
            Step::Open(index) => {
                let (scope, keys) = SCOPES[*index];
                assert_eq!(backend.open_scope(&scope.into(), keys).await, Ok(()));
                model.scopes.insert(scope.into(), keys);
            }
            Step::Close(index) => {
                let scope = SCOPES[*index].0.into();
                assert_eq!(backend.close_scope(&scope).await, model.close(&scope));
            }
            Step::Select(scope, filter) => {
                let expected = model.select(&Label::from(*scope), filter);
                let count = expected.clone().map(|rows| rows.len());
                assert_eq!(backend.count(scope, &query(filter)), count);
                let selected = backend.select(scope, &query(filter));
                assert_eq!(selected.map(|entries| rows(&entries)), expected);
            }
        }
    }

    async fn update(&mut self, target: &Removal, old: Option<&Metadata>, new: &Metadata) {
        let revision = match old {
            None => MetadataUpdate::Replace(new.clone()),
            Some(old) => MetadataUpdate::CompareAndSet(old.clone(), new.clone()),
        };
        let update = Update {
            key: target.key.clone(),
            process: target.process,
            by: target.by,
            revision,
        };
        let actual = self.backend.update(update).await;
        let actual = actual.map(|updated| updated.before).map_err(normalize);
        assert_eq!(actual, self.model.update(target, old, new));
    }

    /// Checks that every read method agrees with the model.
    fn check(&mut self) {
        assert_eq!(self.backend.audit(), Vec::<Label>::new());
        let scopes: Vec<_> = self.model.scopes.clone().into_iter().collect();
        assert_eq!(self.backend.scopes(), scopes);
        for (scope, keys) in SCOPES {
            let label = Label::from(scope);
            let mut filter = Filter::default();
            let expected = self.model.select(&label, &filter);
            let selected = self.backend.select(scope, &Query::all());
            assert_eq!(selected.map(|entries| rows(&entries)), expected);
            for name in NAMES {
                filter.name = Some(name);
                let members = self.model.select(&label, &filter);
                let actual = self.backend.members(scope, name);
                assert_eq!(actual.map(|entries| rows(&entries)), members);
                if keys == Keys::Unique {
                    let one = members.map(|rows| rows.into_iter().next());
                    let holder = one.clone().map(|row| row.map(|row| row.process));
                    assert_eq!(self.backend.whereis(scope, name), holder);
                    let entry = self.backend.lookup(scope, name);
                    assert_eq!(entry.map(|entry| entry.as_ref().map(row)), one);
                }
            }
        }
        for holder in 1..=PROCESSES {
            let rows = self.model.rows.iter();
            let held = rows.filter(|row| row.process == process(holder));
            let mut keys: Vec<Key> = held.map(|row| row.key.clone()).collect();
            keys.sort();
            keys.dedup();
            assert_eq!(self.backend.held_by(process(holder)), keys);
        }
        assert_eq!(self.backend.stats().entries(), self.model.rows.len());
        self.check_changes();
    }

    /// Checks that the changes reported since the last call produce the current state.
    fn check_changes(&mut self) {
        let same = |old: &RegistryEntry, new: &RegistryEntry| {
            old.key == new.key && old.process == new.process
        };
        for change in self.mock.changes() {
            match change {
                RegistryChange::Registered(entry) => {
                    assert!(entry.revision > self.revision, "{entry:?}");
                    self.revision = entry.revision;
                    self.replica.push(entry);
                }
                RegistryChange::Updated { entry, before } => {
                    assert!(entry.revision > self.revision, "{entry:?}");
                    self.revision = entry.revision;
                    let old = self.replica.iter_mut().find(|old| same(old, &entry));
                    let old = old.expect("an updated entry was registered");
                    assert_eq!(old.metadata, before);
                    *old = entry;
                }
                RegistryChange::Unregistered { entry, .. } => {
                    let index = self.replica.iter().position(|old| *old == entry);
                    self.replica
                        .remove(index.expect("a removed entry was registered"));
                }
            }
        }
        let mut replica = rows(&self.replica);
        let mut model = self.model.rows.clone();
        for rows in [&mut replica, &mut model] {
            rows.sort_by_key(|row| (row.key.clone(), row.process, row.metadata.clone()));
        }
        assert_eq!(replica, model);
    }

    /// Switches to another local backend, transparently to readers and subscribers.
    async fn switch(&mut self, node: &Node<TestRuntime>, kind: Kind, settings: &Settings) {
        let successor = kind.make(node, self.mock.clone(), settings).await;
        let snapshot = self.backend.export().unwrap();
        assert_eq!(successor.import(snapshot.clone()), Ok(()));
        assert_eq!(successor.export(), Ok(snapshot));
        self.backend.retire();
        self.backend = successor;
        self.check();
    }

    async fn run(&mut self, steps: &[Step]) {
        for step in steps {
            self.step(step).await;
            self.check();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: few_or_all(30, 300), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_backend_matches_the_model(
        steps in proptest::collection::vec(step(), 1..60),
        settings in settings(),
        seed in any::<u64>(),
    ) {
        for kind in [Kind::Memory, Kind::Partitioned, Kind::Replicated, Kind::Consistent] {
            run(seed, async |node| {
                Harness::new(&node, kind, &settings).await.run(&steps).await;
                node.stop(LIMIT).await;
            });
        }
    }

    #[test]
    fn switch_between_local_backends_matches_the_model(
        steps in proptest::collection::vec(step(), 1..60),
        settings in settings(),
    ) {
        let (before, after) = steps.split_at(steps.len() / 2);
        for (first, second) in [
            (Kind::Memory, Kind::Partitioned),
            (Kind::Partitioned, Kind::Memory),
        ] {
            run(1, async |node| {
                let mut harness = Harness::new(&node, first, &settings).await;
                harness.run(before).await;
                harness.switch(&node, second, &settings).await;
                harness.run(after).await;
            });
        }
    }
}
