//! Compares the registry's memory estimate with its actual allocations.

use std::alloc::System;

use cap::Cap;
use steadfast::process::{Context, Node, ProcessId, ProcessSpec};
use steadfast::registry::{Keys, Local, MemoryOptions, Metadata, Registration, Registry};
use steadfast::runtime::NodeId;
use steadfast::runtime::tokio::TokioRuntime;

/// Maximum relative error of the estimate.
const TOLERANCE: f64 = 0.25;

const ROWS: u32 = 20_000;

/// Counts the bytes that are allocated.
#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// Fills a registry using `fill` and compares its estimate with its allocations.
fn assert_estimate_is_close(label: &str, fill: impl Fn(u32) -> Registration) {
    let executor = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime can be built");
    executor.block_on(async {
        let node = Node::new(
            TokioRuntime::builder(NodeId(1))
                .build()
                .expect("an executor is running"),
        );
        let entropy = node.runtime().clone();
        let options = MemoryOptions::new().indexed("tier").indexed("id");
        let make = |host| Local::memory(host, &entropy, options);
        let registry = Registry::with_backend(&node, "names", make);
        for (scope, keys) in [("s", Keys::Unique), ("g", Keys::Duplicate)] {
            let opened = registry.open_scope(scope, keys).await;
            opened.expect("there is room for a scope");
        }
        let idle = |_: Context| std::future::pending::<()>();
        let holder: ProcessId = node
            .start(ProcessSpec::new("holder"), idle)
            .expect("the node is open");
        let before = ALLOCATOR.allocated();
        for row in 0..ROWS {
            let mut registration = fill(row);
            registration.process = holder;
            registration.by = Some(holder);
            registry
                .register(registration)
                .await
                .expect("the name is free");
        }
        let allocated = (ALLOCATOR.allocated() - before) as f64;
        let estimated = registry.stats().bytes as f64;
        let allocated_each = allocated / f64::from(ROWS);
        let estimated_each = estimated / f64::from(ROWS);
        assert!(
            (estimated / allocated - 1.0).abs() <= TOLERANCE,
            "{label}: {allocated_each:.0} bytes per registration, estimated {estimated_each:.0}"
        );
    });
}

#[test]
fn memory_estimate_is_within_25_percent_of_allocations() {
    let placeholder = ProcessId {
        node: NodeId(1),
        incarnation: steadfast::runtime::Incarnation(1),
        local: 1,
    };
    // Unordered, like real names.
    let name = |row: u32| format!("agent/{:08x}", row.wrapping_mul(0x9e37_79b1));
    assert_estimate_is_close("names", |row| {
        Registration::new("s", name(row), placeholder)
    });
    assert_estimate_is_close("metadata", |row| {
        let metadata = Metadata::new()
            .with("room", i64::from(row))
            .with("kind", "worker");
        Registration::new("s", name(row), placeholder).metadata(metadata)
    });
    assert_estimate_is_close("an index of few values", |row| {
        let metadata = Metadata::new().with("tier", i64::from(row % 10));
        Registration::new("s", name(row), placeholder).metadata(metadata)
    });
    assert_estimate_is_close("an index of unique values", |row| {
        let metadata = Metadata::new().with("id", i64::from(row));
        Registration::new("s", name(row), placeholder).metadata(metadata)
    });
    assert_estimate_is_close("groups", |row| {
        Registration::new("g", format!("group/{}", row % 100), placeholder)
    });
}
