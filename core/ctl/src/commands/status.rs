//! `status`, `member list`, `tree` and `incidents`, which show parts of a node's status.

use std::process::ExitCode;
use std::time::Duration;

use indicatif::BinaryBytes;
use serde::Serialize;
use serde_json::json;
use steadfast::__private::control::{Command, Failure, NodeReport, Response};
use steadfast::Label;
use steadfast::actor::ActorStatus;
use steadfast::runtime::NodeId;
use steadfast::status::{
    ChildTypeStatus, MemberState, MemberStatus, ReminderStatus, Status, TreeStatus,
};

use super::Remote;
use crate::client::unexpected;
use crate::output::{cell, table};
use crate::text::{escape, sanitize};

fn fetch(remote: &Remote<'_>) -> Result<NodeReport, Failure> {
    let Response::Status(report) = remote.client.call(Command::Status)? else {
        return Err(unexpected());
    };
    Ok(*report)
}

/// A node, as seen by the one that responds.
#[derive(Serialize)]
struct Member {
    node: NodeId,
    address: Option<Label>,
    state: MemberState,
    /// `None` if the node is not a member of a Raft store.
    role: Option<&'static str>,
    /// The number of log entries that it lacks. Only the leader knows it.
    lag: Option<u64>,
    children: usize,
    drained: bool,
}

fn child_types(status: &Status) -> impl Iterator<Item = &ChildTypeStatus> {
    let messaging = status.messaging.iter();
    messaging.flat_map(|messaging| &messaging.child_types)
}

fn reminders(status: &Status) -> impl Iterator<Item = &ReminderStatus> {
    let messaging = status.messaging.iter();
    messaging.flat_map(|messaging| &messaging.reminders)
}

impl Member {
    fn new(report: &NodeReport, member: &MemberStatus) -> Self {
        let node = member.node;
        let store = report.status.store.as_ref();
        let role = match store {
            Some(store) if store.leader == Some(node) => Some("leader"),
            Some(store) if store.voters.contains(&node) => Some("voter"),
            Some(store) if store.learners.contains(&node) => Some("learner"),
            Some(_) | None => None,
        };
        let running = child_types(&report.status).filter_map(|kind| kind.running.get(&node));
        Self {
            node,
            address: member.address.clone(),
            state: member.state,
            role,
            lag: store.and_then(|store| store.lag.get(&node).copied()),
            children: running.sum(),
            drained: report.drained.contains(&node),
        }
    }

    fn all(report: &NodeReport) -> Vec<Self> {
        let members = report.status.members.iter();
        members.map(|member| Self::new(report, member)).collect()
    }

    fn row(&self) -> [String; 6] {
        let state = if self.state == MemberState::Itself {
            "this node".to_owned()
        } else {
            format!("{:?}", self.state).to_lowercase()
        };
        let drained = if self.drained { " (drained)" } else { "" };
        [
            self.node.to_string(),
            cell(self.address.as_deref().map(escape)),
            state,
            cell(self.role),
            cell(self.lag),
            format!("{}{drained}", self.children),
        ]
    }
}

fn member_table(members: &[Member]) -> Vec<String> {
    let headings = ["NODE", "ADDRESS", "STATE", "ROLE", "LAG", "CHILDREN"];
    table(headings, members.iter().map(Member::row))
}

fn tolerance(voters: Option<usize>) -> String {
    match voters {
        None => "unknown on this node".to_owned(),
        Some(0) => "cannot survive the loss of a voter".to_owned(),
        Some(1) => "survives the loss of 1 voter".to_owned(),
        Some(voters) => format!("survives the loss of {voters} voters"),
    }
}

/// Returns the lines above the members.
fn summary(report: &NodeReport) -> Vec<String> {
    let status = &report.status;
    let uptime = humantime::format_duration(Duration::from_secs(status.uptime.as_secs()));
    let health = if status.ready.ok {
        "ready"
    } else {
        "not ready"
    };
    let mut lines = vec![
        format!(
            "Node:      {} of {}, version {}, up for {uptime}",
            status.node,
            escape(&*status.cluster),
            status.version
        ),
        format!("Health:    {health}"),
    ];
    let reasons = status.ready.reasons.iter().chain(&status.alive.reasons);
    lines.extend(reasons.map(|reason| format!("           {reason}")));
    if let Some(store) = &status.store {
        let id = report.cluster_id.as_ref();
        let id = id.map_or_else(String::new, |id| format!(", cluster {id}"));
        lines.push(format!("Store:     {}{id}", store.engine));
        if store.engine == "raft" {
            let leader = store.leader.as_ref();
            let leader = leader.map_or_else(|| "none".to_owned(), NodeId::to_string);
            lines.push(format!("Leader:    {leader}, term {}", store.term));
            lines.push(format!("Tolerance: {}", tolerance(store.fault_tolerance)));
            lines.push(format!(
                "Log:       applied {} of {} entries",
                store.applied_index, store.last_index
            ));
        }
        if let Some((bytes, quota)) = store.bytes.zip(store.bytes_max) {
            let bytes = BinaryBytes(bytes);
            let quota = BinaryBytes(quota);
            lines.push(format!("Size:      {bytes} of {quota}"));
        }
    }
    if status.messaging.is_some() {
        let sum =
            |count: fn(&ChildTypeStatus) -> usize| child_types(status).map(count).sum::<usize>();
        lines.push(format!(
            "Children:  {} running, {} pending, {} given up",
            sum(|kind| kind.running.values().sum()),
            sum(|kind| kind.pending),
            sum(|kind| kind.given_up)
        ));
    }
    for kind in reminders(status).filter(|kind| kind.failing + kind.overdue > 0) {
        lines.push(format!(
            "Reminders: {} failing and {} overdue in {}: see `actor reminders`",
            kind.failing,
            kind.overdue,
            escape(&*kind.name)
        ));
    }
    let types = &status.actors.types;
    if !types.is_empty() {
        lines.push(format!(
            "Actors:    {} on this node, {} stuck",
            types.iter().map(|actors| actors.running).sum::<usize>(),
            types.iter().map(|actors| actors.stuck).sum::<usize>()
        ));
    }
    lines
}

/// Explains the columns that this node cannot fill.
fn note_gaps(remote: &Remote<'_>, status: &Status) {
    let Some(store) = &status.store else { return };
    if store.engine == "etcd" {
        remote.output.note(
            "These are the service's nodes. For etcd's members, use `etcdctl endpoint status \
             --cluster`.",
        );
    } else if let Some(leader) = store.leader
        && leader != status.node
        && !remote.output.is_json()
    {
        let note = format!("Only the leader, {leader}, knows the lag.");
        remote.output.note(&note);
    }
}

pub(super) fn actors(remote: &Remote<'_>) -> Result<(), Failure> {
    let actors = fetch(remote)?.status.actors;
    let row = |(actor, state): (&ActorStatus, &str)| {
        [
            escape(&*actor.name),
            state.to_owned(),
            actor.queued.to_string(),
            actor.per_second.to_string(),
            humantime::format_duration(actor.busy).to_string(),
        ]
    };
    let stuck = actors.stuck.iter().map(|actor| (actor, "stuck"));
    let busiest = actors.busiest.iter().map(|actor| (actor, "busy"));
    let headings = ["ACTOR", "STATE", "QUEUED", "PER SECOND", "IN HANDLER"];
    let text = || table(headings, stuck.chain(busiest).map(row));
    remote.output.print(|| json!(actors), text)?;
    if actors.stuck.is_empty() && actors.busiest.is_empty() {
        remote.output.note("No actor on this node is busy.");
    }
    Ok(())
}

pub(super) fn status(remote: &Remote<'_>) -> Result<ExitCode, Failure> {
    let report = fetch(remote)?;
    let status = &report.status;
    let members = Member::all(&report);
    let json = || {
        json!({
            "node": status.node,
            "cluster": status.cluster,
            "cluster_id": report.cluster_id,
            "version": status.version,
            "uptime_ms": status.uptime.as_millis(),
            "ready": status.ready,
            "alive": status.alive,
            "store": status.store,
            "reminders": Vec::from_iter(reminders(status)),
            "members": members,
        })
    };
    let text = || {
        [
            summary(&report),
            vec![String::new()],
            member_table(&members),
        ]
        .concat()
    };
    remote.output.print(json, text)?;
    note_gaps(remote, status);
    Ok(ExitCode::from(if status.ready.ok {
        0
    } else {
        crate::NOT_READY
    }))
}

pub(super) fn members(remote: &Remote<'_>) -> Result<(), Failure> {
    let report = fetch(remote)?;
    let members = Member::all(&report);
    let text = || member_table(&members);
    remote
        .output
        .print(|| json!({ "members": members }), text)?;
    note_gaps(remote, &report.status);
    Ok(())
}

pub(super) fn backend(remote: &Remote<'_>) -> Result<(), Failure> {
    let Response::Backend(backend) = remote.client.call(Command::Backend)? else {
        return Err(unexpected());
    };
    let text = || vec![escape(&*backend)];
    remote.output.print(|| json!({ "backend": backend }), text)
}

pub(super) fn tree(remote: &Remote<'_>) -> Result<(), Failure> {
    let status = fetch(remote)?.status;
    let text = || {
        let mut rows = Vec::new();
        for tree in &status.trees {
            add_rows(tree, "", &mut rows);
        }
        table(["NAME", "PROCESS", "STATE", "STARTS"], rows)
    };
    remote
        .output
        .print(|| json!({ "trees": status.trees }), text)?;
    for missing in &status.missing {
        remote.output.note(&format!("Not shown: {missing}"));
    }
    Ok(())
}

fn add_rows(tree: &TreeStatus, indent: &str, rows: &mut Vec<[String; 4]>) {
    rows.push([
        format!("{indent}{}", escape(&*tree.name)),
        cell(tree.process),
        tree.status.to_string(),
        tree.starts.to_string(),
    ]);
    let indent = format!("{indent}  ");
    for child in &tree.children {
        add_rows(child, &indent, rows);
    }
    if tree.omitted > 0 {
        let omitted = format!("{indent}and {} more", tree.omitted);
        rows.push([omitted, String::new(), String::new(), String::new()]);
    }
}

pub(super) fn incidents(remote: &Remote<'_>) -> Result<(), Failure> {
    let incidents = fetch(remote)?.status.incidents;
    let rows = incidents.iter().map(|incident| {
        let time = humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + incident.time);
        [
            time.to_string(),
            format!("{:?}", incident.severity).to_lowercase(),
            incident.event.to_string(),
            sanitize(&incident.what),
        ]
    });
    let text = || table(["TIME", "SEVERITY", "EVENT", "DESCRIPTION"], rows);
    remote
        .output
        .print(|| json!({ "incidents": incidents }), text)
}
