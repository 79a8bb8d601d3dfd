//! Every public enum and struct that can be taken apart completely, taken apart.

#[test]
fn a_value_says_what_it_is() {
    assert_eq!(
        process::exit_reason(&steadfast::process::ExitReason::Normal),
        "normal"
    );
}

mod boot {
    use steadfast::boot::*;

    pub fn boot_state(value: &BootState) -> &'static str {
        match value {
            BootState::Running => "running",
            BootState::Starting => "starting",
            BootState::Stopped => "stopped",
            BootState::Stopping => "stopping",
            BootState::Waiting => "waiting",
        }
    }

    pub fn health(value: &Health) -> &'static str {
        match value {
            Health::Degraded(_) => "degraded",
            Health::Good => "good",
        }
    }

    pub fn service_state(value: &ServiceState) -> &'static str {
        match value {
            ServiceState::Down => "down",
            ServiceState::Finished => "finished",
            ServiceState::Ignored => "ignored",
            ServiceState::Running => "running",
            ServiceState::Waiting => "waiting",
        }
    }

    pub fn boot_status(value: BootStatus) {
        let BootStatus {
            services: _,
            state: _,
        } = value;
    }

    pub fn planned_service(value: PlannedService) {
        let PlannedService {
            dependencies: _,
            name: _,
            phase: _,
        } = value;
    }

    pub fn service_status(value: ServiceStatus) {
        let ServiceStatus {
            detail: _,
            health: _,
            name: _,
            phase: _,
            process: _,
            running_for: _,
            starts: _,
            state: _,
        } = value;
    }

    pub fn unknown_service(value: UnknownService) {
        let UnknownService { service: _ } = value;
    }
}

mod coordination {
    use steadfast::coordination::*;

    pub fn causality(value: &Causality) -> &'static str {
        match value {
            Causality::After => "after",
            Causality::Before => "before",
            Causality::Concurrent => "concurrent",
            Causality::Equal => "equal",
        }
    }

    pub fn lock_kind(value: &LockKind) -> &'static str {
        match value {
            LockKind::Mutex => "mutex",
            LockKind::Read => "read",
            LockKind::Semaphore {
                capacity: _,
                permits: _,
            } => "semaphore",
            LockKind::Write => "write",
        }
    }

    pub fn loss_cause(value: &LossCause) -> &'static str {
        match value {
            LossCause::Removed => "removed",
            LossCause::Session(_) => "session",
        }
    }

    pub fn session_end(value: &SessionEnd) -> &'static str {
        match value {
            SessionEnd::Closed => "closed",
            SessionEnd::Gone => "gone",
            SessionEnd::Lapsed => "lapsed",
            SessionEnd::Orphaned => "orphaned",
        }
    }

    pub fn decision(value: Decision) {
        let Decision { index: _, value: _ } = value;
    }

    pub fn leader(value: Leader) {
        let Leader {
            said: _,
            session: _,
            term: _,
            value: _,
        } = value;
    }

    pub fn share(value: Share) {
        let Share {
            capacity: _,
            units: _,
        } = value;
    }

    pub fn sighting(value: Sighting) {
        let Sighting {
            leader: _,
            revision: _,
        } = value;
    }
}

mod failure {
    use steadfast::failure::*;

    pub fn settlement(value: &Settlement) -> &'static str {
        match value {
            Settlement::EndedWithHolder => "ended with holder",
            Settlement::Escalated => "escalated",
            Settlement::Reported => "reported",
            Settlement::Returned => "returned",
        }
    }

    pub fn severity(value: &Severity) -> &'static str {
        match value {
            Severity::Error => "error",
            Severity::Warning => "warning",
        }
    }

    pub fn failure_id(value: FailureId) {
        let FailureId {
            incarnation: _,
            node: _,
            ordinal: _,
        } = value;
    }
}

mod membership {
    use steadfast::membership::*;

    pub fn member_change(value: &MemberChange) -> &'static str {
        match value {
            MemberChange::Down(_) => "down",
            MemberChange::Left(_) => "left",
            MemberChange::Refuted(_) => "refuted",
            MemberChange::Snapshot {
                peers: _,
                resync: _,
            } => "snapshot",
            MemberChange::Suspected(_) => "suspected",
            MemberChange::Up(_) => "up",
        }
    }

    pub fn peer_state(value: &PeerState) -> &'static str {
        match value {
            PeerState::Alive => "alive",
            PeerState::Suspect => "suspect",
        }
    }

    pub fn member(value: Member) {
        let Member {
            incarnation: _,
            node: _,
        } = value;
    }

    pub fn peer(value: Peer) {
        let Peer {
            member: _,
            state: _,
        } = value;
    }
}

mod process {
    use steadfast::process::*;

    pub fn exit_reason(value: &ExitReason) -> &'static str {
        match value {
            ExitReason::Error(_) => "error",
            ExitReason::Killed => "killed",
            ExitReason::NoProcess => "no process",
            ExitReason::Normal => "normal",
            ExitReason::Panic(_) => "panic",
            ExitReason::Shutdown(_) => "shutdown",
        }
    }

    pub fn full_policy(value: &FullPolicy) -> &'static str {
        match value {
            FullPolicy::DropNewest => "drop newest",
            FullPolicy::DropOldest => "drop oldest",
            FullPolicy::Reject => "reject",
            FullPolicy::Wait => "wait",
        }
    }

    pub fn next<M>(value: &Next<M>) -> &'static str {
        match value {
            Next::Closed => "closed",
            Next::Message(_) => "message",
            Next::Signal(_) => "signal",
        }
    }

    pub fn signal(value: &Signal) -> &'static str {
        match value {
            Signal::ChildExited {
                process: _,
                reason: _,
            } => "child exited",
            Signal::Down {
                monitor: _,
                process: _,
                reason: _,
            } => "down",
            Signal::Exit {
                from: _,
                linked: _,
                reason: _,
            } => "exit",
        }
    }

    pub fn error_cause(value: ErrorCause) {
        let ErrorCause {
            causes: _,
            message: _,
            ..
        } = value;
    }

    pub fn process_id(value: ProcessId) {
        let ProcessId {
            incarnation: _,
            local: _,
            node: _,
        } = value;
    }
}

mod registry_consistent {
    use steadfast::registry::consistent::*;

    pub fn on_loss(value: &OnLoss) -> &'static str {
        match value {
            OnLoss::Exit => "exit",
            OnLoss::Tell => "tell",
        }
    }
}

mod registry_replicated {
    use steadfast::registry::replicated::*;

    pub fn member_news(value: &MemberNews) -> &'static str {
        match value {
            MemberNews::All(_) => "all",
            MemberNews::Down(_) => "down",
            MemberNews::Left(_) => "left",
            MemberNews::Up(_) => "up",
        }
    }

    pub fn on_conflict(value: &OnConflict) -> &'static str {
        match value {
            OnConflict::Exit => "exit",
            OnConflict::Tell => "tell",
        }
    }

    pub fn origin(value: Origin) {
        let Origin {
            incarnation: _,
            life: _,
            node: _,
        } = value;
    }

    pub fn stamp(value: Stamp) {
        let Stamp { alone: _, clock: _ } = value;
    }
}

mod registry {
    use steadfast::registry::*;

    pub fn answer<T>(value: &Answer<T>) -> &'static str {
        match value {
            Answer::Later(_) => "later",
            Answer::Now(_) => "now",
            Answer::Taken => "taken",
        }
    }

    pub fn cause(value: &Cause) -> &'static str {
        match value {
            Cause::Conflict { rule: _, winner: _ } => "conflict",
            Cause::Exited => "exited",
            Cause::NodeGone => "node gone",
            Cause::ScopeClosed => "scope closed",
            Cause::Unregistered => "unregistered",
        }
    }

    pub fn change(value: &Change) -> &'static str {
        match value {
            Change::Registered(_) => "registered",
            Change::Unregistered { cause: _, entry: _ } => "unregistered",
            Change::Updated {
                before: _,
                entry: _,
            } => "updated",
        }
    }

    pub fn condition(value: &Condition) -> &'static str {
        match value {
            Condition::Absent => "absent",
            Condition::Greater(_) => "greater",
            Condition::Is(_) => "is",
            Condition::Less(_) => "less",
            Condition::NoneOf(_) => "none of",
            Condition::Present => "present",
        }
    }

    pub fn keys(value: &Keys) -> &'static str {
        match value {
            Keys::Duplicate => "duplicate",
            Keys::Unique => "unique",
        }
    }

    pub fn notice(value: &Notice) -> &'static str {
        match value {
            Notice::Changes(_) => "changes",
            Notice::Resync {
                missed: _,
                snapshot: _,
            } => "resync",
            Notice::Snapshot(_) => "snapshot",
        }
    }

    pub fn operation(value: &Operation) -> &'static str {
        match value {
            Operation::CloseScope => "close scope",
            Operation::DeleteMeta => "delete meta",
            Operation::HandOver => "hand over",
            Operation::OpenScope => "open scope",
            Operation::PutMeta => "put meta",
            Operation::Register => "register",
            Operation::RegisterAll => "register all",
            Operation::Unregister => "unregister",
            Operation::UnregisterMatching => "unregister matching",
            Operation::Update => "update",
        }
    }

    pub fn revision(value: &Revision) -> &'static str {
        match value {
            Revision::CompareAndSet(_, _) => "compare and set",
            Revision::Replace(_) => "replace",
            Revision::With(_) => "with",
        }
    }

    pub fn rule(value: &Rule) -> &'static str {
        match value {
            Rule::Earlier => "earlier",
            Rule::Identity => "identity",
            Rule::Priority => "priority",
            Rule::Resolver => "resolver",
            Rule::Store => "store",
        }
    }

    pub fn value(value: &Value) -> &'static str {
        match value {
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::List(_) => "list",
            Value::Null => "null",
            Value::Text(_) => "text",
        }
    }

    pub fn acted<T>(value: Acted<T>) {
        let Acted { done: _, entry: _ } = value;
    }

    pub fn cleared(value: Cleared) {
        let Cleared {
            entries: _,
            killed: _,
            stopped: _,
        } = value;
    }

    pub fn dispatched(value: Dispatched) {
        let Dispatched {
            outcome: _,
            process: _,
        } = value;
    }

    pub fn entry_parts(value: EntryParts) {
        let EntryParts {
            handle: _,
            key: _,
            metadata: _,
            priority: _,
            process: _,
            revision: _,
        } = value;
    }

    pub fn key(value: Key) {
        let Key { name: _, scope: _ } = value;
    }

    pub fn partition_stats(value: PartitionStats) {
        let PartitionStats {
            entries: _,
            processes: _,
            refused: _,
            registered: _,
            removed: _,
        } = value;
    }

    pub fn registered(value: Registered) {
        let Registered { entry: _, fresh: _ } = value;
    }

    pub fn registration(value: Registration) {
        let Registration {
            by: _,
            handle: _,
            key: _,
            metadata: _,
            priority: _,
            process: _,
        } = value;
    }

    pub fn removal(value: Removal) {
        let Removal {
            by: _,
            key: _,
            process: _,
        } = value;
    }

    pub fn scope_stats(value: ScopeStats) {
        let ScopeStats {
            entries: _,
            keys: _,
            names: _,
            scope: _,
        } = value;
    }

    pub fn snapshot(value: Snapshot) {
        let Snapshot {
            entries: _,
            query: _,
            scope: _,
        } = value;
    }

    pub fn taken(value: Taken) {
        let Taken {
            exit: _,
            holder: _,
            key: _,
        } = value;
    }

    pub fn transfer(value: Transfer) {
        let Transfer {
            entries: _,
            meta: _,
            remote_entries: _,
            revision: _,
            scopes: _,
        } = value;
    }

    pub fn transfer_entry(value: TransferEntry) {
        let TransferEntry {
            claimed: _,
            entry: _,
        } = value;
    }

    pub fn update(value: Update) {
        let Update {
            by: _,
            key: _,
            process: _,
            revision: _,
        } = value;
    }

    pub fn updated(value: Updated) {
        let Updated {
            before: _,
            entry: _,
        } = value;
    }
}

mod runtime {
    use steadfast::runtime::*;

    pub fn offer(value: &Offer) -> &'static str {
        match value {
            Offer::Closed => "closed",
            Offer::Full => "full",
            Offer::Taken => "taken",
        }
    }

    pub fn storage_operation(value: &StorageOperation) -> &'static str {
        match value {
            StorageOperation::Append => "append",
            StorageOperation::List => "list",
            StorageOperation::Read => "read",
            StorageOperation::Remove => "remove",
            StorageOperation::Replace => "replace",
            StorageOperation::Sync => "sync",
        }
    }

    pub fn task_end(value: &TaskEnd) -> &'static str {
        match value {
            TaskEnd::Aborted => "aborted",
            TaskEnd::Panicked(_) => "panicked",
            TaskEnd::Returned => "returned",
        }
    }

    pub fn elapsed(value: Elapsed) {
        let Elapsed { limit: _ } = value;
    }

    pub fn message(value: Message) {
        let Message {
            from: _,
            payload: _,
        } = value;
    }

    pub fn request_counts(value: RequestCounts) {
        let RequestCounts {
            garbage: _,
            late: _,
        } = value;
    }
}

mod supervision_tasks {
    use steadfast::supervision::tasks::*;

    pub fn late_tasks(value: &LateTasks) -> &'static str {
        match value {
            LateTasks::Ignore => "ignore",
            LateTasks::Keep => "keep",
            LateTasks::Kill => "kill",
        }
    }

    pub fn on_timeout(value: &OnTimeout) -> &'static str {
        match value {
            OnTimeout::Exit => "exit",
            OnTimeout::Kill => "kill",
        }
    }

    pub fn waited<R: steadfast::runtime::Runtime, T>(value: &Waited<R, T>) -> &'static str {
        match value {
            Waited::Done(_) => "done",
            Waited::Ignored => "ignored",
            Waited::Killed(_) => "killed",
            Waited::Pending(_) => "pending",
        }
    }

    pub fn stream_error<I>(value: StreamError<I>) {
        let StreamError { error: _, input: _ } = value;
    }
}

mod supervision {
    use steadfast::supervision::*;

    pub fn auto_shutdown(value: &AutoShutdown) -> &'static str {
        match value {
            AutoShutdown::AllSignificant => "all significant",
            AutoShutdown::AnySignificant => "any significant",
            AutoShutdown::Never => "never",
        }
    }

    pub fn child_kind(value: &ChildKind) -> &'static str {
        match value {
            ChildKind::Supervisor => "supervisor",
            ChildKind::Worker => "worker",
        }
    }

    pub fn child_status(value: &ChildStatus) -> &'static str {
        match value {
            ChildStatus::Restarting => "restarting",
            ChildStatus::Running => "running",
            ChildStatus::Starting => "starting",
            ChildStatus::Stopped => "stopped",
            ChildStatus::Stopping => "stopping",
        }
    }

    pub fn restart(value: &Restart) -> &'static str {
        match value {
            Restart::Permanent => "permanent",
            Restart::Temporary => "temporary",
            Restart::Transient => "transient",
        }
    }

    pub fn shutdown_policy(value: &ShutdownPolicy) -> &'static str {
        match value {
            ShutdownPolicy::Brutal => "brutal",
            ShutdownPolicy::Infinite => "infinite",
            ShutdownPolicy::Timeout(_) => "timeout",
        }
    }

    pub fn strategy(value: &Strategy) -> &'static str {
        match value {
            Strategy::DependentsForOne => "dependents for one",
            Strategy::OneForAll => "one for all",
            Strategy::OneForOne => "one for one",
            Strategy::RestForOne => "rest for one",
        }
    }

    pub fn supervisor_init<R: steadfast::runtime::Runtime>(
        value: &SupervisorInit<R>,
    ) -> &'static str {
        match value {
            SupervisorInit::Ignore => "ignore",
            SupervisorInit::Run(_) => "run",
        }
    }

    pub fn backoff(value: Backoff) {
        let Backoff {
            base: _,
            cap: _,
            factor: _,
            jitter: _,
            reset_after: _,
        } = value;
    }

    pub fn child_count(value: ChildCount) {
        let ChildCount {
            active: _,
            specs: _,
            supervisors: _,
            workers: _,
        } = value;
    }

    pub fn child_info(value: ChildInfo) {
        let ChildInfo {
            id: _,
            kind: _,
            process: _,
            restart: _,
            starts: _,
            status: _,
        } = value;
    }

    pub fn dynamic_supervisor_flags(value: DynamicSupervisorFlags) {
        let DynamicSupervisorFlags {
            backoff: _,
            limit: _,
            max_children: _,
        } = value;
    }

    pub fn restart_limit(value: RestartLimit) {
        let RestartLimit {
            intensity: _,
            period: _,
        } = value;
    }

    pub fn started_child(value: StartedChild) {
        let StartedChild {
            info: _,
            process: _,
        } = value;
    }

    pub fn supervisor_flags(value: SupervisorFlags) {
        let SupervisorFlags {
            auto_shutdown: _,
            backoff: _,
            limit: _,
            stop_when_all_ended: _,
            strategy: _,
        } = value;
    }

    pub fn tree(value: Tree) {
        let Tree {
            children: _,
            kind: _,
            name: _,
            process: _,
            status: _,
        } = value;
    }
}

mod runtime_contract {
    use steadfast::runtime::contract::*;

    pub fn broken(value: Broken) {
        let Broken { what: _ } = value;
    }

    pub fn case_report(value: CaseReport) {
        let CaseReport {
            claim: _,
            id: _,
            verdict: _,
        } = value;
    }

    pub fn report(value: Report) {
        let Report { cases: _ } = value;
    }
}

mod runtime_tokio {
    use steadfast::runtime::tokio::*;

    pub fn network_counts(value: NetworkCounts) {
        let NetworkCounts {
            delivered: _,
            inbox_full: _,
            link_lost: _,
            unbound: _,
        } = value;
    }
}
