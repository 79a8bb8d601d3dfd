//! The changes to the manifests of the user's workspace.

use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};
use cargo_metadata::semver::VersionReq;
use cargo_metadata::{DependencyKind, Package, Target};
use toml_edit::{Array, DocumentMut, Item, TableLike, value};

use crate::files::{normalized, parent};
use crate::source::{BASE, LIBRARY, LIBRARY_FEATURE, PROCESS_HOSTS, SIMULATOR, is_steadfast};

/// A copy that replaces a package for the project.
pub(crate) struct Replacement<'a> {
    pub(crate) original: &'a Package,
    pub(crate) folder: Utf8PathBuf,
}

impl Replacement<'_> {
    fn is_selected_by(&self, key: &str, entry: &Item) -> bool {
        let field = |name| entry.get(name).and_then(Item::as_str);
        if self.original.name != package_name(key, entry) {
            return false;
        }
        if let Some(path) = field("path") {
            return path == parent(&self.original.manifest_path);
        }
        let requirement = entry.as_str().or(field("version"));
        let requirement = requirement.and_then(|text| VersionReq::parse(text).ok());
        requirement.is_none_or(|requirement| requirement.matches(&self.original.version))
    }
}

/// A directory that replaces a package of crates.io in the whole graph.
pub(crate) struct Patch<'a> {
    pub(crate) name: &'a str,
    pub(crate) version: String,
    pub(crate) folder: Utf8PathBuf,
}

const SECTIONS: [&str; 5] = [
    "dependencies",
    "dev-dependencies",
    "dev_dependencies",
    "build-dependencies",
    "build_dependencies",
];

/// The keys that select the source of a dependency.
const SOURCE_KEYS: [&str; 6] = ["git", "branch", "tag", "rev", "registry", "registry-index"];

/// The dependencies on the path of every simulated event, besides Steadfast's packages.
const HOT_PACKAGES: [&str; 3] = ["madsim", "tokio", "xxhash-rust"];

fn children(item: &mut Item) -> impl Iterator<Item = &mut Item> {
    let entries = item.as_table_like_mut().into_iter();
    entries.flat_map(TableLike::iter_mut).map(|(_, item)| item)
}

/// Returns the tables of a manifest whose entries are dependencies or patches.
fn dependency_tables(manifest: &mut DocumentMut) -> Vec<&mut dyn TableLike> {
    fn sections(owner: &mut Item) -> impl Iterator<Item = &mut Item> {
        let entries = owner.as_table_like_mut().into_iter();
        let entries = entries.flat_map(TableLike::iter_mut);
        entries.filter_map(|(key, item)| SECTIONS.contains(&key.get()).then_some(item))
    }
    let mut tables = Vec::new();
    for (key, item) in manifest.iter_mut() {
        match key.get() {
            "workspace" => tables.extend(sections(item)),
            "target" => tables.extend(children(item).flat_map(sections)),
            "patch" => tables.extend(children(item)),
            key if SECTIONS.contains(&key) => tables.push(item),
            _ => {}
        }
    }
    let tables = tables.into_iter();
    tables.filter_map(Item::as_table_like_mut).collect()
}

fn package_name<'a>(key: &'a str, entry: &'a Item) -> &'a str {
    entry.get("package").and_then(Item::as_str).unwrap_or(key)
}

/// Passes the directory of each path dependency of a manifest in `folder` through `relocate`.
pub(crate) fn relocate_paths(
    manifest: &mut DocumentMut,
    folder: &Utf8Path,
    relocate: impl Fn(Utf8PathBuf) -> Utf8PathBuf,
) {
    for table in dependency_tables(manifest) {
        for (_, entry) in table.iter_mut() {
            if let Some(path) = entry.get("path").and_then(Item::as_str) {
                entry["path"] = value(relocate(normalized(&folder.join(path))).as_str());
            }
        }
    }
}

/// Points dependencies at their replacements, and removes the patches that would then be unused.
pub(crate) fn replace_dependencies(manifest: &mut DocumentMut, replacements: &[Replacement<'_>]) {
    remove_patches(manifest, |name| {
        replacements.iter().any(|known| known.original.name == name)
    });
    for table in dependency_tables(manifest) {
        for (key, entry) in table.iter_mut() {
            let selected = replacements
                .iter()
                .find(|known| known.is_selected_by(key.get(), entry));
            let Some(Replacement { folder, .. }) = selected else {
                continue;
            };
            if let Some(version) = entry.as_str().map(value) {
                *entry = Item::None;
                entry["version"] = version;
            }
            // The root's entry supplies the source of an inherited dependency.
            if let Some(fields) = entry.as_table_like_mut()
                && !fields.contains_key("workspace")
            {
                for key in SOURCE_KEYS {
                    fields.remove(key);
                }
                fields.insert("path", value(folder.as_str()));
            }
        }
    }
}

/// Returns the packages that a root manifest patches.
pub(crate) fn patched_names(root: &DocumentMut) -> Vec<String> {
    let registries = root.get("patch").and_then(Item::as_table_like).into_iter();
    let tables = registries.flat_map(TableLike::iter);
    let entries = tables.filter_map(|(_, table)| table.as_table_like());
    let names = entries.flat_map(TableLike::iter);
    names
        .map(|(key, entry)| package_name(key, entry).to_owned())
        .collect()
}

fn remove_patches(manifest: &mut DocumentMut, is_removed: impl Fn(&str) -> bool) {
    let Some(registries) = manifest.get_mut("patch") else {
        return;
    };
    for table in children(registries).filter_map(Item::as_table_like_mut) {
        let entries = table.iter();
        let removed = entries.filter(|(key, entry)| is_removed(package_name(key, entry)));
        for key in Vec::from_iter(removed.map(|(key, _)| key.to_owned())) {
            table.remove(&key);
        }
    }
}

pub(crate) fn patch(root: &mut DocumentMut, patches: &[Patch<'_>]) {
    remove_patches(root, |name| patches.iter().any(|patch| patch.name == name));
    // A package can have a patch for each of its versions.
    for (number, patch) in patches.iter().enumerate() {
        let entry = &mut root["patch"]["crates-io"][format!("simulated-{number}")];
        entry["package"] = value(patch.name);
        entry["path"] = value(patch.folder.as_str());
    }
}

/// Lets the tests of a member use tokio, the simulator and its process hosts, if it does not depend on them.
pub(crate) fn add_test_dependencies(
    manifest: &mut DocumentMut,
    member: &Package,
    replacements: &[Replacement<'_>],
    uses_library: bool,
) {
    // The tests of a macro run on the build machine, which has no simulator.
    if member.targets.iter().any(Target::is_proc_macro) {
        return;
    }
    // An optional or build dependency is not always visible to tests, but Cargo rejects a second one
    // under another name or with another major version.
    let is_missing = |name: &str, version: &str| {
        let mut dependencies = member.dependencies.iter();
        dependencies.all(|known| {
            let is_related = known.name == name || known.rename.as_deref() == Some(name);
            let is_hidden = known.optional || known.kind == DependencyKind::Build;
            let is_same = known.rename.is_none() && known.req.to_string().starts_with(version);
            !is_related || is_hidden && is_same
        })
    };
    let table = &mut manifest["target"]["cfg(steadfast)"]["dev-dependencies"];
    if is_missing("tokio", "^1") {
        table["tokio"] = value("1");
    }
    for Replacement { original, folder } in replacements {
        let name = original.name.as_str();
        if [SIMULATOR, PROCESS_HOSTS].contains(&name) && is_missing(name, "") {
            table[name]["path"] = value(folder.as_str());
            table[name]["default-features"] = value(false);
            if name == SIMULATOR && uses_library {
                table[name]["features"] = value(Array::from_iter([LIBRARY_FEATURE]));
            }
        }
    }
}

/// Adds the simulator's settings to the `dev` profile, from which the tests' inherits. `packages` are
/// those of the simulator's graph. The user's settings for a package take precedence.
pub(crate) fn set_profile<'a>(
    root: &mut DocumentMut,
    packages: impl Iterator<Item = &'a str>,
    uses_library: bool,
) {
    // Reports need line tables to name the caller of a library. More would only slow the build down.
    for name in ["dev", "release"] {
        let debug = &mut root["profile"][name]["debug"];
        let is_full = debug.as_bool() == Some(true)
            || debug.as_integer() == Some(2)
            || debug.as_str() == Some("full");
        if !is_full {
            *debug = value("line-tables-only");
        }
    }
    for name in packages.filter(|name| is_steadfast(name) || HOT_PACKAGES.contains(name)) {
        let overrides = &mut root["profile"]["dev"]["package"];
        // Cargo rejects two overrides for one package, and the user's may have a version.
        let mut keys = overrides
            .as_table_like()
            .into_iter()
            .flat_map(TableLike::iter);
        let own = keys.find(|(key, _)| key.split(['@', ':']).next() == Some(name));
        let key = own.map_or(name, |(key, _)| key).to_owned();
        drop(keys);
        let settings = &mut overrides[key];
        // Cargo takes a copy for a package under development, and would compile it incrementally.
        settings["incremental"].or_insert(value(false));
        if [BASE, LIBRARY, SIMULATOR].contains(&name) {
            settings["debug"].or_insert(value(false));
            settings["debug-assertions"].or_insert(value(false));
            // Each unit compiles its own copies of the generic and inline functions that it uses.
            settings["codegen-units"].or_insert(value(4));
        }
        // The library's protocols run so many events that optimizing them pays off.
        if uses_library {
            settings["opt-level"].or_insert(value(2));
        }
    }
}
