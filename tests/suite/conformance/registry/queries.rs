//! Query semantics, with and without indexes.

use steadfast::process::ExitReason;
use steadfast::registry::{
    Condition, Keys, Metadata, MetadataValue, Query, RegistryError, Removal, Update,
};

use super::fixture::{Fixture, GROUPS, NAMES, tier};
use super::registry_cases;
use crate::conformance::harness::{LONG, assert_matches};

registry_cases! {
    special_characters_in_names_are_literal,
    select_returns_the_entries_that_match_all_conditions,
    invalid_query_is_rejected,
    every_call_rejects_an_unknown_scope,
    statistics_count_entries_with_any_name,
}

/// Starts a process with 40 names that differ in tier and roles.
async fn register_workers(fixture: &Fixture) -> steadfast::process::ProcessId {
    let p = fixture.process("p");
    for number in 0..40 {
        let roles = match number % 4 {
            0 => vec!["web"],
            1 => vec!["web", "db"],
            2 => vec!["db"],
            _ => vec![],
        };
        let name = format!("w/{number:02}");
        let metadata = tier(number % 3).with("roles", roles);
        fixture.register_with(&name, p, metadata).await;
    }
    p
}

async fn special_characters_in_names_are_literal(fixture: Fixture) {
    let p = fixture.process("p");
    let names = [
        "*", "_", "$1", "%", ".*", "a b", "[a]", "\\", "ä", "names:k",
    ];
    for name in names {
        fixture.register(name, p).await;
    }
    for name in names {
        let found = fixture.select(&Query::all().name(name));
        assert_eq!(Fixture::names_of(&found), [name.to_owned()]);
        assert_eq!(fixture.holder(name), Some(p));
        fixture.unregister(name).await;
        assert_eq!(fixture.holder(name), None);
    }
}

async fn select_returns_the_entries_that_match_all_conditions(fixture: Fixture) {
    let p = register_workers(&fixture).await;
    let all = fixture.entries();
    assert_eq!(all.len(), 40);
    let field = |name: &'static str, condition| Query::all().field(name, condition);
    let queries = [
        Query::all().is("tier", 1),
        Query::all().is("roles", "db"),
        Query::all().is("roles", "db").is("tier", 2),
        Query::all().is("roles", vec!["web", "db"]),
        field("tier", Condition::Greater(0.into())),
        field("tier", Condition::Less(1.into())).is("roles", "web"),
        field("roles", Condition::NoneOf(vec!["web".into()])),
        field("absent", Condition::Absent).prefix("w/1"),
        field("tier", Condition::Present).held_by(p).prefix("w/2"),
        Query::all().is("tier", "1"),
        Query::all().is("tier", MetadataValue::Null),
    ];
    for query in queries {
        let matching = all.iter().filter(|entry| query.matches(entry));
        assert_eq!(fixture.select(&query), Vec::from_iter(matching.cloned()));
    }
}

async fn invalid_query_is_rejected(fixture: Fixture) {
    let p = register_workers(&fixture).await;
    let invalid = [
        Query::all().limit(0),
        Query::all().is("", 1),
        Query::all().field("tier", Condition::Greater(MetadataValue::List(Vec::new()))),
        Query::all().field("tier", Condition::NoneOf(Vec::new())),
        Query::all().field("tier", Condition::Less(MetadataValue::Null)),
        (0..=Query::CONDITIONS_MAX).fold(Query::all(), |query, _| query.is("tier", 1)),
    ];
    let rejected = |result: Option<RegistryError>| {
        assert_matches!(result, Some(RegistryError::InvalidQuery { .. }));
    };
    for query in invalid {
        rejected(fixture.registry.select(NAMES, &query).err());
        rejected(fixture.registry.count(NAMES, &query).err());
        let removed = fixture.registry.unregister_matching(NAMES, &query, p).await;
        rejected(removed.err());
    }
    assert_eq!(fixture.entries().len(), 40);
    assert_eq!(Query::all().is("tier", 1).limit(1).check(), Ok(()));
}

async fn every_call_rejects_an_unknown_scope(fixture: Fixture) {
    let p = fixture.process("p");
    let registry = &fixture.registry;
    let all = Query::all();
    let removal = Removal::new("nowhere", "k").of(p);
    let update = Update::replace("nowhere", "k", Metadata::new());
    let results = [
        fixture.try_register("nowhere", "k", p).await.err(),
        registry.unregister(removal).await.err(),
        registry.unregister_matching("nowhere", &all, p).await.err(),
        registry.update(update).await.err(),
        registry.whereis("nowhere", "k").err(),
        registry.lookup("nowhere", "k").err(),
        registry.members("nowhere", "k").err(),
        registry.select("nowhere", &all).err(),
        registry.count("nowhere", &all).err(),
        registry.names("nowhere").err(),
        registry.watch("nowhere", Query::all()).err(),
        registry.await_registered("nowhere", "k", LONG).await.err(),
        registry.lock("nowhere", "k", LONG).await.err(),
        registry.close_scope("nowhere").await.err(),
    ];
    let unknown = RegistryError::UnknownScope {
        scope: "nowhere".into(),
    };
    for (call, result) in results.into_iter().enumerate() {
        assert_eq!(result, Some(unknown.clone()), "call {call}");
    }
    let again = registry.open_scope(NAMES, Keys::Unique).await;
    assert_eq!(again, Ok(()));
    let clash = registry.open_scope(NAMES, Keys::Duplicate).await;
    assert_matches!(clash, Err(RegistryError::ScopeExists { .. }));
}

async fn statistics_count_entries_with_any_name(fixture: Fixture) {
    let p = register_workers(&fixture).await;
    for name in ["*", "ä", "a b", "0"] {
        fixture.register(name, p).await;
        fixture.join(name, p).await;
        fixture.join(name, p).await;
    }
    let stats = fixture.registry.stats();
    let scopes = stats.scopes.iter();
    let figures = scopes.map(|scope| (scope.scope.to_string(), scope.names, scope.entries));
    let expected = vec![(GROUPS.to_owned(), 4, 8), (NAMES.to_owned(), 44, 44)];
    assert_eq!(Vec::from_iter(figures), expected);
    assert_eq!(stats.entries(), 52);
    let of_partitions: usize = stats.partitions.iter().map(|part| part.entries).sum();
    assert_eq!(of_partitions, 52);
    let health = fixture.registry.health();
    assert_eq!(health.entries, 52);
    fixture.exit("p", p, ExitReason::Normal).await;
    let stats = fixture.registry.stats();
    assert_eq!(stats.entries(), 0);
    let removed: u64 = stats.partitions.iter().map(|part| part.removed).sum();
    assert_eq!(removed, 52);
}
