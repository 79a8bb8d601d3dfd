//! The number of live tasks and spawned actors, by host and site.

use std::collections::BTreeMap;
use std::fmt;

use steadfast_base::label::Label;

use crate::check::ownership::{Kind, Site};
use crate::run::runtime::State;
use crate::trace::render::OneLine;

/// The number of live tasks and spawned actors at one instant, by host and `spawn` site. Returned by
/// [`World::census`](crate::World::census).
///
/// It displays as one line for each host and function, without line numbers, so that a snapshot
/// survives edits.
///
/// # Examples
///
/// ```
/// # async fn server() { std::future::pending().await }
/// steadfast_sim::test("sessions_end")
///     .seeds(0..3)
///     .host("server", server)
///     .settle(|world| async move {
///         assert_eq!(world.census().on("server").count("serve_session"), 0);
///         Ok(())
///     })
///     .run_programs();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Census {
    hosts: Vec<Label>,
    counts: Vec<(Label, Site, usize)>,
}

impl Census {
    pub(crate) fn take(state: &State) -> Self {
        let name = |host| {
            if host == state.workload_host() {
                "clients".into()
            } else {
                state.program_name(host)
            }
        };
        let counts = state.journal.ownership.counts.until(u64::MAX);
        let counts = counts
            .filter(|(group, _)| matches!(group.kind, Kind::Tasks | Kind::Actors))
            .map(|(group, count)| (name(group.host), group.site.clone(), count));
        Self {
            hosts: state.hosts().map(name).collect(),
            counts: counts.collect(),
        }
    }

    /// Returns the part of one host. `host` is its name, or `"clients"` for all clients.
    ///
    /// # Panics
    ///
    /// Panics if the run has no such host.
    #[must_use]
    #[track_caller]
    pub fn on(&self, host: &str) -> Self {
        let hosts = &self.hosts;
        assert!(
            hosts.iter().any(|name| **name == *host),
            "the census has no host {host:?}, only {hosts:?}"
        );
        let mut part = self.clone();
        part.counts.retain(|(name, ..)| **name == *host);
        part
    }

    /// Returns the number of tasks or actors of a site, which is named as for
    /// [`Test::allow_site`](crate::Test::allow_site).
    #[must_use]
    pub fn count(&self, site: &str) -> usize {
        let counts = self
            .counts
            .iter()
            .filter(|(_, other, _)| other.matches(site));
        counts.map(|(.., count)| count).sum()
    }

    /// Returns the number of all tasks and actors. The main tasks of programs are not counted.
    #[must_use]
    pub fn total(&self) -> usize {
        self.counts.iter().map(|(.., count)| count).sum()
    }
}

impl fmt::Display for Census {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = BTreeMap::<_, usize>::new();
        for (host, site, count) in &self.counts {
            *lines.entry((host, &site.function)).or_default() += count;
        }
        for ((host, function), count) in lines {
            writeln!(f, "{}: {count} × {}", OneLine(host), OneLine(function))?;
        }
        Ok(())
    }
}
