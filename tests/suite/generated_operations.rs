//! Every public `async fn` of the library is called by the scenario `whole_system`, or is listed
//! here with a reason.

use std::fs;
use std::path::Path;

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
        &["registry::Registry::drain", "registry::Registry::switch_to"],
        "needs all nodes to act together; see `registry_handover` and `registry_migration`",
    ),
    (
        &[
            "store::RaftStore::add_learner",
            "store::RaftStore::change_voters",
            "store::RaftStore::remove_learner",
            "store::RaftStore::remove_node",
        ],
        "leaves nodes outside the cluster, which cannot run a system; see `store_voters`",
    ),
    (
        &[
            "store::RaftStore::backup_stopped",
            "store::RaftStore::bootstrap",
            "store::RaftStore::restore",
        ],
        "needs a stopped store; see `tests/raft/clusters.rs`",
    ),
    (
        &["coordination::Election::resume"],
        "needs a session that outlives its holder; see `elections`",
    ),
];

/// Appends the code in `folder` to `text`, without comment lines.
fn read_all(folder: &Path, text: &mut String) {
    for entry in fs::read_dir(folder).expect("cannot list a folder") {
        let path = entry.expect("cannot read an entry").path();
        if path.is_dir() {
            read_all(&path, text);
        } else {
            let file = fs::read_to_string(&path).expect("cannot read a file");
            let lines = file.split_inclusive('\n');
            text.extend(lines.filter(|line| !line.trim_start().starts_with("//")));
        }
    }
}

fn covers(prefix: &str, operation: &str) -> bool {
    operation == prefix || prefix.ends_with("::") && operation.starts_with(prefix)
}

/// Returns whether `source` contains `Type::method(`, or `function(` for a free function.
fn is_called(source: &str, operation: &str) -> bool {
    let mut names = operation.rsplit("::");
    let name = names.next().unwrap_or_default();
    let owner = names.next();
    let call = match owner.filter(|owner| owner.starts_with(char::is_uppercase)) {
        Some(owner) => format!("{owner}::{name}("),
        None => format!("{name}("),
    };
    let mut calls = source.match_indices(&call);
    calls.any(|(at, _)| !source[..at].ends_with(char::is_alphanumeric))
}

#[test]
fn every_public_operation_is_generated_or_excluded() {
    let mut source = String::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    read_all(&root.join("../scenarios/src/system"), &mut source);
    let items = include_str!("public_items.txt").lines();
    let operations = items.filter_map(|item| item.strip_prefix("async fn steadfast::"));
    let operations = Vec::from_iter(operations.filter_map(|item| item.split(['(', '<']).next()));
    let excluded = Vec::from_iter(EXCLUDED.iter().flat_map(|(prefixes, _)| *prefixes));
    let mut wrong = Vec::new();
    for operation in &operations {
        let is_excluded = excluded.iter().any(|prefix| covers(prefix, operation));
        match (is_called(&source, operation), is_excluded) {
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
