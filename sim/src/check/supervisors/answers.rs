//! Whether an answer was right at some moment of its call.

use std::collections::BTreeSet;

use steadfast::Label;
use steadfast::event::SupervisionEvent;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{AutoShutdown, ChildCount, ChildInfo, ChildKind, Strategy};

use super::note::{
    SupervisorAnswer as Answer, SupervisorCall as Call, SupervisorRefusal as Refusal,
    SupervisorRules,
};
use super::view::{Child, View};

/// What happened next, and how the supervisor was after it.
#[derive(Debug, Clone)]
pub(super) struct Step {
    /// `None` for what it was when the call began, and for the start of a process.
    pub(super) event: Option<SupervisionEvent>,
    pub(super) view: View,
    pub(super) max_children: Option<usize>,
}

/// A call, and everything that its supervisor did until the answer.
pub(super) struct Dialogue<'a> {
    pub(super) asked: &'a Call,
    pub(super) steps: &'a [Step],
    pub(super) rules: &'a SupervisorRules,
    /// Why the supervisor has ended, if it has.
    pub(super) ended: Option<&'a ExitReason>,
    /// Whether it was killed: it answers nobody from then on, and its end is known later.
    pub(super) killed: bool,
    /// Records from this one on are of the time of the call.
    pub(super) since: u64,
}

impl Dialogue<'_> {
    /// Whether the answer is right; says why it is not.
    pub(super) fn judge(&self, answer: &Answer) -> Result<(), String> {
        let right = match answer {
            Answer::Refused(refusal) => self.may_refuse(refusal),
            Answer::Done => self.is_done(),
            Answer::Started(process) => self.has_started(*process),
            Answer::Children(infos) => self.at_some_time(|view| {
                let children = view.children.iter().rev();
                children.len() == infos.len()
                    && children
                        .zip(infos)
                        .all(|(child, info)| self.fits(child, info))
            }),
            Answer::Child(info) => {
                let Call::WhichChild(id) = self.asked else {
                    return Err("a child was not asked for".to_owned());
                };
                self.at_some_time(|view| view.child(id).is_some_and(|child| self.fits(child, info)))
            }
            Answer::Count(count) => self.at_some_time(|view| self.count(view) == *count),
            Answer::Found(process) => {
                self.at_some_time(|view| view.of_process(*process).is_some_and(Child::runs))
            }
            Answer::Ended(reason) => self.ended == Some(reason),
        };
        let last = self.steps.last().map(|step| &step.view.children);
        right
            .then_some(())
            .ok_or_else(|| format!("the children are {last:?}"))
    }

    fn at_some_time(&self, mut holds: impl FnMut(&View) -> bool) -> bool {
        self.steps.iter().any(|step| holds(&step.view))
    }

    fn happened(&self, mut is_it: impl FnMut(&SupervisionEvent) -> bool) -> bool {
        // The first step is what was before the call.
        let events = self.steps.iter().skip(1);
        events
            .filter_map(|step| step.event.as_ref())
            .any(&mut is_it)
    }

    fn is_supervisor(&self, id: &Label) -> bool {
        let mut rules = self.rules.children.iter();
        rules.any(|(known, rule)| known == id && rule.supervisor)
    }

    fn fits(&self, child: &Child, info: &ChildInfo) -> bool {
        child.fits(info) && self.is_supervisor(&child.id) == (info.kind == ChildKind::Supervisor)
    }

    fn count(&self, view: &View) -> ChildCount {
        let children = view.children.iter();
        let supervisors = children.filter(|child| self.is_supervisor(&child.id));
        let supervisors = supervisors.count();
        let active = view.children.iter();
        ChildCount {
            specs: view.children.len(),
            active: active.filter(|child| child.process.is_some()).count(),
            supervisors,
            workers: view.children.len() - supervisors,
        }
    }

    /// Whether a supervisor in this state takes a new child.
    fn accepts(&self, view: &View, id: &Label, significant: bool) -> bool {
        (!significant || view.auto_shutdown != AutoShutdown::Never) && self.has_siblings(view, id)
    }

    /// Whether those are there that a child depends on, before it, and those that are its
    /// peers.
    fn has_siblings(&self, view: &View, id: &Label) -> bool {
        let Some((_, rule)) = self.rules.children.iter().find(|(known, _)| known == id) else {
            return true;
        };
        let place = |id: &Label| view.children.iter().position(|child| child.id == *id);
        let own = place(id).unwrap_or(view.children.len());
        let is_earlier = |id: &Label| place(id).is_some_and(|place| place < own);
        rule.depends_on.iter().all(is_earlier) && rule.peers.iter().all(|id| place(id).is_some())
    }

    /// Whether this child has started as this process meanwhile.
    fn has_started(&self, now: ProcessId) -> bool {
        let (Call::StartChild {
            id, wrong: false, ..
        }
        | Call::RestartChild(id)) = self.asked
        else {
            return false;
        };
        if let Call::StartChild { significant, .. } = self.asked
            && !self.at_some_time(|view| self.accepts(view, id, *significant))
        {
            return false;
        }
        self.happened(|event| {
            matches!(event, SupervisionEvent::ChildStarted { child, process, .. }
                if is_called(child, id) && *process == now)
        })
    }

    fn is_done(&self) -> bool {
        match self.asked {
            Call::TerminateChild(id) => {
                self.at_some_time(|view| view.child(id).is_none_or(|child| child.process.is_none()))
            }
            Call::TerminateProcess(process) => {
                self.at_some_time(|view| view.of_process(*process).is_none())
            }
            Call::DeleteChild(id) => self.happened(|event| {
                matches!(event, SupervisionEvent::ChildRemoved { child, .. } if child == id)
            }),
            Call::RestartGroup(id) => self.group_has_restarted(id),
            Call::Reconfigure {
                strategy,
                limit,
                auto_shutdown,
                children,
                wrong: false,
                ..
            } => {
                let taken_over = self.happened(|event| {
                    matches!(event, SupervisionEvent::SupervisorReconfigured {
                        strategy: now, intensity, period, auto_shutdown: shutdown, ..
                    } if now == strategy && *intensity == limit.intensity
                        && *period == limit.period && shutdown == auto_shutdown)
                });
                taken_over
                    && children.iter().all(|id| {
                        self.happened(|event| {
                            matches!(event, SupervisionEvent::ChildAdded { child, .. }
                                if child == id)
                        })
                    })
            }
            Call::Reconfigure { wrong: true, .. }
            | Call::StartChild { .. }
            | Call::RestartChild(_)
            | Call::WhichChildren
            | Call::WhichChild(_)
            | Call::CountChildren
            | Call::FindSupervisor(_)
            | Call::Stop => false,
        }
    }

    /// Whether no child that must be restarted with this one runs on.
    fn group_has_restarted(&self, id: &Label) -> bool {
        let Some(last) = self.steps.last().map(|step| &step.view) else {
            return false;
        };
        let started = self.happened(
            |event| matches!(event, SupervisionEvent::ChildStarted { child, .. } if child == id),
        );
        let ignored = self.happened(|event| {
            matches!(event, SupervisionEvent::ChildIgnored { child, .. }
                | SupervisionEvent::ChildRemoved { child, .. } if child == id)
        });
        // The strategy may have changed meanwhile.
        let strategies: BTreeSet<_> = self.steps.iter().map(|step| step.view.strategy).collect();
        let group = |strategy| along(last, strategy, self.rules, id);
        let old = |id: &Label| {
            let child = last.child(id);
            child.is_some_and(|child| child.started.is_some_and(|(index, _)| index < self.since))
        };
        // One that waits for the restart of another child starts with that one, perhaps just
        // now.
        let waits = last.child(id).is_some_and(|child| child.started.is_none());
        (started || ignored || waits)
            && strategies
                .into_iter()
                .any(|strategy| !group(strategy).iter().any(old))
    }

    /// Whether the child that was asked for was not there at some time.
    fn may_be_missing(&self) -> bool {
        match self.asked {
            Call::TerminateProcess(process) => {
                self.at_some_time(|view| view.of_process(*process).is_none())
            }
            Call::FindSupervisor(id) => {
                self.at_some_time(|view| view.child(id).is_none_or(|child| !child.runs()))
            }
            Call::StartChild { id, .. }
            | Call::RestartChild(id)
            | Call::RestartGroup(id)
            | Call::TerminateChild(id)
            | Call::DeleteChild(id)
            | Call::WhichChild(id) => self.at_some_time(|view| view.child(id).is_none()),
            Call::WhichChildren | Call::CountChildren | Call::Reconfigure { .. } | Call::Stop => {
                false
            }
        }
    }

    /// Whether the spec or the settings were wrong at some time.
    fn may_be_invalid(&self) -> bool {
        match self.asked {
            Call::StartChild {
                id,
                significant,
                wrong,
            } => *wrong || self.at_some_time(|view| !self.accepts(view, id, *significant)),
            Call::Reconfigure {
                wrong,
                auto_shutdown,
                children,
                ..
            } => {
                let never = *auto_shutdown == AutoShutdown::Never;
                let significant = |view: &View| view.children.iter().any(|child| child.significant);
                // An upgrade looks at the ties of all children again.
                let torn = |view: &View| {
                    let present = view.children.iter().map(|child| &child.id);
                    let mut all = present.chain(children);
                    all.any(|id| !self.has_siblings(view, id))
                };
                *wrong
                    || never && self.at_some_time(significant)
                    || !children.is_empty() && self.at_some_time(torn)
            }
            Call::RestartChild(_)
            | Call::RestartGroup(_)
            | Call::TerminateChild(_)
            | Call::TerminateProcess(_)
            | Call::DeleteChild(_)
            | Call::WhichChildren
            | Call::WhichChild(_)
            | Call::CountChildren
            | Call::FindSupervisor(_)
            | Call::Stop => false,
        }
    }

    fn may_refuse(&self, refusal: &Refusal) -> bool {
        let last = self.steps.last().map(|step| &step.view);
        let id = match self.asked {
            Call::StartChild { id, .. }
            | Call::RestartChild(id)
            | Call::RestartGroup(id)
            | Call::TerminateChild(id)
            | Call::DeleteChild(id)
            | Call::WhichChild(id)
            | Call::FindSupervisor(id) => Some(id),
            Call::TerminateProcess(_)
            | Call::WhichChildren
            | Call::CountChildren
            | Call::Reconfigure { .. }
            | Call::Stop => None,
        };
        let at_some_time = |holds: &dyn Fn(&View, &Label) -> bool| {
            id.is_some_and(|id| self.at_some_time(|view| holds(view, id)))
        };
        match refusal {
            Refusal::Gone => {
                self.killed || self.ended.is_some() || last.is_some_and(|view| view.stopped)
            }
            Refusal::Stopping => last.is_some_and(|view| view.stopping) || self.ended.is_some(),
            // When it may come is looked at elsewhere.
            Refusal::TimedOut(_) => true,
            // Callers are outside of the supervisor, and few.
            Refusal::NotTaken => false,
            Refusal::NotFound => self.may_be_missing(),
            Refusal::Running(process) => at_some_time(&|view, id| {
                let running = view.child(id).and_then(|child| child.process);
                running.is_some() && (process.is_none() || running == *process)
            }),
            // A child that a restart is starting counts as present, too.
            // Also one that runs, while others are stopped for the restart of them all.
            Refusal::Present | Refusal::Restarting => at_some_time(&|view, id| {
                let child = view.child(id);
                child.is_some_and(|child| !child.runs() || view.is_busy())
            }),
            Refusal::Invalid => self.may_be_invalid(),
            Refusal::Ignored => self.happened(|event| {
                matches!(event, SupervisionEvent::ChildIgnored { child, .. }
                    if id.is_some_and(|id| is_called(child, id)))
            }),
            Refusal::Failed(failed, why) => {
                let failed = failed.as_ref().or(id);
                let is_it = |child: &Label| failed.is_some_and(|id| is_called(child, id));
                let failed_so = self.happened(|event| {
                    matches!(event, SupervisionEvent::ChildStartFailed { child, reason, .. }
                        if is_it(child) && reason == why)
                });
                // Or it was stopped before it had started.
                let removed = |event: &SupervisionEvent| matches!(event, SupervisionEvent::ChildRemoved { child, .. } if is_it(child));
                failed_so || *why == ExitReason::SHUTDOWN && self.happened(removed)
            }
            Refusal::MaxChildren(max) => self
                .steps
                .iter()
                .any(|step| step.max_children == Some(*max) && step.view.children.len() >= *max),
            Refusal::Killed(_) => self.ended == Some(&ExitReason::Killed),
        }
    }
}

/// Whether a child in events is the one with this id; those of a dynamic supervisor have a
/// number behind it.
pub(super) fn is_called(child: &str, id: &str) -> bool {
    child
        .strip_prefix(id)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('#'))
}

/// The children that are restarted when this one is, without itself.
pub(super) fn along(
    view: &View,
    strategy: Strategy,
    rules: &SupervisorRules,
    id: &Label,
) -> Vec<Label> {
    let ids = view.children.iter().map(|child| child.id.clone());
    match strategy {
        Strategy::OneForOne => Vec::new(),
        Strategy::OneForAll => ids.filter(|other| other != id).collect(),
        Strategy::RestForOne => ids.skip_while(|other| other != id).skip(1).collect(),
        Strategy::DependentsForOne => {
            let mut reached = vec![id.clone()];
            for other in ids.skip_while(|other| other != id).skip(1) {
                let rule = rules.children.iter().find(|(known, _)| *known == other);
                let needs = rule.map(|(_, rule)| &rule.depends_on);
                if needs.is_some_and(|needs| needs.iter().any(|need| reached.contains(need))) {
                    reached.push(other);
                }
            }
            reached.remove(0);
            reached
        }
    }
}
