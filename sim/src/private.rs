//! The interface for Steadfast's other packages, which require this exact version. It is not
//! public API, and can change in any release.
//!
//! Each function in this file calls the method of the same name, which documents it.
//!
//! Two kinds of hidden items are elsewhere. Methods of traits cannot be moved, so `Checker`,
//! `Model`, `Scenario` and `Vocabulary` have hidden methods with defaults. The methods of
//! files and sockets through which `steadfast-host` serves system calls are hidden on their types.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::fault::{Aim, Episode, Fault, Start, Swarm, Target};
use crate::files::SimFile;
use crate::sockets::TcpStream;
use crate::sweep::Reachability;
use crate::trace::Digest;
use crate::{
    BoxFuture, Capsule, CapsuleFolder, CapsuleWriteError, NodeId, Outcome, Plan, RunReport,
    Scenario, ScenarioBuilder, SimRuntime, Test, World,
};

// For `assert_trace_snapshot!`, whose callers need not depend on insta.

pub use insta;

// The results of hidden methods of `Scenario`.

pub use crate::plan::Premises;
pub use crate::run::runtime::ownership::Policy;

// For `steadfast-tokio`, which runs tokio's tasks, timers and sockets on a simulated node.

pub use crate::run::isolation::descriptors::OwnedSocket;
pub use crate::run::runtime::network::sockets::socket::{InterfaceId, Protocol, Socket};
pub use crate::run::runtime::network::stack::options::SocketOption;
pub use crate::run::runtime::tokio_support as tokio;
pub use crate::testing::{ExistingTest, note_test_on_tokio};

// For `steadfast-host`, which runs operating-system processes as the programs of nodes.
// `steadfast-cli` also uses `host`, `isolation` and `selected`, for test files and sweeps, and the
// `steadfast` command uses the allocator.

pub use crate::run::isolation::allocator::CachingAllocator;
pub use crate::run::runtime::network::stack::connection::PeerTimeouts;
pub use crate::run::runtime::network::stack::readiness::Readiness;
pub use crate::run::{host_support as host, isolation};

pub const fn with_processes(test: Test) -> Test {
    test.with_processes()
}

pub const fn with_controlled_faults(test: Test) -> Test {
    test.with_controlled_faults()
}

pub fn with_selector(test: Test, name: &'static str) -> Test {
    test.with_selector(name)
}

pub fn with_operation(test: Test, at: Duration, action: &'static str, value: u64) -> Test {
    test.with_operation(at, action, value)
}

pub const fn selected(index: u32) -> NodeId {
    Target::selected(index)
}

pub fn mark_direct(file: &SimFile, range: Range<u64>) {
    file.mark_direct(range);
}

pub fn set_peer_timeouts(stream: &TcpStream, timeouts: PeerTimeouts) {
    stream.set_peer_timeouts(timeouts);
}

// For `steadfast-cli`, whose commands offer searches and analyses that `Test` does not.

pub fn named_mut(target: &mut Target) -> Vec<&mut NodeId> {
    target.named_mut()
}

pub use crate::check::catalogue::all_names;
pub use crate::check::consistency::file::{
    FileFinding, FileModel, FileReport, FileVerdict, check_file,
};
pub use crate::diagnose::explain::{Divergence, parting, story_between};
pub use crate::diagnose::report::description::describe_key;
pub use crate::fault::names::{describe_left_out, kind_of};
pub use crate::fault::swarm::{Shapes, Turn};
pub use crate::plan::fault::FAULTS;
pub use crate::record::LostRun;
pub use crate::run::runtime::ownership::census_run::is_census;
pub use crate::run::{UnknownAction, check_actions};
pub use crate::search::capsule::StoredRun;
pub use crate::search::examination::{
    Examination, PROCESS_GAPS, PassedRuns, checks_tasks, examine, for_census,
};
pub use crate::search::kept::{Replayed, replay_stored};
pub use crate::search::verdict::{Doubt, Evidence, assertions, doubts};
pub use crate::search::{
    AnnotatedRun, CurvePoint, chance_after, curve, is_same_trace, steepest, try_compare,
};
pub use crate::testing::shell_quote;

pub fn has_timed_out(outcome: &Outcome) -> bool {
    outcome.has_timed_out()
}

pub fn try_digest(report: &RunReport) -> Result<Digest, LostRun> {
    report.try_digest()
}

pub fn into_program_scenario(test: Test) -> Arc<dyn Scenario> {
    test.into_program_scenario()
}

pub fn with_generator(test: Test, generate: impl Fn(&mut Plan) + Send + Sync + 'static) -> Test {
    test.with_generator(generate)
}

pub const fn aimed_at_rare_calls(swarm: Swarm) -> Swarm {
    swarm.aimed_at_rare_calls()
}

pub const fn following_traffic(swarm: Swarm) -> Swarm {
    swarm.following_traffic()
}

pub fn with_stem(folder: CapsuleFolder, stem: fn(&str) -> &str) -> CapsuleFolder {
    folder.with_stem(stem)
}

pub fn write_with_hosts(
    folder: &CapsuleFolder,
    capsule: &Capsule,
    scenario: &dyn Scenario,
) -> Result<PathBuf, CapsuleWriteError> {
    folder.write_with_hosts(capsule, scenario)
}

pub fn results(reachability: &Reachability) -> impl Iterator<Item = (String, bool)> + use<> {
    reachability.results()
}

// For `steadfast-scenarios`, which collects the names of invariants, attributes failures to
// objects and faults, checks disks, waits for events and stops whole systems.
// `steadfast-host` also declares `Names`.

pub use crate::check::catalogue::names;
pub use crate::check::framework::{DiskChange, FileVersion, FileVersions, Names};
pub use crate::diagnose::explain::objects;
pub use crate::run::RUN_NAMES;

/// The building blocks that the checkers in `steadfast-scenarios` share with the standard ones.
pub mod check {
    use crate::check::Findings;
    use crate::trace::Record;

    #[cfg(feature = "library")]
    pub use crate::check::coordination::Input;
    pub use crate::check::framework::wording::{listed, or_none, quote};
    pub use crate::check::framework::{ClockTolerance, parse_note, remove_terminated, write_note};
    pub use crate::check::process::starts_task_supervisor;
    #[cfg(feature = "library")]
    pub use crate::check::registry::{View, Views};
    #[cfg(feature = "library")]
    pub use crate::check::supervision::requires_restart;
    pub use crate::record::history::{Entry, Kind};
    pub use crate::trace::render::core::health;
    pub use crate::trace::subject::subject;

    pub fn fact_or<F: Clone + 'static>(
        findings: &Findings,
        record: &Record,
        parse: impl FnOnce(&str) -> Option<Result<F, String>>,
    ) -> Option<Result<F, String>> {
        findings.fact_or(record, parse)
    }

    pub fn history_entry(
        findings: &Findings,
        record: &Record,
        name: &str,
    ) -> Option<Result<Entry, String>> {
        findings.history_entry(record, name)
    }
}

/// Handwritten traces, for the tests of those checkers.
#[cfg(feature = "__fixture")]
pub mod fixture {
    pub use crate::check::fixture::{
        GRACEFUL, MS, NONE, NORMAL, Trace, assert_each_violates, registry,
    };
}

/// The notes that the built-in scenarios write for the standard checkers.
#[cfg(feature = "library")]
pub mod notes {
    pub use crate::check::coordination::Leaving;
    pub use crate::check::registry::{Asked, Heard, Reading, Row};
}

pub fn with_actions(
    scenario: ScenarioBuilder,
    knows: impl Fn(&str) -> bool + Send + Sync + 'static,
) -> ScenarioBuilder {
    scenario.with_actions(knows)
}

pub const fn is_disruptive(fault: Fault) -> bool {
    fault.is_disruptive()
}

pub fn close_ports(runtime: &SimRuntime) {
    crate::run::runtime::close_ports(runtime);
}

pub use crate::run::runtime::RARE_STEP;

/// Divides the time at which an episode starts, or the window of its aim, by a factor.
pub fn start_earlier(episode: &mut Episode, factor: u32) {
    if let Start::At(at) = &mut episode.start {
        *at = Duration::from_millis((*at / factor).as_millis() as u64);
    } else if let Some(mut aim) = Aim::of(&episode.start) {
        aim.window.start /= factor;
        episode.start = aim.to_start();
    }
}

pub fn next_event(
    world: &World,
    events: &[&str],
    node: Option<NodeId>,
    skipped: u32,
) -> impl Future<Output = NodeId> + Send + use<> {
    world.shared().next_event(events, node, skipped)
}

pub fn stop_with(
    runtime: &SimRuntime,
    stop: impl Fn(Duration) -> BoxFuture<'static, bool> + Send + Sync + 'static,
) {
    runtime.stop_with(stop);
}

/// For the files of `steadfast-tokio`, under `cargo steadfast`.
#[cfg(all(steadfast, target_os = "linux", target_env = "gnu"))]
pub use crate::run::isolation::libc_libraries::std_metadata;
