//! The identities of the programs that misbehave on purpose.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::__private::audit::Concern;
use steadfast::Label;
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;

use super::ledger::member_of;
use super::notes::Program;

/// The beginning of the path of every cluster child.
pub(super) const CHILDREN: &str = "system/cluster/children/";

/// Returns the `TYPE/NAME` of a cluster child.
pub(super) fn name_of(child: &RegistryKey) -> Label {
    format!("{}/{}", child.scope, child.name).into()
}

#[derive(Default)]
pub(super) struct Misbehaviour {
    processes: BTreeSet<ProcessId>,
    paths: BTreeSet<(Member, Label)>,
    children: BTreeSet<Label>,
    /// The parent and path of each process.
    tree: BTreeMap<ProcessId, (Option<ProcessId>, Label)>,
}

impl Misbehaviour {
    pub(super) fn declare(&mut self, program: &Program) {
        match program {
            Program::Process(process) | Program::Impatient(process) => {
                self.processes.insert(*process);
            }
            Program::Path(member, path) => self.paths.extend([(*member, path.clone())]),
            Program::Child(child) => self.children.extend([name_of(child)]),
        }
    }

    pub(super) fn spawned(&mut self, process: ProcessId, parent: Option<ProcessId>, path: &Label) {
        self.tree.insert(process, (parent, path.clone()));
    }

    pub(super) fn path(&self, process: ProcessId) -> Option<&Label> {
        self.tree.get(&process).map(|(_, path)| path)
    }

    /// Returns whether a process or one of its ancestors misbehaves.
    pub(super) fn includes(&self, process: ProcessId) -> bool {
        self.processes.contains(&process)
            || self.tree.get(&process).is_some_and(|(parent, path)| {
                self.includes_name(member_of(process), path)
                    || parent.is_some_and(|parent| self.includes(parent))
            })
    }

    /// Returns whether the subject of a node's report misbehaves.
    pub(super) fn includes_concern(&self, on: Member, concern: &Concern) -> bool {
        match concern {
            Concern::Process(process) | Concern::SendsOf(process) => self.includes(*process),
            Concern::Child(child) => self.includes_child(&name_of(child)),
            Concern::Unstarted(path) => {
                let attempt = self
                    .tree
                    .iter()
                    .rev()
                    .find(|(process, (_, known))| member_of(**process) == on && known == path);
                self.includes_name(on, path)
                    || attempt.is_some_and(|(process, _)| self.includes(*process))
            }
            Concern::Node(_) | Concern::Outbox(_) | Concern::OtherOutbox | _ => false,
        }
    }

    /// Returns whether the cluster child with this `TYPE/NAME` misbehaves.
    pub(super) fn includes_child(&self, name: &Label) -> bool {
        self.children.contains(name)
    }

    /// Returns whether the processes of a node with this path or `TYPE/NAME` misbehave.
    pub(super) fn includes_name(&self, on: Member, name: &str) -> bool {
        let child = name.strip_prefix(CHILDREN).unwrap_or(name);
        self.children.contains(&Label::from(child)) || self.paths.contains(&(on, name.into()))
    }
}
