//! The store's state machine with duplicate commands in the log, small limits, and snapshot
//! restores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use steadfast::__private::machine::{
    Command, Machine, Proposal, Refusal, Response, SessionId, SnapshotError, Stamp,
};
use steadfast::store::{KeyRange, LeaseId, Limits, Operation, Read, Revision, Transaction};
use steadfast_sim::{Scenario, World};

use crate::common::model::{Checked, Workload, builder, expect_eq, expect_matches, ms};
use crate::common::{Rng, actions};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

actions! {
    enum Action {
        Put = "put" * 2,
        Delete = "delete",
        Grant = "grant",
        Revoke = "revoke",
        Expire = "expire",
        Compact = "compact",
        SkipRevisions = "skip",
        OpenSession = "open",
        Stamped = "stamped" * 2,
        Snapshot = "snapshot",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(150);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "the store's state machine deduplicates retried commands and enforces its limits";
    builder(
        "state_machine_model",
        description,
        WORKLOAD,
        |world, _| async move { run(&world) },
    )
    .build()
}

/// One change of a key.
#[derive(Clone, Copy)]
struct Version {
    revision: u64,
    key: &'static str,
    /// The length of the value; `None` for a deletion.
    len: Option<usize>,
    lease: Option<LeaseId>,
}

impl Version {
    fn bytes(&self) -> usize {
        self.key.len() + self.len.unwrap_or(0)
    }
}

struct Session {
    id: SessionId,
    responses: BTreeMap<u64, Result<Response, Refusal>>,
    forgotten: u64,
}

struct Model {
    machine: Machine,
    limits: Limits,
    /// Every version ever written.
    versions: Vec<Version>,
    revision: u64,
    compacted: u64,
    /// Each lease, with the sequence number of its grant.
    leases: BTreeMap<LeaseId, u64>,
    grants: u64,
    /// Ordered from least to most recently used.
    sessions: Vec<Session>,
    opened: u64,
}

impl Model {
    fn live(&self, revision: u64) -> Vec<Version> {
        let last = |key| {
            self.versions
                .iter()
                .rfind(|version| version.key == key && version.revision <= revision)
        };
        KEYS.into_iter()
            .filter_map(last)
            .filter(|version| version.len.is_some())
            .copied()
            .collect()
    }

    /// Compacts the oldest revisions while the history exceeds a limit, always keeping the
    /// latest.
    fn trim(&mut self) {
        loop {
            let kept = || {
                self.versions
                    .iter()
                    .filter(|version| version.revision >= self.compacted)
            };
            let then = self.live(self.compacted);
            let now = self.live(self.revision);
            let older = then
                .iter()
                .filter(|version| version.revision < self.compacted);
            let bytes = kept().chain(older).map(Version::bytes).sum::<usize>()
                - now.iter().map(Version::bytes).sum::<usize>();
            let is_valid = kept().count() <= self.limits.history_len_max
                && bytes <= self.limits.history_bytes_max;
            let revisions = BTreeSet::from_iter(kept().map(|version| version.revision));
            match revisions.into_iter().nth(1) {
                Some(second) if !is_valid => self.compacted = second,
                _ => return,
            }
        }
    }

    fn delete(&mut self, is_target: impl Fn(&Version) -> bool) {
        let revision = self.revision + 1;
        for version in self.live(self.revision).into_iter().filter(is_target) {
            self.revision = revision;
            self.versions.push(Version {
                revision,
                len: None,
                ..version
            });
        }
        self.trim();
    }

    fn end_lease(&mut self, lease: LeaseId) -> Result<(), Refusal> {
        self.leases
            .remove(&lease)
            .ok_or(Refusal::LeaseNotFound(lease))?;
        self.delete(|version| version.lease == Some(lease));
        Ok(())
    }

    fn put(
        &mut self,
        key: &'static str,
        len: usize,
        lease: Option<LeaseId>,
    ) -> Result<(), Refusal> {
        if let Some(lease) = lease.filter(|lease| !self.leases.contains_key(lease)) {
            return Err(Refusal::LeaseNotFound(lease));
        }
        let others = self
            .live(self.revision)
            .into_iter()
            .filter(|version| version.key != key);
        let bytes = others.map(|version| version.bytes()).sum::<usize>() + key.len() + len;
        let bytes_max = self.limits.bytes_max;
        if bytes > bytes_max {
            return Err(Refusal::Full { bytes, bytes_max });
        }
        self.revision += 1;
        self.versions.push(Version {
            revision: self.revision,
            key,
            len: Some(len),
            lease,
        });
        self.trim();
        Ok(())
    }

    fn apply(&mut self, command: Command, expected: Result<(), Refusal>) -> Checked {
        let what = format!("the answer to a command: {command:?}");
        expect_eq!(
            &what,
            self.machine.apply(command.into()).answer.map(drop),
            expected,
        )
    }

    fn grant(&mut self, lease: Option<LeaseId>) -> Checked {
        let command = Command::Grant {
            lease,
            ttl: ms(1_000),
        };
        if let Some(lease) = lease.filter(|lease| self.leases.contains_key(lease)) {
            return self.apply(command, Err(Refusal::LeaseExists(lease)));
        }
        if self.leases.len() == self.limits.leases_max {
            return self.apply(command, Err(Refusal::TooManyLeases(self.leases.len())));
        }
        let result = self.machine.apply(command.into()).answer;
        let Ok(Response::Granted(granted)) = result else {
            return Err(format!("a grant: {result:?}").into());
        };
        self.grants += 1;
        let before = self
            .leases
            .insert(lease.unwrap_or(granted.lease), self.grants);
        expect_eq!("an earlier grant of a new lease", before, None)
    }

    fn compact(&mut self, to: u64) -> Checked {
        let [requested, compacted, current] = [to, self.compacted, self.revision].map(Revision);
        let expected = if requested <= compacted {
            Err(Refusal::Compacted {
                requested,
                compacted,
            })
        } else if requested > current {
            Err(Refusal::Future { requested, current })
        } else {
            self.compacted = to;
            Ok(())
        };
        self.apply(Command::Compact(requested), expected)
    }

    fn open_session(&mut self) -> Checked {
        self.opened += 1;
        let id = SessionId(self.opened);
        if self.sessions.len() == self.limits.sessions_max {
            self.sessions.remove(0);
        }
        self.sessions.push(Session {
            id,
            responses: BTreeMap::new(),
            forgotten: 0,
        });
        let result = self.machine.apply(Command::OpenSession.into()).answer;
        expect_eq!("a new session", result, Ok(Response::Opened(id)))
    }

    /// Applies a put whose stamp is new, duplicate or already forgotten.
    fn stamped(&mut self, rng: &mut Rng) -> Checked {
        let id = SessionId(self.opened.saturating_sub(rng.between(0, 3)));
        let session = self
            .sessions
            .extract_if(.., |session| session.id == id)
            .next();
        let serial = session.as_ref().map_or(0, |session| session.forgotten) + rng.between(0, 4);
        let acknowledged = rng.one_of(&[0, 0, serial.saturating_sub(1), serial]);
        let stamp = Stamp {
            session: id,
            serial,
            answered: acknowledged,
        };
        let known = session
            .as_ref()
            .and_then(|session| session.responses.get(&serial).cloned());
        expect_eq!("a kept answer", &self.machine.answer(stamp), &known)?;
        let command = Command::Transact(Transaction::of([Operation::put("a", "")]));
        let proposal = Proposal {
            stamp: Some(stamp),
            command,
        };
        let result = self.machine.apply(proposal).answer;
        let forgotten = Err(Refusal::SessionForgotten);
        let Some(mut session) = session else {
            return expect_eq!("a forgotten session", result, forgotten);
        };
        if known.is_some() || serial <= session.forgotten {
            expect_eq!("a repeated command", result, known.unwrap_or(forgotten))?;
        } else {
            expect_eq!(
                "a new command",
                result.clone().map(drop),
                self.put("a", 0, None),
            )?;
            session.responses.insert(serial, result);
            let excess = session
                .responses
                .keys()
                .nth_back(self.limits.session_answers_max);
            let done = acknowledged
                .min(serial - 1)
                .max(excess.copied().unwrap_or(0));
            session.forgotten = session.forgotten.max(done);
            session.responses.retain(|serial, _| *serial > done);
        }
        self.sessions.push(session);
        Ok(())
    }

    fn snapshot(&mut self, rng: &mut Rng) -> Checked {
        let mut bytes = self.machine.snapshot();
        self.machine = Machine::from_snapshot(&bytes)?;
        let index = rng.between(0, 40) as usize;
        bytes[index] ^= 1;
        let error = Machine::from_snapshot(&bytes).err();
        expect_matches!(
            "a snapshot with a wrong byte",
            (index, error),
            (..8, Some(SnapshotError::Foreign))
                | (8..12, Some(SnapshotError::Version { .. }))
                | (12..20, Some(SnapshotError::Length { .. }))
                | (20.., Some(SnapshotError::Checksum))
        )
    }

    fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let transact = |operation| Command::Transact(Transaction::of([operation]));
        let key = rng.one_of(&KEYS);
        let known = self.leases.keys().nth(rng.between(0, 3) as usize).copied();
        let lease = known.unwrap_or(LeaseId(rng.between(1, 6)));
        match action {
            Action::Put => {
                let len = rng.between(0, 9) as usize;
                let lease = rng.chance(0.5).then_some(lease);
                let expected = self.put(key, len, lease);
                let key = key.into();
                let value = vec![0; len].into();
                self.apply(transact(Operation::Put { key, value, lease }), expected)
            }
            Action::Delete => {
                self.delete(|version| version.key >= key);
                self.apply(transact(Operation::Delete(KeyRange::since(key))), Ok(()))
            }
            Action::Grant => self.grant(rng.chance(0.6).then_some(lease)),
            Action::Revoke => {
                let expected = self.end_lease(lease);
                self.apply(Command::Revoke(lease), expected)
            }
            Action::Expire => {
                // An expiry that was proposed before the lease was granted again has no
                // effect.
                let grants = self.grants.saturating_sub(rng.between(0, 2));
                let is_target = self
                    .leases
                    .get(&lease)
                    .is_some_and(|grant| *grant <= grants);
                let expected = if is_target {
                    self.end_lease(lease)
                } else {
                    Ok(())
                };
                self.apply(
                    Command::Expire {
                        leases: vec![lease],
                        grants,
                    },
                    expected,
                )
            }
            Action::Compact => self.compact(rng.between(self.compacted, self.revision + 1)),
            Action::SkipRevisions => {
                self.machine.skip_revisions(3);
                self.revision += 3;
                self.compacted = self.revision;
                Ok(())
            }
            Action::OpenSession => self.open_session(),
            Action::Stamped => self.stamped(rng),
            Action::Snapshot => self.snapshot(rng),
        }
    }

    fn compare(&self, rng: &mut Rng) -> Checked {
        let machine = &self.machine;
        expect_eq!("the revision", machine.revision().0, self.revision)?;
        expect_eq!("the oldest revision", machine.compacted().0, self.compacted)?;
        let leases = Vec::from_iter(machine.leases().map(|(lease, _)| lease));
        expect_eq!("leases", leases, self.leases.keys().copied().collect())?;
        let at = rng.between(self.compacted.max(1), self.revision);
        let entries = machine
            .read(&Read::new(KeyRange::all()).at(Revision(at)))?
            .entries;
        let found = entries
            .into_iter()
            .map(|entry| (entry.key, entry.mod_revision.0, entry.lease));
        let live = self
            .live(at)
            .into_iter()
            .map(|version| (version.key.into(), version.revision, version.lease));
        expect_eq!("entries", Vec::from_iter(found), live.collect())?;
        let key = rng.one_of(&KEYS);
        let found = machine.next_changes(&KeyRange::key(key), Revision(at));
        let next = self
            .versions
            .iter()
            .find(|version| version.key == key && version.revision >= at);
        expect_eq!(
            "the next change",
            found.map(|change| change.revision.0),
            next.map(|version| version.revision),
        )
    }
}

fn run(world: &World) -> Checked {
    let mut rng = Rng::new(world.plan().seed, "limits");
    let mut limits = Limits::default()
        .history_len_max(rng.one_of(&[2, 6, 100]))
        .bytes_max(rng.one_of(&[15, 100]))
        .leases_max(3);
    limits.history_bytes_max = rng.one_of(&[8, 25, 1_000]);
    limits.sessions_max = 3;
    limits.session_answers_max = rng.one_of(&[2, 100]);
    let mut model = Model {
        machine: Machine::new(limits.clone()),
        limits,
        versions: Vec::new(),
        revision: 1,
        compacted: 0,
        leases: BTreeMap::new(),
        grants: 0,
        sessions: Vec::new(),
        opened: 0,
    };
    for (action, mut rng) in WORKLOAD.steps(world) {
        model.perform(action, &mut rng)?;
        model.compare(&mut rng)?;
    }
    Ok(())
}
