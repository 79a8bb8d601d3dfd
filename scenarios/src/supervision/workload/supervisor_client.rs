//! A supervisor client that records each call and its result for the supervisor checker.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisorFlags, DynamicSupervisorRef, RestartLimit, SupervisorFlags,
    SupervisorRef, SupervisorSpec,
};
use steadfast_sim::__private::notes::{
    LimitRules, SupervisorAnswer as Response, SupervisorCall as Call, SupervisorNote,
    SupervisorRefusal,
};
use steadfast_sim::{SimRuntime, World};

use crate::common::{failure_note, invariants};

invariants! {
    SAME_EXIT_REASON = "an end has one reason": "all observers see the same exit reason";
}

type Handle = SupervisorRef<SimRuntime>;

/// The source of call IDs for a run.
#[derive(Default)]
struct Calls(AtomicU64);

/// A client that calls supervisors from outside the nodes.
#[derive(Clone, Copy)]
pub(crate) struct SupervisorClient<'a> {
    world: &'a World,
    /// Timeout of each call.
    limit: Duration,
}

/// Converts a restart limit to the form used in notes.
pub(crate) const fn limit_rules(limit: RestartLimit) -> LimitRules {
    LimitRules {
        intensity: limit.intensity,
        period: limit.period,
    }
}

fn to_response<T, E: Into<SupervisorRefusal>>(
    result: Result<T, E>,
    convert: impl FnOnce(T) -> Response,
) -> Response {
    result.map_or_else(|error| Response::Refused(error.into()), convert)
}

const fn done((): ()) -> Response {
    Response::Done
}

impl<'a> SupervisorClient<'a> {
    pub(crate) const fn new(world: &'a World, limit: Duration) -> Self {
        Self { world, limit }
    }

    async fn record(
        self,
        supervisor: ProcessId,
        request: Call,
        call: impl Future<Output = Response> + Send,
    ) -> Response {
        let calls = self.world.shared_state::<Calls>();
        let number = calls.0.fetch_add(1, Ordering::Relaxed);
        self.world.fact(SupervisorNote::Called {
            call: number,
            supervisor,
            asked: request,
            limit: self.limit,
        });
        let response = call.await;
        self.world.fact(SupervisorNote::Answered {
            call: number,
            answer: response.clone(),
        });
        response
    }

    fn with_timeout(self, to: &Handle) -> Handle {
        to.clone().with_limit(self.limit)
    }

    /// Calls `start_child`. `is_invalid` is whether the spec is invalid.
    pub(crate) async fn start_child(
        self,
        to: &Handle,
        spec: ChildSpec<SimRuntime>,
        is_invalid: bool,
    ) {
        let request = start_child(&spec, is_invalid);
        let call = async {
            let started = self.with_timeout(to).start_child(spec).await;
            to_response(started, |started| Response::Started(started.process))
        };
        self.record(to.id(), request, call).await;
    }

    pub(crate) async fn restart_child(self, to: &Handle, id: &str) {
        let call = async {
            let started = self.with_timeout(to).restart_child(id).await;
            to_response(started, |started| Response::Started(started.process))
        };
        self.record(to.id(), Call::RestartChild(id.into()), call)
            .await;
    }

    pub(crate) async fn restart_group(self, to: &Handle, id: &str) {
        let call = async { to_response(self.with_timeout(to).restart_group(id).await, done) };
        self.record(to.id(), Call::RestartGroup(id.into()), call)
            .await;
    }

    pub(crate) async fn terminate_child(self, to: &Handle, id: &str) {
        let call = async { to_response(self.with_timeout(to).terminate_child(id).await, done) };
        self.record(to.id(), Call::TerminateChild(id.into()), call)
            .await;
    }

    pub(crate) async fn delete_child(self, to: &Handle, id: &str) {
        let call = async { to_response(self.with_timeout(to).delete_child(id).await, done) };
        self.record(to.id(), Call::DeleteChild(id.into()), call)
            .await;
    }

    pub(crate) async fn which_children(self, to: &Handle) -> Response {
        let call = async {
            to_response(
                self.with_timeout(to).which_children().await,
                Response::Children,
            )
        };
        self.record(to.id(), Call::WhichChildren, call).await
    }

    pub(crate) async fn which_child(self, to: &Handle, id: &str) {
        let call =
            async { to_response(self.with_timeout(to).which_child(id).await, Response::Child) };
        self.record(to.id(), Call::WhichChild(id.into()), call)
            .await;
    }

    pub(crate) async fn count_children(self, to: &Handle) {
        let call = async {
            to_response(
                self.with_timeout(to).count_children().await,
                Response::Count,
            )
        };
        self.record(to.id(), Call::CountChildren, call).await;
    }

    pub(crate) async fn child_supervisor(self, to: &Handle, id: &str) -> Option<Handle> {
        let mut found = None;
        let call = async {
            let handle = self.with_timeout(to).child_supervisor(id).await;
            found = handle.as_ref().ok().cloned();
            to_response(handle, |handle| Response::Found(handle.id()))
        };
        self.record(to.id(), Call::FindSupervisor(id.into()), call)
            .await;
        found
    }

    pub(crate) async fn child_dynamic_supervisor(
        self,
        to: &Handle,
        id: &str,
    ) -> Option<DynamicSupervisorRef<SimRuntime>> {
        let mut found = None;
        let call = async {
            let handle = self.with_timeout(to).child_dynamic_supervisor(id).await;
            found = handle.as_ref().ok().cloned();
            to_response(handle, |handle| Response::Found(handle.id()))
        };
        self.record(to.id(), Call::FindSupervisor(id.into()), call)
            .await;
        found
    }

    /// Calls `reconfigure`. `is_invalid` is whether the flags are invalid.
    pub(crate) async fn reconfigure(self, to: &Handle, flags: SupervisorFlags, is_invalid: bool) {
        let request = reconfigure(flags, Vec::new(), is_invalid);
        let call = async { to_response(self.with_timeout(to).reconfigure(flags).await, done) };
        self.record(to.id(), request, call).await;
    }

    /// Calls `upgrade` with specs for `children`. `is_invalid` is whether the spec is invalid.
    pub(crate) async fn upgrade(
        self,
        to: &Handle,
        spec: SupervisorSpec<SimRuntime>,
        children: &[&str],
        is_invalid: bool,
    ) {
        let children = children.iter().map(|id| (*id).into()).collect();
        let request = reconfigure(spec.flags(), children, is_invalid);
        let call = async { to_response(self.with_timeout(to).upgrade(spec).await, done) };
        self.record(to.id(), request, call).await;
    }

    pub(crate) async fn stop(self, to: &Handle) {
        let call = async { to_response(to.stop(self.limit).await, Response::Ended) };
        if let Response::Ended(reason) = self.record(to.id(), Call::Stop, call).await {
            let ended = to.ended().await;
            let same = match &reason {
                // A killed supervisor records no exit reason.
                ExitReason::Killed => ended == ExitReason::NoProcess,
                // A supervisor that exceeded its restart intensity adds a detail to the
                // reason.
                ExitReason::Shutdown(None) => matches!(ended, ExitReason::Shutdown(_)),
                ExitReason::Shutdown(Some(_))
                | ExitReason::Normal
                | ExitReason::Error(_)
                | ExitReason::Panic(_)
                | ExitReason::NoProcess => ended == reason,
            };
            if !same {
                self.world
                    .note(failure_note(SAME_EXIT_REASON, format!("{reason}, {ended}")));
            }
        }
    }

    pub(crate) fn pool(self, to: &DynamicSupervisorRef<SimRuntime>) -> DynamicSupervisorClient<'a> {
        let to = to.clone().with_limit(self.limit);
        DynamicSupervisorClient { client: self, to }
    }
}

fn start_child(spec: &ChildSpec<SimRuntime>, is_invalid: bool) -> Call {
    Call::StartChild {
        id: spec.id().clone(),
        significant: spec.is_significant(),
        wrong: is_invalid,
    }
}

fn reconfigure(flags: SupervisorFlags, children: Vec<steadfast::Label>, is_invalid: bool) -> Call {
    Call::Reconfigure {
        strategy: flags.strategy,
        limit: limit_rules(flags.limit),
        auto_shutdown: flags.auto_shutdown,
        max_children: None,
        children,
        wrong: is_invalid,
    }
}

/// A client that calls a dynamic supervisor.
pub(crate) struct DynamicSupervisorClient<'a> {
    client: SupervisorClient<'a>,
    to: DynamicSupervisorRef<SimRuntime>,
}

impl DynamicSupervisorClient<'_> {
    async fn record(&self, request: Call, call: impl Future<Output = Response> + Send) -> Response {
        self.client.record(self.to.id(), request, call).await
    }

    pub(crate) async fn start_child(&self, spec: ChildSpec<SimRuntime>, is_invalid: bool) {
        let request = start_child(&spec, is_invalid);
        let call = async {
            let started = self.to.start_child(spec).await;
            to_response(started, |started| Response::Started(started.process))
        };
        self.record(request, call).await;
    }

    pub(crate) async fn terminate_child(&self, process: ProcessId) {
        let call = async { to_response(self.to.terminate_child(process).await, done) };
        self.record(Call::TerminateProcess(process), call).await;
    }

    pub(crate) async fn which_children(&self) -> Response {
        let call = async { to_response(self.to.which_children().await, Response::Children) };
        self.record(Call::WhichChildren, call).await
    }

    pub(crate) async fn count_children(&self) {
        let call = async { to_response(self.to.count_children().await, Response::Count) };
        self.record(Call::CountChildren, call).await;
    }

    pub(crate) async fn reconfigure(&self, flags: DynamicSupervisorFlags, is_invalid: bool) {
        let request = Call::Reconfigure {
            strategy: steadfast::supervision::Strategy::OneForOne,
            limit: limit_rules(flags.limit),
            auto_shutdown: steadfast::supervision::AutoShutdown::Never,
            max_children: Some(flags.max_children),
            children: Vec::new(),
            wrong: is_invalid,
        };
        let call = async { to_response(self.to.reconfigure(flags).await, done) };
        self.record(request, call).await;
    }

    pub(crate) async fn stop(&self) {
        let call = async { to_response(self.to.stop(self.client.limit).await, Response::Ended) };
        self.record(Call::Stop, call).await;
    }
}
