//! A supervisor client that records each call and its result for the supervisor checker.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisorFlags, DynamicSupervisorRef, RestartLimit, SupervisorFlags,
    SupervisorRef, SupervisorSpec,
};
use steadfast_sim::check::{
    LimitRules, SupervisorAnswer as Answer, SupervisorCall as Call, SupervisorNote,
    SupervisorRefusal,
};
use steadfast_sim::{SimRuntime, World};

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

fn answer<T, E: Into<SupervisorRefusal>>(
    result: Result<T, E>,
    answer: impl FnOnce(T) -> Answer,
) -> Answer {
    result.map_or_else(|error| Answer::Refused(error.into()), answer)
}

const fn done((): ()) -> Answer {
    Answer::Done
}

impl<'a> SupervisorClient<'a> {
    pub(crate) const fn new(world: &'a World, limit: Duration) -> Self {
        Self { world, limit }
    }

    fn note(self, note: impl Display) {
        self.world.note(note.to_string());
    }

    async fn ask(
        self,
        supervisor: ProcessId,
        asked: Call,
        call: impl Future<Output = Answer> + Send,
    ) -> Answer {
        let calls = self.world.shared_state::<Calls>();
        let number = calls.0.fetch_add(1, Ordering::Relaxed);
        self.note(SupervisorNote::Called {
            call: number,
            supervisor,
            asked,
            limit: self.limit,
        });
        let answer = call.await;
        self.note(SupervisorNote::Answered {
            call: number,
            answer: answer.clone(),
        });
        answer
    }

    fn limited(self, to: &SupervisorRef<SimRuntime>) -> SupervisorRef<SimRuntime> {
        to.clone().with_limit(self.limit)
    }

    /// Calls `start_child`. `wrong` is whether the spec is invalid.
    pub(crate) async fn start_child(
        self,
        to: &SupervisorRef<SimRuntime>,
        spec: ChildSpec<SimRuntime>,
        wrong: bool,
    ) {
        let asked = Call::StartChild {
            id: spec.id().clone(),
            significant: spec.is_significant(),
            wrong,
        };
        let call = async {
            let started = self.limited(to).start_child(spec).await;
            answer(started, |started| Answer::Started(started.process))
        };
        self.ask(to.id(), asked, call).await;
    }

    pub(crate) async fn restart_child(self, to: &SupervisorRef<SimRuntime>, id: &str) {
        let call = async {
            let started = self.limited(to).restart_child(id).await;
            answer(started, |started| Answer::Started(started.process))
        };
        self.ask(to.id(), Call::RestartChild(id.into()), call).await;
    }

    pub(crate) async fn restart_group(self, to: &SupervisorRef<SimRuntime>, id: &str) {
        let call = async { answer(self.limited(to).restart_group(id).await, done) };
        self.ask(to.id(), Call::RestartGroup(id.into()), call).await;
    }

    pub(crate) async fn terminate_child(self, to: &SupervisorRef<SimRuntime>, id: &str) {
        let call = async { answer(self.limited(to).terminate_child(id).await, done) };
        self.ask(to.id(), Call::TerminateChild(id.into()), call)
            .await;
    }

    pub(crate) async fn delete_child(self, to: &SupervisorRef<SimRuntime>, id: &str) {
        let call = async { answer(self.limited(to).delete_child(id).await, done) };
        self.ask(to.id(), Call::DeleteChild(id.into()), call).await;
    }

    pub(crate) async fn which_children(self, to: &SupervisorRef<SimRuntime>) -> Answer {
        let call = async { answer(self.limited(to).which_children().await, Answer::Children) };
        self.ask(to.id(), Call::WhichChildren, call).await
    }

    pub(crate) async fn which_child(self, to: &SupervisorRef<SimRuntime>, id: &str) {
        let call = async { answer(self.limited(to).which_child(id).await, Answer::Child) };
        self.ask(to.id(), Call::WhichChild(id.into()), call).await;
    }

    pub(crate) async fn count_children(self, to: &SupervisorRef<SimRuntime>) {
        let call = async { answer(self.limited(to).count_children().await, Answer::Count) };
        self.ask(to.id(), Call::CountChildren, call).await;
    }

    pub(crate) async fn child_supervisor(
        self,
        to: &SupervisorRef<SimRuntime>,
        id: &str,
    ) -> Option<SupervisorRef<SimRuntime>> {
        let mut found = None;
        let call = async {
            let handle = self.limited(to).child_supervisor(id).await;
            found = handle.as_ref().ok().cloned();
            answer(handle, |handle| Answer::Found(handle.id()))
        };
        self.ask(to.id(), Call::FindSupervisor(id.into()), call)
            .await;
        found
    }

    pub(crate) async fn child_dynamic_supervisor(
        self,
        to: &SupervisorRef<SimRuntime>,
        id: &str,
    ) -> Option<DynamicSupervisorRef<SimRuntime>> {
        let mut found = None;
        let call = async {
            let handle = self.limited(to).child_dynamic_supervisor(id).await;
            found = handle.as_ref().ok().cloned();
            answer(handle, |handle| Answer::Found(handle.id()))
        };
        self.ask(to.id(), Call::FindSupervisor(id.into()), call)
            .await;
        found
    }

    /// Calls `reconfigure`. `wrong` is whether the flags are invalid.
    pub(crate) async fn reconfigure(
        self,
        to: &SupervisorRef<SimRuntime>,
        flags: SupervisorFlags,
        wrong: bool,
    ) {
        let asked = reconfigure(flags, Vec::new(), wrong);
        let call = async { answer(self.limited(to).reconfigure(flags).await, done) };
        self.ask(to.id(), asked, call).await;
    }

    /// Calls `upgrade` with specs for `children`. `wrong` is whether the spec is invalid.
    pub(crate) async fn upgrade(
        self,
        to: &SupervisorRef<SimRuntime>,
        spec: SupervisorSpec<SimRuntime>,
        children: &[&str],
        wrong: bool,
    ) {
        let children = children.iter().map(|id| (*id).into()).collect();
        let asked = reconfigure(spec.flags(), children, wrong);
        let call = async { answer(self.limited(to).upgrade(spec).await, done) };
        self.ask(to.id(), asked, call).await;
    }

    pub(crate) async fn stop(self, to: &SupervisorRef<SimRuntime>) {
        let call = async { answer(to.stop(self.limit).await, Answer::Ended) };
        if let Answer::Ended(reason) = self.ask(to.id(), Call::Stop, call).await {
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
                self.note(format!("failed: an end has one reason: {reason}, {ended}"));
            }
        }
    }

    pub(crate) fn pool(self, to: &DynamicSupervisorRef<SimRuntime>) -> DynamicSupervisorClient<'a> {
        let to = to.clone().with_limit(self.limit);
        DynamicSupervisorClient { client: self, to }
    }
}

fn reconfigure(flags: SupervisorFlags, children: Vec<steadfast::Label>, wrong: bool) -> Call {
    Call::Reconfigure {
        strategy: flags.strategy,
        limit: limit_rules(flags.limit),
        auto_shutdown: flags.auto_shutdown,
        max_children: None,
        children,
        wrong,
    }
}

/// A client that calls a dynamic supervisor.
pub(crate) struct DynamicSupervisorClient<'a> {
    client: SupervisorClient<'a>,
    to: DynamicSupervisorRef<SimRuntime>,
}

impl DynamicSupervisorClient<'_> {
    pub(crate) async fn start_child(&self, spec: ChildSpec<SimRuntime>, wrong: bool) {
        let asked = Call::StartChild {
            id: spec.id().clone(),
            significant: spec.is_significant(),
            wrong,
        };
        let call = async {
            let started = self.to.start_child(spec).await;
            answer(started, |started| Answer::Started(started.process))
        };
        self.client.ask(self.to.id(), asked, call).await;
    }

    pub(crate) async fn terminate_child(&self, process: ProcessId) {
        let call = async { answer(self.to.terminate_child(process).await, done) };
        self.client
            .ask(self.to.id(), Call::TerminateProcess(process), call)
            .await;
    }

    pub(crate) async fn which_children(&self) -> Answer {
        let call = async { answer(self.to.which_children().await, Answer::Children) };
        self.client
            .ask(self.to.id(), Call::WhichChildren, call)
            .await
    }

    pub(crate) async fn count_children(&self) {
        let call = async { answer(self.to.count_children().await, Answer::Count) };
        self.client
            .ask(self.to.id(), Call::CountChildren, call)
            .await;
    }

    pub(crate) async fn reconfigure(&self, flags: DynamicSupervisorFlags, wrong: bool) {
        let asked = Call::Reconfigure {
            strategy: steadfast::supervision::Strategy::OneForOne,
            limit: limit_rules(flags.limit),
            auto_shutdown: steadfast::supervision::AutoShutdown::Never,
            max_children: Some(flags.max_children),
            children: Vec::new(),
            wrong,
        };
        let call = async { answer(self.to.reconfigure(flags).await, done) };
        self.client.ask(self.to.id(), asked, call).await;
    }

    pub(crate) async fn stop(&self) {
        let call = async { answer(self.to.stop(self.client.limit).await, Answer::Ended) };
        self.client.ask(self.to.id(), Call::Stop, call).await;
    }
}
