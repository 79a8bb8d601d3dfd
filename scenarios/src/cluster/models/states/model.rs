//! The behavior that the manual specifies for the stored states of a type of actors.

use std::collections::BTreeMap;

use steadfast::cluster::StateReport;

use super::super::sample::Sample;
use super::releases::{Command, Release};

/// The number of problems that a report lists.
const PROBLEMS_MAX: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Store,
    Database,
}

/// The nodes that have the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Adoption {
    None,
    FirstNode,
    All,
}

#[derive(Debug)]
pub(super) struct Stored {
    pub(super) sample: Sample,
    writer: Release,
    pub(super) place: Place,
}

pub(super) struct Instance {
    pub(super) sample: Sample,
    /// The destination of its saves.
    place: Place,
}

pub(super) struct Model {
    pub(super) release: Release,
    pub(super) adoption: Adoption,
    pub(super) stored: BTreeMap<String, Stored>,
    pub(super) active: BTreeMap<String, Instance>,
}

impl Model {
    pub(super) fn is_readable(&self, key: &str, release: Release) -> bool {
        let stored = self.stored.get(key);
        stored.is_none_or(|stored| release.reads(stored.writer, &stored.sample))
    }

    /// Returns the stored sample, which moves to the database once all nodes have that.
    pub(super) fn load(&mut self, key: &str) -> Instance {
        let place = match self.adoption {
            Adoption::None | Adoption::FirstNode => Place::Store,
            Adoption::All => Place::Database,
        };
        let sample = self.stored.get_mut(key).map(|stored| {
            stored.place = place;
            stored.sample.clone()
        });
        let sample = sample.unwrap_or_default();
        Instance { sample, place }
    }

    /// Starts an instance in place of the running one, if any.
    pub(super) fn start(&mut self, key: &str) {
        let instance = self.load(key);
        self.active.insert(key.into(), instance);
    }

    fn save(&mut self, key: &str) {
        let Instance { sample, place } = &self.active[key];
        let stored = Stored {
            sample: sample.clone(),
            writer: self.release,
            place: *place,
        };
        self.stored.insert(key.into(), stored);
    }

    /// Stores the state of an active actor, unless it is unchanged, even in an earlier layout.
    pub(super) fn hand_over(&mut self, key: &str) {
        let stored = self
            .stored
            .get(key)
            .map_or(&Sample::Initial, |stored| &stored.sample);
        if let Some(active) = self.active.get(key)
            && active.sample != *stored
        {
            self.save(key);
        }
    }

    pub(super) fn passivate(&mut self, key: &str) {
        self.hand_over(key);
        self.active.remove(key);
    }

    /// Returns the reply to a command, or `None` if the actor fails.
    pub(super) fn handle(&mut self, key: &str, command: &Command) -> Option<Sample> {
        if !self.active.contains_key(key) {
            self.start(key);
        }
        let sample = &mut self.active.get_mut(key)?.sample;
        let found = sample.clone();
        match command {
            Command::Read | Command::Hang => {}
            Command::Set(new) => *sample = new.clone(),
            Command::Checkpoint(new) => {
                *sample = new.clone();
                self.save(key);
            }
            Command::Delete => {
                *sample = Sample::Initial;
                self.stored.remove(key);
            }
            Command::Fail => {
                self.start(key);
                return None;
            }
        }
        Some(found)
    }

    /// Moves each state to the database, if all nodes have it, and rewrites the readable ones.
    pub(super) fn convert(&mut self) {
        for key in Vec::from_iter(self.stored.keys().cloned()) {
            if self.adoption == Adoption::All && self.stored[&key].place == Place::Store {
                self.hand_over(&key);
                let instance = self.load(&key);
                if let Some(active) = self.active.get_mut(&key) {
                    *active = instance;
                }
            }
            if self.is_readable(&key, self.release)
                && let Some(stored) = self.stored.get_mut(&key)
            {
                stored.writer = self.release;
            }
        }
    }

    /// Returns the report of a node, without the causes of its problems.
    pub(super) fn report(&self, has_database: bool) -> StateReport {
        let mut report = StateReport::default();
        for place in [Place::Store, Place::Database] {
            for (key, stored) in self.stored.iter().filter(|(_, entry)| entry.place == place) {
                if !self.is_readable(key, self.release) {
                    report.unreadable += 1;
                    report.problems.push((key.into(), "".into()));
                } else if stored.writer != self.release || has_database && place == Place::Store {
                    report.outdated += 1;
                } else if stored.sample.needs_positions() {
                    report.positional += 1;
                } else {
                    report.current += 1;
                }
            }
        }
        report.problems.truncate(PROBLEMS_MAX);
        report
    }
}
