//! The lock files from which Cargo starts, and the versions that it has changed.

use std::collections::BTreeSet;

use toml_edit::{DocumentMut, Item, Table};

use crate::generated::FACADE_BUILD;
use crate::members::Patch;

fn entries(lock: &DocumentMut) -> impl Iterator<Item = &Table> {
    let packages = lock.get("package").and_then(Item::as_array_of_tables);
    packages.into_iter().flatten()
}

fn field<'a>(entry: &'a Table, key: &str) -> &'a str {
    entry.get(key).and_then(Item::as_str).unwrap_or_default()
}

fn versions(lock: &DocumentMut) -> BTreeSet<(&str, &str)> {
    let versions = entries(lock).map(|entry| (field(entry, "name"), field(entry, "version")));
    versions
        .filter(|(_, version)| !version.ends_with(FACADE_BUILD))
        .collect()
}

/// Returns the user's lock file, with the entries of `other` for the packages that it lacks.
pub(crate) fn merged(user: &DocumentMut, other: &DocumentMut) -> DocumentMut {
    let names: BTreeSet<_> = entries(user).map(|entry| field(entry, "name")).collect();
    let mut merged = user.clone();
    for entry in entries(other) {
        if !names.contains(field(entry, "name"))
            && let Some(packages) = merged["package"].as_array_of_tables_mut()
        {
            // A package's dependencies may have other versions in the merged file.
            let fields = entry.iter().filter(|(key, _)| *key != "dependencies");
            packages.push(fields.map(|(key, item)| (key, item.clone())).collect());
        }
    }
    merged
}

/// Locks the patches in place of their packages. Cargo would otherwise prefer the registry's versions.
pub(crate) fn with_patches(mut lock: DocumentMut, patches: &[Patch<'_>]) -> DocumentMut {
    if let Some(packages) = lock["package"].as_array_of_tables_mut() {
        // Cargo insists on every locked version unless a path package has a dependency without an entry.
        // It then only prefers them. This one is madsim's, and has no other users.
        packages.retain(|entry| field(entry, "name") != "naive-timer");
        for Patch { name, version, .. } in patches {
            packages.retain(|entry| {
                field(entry, "name") != *name || series(field(entry, "version")) != series(version)
            });
            packages.push(Table::from_iter([("name", *name), ("version", version)]));
        }
    }
    lock
}

/// Returns the names of the packages that depend on tokio on any platform, directly or not.
pub(crate) fn dependents_of_tokio<'a>(locks: &[&'a DocumentMut]) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::from(["tokio"]);
    while let Some(next) = locks.iter().flat_map(|lock| entries(lock)).find(|entry| {
        let dependencies = entry.get("dependencies").and_then(Item::as_array);
        let dependencies = dependencies.into_iter().flatten();
        // A version and a source may follow the name.
        let mut names = dependencies.filter_map(|text| text.as_str()?.split(' ').next());
        !found.contains(field(entry, "name")) && names.any(|name| found.contains(name))
    }) {
        found.insert(field(next, "name"));
    }
    found
}

/// Returns a line for each package of the user's lock file whose version `simulated` has replaced.
pub(crate) fn changes(user: &DocumentMut, simulated: &DocumentMut) -> Vec<String> {
    let (user, simulated) = (versions(user), versions(simulated));
    let changes = user.difference(&simulated).filter_map(|(name, old)| {
        let mut candidates = simulated.iter().filter(|(other, _)| other == name);
        let (_, new) = candidates.find(|(_, new)| series(new) == series(old))?;
        Some(format!("{name} {old} -> {new}"))
    });
    changes.collect()
}

/// Returns the part of a version that all compatible ones share.
fn series(version: &str) -> &str {
    let zeros = version.len() - version.trim_start_matches("0.").len();
    let end = version[zeros..].find('.').map(|dot| zeros + dot);
    &version[..end.unwrap_or(version.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(packages: &[(&str, &str)]) -> DocumentMut {
        let entry = |(name, version): &(_, _)| {
            format!("[[package]]\nname = '{name}'\nversion = '{version}'\n")
        };
        String::from_iter(packages.iter().map(entry))
            .parse()
            .unwrap()
    }

    #[test]
    fn only_replaced_versions_are_changes() {
        let user = lock(&[
            ("a", "0.1.0"),
            ("a", "0.2.0"),
            ("gone", "1.0.0"),
            ("tokio", "1.8.0"),
        ]);
        let simulated = [
            ("a", "0.1.0"),
            ("a", "0.2.5"),
            ("a", "0.3.0"),
            ("tokio", "1.8.0+simulated"),
            ("tokio", "1.54.0"),
        ];
        let expected = ["a 0.2.0 -> 0.2.5", "tokio 1.8.0 -> 1.54.0"];
        assert_eq!(changes(&user, &lock(&simulated)), expected);
    }

    #[test]
    fn merge_keeps_the_users_version_of_a_shared_package() {
        let other = lock(&[("a", "1.9.0"), ("b", "1.0.0")]);
        let merged = merged(&lock(&[("a", "1.0.0")]), &other);
        assert_eq!(versions(&merged), [("a", "1.0.0"), ("b", "1.0.0")].into());
    }
}
