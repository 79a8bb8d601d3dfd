//! Determines whether a system still serves each kind of operation after the faults.
//!
//! [`Availability`] follows the history. Clients usually end with the faults, so that cannot show an
//! outage: it only yields the [`Probes`] that the clients must pass when they run again.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::evidence::{Completion, Evidence, Kind, Member};

/// A kind of operation, on all keys or on one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Subject {
    key: Option<String>,
    kind: Kind,
}

impl Subject {
    fn all_of(completion: &Completion) -> impl Iterator<Item = Self> {
        let keys = [None].into_iter().chain(completion.key.clone().map(Some));
        keys.map(|key| Self {
            key,
            kind: completion.kind.clone(),
        })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.key {
            Some(key) => write!(f, "{} on the key {key:?}", self.kind),
            None => self.kind.fmt(f),
        }
    }
}

/// A subject that has succeeded in the history.
#[derive(Default)]
struct Service {
    /// The latest invocation that has succeeded.
    last_success: Duration,
    outage: Option<Outage>,
}

/// The denials since a subject was last served.
struct Outage {
    /// The number of operations of its kind that had been served at the first one and the last.
    served_before: u64,
    served_until: u64,
    /// The invocation and the values of the last one.
    invoked: Duration,
    members: Vec<Member>,
}

#[derive(Default)]
pub(super) struct Availability {
    services: BTreeMap<Subject, Service>,
    served: BTreeMap<Kind, u64>,
}

/// The times by which a history is judged.
pub(super) struct Recovery {
    /// The last end of an effective fault, or the last restart of a host.
    pub(super) last_disturbance: Option<Duration>,
    /// The time at which all hosts were ready after the faults.
    pub(super) ready: Duration,
}

impl Availability {
    pub(super) fn add(&mut self, completion: &Completion) {
        let served = self.served.entry(completion.kind.clone()).or_default();
        *served += u64::from(completion.evidence == Evidence::Served);
        for subject in Subject::all_of(completion) {
            match completion.evidence {
                Evidence::Served | Evidence::Answered => {
                    let service = self.services.entry(subject).or_default();
                    service.last_success = service.last_success.max(completion.invoked);
                    if completion.evidence == Evidence::Served {
                        service.outage = None;
                    }
                }
                Evidence::Refused => {}
                Evidence::Denied(_) => {
                    // Without any success, the system may not be meant to serve it.
                    if let Some(service) = self.services.get_mut(&subject) {
                        let earlier = service.outage.as_ref();
                        service.outage = Some(Outage {
                            served_before: earlier.map_or(*served, |outage| outage.served_before),
                            served_until: *served,
                            invoked: completion.invoked,
                            members: completion.members.clone(),
                        });
                    }
                }
            }
        }
    }

    /// Returns a probe for each subject that the history does not show to work after the faults.
    /// `was_written` returns whether the system has one of some values.
    pub(super) fn probes(
        &self,
        recovery: &Recovery,
        was_written: impl Fn(&[Member]) -> bool,
    ) -> Probes {
        let doubt = |subject: &Subject, service: &Service| match (&service.outage, &subject.key) {
            // The clients may never return to a key, so it needs denials while others were served.
            (Some(outage), Some(_)) => {
                (outage.served_until > outage.served_before).then_some(Doubt::Key)
            }
            (None, Some(_)) => None,
            // Only its response was lost, so the clients have no value left to retry.
            (Some(outage), None) if was_written(&outage.members) => Some(Doubt::Untested),
            (Some(outage), None) if outage.invoked > recovery.ready => Some(Doubt::DeniedLater),
            (Some(_), None) => Some(Doubt::Denied),
            (None, None) => {
                (Some(service.last_success) < recovery.last_disturbance).then_some(Doubt::Untested)
            }
        };
        let probes = self.services.iter().filter_map(|(subject, service)| {
            Some((subject.clone(), Probe::new(doubt(subject, service)?)))
        });
        Probes {
            open: probes.collect(),
            ..Probes::default()
        }
    }
}

/// The reason for a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Doubt {
    /// No operation has succeeded since the last fault.
    Untested,
    /// A key was denied repeatedly, while others were served.
    Key,
    /// The last operation was denied, perhaps because of a fault.
    Denied,
    /// It was denied although the faults had ended and the hosts were ready.
    DeniedLater,
}

struct Probe {
    doubt: Doubt,
    denials: u64,
    last_error: String,
    was_refused: bool,
    /// The worst evidence of the current round, other than a refusal.
    round: Round,
    previous_round: Round,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Round {
    Silent,
    Answered,
    Denied,
}

impl Probe {
    const fn new(doubt: Doubt) -> Self {
        Self {
            doubt,
            denials: 0,
            last_error: String::new(),
            was_refused: false,
            round: Round::Silent,
            previous_round: Round::Silent,
        }
    }

    /// Returns whether a run cannot pass unless the subject succeeds.
    const fn needs_success(&self, has_any_succeeded: bool) -> bool {
        match self.doubt {
            _ if self.denials > 0 => true,
            Doubt::Untested | Doubt::Key => false,
            // The clients may have no occasion for it, as for the release of a lock that is free.
            Doubt::Denied => self.was_refused || !has_any_succeeded,
            Doubt::DeniedLater => true,
        }
    }
}

/// The subjects that must be served when the clients run again, in rounds.
#[derive(Default)]
pub(super) struct Probes {
    open: BTreeMap<Subject, Probe>,
    has_any_succeeded: bool,
    /// Whether a probe of a kind was closed without a success.
    has_waived: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Every kind has succeeded after the faults.
    Available,
    /// Some kind has not, but nothing suggests an outage.
    Untested,
    /// The history suggests an outage, which the repetition has neither confirmed nor refuted.
    Undecided(String),
    Outage(String),
}

impl Probes {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn contains(&self, kind: &Kind) -> bool {
        self.open.keys().any(|subject| subject.kind == *kind)
    }

    pub(super) fn add(&mut self, completion: &Completion) {
        self.has_any_succeeded |= completion.evidence.is_success();
        for subject in Subject::all_of(completion) {
            let Some(probe) = self.open.get_mut(&subject) else {
                continue;
            };
            match &completion.evidence {
                // Without any denial, the clients probably have no value that the system lacks.
                Evidence::Answered
                    if probe.doubt == Doubt::Untested
                        && probe.denials == 0
                        && completion.is_resent =>
                {
                    self.open.remove(&subject);
                }
                Evidence::Answered => probe.round = probe.round.max(Round::Answered),
                Evidence::Served => drop(self.open.remove(&subject)),
                Evidence::Refused => probe.was_refused = true,
                Evidence::Denied(error) => {
                    probe.denials += 1;
                    probe.last_error.clone_from(error);
                    probe.round = Round::Denied;
                }
            }
        }
    }

    /// Closes the probes for which a further round could show nothing new. All clients have ended.
    pub(super) fn end_round(&mut self) {
        self.open.retain(|subject, probe| {
            probe.previous_round = std::mem::replace(&mut probe.round, Round::Silent);
            match probe.previous_round {
                Round::Denied => true,
                Round::Answered => false,
                Round::Silent => {
                    let stays = probe.needs_success(self.has_any_succeeded);
                    self.has_waived |= !stays && subject.key.is_none();
                    stays
                }
            }
        });
    }

    pub(super) fn verdict(&self) -> Verdict {
        let is_denied = |probe: &Probe| probe.round.max(probe.previous_round) == Round::Denied;
        if let Some((subject, probe)) = self.open.iter().find(|(_, probe)| is_denied(probe)) {
            return Verdict::Outage(format!(
                "the system has stopped serving {subject}: when the clients ran again without \
                 faults, {} did not succeed, and none had an effect\nthe last result: {}",
                probe.denials, probe.last_error
            ));
        }
        let is_silent = |probe: &Probe| probe.round == Round::Silent;
        let mut silent = self.open.iter().filter(|(_, probe)| is_silent(probe));
        if let Some((subject, _)) =
            (silent.clone()).find(|(_, probe)| probe.needs_success(self.has_any_succeeded))
        {
            return Verdict::Undecided(format!(
                "the last {subject} failed, and the clients sent none that had to succeed when they \
                 ran again"
            ));
        }
        if self.has_waived || silent.any(|(subject, _)| subject.key.is_none()) {
            Verdict::Untested
        } else {
            Verdict::Available
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, second: u64, evidence: Evidence) -> Completion {
        Completion {
            kind: Kind::Named("put".to_owned()),
            key: Some(key.to_owned()),
            invoked: Duration::from_secs(second),
            evidence,
            members: Vec::new(),
            is_resent: false,
        }
    }

    fn ok(key: &str, second: u64) -> Completion {
        put(key, second, Evidence::Served)
    }

    fn denied(key: &str, second: u64) -> Completion {
        put(key, second, Evidence::Denied("timeout".to_owned()))
    }

    /// Returns the probes after faults that end at 10 s, with hosts that are ready at 12 s.
    fn probes_after(history: &[Completion]) -> Probes {
        let mut availability = Availability::default();
        for completion in history {
            availability.add(completion);
        }
        let recovery = Recovery {
            last_disturbance: Some(Duration::from_secs(10)),
            ready: Duration::from_secs(12),
        };
        availability.probes(&recovery, |_| false)
    }

    #[test]
    fn subject_without_a_success_after_the_faults_is_probed() {
        let doubts = |history: &[Completion]| -> Vec<Doubt> {
            let probes = probes_after(history).open.into_values();
            probes.map(|probe| probe.doubt).collect()
        };
        assert!(doubts(&[ok("a", 11)]).is_empty());
        assert!(doubts(&[denied("a", 13)]).is_empty());
        assert_eq!(doubts(&[ok("a", 1)]), [Doubt::Untested]);
        assert_eq!(doubts(&[ok("a", 1), denied("a", 11)]), [Doubt::Denied]);
        assert_eq!(doubts(&[ok("a", 1), denied("a", 13)]), [Doubt::DeniedLater]);
        let mut history = vec![ok("a", 1), denied("a", 2), ok("b", 11)];
        assert!(doubts(&history).is_empty());
        history.extend([denied("a", 13), ok("b", 14)]);
        assert_eq!(doubts(&history), [Doubt::Key]);
    }

    #[test]
    fn denied_probe_is_an_outage_until_it_is_served() {
        let mut probes = probes_after(&[ok("a", 1)]);
        probes.add(&denied("a", 20));
        probes.end_round();
        assert!(matches!(probes.verdict(), Verdict::Outage(_)));
        probes.add(&ok("a", 21));
        assert_eq!(probes.verdict(), Verdict::Available);
    }

    #[test]
    fn silent_round_is_undecided_only_after_a_denial() {
        let mut untested = probes_after(&[ok("a", 1)]);
        untested.end_round();
        assert_eq!(untested.verdict(), Verdict::Untested);
        let mut doubted = probes_after(&[ok("a", 1), denied("a", 13)]);
        doubted.end_round();
        assert!(matches!(doubted.verdict(), Verdict::Undecided(_)));
    }
}
