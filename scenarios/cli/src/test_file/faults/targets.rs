//! The names at which a test file can aim its faults.

use std::time::Duration;

use steadfast_sim::NodeId;

use crate::test_file::format::{FaultsTable, PROGRAMS_MAX, Text};
use crate::test_file::names::{Names, check_name};
use crate::test_file::source::Mistake;

/// The name of all clients that have their own machines, unless a host or a selector has it.
const CLIENTS: &str = "clients";

/// A host, a client with its own machine, or a selector.
pub(super) struct Named {
    pub(super) name: String,
    /// The name that it shares with others, such as its replicas.
    group: Option<String>,
    /// Its node, or the placeholder of a selector.
    pub(super) node: NodeId,
    /// The time before which it does not run.
    pub(super) start: Duration,
}

/// A host that starts during the run.
pub(super) struct LateHost {
    pub(super) node: NodeId,
    pub(super) start: Duration,
}

pub(super) struct Targets {
    /// The machines in the order of their nodes, followed by the selectors.
    all: Vec<Named>,
    machines: usize,
    /// The clients on the machine that never fails.
    exempt: Vec<&'static str>,
}

impl Named {
    fn has_name(&self, name: &str) -> bool {
        self.name == name || self.group.as_deref() == Some(name)
    }
}

impl Targets {
    pub(super) fn of(table: &FaultsTable, names: &Names<'_>) -> Result<Self, Mistake> {
        let mut all = Vec::new();
        for (node, host) in (1..).map(NodeId).zip(names.hosts()) {
            let start = host.table.start_at.as_ref();
            all.push(Named {
                name: host.name.to_owned(),
                group: Some(host.key.get_ref().clone()),
                node,
                start: start.map_or(Duration::ZERO, |time| time.get_ref().0),
            });
        }
        let is_taken = all.iter().any(|host| host.has_name(CLIENTS))
            || table.select.keys().any(|name| name.get_ref() == CLIENTS);
        let mut exempt = Vec::new();
        for client in names.clients() {
            if !client.has_own_machine {
                exempt.push(client.name);
                continue;
            }
            all.push(Named {
                name: client.name.to_owned(),
                group: (!is_taken).then(|| CLIENTS.to_owned()),
                node: NodeId(all.len() as u32 + 1),
                start: Duration::ZERO,
            });
        }
        let machines = all.len();
        for (index, name) in (0..).zip(table.select.keys()) {
            check_name(name)?;
            if index == PROGRAMS_MAX {
                let message = format!("a test has at most {PROGRAMS_MAX} selectors");
                return Err(Mistake::at(name, message, "remove some"));
            }
            if all.iter().any(|other| other.has_name(name.get_ref())) {
                let message = "a host or client already has the name of this selector";
                return Err(Mistake::at(name, message, "choose another"));
            }
            all.push(Named {
                name: name.get_ref().clone(),
                group: None,
                node: steadfast_sim::__private::selected(index),
                start: Duration::ZERO,
            });
        }
        Ok(Self {
            all,
            machines,
            exempt,
        })
    }

    /// Returns the nodes of the hosts, and of the clients with their own machines.
    pub(super) fn machines(&self) -> impl Iterator<Item = NodeId> {
        self.all[..self.machines].iter().map(|named| named.node)
    }

    pub(super) fn late(&self) -> impl Iterator<Item = LateHost> {
        let late = self.all.iter().filter(|named| !named.start.is_zero());
        late.map(|named| LateHost {
            node: named.node,
            start: named.start,
        })
    }

    /// Returns the targets that have one of these names, each once.
    pub(super) fn resolve(&self, names: &[Text]) -> Result<Vec<&Named>, Mistake> {
        let is_known = |name: &&Text| self.all.iter().any(|host| host.has_name(name.get_ref()));
        if let Some(name) = names.iter().find(|name| !is_known(name)) {
            return Err(self.unknown(name));
        }
        let is_meant = |named: &&Named| names.iter().any(|name| named.has_name(name.get_ref()));
        Ok(self.all.iter().filter(is_meant).collect())
    }

    fn unknown(&self, name: &Text) -> Mistake {
        let text = name.get_ref().as_str();
        if self.exempt.contains(&text) || text == CLIENTS && !self.exempt.is_empty() {
            let message = "faults do not affect the machine that the clients share";
            return Mistake::at(
                name,
                message,
                "set `own_machine = true` in a table of `clients`",
            );
        }
        let groups = self.all.iter().filter_map(|named| named.group.as_deref());
        let mut known = Vec::from_iter(self.all.iter().map(|named| &*named.name).chain(groups));
        known.sort_unstable();
        known.dedup();
        Mistake::unknown(name, "host", &known)
    }
}
