//! Runs the commands.

mod actors;
mod backup;
mod children;
mod keys;
mod offline;
mod queues;
mod secret;
mod status;

use std::process::ExitCode;
use std::time::Duration;

use clap::CommandFactory as _;
use serde_json::json;
use steadfast::__private::control::{self, Change, Failure, FailureKind, Response};

use crate::arguments::{
    ActorCommand, Arguments, ChildCommand, Command, MemberCommand, Options, RegistryCommand,
};
use crate::client::{Client, unexpected};
use crate::output::{self, Output};

/// The default timeout of a command that waits for one handover.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(60);
/// The default timeout of a command that visits many children.
const BULK_TIMEOUT: Duration = Duration::from_secs(600);

/// The state of a command that uses a running node.
struct Remote<'a> {
    client: Client<'a>,
    output: &'a Output,
    is_confirmed: bool,
}

pub(crate) fn run(
    command: Command,
    options: &Options,
    output: &Output,
) -> Result<ExitCode, Failure> {
    let remote = || {
        Client::new(options).map(|client| Remote {
            client,
            output,
            is_confirmed: options.yes,
        })
    };
    let within = |default| {
        remote().map(|mut remote| {
            remote.client.timeout = options.timeout.unwrap_or(default);
            remote
        })
    };
    match command {
        Command::Status => return status::status(&remote()?),
        Command::Member(MemberCommand::List) => status::members(&remote()?),
        Command::Member(MemberCommand::Remove(target)) => {
            within(HANDOVER_TIMEOUT)?.change(Change::RemoveMember(target.node))
        }
        Command::Member(MemberCommand::Transfer(target)) => {
            remote()?.change(Change::TransferLeadership(target.node))
        }
        Command::Key(command) => keys::run(&remote()?, command),
        Command::Lock(command) => queues::run(&remote()?, command, false),
        Command::Election(command) => queues::run(&remote()?, command, true),
        Command::Child(command @ (ChildCommand::List { .. } | ChildCommand::Find(_))) => {
            children::run(&remote()?, command)
        }
        Command::Child(command) => children::run(&within(HANDOVER_TIMEOUT)?, command),
        Command::Actor(command @ (ActorCommand::Check(_) | ActorCommand::Convert(_))) => {
            actors::run(&within(BULK_TIMEOUT)?, command)
        }
        Command::Actor(command) => actors::run(&within(HANDOVER_TIMEOUT)?, command),
        Command::Registry(RegistryCommand::Show) => status::backend(&remote()?),
        Command::Registry(RegistryCommand::Switch { backend }) => {
            within(HANDOVER_TIMEOUT)?.change(Change::SwitchBackend(backend))
        }
        Command::Drain(target) => within(BULK_TIMEOUT)?.apply(Change::Drain(target.node)),
        Command::Undrain(target) => remote()?.apply(Change::Undrain(target.node)),
        Command::Tree => status::tree(&remote()?),
        Command::Incidents => status::incidents(&remote()?),
        Command::Backup { file } => backup::run(&remote()?, &file),
        Command::Bootstrap(cluster) => offline::create(output, cluster, None),
        Command::Restore { backup, cluster } => offline::create(output, cluster, Some(&backup)),
        Command::Verify { path } => offline::verify(output, &path),
        Command::Secret { out } => secret::run(output, out.as_deref()),
        Command::Certificates(arguments) => offline::certificates(output, &arguments),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(
                shell,
                &mut Arguments::command(),
                "steadfastctl",
                &mut script,
            );
            output.raw(&script)
        }
        Command::Man { directory } => clap_mangen::generate_to(Arguments::command(), &directory)
            .map_err(|error| offline::file_error("write to", &directory, &error)),
    }?;
    Ok(ExitCode::SUCCESS)
}

impl Remote<'_> {
    /// Applies a change once the user has confirmed its effects, if it has any.
    fn change(&self, change: Change) -> Result<(), Failure> {
        if self.is_confirmed {
            return self.apply(change);
        }
        self.apply(self.plan(change)?)
    }

    /// Returns a change that the node has checked and the user has confirmed.
    fn plan(&self, change: Change) -> Result<Change, Failure> {
        let plan = self.client.call(control::Command::Plan(change))?;
        let Response::Plan { effects, change } = plan else {
            return Err(unexpected());
        };
        if !effects.is_empty() && !self.is_confirmed {
            self.output.confirm(&effects)?;
        }
        Ok(change)
    }

    fn apply(&self, change: Change) -> Result<(), Failure> {
        let mut responses = self.client.send(control::Command::Apply(change))?;
        let mut bar = None;
        let outcome = loop {
            let response = responses.next()?;
            if let Response::Done(outcome) = response {
                break outcome;
            }
            let Response::Progress(remaining) = response else {
                return Err(unexpected());
            };
            let remaining = remaining as u64;
            let bar = bar
                .get_or_insert_with(|| output::progress(output::CHILDREN, "draining", remaining));
            bar.set_position(bar.length().unwrap_or(0).saturating_sub(remaining));
        };
        drop(bar);
        self.output
            .print(|| json!(outcome), || vec![outcome.message.clone()])
    }
}

/// Fails if the node has truncated a list by more than `limit` requests.
fn check_complete(
    listed: usize,
    total: usize,
    limit: Option<usize>,
    items: &str,
) -> Result<(), Failure> {
    if listed >= total.min(limit.unwrap_or(usize::MAX)) {
        return Ok(());
    }
    Err(FailureKind::Refused.because(format!(
        "there are {total} such {items}, but the node lists at most {listed}: narrow the \
         selection, or set --limit {listed} for a partial list"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_may_be_shorter_than_its_total_only_at_the_requested_limit() {
        for (total, limit, is_complete) in [
            (3, None, true),
            (3, Some(9), true),
            (5, Some(3), true),
            (5, Some(4), false),
            (5, None, false),
        ] {
            let checked = check_complete(3, total, limit, "children");
            assert_eq!(checked.is_ok(), is_complete, "{total} {limit:?}");
        }
    }
}
