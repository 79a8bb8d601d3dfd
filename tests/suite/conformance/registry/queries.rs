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
    count_equals_the_length_of_select,
    unregister_matching_removes_only_matching_own_entries,
    invalid_query_is_rejected,
    prefix_limit_applies_across_partitions,
    every_call_rejects_an_unknown_scope,
    statistics_count_entries_with_any_name,
    indexed_query_matches_a_full_scan,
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

async fn count_equals_the_length_of_select(fixture: Fixture) {
    let p = register_workers(&fixture).await;
    for limit in [1, 7, 40, 100] {
        // `select` also compares the count with the list.
        let found = fixture.select(&Query::all().limit(limit));
        assert_eq!(found.len(), limit.min(40));
        let found = fixture.select(&Query::all().is("tier", 0).limit(limit));
        assert_eq!(found.len(), limit.min(14));
    }
    fixture.join("g", p).await;
    fixture.join("g", p).await;
    let query = Query::all().held_by(p);
    let count = fixture.registry.count(GROUPS, &query);
    assert_eq!(count, Ok(2));
}

async fn unregister_matching_removes_only_matching_own_entries(fixture: Fixture) {
    let p = register_workers(&fixture).await;
    let q = fixture.process("q");
    fixture.register_with("w/q", q, tier(1)).await;
    let query = Query::all().is("tier", 1);
    let gone = fixture.registry.unregister_matching(NAMES, &query, p).await;
    let gone = gone.unwrap();
    assert_eq!(gone.len(), 13);
    assert!(gone.iter().all(|entry| entry.process == p));
    assert!(gone.iter().all(|entry| query.matches(entry)));
    assert_eq!(fixture.entries().len(), 40 - 13 + 1);
    assert_eq!(Fixture::names_of(&fixture.select(&query)), ["w/q"]);
    fixture.assert_consistent();
    let query = Query::all().limit(1);
    let limited = fixture.registry.unregister_matching(NAMES, &query, p).await;
    assert_matches!(limited, Err(RegistryError::InvalidQuery { .. }));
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

async fn prefix_limit_applies_across_partitions(fixture: Fixture) {
    register_workers(&fixture).await;
    let p = fixture.process("other");
    for name in ["w", "w0", "v/1", "x/1"] {
        fixture.register(name, p).await;
    }
    let found = fixture.select(&Query::all().prefix("w/").limit(5));
    let expected: Vec<_> = (0..5).map(|number| format!("w/{number:02}")).collect();
    assert_eq!(Fixture::names_of(&found), expected);
    let found = fixture.select(&Query::all().prefix("w/"));
    assert_eq!(found.len(), 40);
    assert_eq!(fixture.select(&Query::all().prefix("nothing/")), []);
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

async fn indexed_query_matches_a_full_scan(fixture: Fixture) {
    let p = register_workers(&fixture).await;
    for number in (0..40).step_by(2) {
        let name = format!("w/{number:02}");
        let metadata = tier(number % 5).with("roles", vec!["new"]);
        fixture.replace(&name, metadata).await;
        if number % 8 == 0 {
            fixture.unregister(&name).await;
        }
    }
    let all = fixture.entries();
    for query in [
        Query::all().is("tier", 0),
        Query::all().is("tier", 1),
        Query::all().is("tier", 4).held_by(p),
        Query::all().is("roles", "web"),
        Query::all().is("roles", "new").is("tier", 3),
        Query::all().is("roles", "db").prefix("w/1").limit(2),
    ] {
        let matching = all.iter().filter(|entry| query.matches(entry)).cloned();
        let expected: Vec<_> = matching.take(query.most().unwrap_or(usize::MAX)).collect();
        assert_eq!(fixture.select(&query), expected);
    }
    fixture.assert_consistent();
}
