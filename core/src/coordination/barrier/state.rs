//! Pure decision logic over the state of a double barrier at one revision.

use super::keys::{BarrierKeys, Generation, ParticipantId, Phase};
use crate::store::{Key, Reading, Revision};
use crate::types::FencingToken;

/// The current generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Current {
    /// Identifies the generation.
    since: Revision,
    /// The revision at which a participant last entered.
    changed: Revision,
    stored: Generation,
}

/// The entry of a participant of any generation.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Member {
    key: Key,
    generation: Revision,
    token: FencingToken,
    leaving: bool,
}

/// The conditions under which a participant can enter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct EntryConditions {
    pub(super) generation: Revision,
    /// The revision at which a participant last entered. It must be unchanged.
    pub(super) changed: Revision,
    /// The generation record including this participant.
    pub(super) stored: Generation,
    /// If this participant is the last: the others, all of which must still be present.
    pub(super) others: Vec<(Key, FencingToken)>,
}

/// The next action of an entering participant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Admission {
    /// Begin a generation: there is none.
    Begin,
    /// End this generation: all its participants are leaving.
    End(Revision),
    Enter(EntryConditions),
    /// Wait: an earlier attempt has entered this generation.
    Entered(Revision, FencingToken),
    /// Fail: an earlier attempt entered this generation, which has since ended.
    Reset(Revision, FencingToken),
    /// Fail: all participants are inside.
    Full,
    /// Fail: the others expect a different number of participants.
    Mismatch {
        found: u64,
    },
}

/// The progress of a participant that has entered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Some participants are missing.
    Gathering,
    /// All participants arrived.
    Passed,
    /// The generation ended before all participants arrived.
    Reset,
    /// The participant's entry was removed.
    Missing,
}

/// Whether a participant can leave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Exit {
    /// All others are leaving or gone.
    Open,
    /// The participant with this entry is not leaving yet.
    Blocked(Key),
    /// A participant is not leaving yet, but the generation has ended.
    Reset,
}

/// A double barrier at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BarrierState {
    pub(super) revision: Revision,
    current: Option<Current>,
    members: Vec<Member>,
}

impl BarrierState {
    /// Builds the state from a read of all the barrier's keys. Returns `None` if the read
    /// is truncated or the data is malformed.
    pub(super) fn from_reading(keys: &BarrierKeys, reading: &Reading) -> Option<Self> {
        let mut current = None;
        let mut members = Vec::new();
        let generation_key = keys.generation();
        for entry in &reading.entries {
            if entry.key == generation_key {
                current = Some(Current {
                    since: entry.create_revision,
                    changed: entry.mod_revision,
                    stored: Generation::decode(&entry.value)?,
                });
            } else if let Some(generation) = keys.generation_of(&entry.key) {
                members.push(Member {
                    key: entry.key.clone(),
                    generation,
                    token: FencingToken(entry.create_revision),
                    leaving: BarrierKeys::is_leaving(&entry.value),
                });
            }
        }
        // A truncated read could omit a participant that is still inside, and let the others leave.
        (!reading.more).then_some(Self {
            revision: reading.revision,
            current,
            members,
        })
    }

    fn members(&self, generation: Revision) -> impl Iterator<Item = &Member> {
        let members = self.members.iter();
        members.filter(move |member| member.generation == generation)
    }

    fn is_current(&self, generation: Revision) -> bool {
        self.current
            .is_some_and(|current| current.since == generation)
    }

    /// Returns the number of participants in a generation, excluding `own`.
    pub(super) fn others(&self, generation: Revision, own: &Key) -> u64 {
        let members = self.members(generation);
        members.filter(|member| member.key != *own).count() as u64
    }

    /// Returns the number of participants in the current generation.
    pub(super) fn arrived(&self) -> u64 {
        let current = self.current.iter();
        current
            .flat_map(|generation| self.members(generation.since))
            .count() as u64
    }

    /// Returns the next action of an entering participant that expects `expected`
    /// participants.
    pub(super) fn admission(
        &self,
        keys: &BarrierKeys,
        id: ParticipantId,
        expected: u64,
    ) -> Admission {
        // An attempt whose response was lost may have entered, and must not be counted twice.
        let own = |member: &&Member| member.key == keys.participant(member.generation, id);
        if let Some(own) = self.members.iter().find(own) {
            return if self.is_current(own.generation) {
                Admission::Entered(own.generation, own.token)
            } else {
                Admission::Reset(own.generation, own.token)
            };
        }
        let Some(Current {
            since,
            changed,
            stored,
        }) = self.current
        else {
            return Admission::Begin;
        };
        let others = self.members(since);
        let others: Vec<_> = others
            .map(|other| (other.key.clone(), other.token))
            .collect();
        match stored.phase {
            // This state is final: no participant can enter or stop leaving.
            Phase::Inside if self.members(since).all(|member| member.leaving) => {
                return Admission::End(since);
            }
            // Any participants that expected a different count are gone.
            Phase::Gathering if others.is_empty() => {}
            Phase::Gathering | Phase::Inside if stored.expected != expected => {
                let found = stored.expected;
                return Admission::Mismatch { found };
            }
            Phase::Inside => return Admission::Full,
            Phase::Gathering => {}
        }
        let is_last = others.len() as u64 + 1 >= expected;
        let phase = if is_last {
            Phase::Inside
        } else {
            Phase::Gathering
        };
        Admission::Enter(EntryConditions {
            generation: since,
            changed,
            stored: Generation { expected, phase },
            others: if is_last { others } else { Vec::new() },
        })
    }

    /// Returns the progress of a participant that has entered a generation.
    pub(super) fn progress(&self, generation: Revision, own: &Key) -> Progress {
        if !self.members.iter().any(|member| member.key == *own) {
            return Progress::Missing;
        }
        match self.current {
            Some(current) if current.since == generation => match current.stored.phase {
                Phase::Gathering => Progress::Gathering,
                Phase::Inside => Progress::Passed,
            },
            Some(_) | None => Progress::Reset,
        }
    }

    /// Returns whether a leaving participant of a generation can exit.
    pub(super) fn exit(&self, generation: Revision) -> Exit {
        let mut members = self.members(generation);
        match members.find(|member| !member.leaving) {
            None => Exit::Open,
            Some(inside) if self.is_current(generation) => Exit::Blocked(inside.key.clone()),
            Some(_) => Exit::Reset,
        }
    }
}

#[cfg(test)]
#[path = "state_tests.rs"]
mod tests;
