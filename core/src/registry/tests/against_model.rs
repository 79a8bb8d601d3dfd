//! Random operations on every backend, compared with the reference model.

use std::sync::Arc;

use proptest::prelude::*;

use super::every_backend::{Kind, Terms, terms};
use super::fixture::LIMIT;
use super::model::{Model, Row, Wish};
use super::random_steps::{NAMES, PROCESSES, SCOPES, Step, step};
use crate::label::Label;
use crate::process::Node;
use crate::registry::change::Change;
use crate::registry::entry::Entry;
use crate::registry::key::Key;
use crate::registry::local::tests::fixture::{Fixture, host, process};
use crate::registry::{
    Backend, Keys, Metadata, MetadataUpdate, Query, RegistryError, Removal, Update,
};
use crate::testing::{TestRuntime, run};

fn query(wish: &Wish) -> Query {
    let mut query = Query::all();
    if let Some(name) = wish.name {
        query = query.name(name);
    }
    if let Some(prefix) = wish.prefix {
        query = query.prefix(prefix);
    }
    if let Some(holder) = wish.holder {
        query = query.held_by(holder);
    }
    if let Some(limit) = wish.limit {
        query = query.limit(limit);
    }
    let fields = wish.fields.iter().cloned();
    fields.fold(query, |query, (field, value)| query.is(field, value))
}

fn row(entry: &Entry) -> Row {
    Row {
        key: entry.key.clone(),
        process: entry.process,
        metadata: entry.metadata.clone(),
    }
}

fn rows(entries: &[Entry]) -> Vec<Row> {
    entries.iter().map(row).collect()
}

/// Strips error texts, which are not compared.
fn plain(error: RegistryError) -> RegistryError {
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
struct Pair {
    fixture: Arc<Fixture>,
    backend: Arc<dyn Backend>,
    model: Model,
    /// The view of a subscriber that applies every change and never reads.
    heard: Vec<Entry>,
    revision: u64,
}

impl Pair {
    async fn new(node: &Node<TestRuntime>, kind: Kind, terms: &Terms) -> Self {
        let (fixture, shared) = host();
        let model = Model {
            owner_only: terms.owner_only,
            entries_max: terms.entries_max,
            ..Model::default()
        };
        let mut pair = Self {
            fixture,
            backend: kind.make(node, shared, terms).await,
            model,
            heard: Vec::new(),
            revision: 0,
        };
        for scope in 0..SCOPES.len() {
            pair.step(&Step::Open(scope)).await;
        }
        pair
    }

    async fn step(&mut self, step: &Step) {
        let (backend, model) = (&self.backend, &mut self.model);
        match step {
            Step::Register(wanted) => {
                let did = backend.register(wanted.clone()).await;
                let did = did.map(|registered| registered.fresh).map_err(plain);
                assert_eq!(did, model.register(wanted));
            }
            Step::Batch(wanted) => {
                let did = backend.register_all(wanted.clone()).await;
                let did = did.map(|_| ()).map_err(|(_, error)| plain(error));
                assert_eq!(did, model.register_all(wanted));
            }
            Step::Unregister(removal) => {
                let did = backend.unregister(removal.clone()).await;
                let expected = model.unregister(&removal.key, removal.process, removal.by);
                assert_eq!(did.map(|it| row(&it)).map_err(plain), expected);
            }
            Step::UnregisterMatching(scope, wish, owner) => {
                let (label, owner) = (Label::from(*scope), process(*owner));
                let did = backend
                    .unregister_matching(&label, &query(wish), owner)
                    .await;
                let mine = |holder: Option<_>| holder.is_none_or(|holder| holder == owner);
                let expected = match mine(wish.holder) {
                    true => model.select(
                        &label,
                        &Wish {
                            holder: Some(owner),
                            ..wish.clone()
                        },
                    ),
                    false => model.keys(&label).map(|_| Vec::new()),
                };
                assert_eq!(did.map(|it| rows(&it)), expected.clone());
                model.remove(&expected.unwrap_or_default());
            }
            Step::Replace(whose, new) => self.update(whose, None, new).await,
            Step::CompareAndSet(whose, old, new) => self.update(whose, Some(old), new).await,
            Step::BeginExit(ending) => {
                self.fixture.told().dying.insert(process(*ending));
                model.ending.insert(process(*ending));
            }
            Step::Exit(ended) => {
                self.fixture.told().dying.insert(process(*ended));
                backend.process_exited(process(*ended));
                self.fixture.told().dead.insert(process(*ended));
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
            Step::Select(scope, wish) => {
                let expected = model.select(&Label::from(*scope), wish);
                let count = expected.clone().map(|rows| rows.len());
                assert_eq!(backend.count(scope, &query(wish)), count);
                assert_eq!(
                    backend.select(scope, &query(wish)).map(|it| rows(&it)),
                    expected
                );
            }
        }
    }

    async fn update(&mut self, whose: &Removal, old: Option<&Metadata>, new: &Metadata) {
        let revision = match old {
            None => MetadataUpdate::Replace(new.clone()),
            Some(old) => MetadataUpdate::CompareAndSet(old.clone(), new.clone()),
        };
        let update = Update {
            key: whose.key.clone(),
            process: whose.process,
            by: whose.by,
            revision,
        };
        let did = self.backend.update(update).await;
        let did = did.map(|updated| updated.before).map_err(plain);
        let expected = self
            .model
            .update(&whose.key, whose.process, whose.by, old, new);
        assert_eq!(did, expected);
    }

    /// Checks that every read method agrees with the model.
    fn check(&mut self) {
        assert_eq!(self.backend.audit(), Vec::<Label>::new());
        let scopes: Vec<_> = self.model.scopes.clone().into_iter().collect();
        assert_eq!(self.backend.scopes(), scopes);
        for (scope, keys) in SCOPES {
            let (label, wish) = (Label::from(scope), Wish::default());
            let expected = self.model.select(&label, &wish);
            assert_eq!(
                self.backend
                    .select(scope, &Query::all())
                    .map(|it| rows(&it)),
                expected
            );
            for name in NAMES {
                let wish = Wish {
                    name: Some(name),
                    ..Wish::default()
                };
                let members = self.model.select(&label, &wish);
                assert_eq!(
                    self.backend.members(scope, name).map(|it| rows(&it)),
                    members
                );
                if keys == Keys::Unique {
                    let one = members.map(|rows| rows.into_iter().next());
                    let holder = one.clone().map(|row| row.map(|row| row.process));
                    assert_eq!(self.backend.whereis(scope, name), holder);
                    assert_eq!(
                        self.backend
                            .lookup(scope, name)
                            .map(|e| e.as_ref().map(row)),
                        one
                    );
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
        self.listen();
    }

    /// Checks that the changes reported since the last call produce the current state.
    fn listen(&mut self) {
        for change in self.fixture.changes() {
            let same = |old: &Entry, new: &Entry| old.key == new.key && old.process == new.process;
            match change {
                Change::Registered(entry) => {
                    assert!(entry.revision > self.revision, "{entry:?}");
                    self.revision = entry.revision;
                    self.heard.push(entry);
                }
                Change::Updated { entry, before } => {
                    assert!(entry.revision > self.revision, "{entry:?}");
                    self.revision = entry.revision;
                    let old = self.heard.iter_mut().find(|old| same(old, &entry));
                    let old = old.expect("only what was heard of is updated");
                    assert_eq!(old.metadata, before);
                    *old = entry;
                }
                Change::Unregistered { entry, .. } => {
                    let index = self.heard.iter().position(|old| *old == entry);
                    self.heard
                        .remove(index.expect("only what was heard of goes"));
                }
            }
        }
        let mut heard = rows(&self.heard);
        let mut model = self.model.rows.clone();
        for rows in [&mut heard, &mut model] {
            rows.sort_by_key(|row| (row.key.clone(), row.process, row.metadata.clone()));
        }
        assert_eq!(heard, model);
    }

    /// Switches to another local backend, transparently to readers and subscribers.
    async fn switch(&mut self, node: &Node<TestRuntime>, kind: Kind, terms: &Terms) {
        let successor = kind.make(node, self.fixture.clone(), terms).await;
        let transfer = self.backend.export().unwrap();
        assert_eq!(successor.import(transfer.clone()), Ok(()));
        assert_eq!(successor.export(), Ok(transfer));
        self.backend.retire();
        self.backend = successor;
        self.check();
    }

    async fn go(&mut self, steps: &[Step]) {
        for step in steps {
            self.step(step).await;
            self.check();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_backend_does_what_the_model_does(
        steps in proptest::collection::vec(step(), 1..60),
        terms in terms(),
        seed in any::<u64>(),
    ) {
        for kind in [Kind::Memory, Kind::Partitioned, Kind::Replicated, Kind::Consistent] {
            run(seed, async |node| {
                Pair::new(&node, kind, &terms).await.go(&steps).await;
                node.stop(LIMIT).await;
            });
        }
    }

    #[test]
    fn local_backends_take_each_others_place_unnoticed(
        steps in proptest::collection::vec(step(), 1..60),
        terms in terms(),
    ) {
        let (before, after) = steps.split_at(steps.len() / 2);
        for (first, second) in [
            (Kind::Memory, Kind::Partitioned),
            (Kind::Partitioned, Kind::Memory),
        ] {
            run(1, async |node| {
                let mut pair = Pair::new(&node, first, &terms).await;
                pair.go(before).await;
                pair.switch(&node, second, &terms).await;
                pair.go(after).await;
            });
        }
    }
}
