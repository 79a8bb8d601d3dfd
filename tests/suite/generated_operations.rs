//! Every public `async fn` of the library is called by the scenario `whole_system`, or is listed
//! here with a reason.
//!
//! The calls are taken from the syntax tree, because counting them in a run would require
//! instrumenting every operation of the library.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use syn::parse::ParseStream;
use syn::visit::{self, Visit};
use syn::{Expr, ExprCall, ItemMod, Macro, Token};

/// Prefixes of the paths of operations that are not generated, without `steadfast::`.
const EXCLUDED: &[(&[&str], &str)] = &[
    (
        &[
            "System::backup",
            "SystemBuilder::bootstrap",
            "SystemBuilder::restore",
            "SystemBuilder::run",
            "SystemBuilder::start",
            "runtime::tokio::",
        ],
        "uses the operating system",
    ),
    (
        &[
            "coordination::Coordinator::start",
            "coordination::Coordinator::start_under",
            "registry::Registry::new",
            "registry::Registry::new_on",
            "registry::Registry::start",
            "registry::Registry::start_under",
            "supervision::DynamicSupervisor::start",
            "supervision::Supervisor::start",
            "supervision::Supervisor::start_with",
        ],
        "starts a component outside a system",
    ),
    (
        &["SystemBuilder::start_on", "System::__stop"],
        "is a part of `run`, whose steps the nodes take",
    ),
    (
        &["cluster::Cluster::__delete_state"],
        "is the released path of `__private::system::delete_state`",
    ),
    (
        &["runtime::contract::", "store::contract::"],
        "is a test suite",
    ),
    (
        &[
            "runtime::Inbox::",
            "runtime::Requester::",
            "runtime::Responder::",
            "runtime::TaskHandle::",
        ],
        "lies below a system; see `runtime_contract` and `request_model`",
    ),
    (
        &["boot::", "membership::"],
        "is not exposed by a system; see `boot` and `membership`",
    ),
    (
        &["process::Context::signal"],
        "has a result only for a process that the caller controls; see `processes`",
    ),
    (
        &[
            "store::RaftStore::backup_stopped",
            "store::RaftStore::restore",
        ],
        "needs a stopped store; see `tests/raft/clusters.rs`",
    ),
];

/// The functions that are called by path, as `Type::method` or `function`.
#[derive(Default)]
struct Calls(BTreeSet<String>);

impl Calls {
    fn visit_folder(&mut self, folder: &Path) {
        for entry in fs::read_dir(folder).expect("cannot list a folder") {
            let path = entry.expect("cannot read an entry").path();
            if path.is_dir() {
                self.visit_folder(&path);
            } else {
                let text = fs::read_to_string(&path).expect("cannot read a file");
                self.visit_file(&syn::parse_file(&text).expect("cannot parse a file"));
            }
        }
    }
}

impl Visit<'_> for Calls {
    fn visit_expr_call(&mut self, call: &ExprCall) {
        if let Expr::Path(function) = &*call.func {
            let segments = function.path.segments.iter();
            let path = Vec::from_iter(segments.map(|segment| segment.ident.to_string()));
            self.0.insert(without_modules(&path.join("::")));
        }
        visit::visit_expr_call(self, call);
    }

    fn visit_item_mod(&mut self, module: &ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    /// Visits the arguments up to the first that is not an expression, such as a pattern.
    fn visit_macro(&mut self, call: &Macro) {
        drop(
            call.parse_body_with(|input: ParseStream<'_>| -> syn::Result<()> {
                loop {
                    self.visit_expr(&input.parse()?);
                    input.parse::<Token![,]>()?;
                }
            }),
        );
    }
}

fn without_modules(path: &str) -> String {
    let (parents, name) = path.rsplit_once("::").unwrap_or(("", path));
    match parents.rsplit("::").next() {
        Some(owner) if owner.starts_with(char::is_uppercase) => format!("{owner}::{name}"),
        _ => name.to_owned(),
    }
}

fn covers(prefix: &str, operation: &str) -> bool {
    operation == prefix || prefix.ends_with("::") && operation.starts_with(prefix)
}

#[test]
fn every_public_operation_is_generated_or_excluded() {
    let mut calls = Calls::default();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    calls.visit_folder(&root.join("../scenarios/src/system"));
    calls.visit_folder(&root.join("../scenarios/src/coordination/calls"));
    calls.visit_folder(&root.join("../scenarios/src/registry/workload/exerciser"));
    let items = include_str!("public_items.txt").lines();
    let operations = items.filter_map(|item| item.strip_prefix("async fn steadfast::"));
    let operations = Vec::from_iter(operations.filter_map(|item| item.split(['(', '<']).next()));
    let excluded = Vec::from_iter(EXCLUDED.iter().flat_map(|(prefixes, _)| *prefixes));
    let mut wrong = Vec::new();
    for operation in &operations {
        let is_excluded = excluded.iter().any(|prefix| covers(prefix, operation));
        match (calls.0.contains(&without_modules(operation)), is_excluded) {
            (false, false) => wrong.push(format!("{operation} is neither called nor excluded")),
            (true, true) => wrong.push(format!("{operation} is called, but excluded")),
            (false, true) | (true, false) => {}
        }
    }
    for prefix in excluded {
        if !operations.iter().any(|operation| covers(prefix, operation)) {
            wrong.push(format!("{prefix} is excluded, but does not exist"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
