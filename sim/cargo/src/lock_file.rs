//! The lock files from which Cargo starts, and the versions that it has changed.

use std::collections::BTreeSet;

use toml_edit::{DocumentMut, Item, Table};

use crate::generated::FACADE_BUILD;
use crate::members::Patch;

/// A dependency of madsim that has no other users. Cargo insists on every locked version of a registry,
/// unless a path package has a dependency on it without an entry. It then only prefers them.
pub(crate) const UNLOCKED: &str = "naive-timer";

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

/// Lets Cargo replace the versions that the simulator cannot use.
pub(crate) fn unlocked(mut lock: DocumentMut) -> DocumentMut {
    if let Some(packages) = lock["package"].as_array_of_tables_mut() {
        packages.retain(|entry| field(entry, "name") != UNLOCKED);
    }
    lock
}

/// Locks the patches in place of their packages. Cargo would otherwise prefer the registry's versions.
pub(crate) fn with_patches(mut lock: DocumentMut, patches: &[Patch<'_>]) -> DocumentMut {
    if let Some(packages) = lock["package"].as_array_of_tables_mut() {
        for Patch { name, version, .. } in patches {
            packages.retain(|entry| {
                field(entry, "name") != *name || series(field(entry, "version")) != series(version)
            });
            packages.push(Table::from_iter([("name", *name), ("version", version)]));
        }
    }
    lock
}

/// The dependencies of packages on all platforms, by name.
pub(crate) struct Edges<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Edges<'a> {
    pub(crate) fn of(locks: &[&'a DocumentMut]) -> Self {
        let mut edges = Vec::new();
        for entry in locks.iter().flat_map(|lock| entries(lock)) {
            let dependencies = entry.get("dependencies").and_then(Item::as_array);
            let dependencies = dependencies.into_iter().flatten();
            // A version and a source may follow the name.
            let names = dependencies.filter_map(|text| text.as_str()?.split(' ').next());
            edges.extend(names.map(|name| (field(entry, "name"), name)));
        }
        Self(edges)
    }

    /// Returns `starts` and their dependencies, direct or not.
    pub(crate) fn reached_from(
        &self,
        starts: impl IntoIterator<Item = &'a str>,
    ) -> BTreeSet<&'a str> {
        let mut found = BTreeSet::from_iter(starts);
        let mut pending = Vec::from_iter(found.iter().copied());
        while let Some(name) = pending.pop() {
            let next = self.0.iter().filter(|(from, _)| *from == name);
            pending.extend(next.map(|(_, to)| *to).filter(|to| found.insert(to)));
        }
        found
    }

    /// Returns `end` and the packages that depend on it, directly or not.
    pub(crate) fn leading_to(&self, end: &'a str) -> BTreeSet<&'a str> {
        let reversed = self.0.iter().map(|(from, to)| (*to, *from));
        Self(reversed.collect()).reached_from([end])
    }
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
pub(crate) fn series(version: &str) -> &str {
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
