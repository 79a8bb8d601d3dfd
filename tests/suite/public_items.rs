//! Compares the public items of both crates with `public_items.txt`, one per line, so that
//! API changes are visible in review.
//!
//! Items of all features are parsed from the source, which avoids a second build. For
//! macro-generated items only the exported names are seen. Bounds on an `impl` are not
//! shown with its methods.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "syn has many kinds of items that these crates do not use"
)]

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{env, fs};

use quote::ToTokens;
use syn::{
    Attribute, Fields, FnArg, Generics, ImplItem, Item, ItemImpl, ReturnType, Signature, TraitItem,
    Type, UseTree, Visibility,
};

const UPDATE: &str = "UPDATE_PUBLIC_ITEMS";

/// The crate whose items the library re-exports. They are listed under the library's paths.
const BASE: &str = "steadfast_base";

/// Each crate, with its directory and that of the base crate if its items are listed there.
const CRATES: [(&str, &str, Option<&str>); 2] = [
    ("steadfast", "core", Some("core/base")),
    ("steadfast_sim", "sim", None),
];

/// The module that only re-exports items, so that its paths are never the canonical ones.
const PRELUDE: &str = "::prelude::";

/// Public modules that are not part of the API.
const INTERNAL_MODULES: [&str; 2] = ["__private", "control"];

/// The path of a module from the root of its crate.
type Module = Vec<String>;

enum Entry {
    Module,
    /// A `use` of an item at another path.
    Use(Vec<String>),
    Item(Box<Item>),
}

/// A name in a module. A module and a function may share one.
struct Named {
    name: String,
    public: bool,
    entry: Entry,
}

#[derive(Default)]
struct Source {
    modules: BTreeMap<Module, Vec<Named>>,
    impls: Vec<(Module, ItemImpl)>,
    /// By module and name of their type.
    impls_of: BTreeMap<(Module, String), Vec<usize>>,
}

/// The externally visible items of a crate.
#[derive(Default)]
struct Exports<'a> {
    /// By module and name where they are defined; with the paths that lead there.
    items: BTreeMap<(Module, String), (&'a Item, Vec<String>)>,
    lines: BTreeSet<String>,
}

/// Formats tokens with conventional spacing.
fn text(tokens: &impl ToTokens) -> String {
    let mut text = tokens.to_token_stream().to_string();
    for (spaced, close) in [
        (" :: ", "::"),
        (":: ", "::"),
        (" ::", "::"),
        (" <", "<"),
        ("< ", "<"),
        (" >", ">"),
        (" ,", ","),
        (" :", ":"),
        ("& ", "&"),
        (" (", "("),
        ("( ", "("),
        (" )", ")"),
        ("[ ", "["),
        (" ]", "]"),
        (" ;", ";"),
        ("->(", "-> ("),
        ("=(", "= ("),
    ] {
        text = text.replace(spaced, close);
    }
    text.trim_end_matches(',').to_owned()
}

fn has(attributes: &[Attribute], name: &str) -> bool {
    attributes
        .iter()
        .any(|attribute| attribute.path().is_ident(name))
}

fn is_test(attributes: &[Attribute]) -> bool {
    let conditions = attributes
        .iter()
        .filter(|attribute| attribute.path().is_ident("cfg"));
    conditions
        .map(|condition| text(&condition.meta))
        .any(|condition| condition == "cfg(test)" || condition == "cfg(fuzzing)")
}

fn is_hidden(attributes: &[Attribute]) -> bool {
    attributes
        .iter()
        .any(|attribute| text(&attribute.meta) == "doc(hidden)")
}

/// Returns the attributes that restrict an item's use.
fn restrictions(attributes: &[Attribute]) -> String {
    let restrictions = ["deprecated", "non_exhaustive"].into_iter();
    restrictions
        .filter(|mark| has(attributes, mark))
        .map(|mark| format!("#[{mark}] "))
        .collect()
}

fn derives(attributes: &[Attribute]) -> String {
    let derives = attributes
        .iter()
        .filter(|attribute| attribute.path().is_ident("derive"));
    derives
        .map(|derive| format!(" {}", text(&derive.meta)))
        .collect()
}

/// Returns the generic parameters and the `where` clause.
fn generics(generics: &Generics) -> (String, String) {
    let params = text(&generics.params);
    let clause = generics.where_clause.as_ref();
    (
        if params.is_empty() {
            params
        } else {
            format!("<{params}>")
        },
        clause.map_or_else(String::new, |clause| format!(" {}", text(clause))),
    )
}

fn signature(path: &str, signature: &Signature) -> String {
    let inputs = signature.inputs.iter().map(|input| match input {
        FnArg::Receiver(receiver) => text(receiver).trim_start_matches("mut ").to_owned(),
        FnArg::Typed(argument) => text(&argument.ty),
    });
    let inputs = inputs.collect::<Vec<_>>().join(", ");
    let output = match &signature.output {
        ReturnType::Default => String::new(),
        ReturnType::Type(_, output) => format!(" -> {}", text(output)),
    };
    let prefix = [
        signature.constness.map(|_| "const "),
        signature.asyncness.map(|_| "async "),
    ];
    let prefix: String = prefix.into_iter().flatten().collect();
    let (params, clause) = generics(&signature.generics);
    format!("{prefix}fn {path}{params}({inputs}){output}{clause}")
}

fn fields(path: &str, fields: &Fields, all: bool, lines: &mut BTreeSet<String>) {
    for (index, field) in fields.iter().enumerate() {
        if all || matches!(field.vis, Visibility::Public(_)) {
            let name = field
                .ident
                .as_ref()
                .map_or_else(|| index.to_string(), ToString::to_string);
            lines.insert(format!("field {path}::{name}: {}", text(&field.ty)));
        }
    }
}

impl Source {
    /// Reads a crate. The crate in `base` becomes its module [`BASE`].
    fn read(folder: &str, base: Option<&str>) -> Self {
        let mut source = Self::default();
        source.read_crate(folder, Module::new());
        if let Some(base) = base {
            source.read_crate(base, vec![BASE.to_owned()]);
        }
        let mut impls_of: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, (module, item)) in source.impls.iter().enumerate() {
            let Type::Path(path) = &*item.self_ty else {
                continue;
            };
            let segments = path.path.segments.iter();
            let segments: Vec<String> = segments.map(|part| part.ident.to_string()).collect();
            for (module, name, _) in source.resolve(module, &segments) {
                impls_of.entry((module, name)).or_default().push(index);
            }
        }
        source.impls_of = impls_of;
        source
    }

    fn read_crate(&mut self, folder: &str, module: Module) {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("..")
            .join(folder)
            .join("src");
        self.read_file(&root.join("lib.rs"), &root, module);
    }

    fn read_file(&mut self, file: &Path, folder: &Path, module: Module) {
        let text = fs::read_to_string(file);
        let text = text.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        let file = syn::parse_file(&text).expect("a source file is Rust");
        self.read_items(file.items, folder, module);
    }

    fn read_items(&mut self, items: Vec<Item>, folder: &Path, module: Module) {
        let mut names = Vec::new();
        for item in items {
            let (attributes, vis, name) = match &item {
                Item::Const(item) => (&item.attrs, &item.vis, item.ident.to_string()),
                Item::Enum(item) => (&item.attrs, &item.vis, item.ident.to_string()),
                Item::Fn(item) => (&item.attrs, &item.vis, item.sig.ident.to_string()),
                Item::Mod(item) => (&item.attrs, &item.vis, item.ident.to_string()),
                Item::Struct(item) => (&item.attrs, &item.vis, item.ident.to_string()),
                Item::Trait(item) => (&item.attrs, &item.vis, item.ident.to_string()),
                Item::Type(item) => (&item.attrs, &item.vis, item.ident.to_string()),
                Item::Use(item) => (&item.attrs, &item.vis, String::new()),
                Item::Impl(item) => {
                    if !is_test(&item.attrs) && !is_hidden(&item.attrs) {
                        self.impls.push((module.clone(), item.clone()));
                    }
                    continue;
                }
                Item::Macro(item) => {
                    let exported = has(&item.attrs, "macro_export");
                    if exported && let Some(name) = &item.ident {
                        let root = self.modules.entry(Module::new()).or_default();
                        let entry = Entry::Use(vec!["macro".to_owned()]);
                        root.push(Named {
                            name: format!("{name}!"),
                            public: true,
                            entry,
                        });
                    }
                    continue;
                }
                _ => continue,
            };
            if is_test(attributes) {
                continue;
            }
            let is_internal = INTERNAL_MODULES.contains(&name.as_str());
            let public = matches!(vis, Visibility::Public(_)) && !is_internal;
            match item {
                Item::Use(item) => uses(&item.tree, &mut Vec::new(), public, &mut names),
                Item::Mod(item) => {
                    let below = [module.clone(), vec![name.clone()]].concat();
                    let own = folder.join(&name);
                    match item.content {
                        Some((_, items)) => self.read_items(items, &own, below),
                        None => self.read_file(&module_file(folder, &name), &own, below),
                    }
                    names.push(Named {
                        name,
                        public,
                        entry: Entry::Module,
                    });
                }
                item => names.push(Named {
                    name,
                    public,
                    entry: Entry::Item(Box::new(item)),
                }),
            }
        }
        self.modules.entry(module).or_default().extend(names);
    }

    /// Returns the definitions that `path` refers to, each with its module and name.
    fn resolve(&self, from: &[String], path: &[String]) -> Vec<(Module, String, &Named)> {
        let (first, rest) = path.split_first().expect("a path has a segment");
        let module = match first.as_str() {
            "crate" => Vec::from_iter(from.first().filter(|root| *root == BASE).cloned()),
            BASE => vec![BASE.to_owned()],
            "self" => from.to_vec(),
            "super" => from[..from.len() - 1].to_vec(),
            _ => {
                let names = self.modules.get(from).into_iter().flatten();
                let found = names.filter(|named| named.name == *first);
                return found
                    .flat_map(|named| self.follow(from, named, rest))
                    .collect();
            }
        };
        if rest.is_empty() {
            Vec::new()
        } else {
            self.resolve(&module, rest)
        }
    }

    fn follow<'a>(
        &'a self,
        module: &[String],
        named: &'a Named,
        rest: &[String],
    ) -> Vec<(Module, String, &'a Named)> {
        match &named.entry {
            // In `mod check; pub use check::check;` the first word is the module.
            Entry::Use(path) if path[0] != named.name || (rest.is_empty() && path.len() > 1) => {
                self.resolve(module, &[path, rest].concat())
            }
            Entry::Module if !rest.is_empty() => {
                self.resolve(&[module, std::slice::from_ref(&named.name)].concat(), rest)
            }
            Entry::Module if !named.public => Vec::new(),
            Entry::Module | Entry::Item(_) if rest.is_empty() => {
                vec![(module.to_vec(), named.name.clone(), named)]
            }
            Entry::Module | Entry::Item(_) | Entry::Use(_) => Vec::new(),
        }
    }

    /// Records the export paths of the items of a module that is exported as `path`.
    fn export<'a>(&'a self, path: &str, module: &Module, exports: &mut Exports<'a>) {
        let names = self.modules.get(module).into_iter().flatten();
        for named in names.filter(|named| named.public) {
            let path = format!("{path}::{}", named.name);
            let found = self.follow(module, named, &[]);
            if found.is_empty() {
                exports.lines.insert(format!("use {path}"));
            }
            for (module, name, found) in found {
                match &found.entry {
                    Entry::Item(item) => {
                        let (_, paths) = exports
                            .items
                            .entry((module, name))
                            .or_insert((item, vec![]));
                        paths.push(path.clone());
                    }
                    Entry::Module => {
                        exports.lines.insert(format!("mod {path}"));
                        self.export(&path, &[module, vec![name]].concat(), exports);
                    }
                    Entry::Use(_) => {}
                }
            }
        }
    }

    /// Returns the path of a module within its crate, without its first segment if that is private.
    fn without_group<'a>(&self, module: &'a [String]) -> &'a [String] {
        let is_private = |name: &String| {
            let mut names = self.modules[&Module::new()].iter();
            names.any(|named| {
                named.name == *name && !named.public && !matches!(named.entry, Entry::Item(_))
            })
        };
        match module {
            [first, rest @ ..] if first == BASE => self.without_group(rest),
            [first, rest @ ..] if is_private(first) => rest,
            _ => module,
        }
    }

    fn list(&self, name: &str, lines: &mut BTreeSet<String>) {
        let mut exports = Exports::default();
        self.export(name, &Module::new(), &mut exports);
        lines.append(&mut exports.lines);
        for (definition, (item, paths)) in exports.items {
            // The path closest to the definition is the canonical one. The definition may be
            // inside a private module that groups public ones.
            let closeness = |path: &&String| {
                let parts = path
                    .split("::")
                    .skip(1)
                    .zip(self.without_group(&definition.0));
                let same = parts.take_while(|(part, module)| part == module).count();
                let is_alias = path.contains(PRELUDE);
                (!is_alias, same, Reverse(path.len()))
            };
            let path = paths.iter().max_by_key(closeness).expect("it has a path");
            self.list_item(path, item, &definition, lines);
            for other in paths.iter().filter(|other| *other != path) {
                lines.insert(format!("use {other} = {path}"));
            }
        }
    }

    fn list_item(
        &self,
        path: &str,
        item: &Item,
        definition: &(Module, String),
        lines: &mut BTreeSet<String>,
    ) {
        let line = match item {
            Item::Const(item) => format!(
                "{}const {path}: {}",
                restrictions(&item.attrs),
                text(&item.ty)
            ),
            Item::Fn(item) => restrictions(&item.attrs) + &signature(path, &item.sig),
            Item::Type(item) => {
                let restrictions = restrictions(&item.attrs);
                let (params, clause) = generics(&item.generics);
                format!(
                    "{restrictions}type {path}{params} = {}{clause}",
                    text(&item.ty)
                )
            }
            Item::Struct(item) => {
                fields(path, &item.fields, false, lines);
                let restrictions = restrictions(&item.attrs);
                let (params, clause) = generics(&item.generics);
                format!(
                    "{restrictions}struct {path}{params}{clause}{}",
                    derives(&item.attrs)
                )
            }
            Item::Enum(item) => {
                for variant in &item.variants {
                    let path = format!("{path}::{}", variant.ident);
                    fields(&path, &variant.fields, true, lines);
                    lines.insert(format!("{}variant {path}", restrictions(&variant.attrs)));
                }
                let restrictions = restrictions(&item.attrs);
                let (params, clause) = generics(&item.generics);
                format!(
                    "{restrictions}enum {path}{params}{clause}{}",
                    derives(&item.attrs)
                )
            }
            Item::Trait(item) => {
                for part in &item.items {
                    lines.extend(trait_item(path, part));
                }
                let above = text(&item.supertraits);
                let restrictions = restrictions(&item.attrs);
                let (params, clause) = generics(&item.generics);
                format!("{restrictions}trait {path}{params}: {above}{clause}")
            }
            _ => return,
        };
        lines.insert(line);
        for index in self.impls_of.get(definition).into_iter().flatten() {
            list_impl(path, &self.impls[*index].1, lines);
        }
    }
}

/// Collects the names that a `use` imports.
fn uses(tree: &UseTree, path: &mut Vec<String>, public: bool, names: &mut Vec<Named>) {
    let (segment, name) = match tree {
        UseTree::Path(below) => {
            path.push(below.ident.to_string());
            uses(&below.tree, path, public, names);
            path.pop();
            return;
        }
        UseTree::Group(group) => {
            group
                .items
                .iter()
                .for_each(|tree| uses(tree, path, public, names));
            return;
        }
        UseTree::Glob(_) => {
            assert!(
                !public,
                "the list cannot show a public glob: name its items"
            );
            return;
        }
        UseTree::Name(used) => (used.ident.to_string(), used.ident.to_string()),
        UseTree::Rename(used) => (used.ident.to_string(), used.rename.to_string()),
    };
    // `a::{self}` is `a`.
    let own = segment == "self";
    let name = if own && name == segment {
        path.last().cloned().unwrap_or_default()
    } else {
        name
    };
    let path = path
        .iter()
        .cloned()
        .chain((!own).then_some(segment))
        .collect();
    names.push(Named {
        name,
        public,
        entry: Entry::Use(path),
    });
}

fn module_file(folder: &Path, name: &str) -> PathBuf {
    let name = if name == "__private" { "private" } else { name };
    let file = folder.join(format!("{name}.rs"));
    if file.exists() {
        file
    } else {
        folder.join(name).join("mod.rs")
    }
}

fn trait_item(path: &str, item: &TraitItem) -> Option<String> {
    match item {
        TraitItem::Fn(item) => {
            let provided = if item.default.is_some() {
                " { … }"
            } else {
                ""
            };
            let path = format!("{path}::{}", item.sig.ident);
            Some(restrictions(&item.attrs) + &signature(&path, &item.sig) + provided)
        }
        TraitItem::Type(item) => Some(format!(
            "type {path}::{}: {}",
            item.ident,
            text(&item.bounds)
        )),
        TraitItem::Const(item) => Some(format!("const {path}::{}: {}", item.ident, text(&item.ty))),
        _ => None,
    }
}

fn list_impl(path: &str, item: &ItemImpl, lines: &mut BTreeSet<String>) {
    if let Some((implemented, _)) = &item.trait_ {
        lines.insert(format!("impl {} for {path}", text(implemented)));
        return;
    }
    for part in &item.items {
        match part {
            ImplItem::Fn(item) if matches!(item.vis, Visibility::Public(_)) => {
                let path = format!("{path}::{}", item.sig.ident);
                lines.insert(restrictions(&item.attrs) + &signature(&path, &item.sig));
            }
            ImplItem::Const(item) if matches!(item.vis, Visibility::Public(_)) => {
                let restrictions = restrictions(&item.attrs);
                let ty = text(&item.ty);
                lines.insert(format!("{restrictions}const {path}::{}: {ty}", item.ident));
            }
            _ => {}
        }
    }
}

#[test]
fn public_items_match_the_list() {
    let mut lines = BTreeSet::new();
    for (name, folder, base) in CRATES {
        Source::read(folder, base).list(name, &mut lines);
    }
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("suite/public_items.txt");
    if env::var_os(UPDATE).is_some() {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        fs::write(&file, text).expect("the list can be written");
        return;
    }
    let listed = fs::read_to_string(&file).expect("the list exists");
    let listed: BTreeSet<String> = listed.lines().map(str::to_owned).collect();
    let removed = listed.difference(&lines).map(|line| format!("- {line}\n"));
    let added = lines.difference(&listed).map(|line| format!("+ {line}\n"));
    let changes: String = removed.chain(added).collect();
    assert!(
        changes.is_empty(),
        "\n{changes}\nExisting programs must still compile. If they do, update the list:\n  \
         {UPDATE}=1 cargo test --workspace --test suite public_items\n"
    );
}
