//! The names of the hosts and clients of a test file.

use std::ops::Range;

use toml::Spanned;

use super::format::{Clients, HostTable, PROGRAMS_MAX, TestFile, Text};
use super::source::Mistake;

/// The longest name of a table of hosts. DNS allows 63 characters, with the number of a replica.
const NAME_MAX: usize = 60;

/// One host: a table of the file, or one of its replicas.
pub(super) struct Member<'a> {
    pub(super) name: &'static str,
    pub(super) number: u32,
    pub(super) key: &'a Text,
    pub(super) table: &'a HostTable,
}

/// One client of the workload.
pub(super) struct ClientMember {
    pub(super) name: &'static str,
    pub(super) command: Text,
    pub(super) has_history: bool,
    pub(super) has_own_machine: bool,
}

pub(super) struct Names<'a> {
    /// The hosts, in the order of their nodes.
    hosts: Vec<Member<'a>>,
    clients: Vec<ClientMember>,
}

impl<'a> Names<'a> {
    pub(super) fn of(file: &'a TestFile) -> Result<Self, Mistake> {
        let mut tables = Vec::from_iter(&file.hosts);
        // Hosts get their nodes in the order of the file.
        tables.sort_by_key(|(key, _)| key.span().start);
        let mut members = Vec::new();
        for (key, table) in tables {
            check_name(key)?;
            for number in 1..=table.replicas.map_or(1, |count| count.0) {
                let suffix = table.replicas.map(|_| number.to_string());
                let name = key.get_ref().clone() + &suffix.unwrap_or_default();
                members.push(Member {
                    name: name.leak(),
                    number,
                    key,
                    table,
                });
            }
            if members.len() > PROGRAMS_MAX as usize {
                let message = format!("a test has at most {PROGRAMS_MAX} hosts");
                return Err(Mistake::at(key, message, "use fewer `replicas`"));
            }
        }
        let mut clients = Vec::new();
        if let Some(value) = &file.workload.clients {
            list_clients(value, &mut clients)?;
        }
        Ok(Self {
            hosts: members,
            clients,
        })
    }

    pub(super) fn hosts(&self) -> &[Member<'a>] {
        &self.hosts
    }

    pub(super) fn clients(&self) -> &[ClientMember] {
        &self.clients
    }

    /// Returns the host with this name, or all replicas of the table with this name.
    pub(super) fn resolve(&self, name: &Text) -> Result<Vec<&'static str>, Mistake> {
        let is_meant = |host: &&Member<'_>| host.name == name.get_ref() || host.key == name;
        let hosts: Vec<_> = self
            .hosts
            .iter()
            .filter(is_meant)
            .map(|host| host.name)
            .collect();
        if hosts.is_empty() {
            let tables = self.hosts.iter().map(|host| host.key.get_ref().as_str());
            let mut known: Vec<_> = self
                .hosts
                .iter()
                .map(|host| host.name)
                .chain(tables)
                .collect();
            known.sort_unstable();
            known.dedup();
            return Err(Mistake::unknown(name, "host", &known));
        }
        Ok(hosts)
    }

    /// Returns the place at which a host is defined.
    pub(super) fn span(&self, name: &str) -> Option<Range<usize>> {
        let host = self.hosts.iter().rfind(|host| host.name == name)?;
        Some(host.key.span())
    }
}

/// Appends each client of a value of `clients`.
fn list_clients(
    clients: &Spanned<Clients>,
    members: &mut Vec<ClientMember>,
) -> Result<(), Mistake> {
    let name = |index: usize| -> &'static str { format!("client{}", index + 1).leak() };
    match clients.get_ref() {
        Clients::Command(command) => members.push(ClientMember {
            name: name(members.len()),
            command: Spanned::new(clients.span(), command.clone()),
            has_history: true,
            has_own_machine: false,
        }),
        Clients::Group(group) => {
            for _ in 0..group.count.map_or(1, |count| count.0) {
                members.push(ClientMember {
                    name: name(members.len()),
                    command: group.command.clone(),
                    has_history: group.history.unwrap_or(true),
                    has_own_machine: group.own_machine,
                });
            }
        }
        Clients::List(elements) => {
            for element in elements {
                list_clients(element, members)?;
            }
        }
    }
    if members.len() > PROGRAMS_MAX as usize {
        let message = format!("a test has at most {PROGRAMS_MAX} clients");
        return Err(Mistake::at(clients, message, "use threads in a client"));
    }
    Ok(())
}

pub(super) fn check_name(key: &Text) -> Result<(), Mistake> {
    let name = key.get_ref();
    let is_allowed = |character: char| matches!(character, 'a'..='z' | '0'..='9' | '-' | '_' | '.');
    let starts_with_letter = name.starts_with(|first: char| first.is_ascii_lowercase());
    if starts_with_letter && name.len() <= NAME_MAX && name.chars().all(is_allowed) {
        return Ok(());
    }
    let hint = format!(
        "use up to {NAME_MAX} lowercase letters, digits, `-`, `_` and `.`, and start with a letter"
    );
    Err(Mistake::at(
        key,
        format!("{name:?} is not a valid host name"),
        hint,
    ))
}
