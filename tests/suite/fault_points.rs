//! Every private size and time constant of the library is a fault point, or is listed with a reason
//! in `fault_points.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use syn::visit::{self, Visit};
use syn::{Attribute, ExprMethodCall, Ident, ImplItemConst, ItemConst, ItemMod, Type, Visibility};

const TYPES: &[&str] = &[
    "Backoff", "Duration", "u8", "u16", "u32", "u64", "u128", "usize",
];

/// The methods of `AnyRuntime` that vary a value.
const POINTS: &[&str] = &["interval", "threshold", "tuned"];

/// One source file, without its test modules.
#[derive(Default)]
struct Source {
    /// Each constant, with whether other files can use it.
    constants: BTreeMap<String, bool>,
    /// The identifiers in the calls of [`POINTS`].
    varied: BTreeSet<String>,
    modules: Vec<String>,
    is_in_point: bool,
}

impl Source {
    fn add(&mut self, name: &Ident, ty: &Type, visibility: &Visibility) {
        let name = name.to_string();
        if matches!(ty, Type::Path(ty) if TYPES.iter().any(|it| ty.path.is_ident(*it)))
            && !matches!(visibility, Visibility::Public(_))
            && !name.ends_with("VERSION")
        {
            let is_shared = matches!(visibility, Visibility::Restricted(_));
            self.constants.insert(name, is_shared);
        }
    }
}

impl Visit<'_> for Source {
    fn visit_item_const(&mut self, item: &ItemConst) {
        self.add(&item.ident, &item.ty, &item.vis);
    }

    fn visit_impl_item_const(&mut self, item: &ImplItemConst) {
        self.add(&item.ident, &item.ty, &item.vis);
    }

    fn visit_expr_method_call(&mut self, call: &ExprMethodCall) {
        let was_in_point = self.is_in_point;
        self.is_in_point |= POINTS.contains(&call.method.to_string().as_str());
        visit::visit_expr_method_call(self, call);
        self.is_in_point = was_in_point;
    }

    fn visit_ident(&mut self, name: &Ident) {
        if self.is_in_point {
            self.varied.insert(name.to_string());
        }
    }

    fn visit_item_mod(&mut self, module: &ItemMod) {
        let name = module.ident.to_string();
        if name.starts_with("__") || module.attrs.iter().any(is_for_tests) {
            return;
        }
        if module.content.is_none() {
            self.modules.push(name);
        }
        visit::visit_item_mod(self, module);
    }
}

fn is_for_tests(attribute: &Attribute) -> bool {
    let list = attribute.meta.require_list();
    list.is_ok_and(|list| list.path.is_ident("cfg") && list.tokens.to_string().contains("test"))
}

fn folder(file: &str) -> &str {
    file.trim_end_matches(|letter: char| letter != '/')
}

/// Returns the files of the library by their paths, without the extension.
fn sources() -> BTreeMap<String, Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../core/src");
    let mut sources = BTreeMap::new();
    let mut unread = vec!["lib".to_owned()];
    while let Some(mut file) = unread.pop() {
        if root.join(&file).join("mod.rs").exists() {
            file.push_str("/mod");
        }
        let text = fs::read_to_string(root.join(format!("{file}.rs"))).expect("cannot read a file");
        let mut source = Source::default();
        source.visit_file(&syn::parse_file(&text).expect("cannot parse a file"));
        for module in &source.modules {
            unread.push(format!("{}{module}", folder(&file)));
        }
        sources.insert(file, source);
    }
    sources
}

/// Returns the exclusions, with at most one name in each.
fn exclusions() -> Vec<String> {
    let lines = include_str!("fault_points.txt").lines();
    let lines = lines.filter(|line| !line.starts_with('#'));
    let mut excluded = Vec::new();
    for entry in lines.flat_map(str::split_whitespace) {
        let (file, names) = entry.split_at(entry.find(':').map_or(0, |colon| colon + 1));
        excluded.extend(names.split(',').map(|name| format!("{file}{name}")));
    }
    excluded
}

fn covers(entry: &str, constant: &str) -> bool {
    constant == entry || entry.ends_with(['/', ':']) && constant.starts_with(entry)
}

#[test]
fn every_constant_is_a_fault_point_or_excluded() {
    let sources = sources();
    let mut fixed = Vec::new();
    for (file, source) in &sources {
        for (name, is_shared) in &source.constants {
            let is_varied = sources.iter().any(|(path, user)| {
                let may_import = *is_shared && !user.constants.contains_key(name);
                user.varied.contains(name)
                    && (path == file || may_import && folder(path) == folder(file))
            });
            if !is_varied {
                fixed.push(format!("{file}:{name}"));
            }
        }
    }
    let excluded = exclusions();
    let mut wrong = Vec::new();
    for constant in &fixed {
        if !excluded.iter().any(|entry| covers(entry, constant)) {
            wrong.push(format!("{constant} is neither a fault point nor excluded"));
        }
    }
    for entry in &excluded {
        if !fixed.iter().any(|constant| covers(entry, constant)) {
            wrong.push(format!("{entry} is excluded, but is a fault point or gone"));
        }
    }
    assert!(wrong.is_empty(), "see fault_points.txt: {wrong:#?}");
}
