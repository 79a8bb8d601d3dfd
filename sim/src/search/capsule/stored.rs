//! A capsule or a bare plan, as the input of a replay.

use std::path::Path;
use std::sync::OnceLock;

use serde_json::Value;
use steadfast_base::runtime::NodeId;

use super::error::CapsuleError;
use super::file::{
    Capsule, CapsuleFile, check_build, check_format, check_plan, decode, is_bare_plan, parse,
    read_bounded, take_reaches,
};
use super::origin::CapsuleOrigin;
use crate::plan::Plan;
use crate::record::{Build, Outcome};
use crate::run::Scenario;

/// A stored plan, with everything else in its file. For `steadfast-cli`; not public API.
#[derive(Debug, Clone)]
pub struct StoredRun {
    /// The plan to run.
    pub plan: Plan,
    /// `None` for a bare plan.
    pub capsule: Option<Capsule>,
    pub(crate) origin: Option<CapsuleOrigin>,
    /// The reachability assertions that must hold in a run of the plan.
    pub(crate) reaches: Vec<String>,
    /// Cached, because it hashes every program.
    changed_files: OnceLock<Option<String>>,
}

impl StoredRun {
    pub(crate) const fn bare(plan: Plan) -> Self {
        Self {
            plan,
            capsule: None,
            origin: None,
            reaches: Vec::new(),
            changed_files: OnceLock::new(),
        }
    }

    /// Reads a capsule or a plan.
    ///
    /// # Errors
    ///
    /// Returns the first [`CapsuleError`] found.
    pub fn read(path: &Path) -> Result<Self, CapsuleError> {
        Self::decode(path, parse(path, &read_bounded(path)?)?)
    }

    pub(crate) fn parse(text: &str) -> Result<Self, CapsuleError> {
        let path = Path::new("text");
        Self::decode(path, parse(path, text.as_bytes())?)
    }

    fn decode(path: &Path, mut value: Value) -> Result<Self, CapsuleError> {
        let reaches = take_reaches(path, &mut value)?;
        let stored = if is_bare_plan(&value) {
            Self {
                reaches,
                ..Self::bare(decode(path, &value)?)
            }
        } else {
            check_format(path, &value)?;
            let mut file: CapsuleFile = decode(path, &value)?;
            let origin = file.origin.take();
            let capsule = Capsule::from(file);
            Self {
                plan: capsule.plan.clone(),
                capsule: Some(capsule),
                origin,
                reaches,
                changed_files: OnceLock::new(),
            }
        };
        for plan in std::iter::once(&stored.plan).chain(stored.original()) {
            check_plan(path, plan)?;
        }
        Ok(stored)
    }

    /// Returns a remark if an earlier simulator has recorded the capsule. Its plan may then run
    /// differently, like that of a kept failure after an edit.
    #[must_use]
    pub fn earlier_simulator(&self) -> Option<String> {
        let version = self.capsule.as_ref()?.format_version;
        (version < Capsule::FORMAT_VERSION).then(|| {
            format!("not an exact replay: an earlier simulator has recorded this capsule of format {version}")
        })
    }

    /// Returns the plan that first failed, if it is known.
    #[must_use]
    pub fn original(&self) -> Option<&Plan> {
        self.origin.as_ref().map(|origin| &origin.plan)
    }

    /// Returns a sentence about the files of the recorded run that have changed, if any have.
    #[must_use]
    pub fn changed_files(&self) -> Option<String> {
        let files = &self.origin.as_ref()?.installed_files;
        self.changed_files.get_or_init(|| files.changes()).clone()
    }

    /// Returns the difference between a capsule's build and the `running` one.
    #[must_use]
    pub fn other_build(&self, path: &Path, running: &Build) -> Option<CapsuleError> {
        check_build(path, &self.capsule.as_ref()?.build, running).err()
    }

    /// Returns `true` if shrinking has run on the plan, even without a result.
    pub(crate) fn is_shrunk(&self) -> bool {
        self.origin
            .as_ref()
            .is_some_and(|origin| origin.plan != self.plan || origin.shrunk)
    }

    /// Returns the capsule if it has recorded a failure.
    pub(crate) fn failure(&self) -> Option<&Capsule> {
        self.capsule
            .as_ref()
            .filter(|capsule| capsule.outcome != Outcome::Passed.key())
    }

    /// Renumbers the nodes, so that each fault hits the host with the recorded name. The faults of
    /// a removed host are dropped. Call it once.
    #[must_use]
    pub fn for_hosts_of(self, scenario: &dyn Scenario) -> Self {
        let hosts = scenario.premises(self.plan.seed).unwrap_or_default().hosts;
        self.for_hosts(&hosts, scenario.nodes_min())
    }

    pub(crate) fn for_hosts(mut self, new: &[&str], nodes: u32) -> Self {
        let Some(origin) = &mut self.origin else {
            return self;
        };
        let old = &origin.hosts;
        if old.is_empty() || new.is_empty() || *old == new {
            return self;
        }
        let members = 1..=self.plan.topology.nodes;
        let renumber = |node: NodeId| {
            // A disk, or a placeholder that is resolved during the run.
            if !members.contains(&node.0) {
                return Some(node);
            }
            let index = position(node.0 as usize - 1, old, new)?;
            Some(NodeId(index as u32 + 1)).filter(|node| node.0 <= nodes)
        };
        for plan in [&mut self.plan, &mut origin.plan] {
            plan.topology.nodes = nodes;
            plan.episodes = plan
                .episodes
                .iter()
                .filter_map(|episode| episode.renumbered(&renumber))
                .collect();
            for operation in &mut plan.operations {
                operation.node = renumber(operation.node).unwrap_or(NodeId(nodes));
            }
        }
        for anchor in &mut origin.anchors {
            anchor.node = anchor.node.and_then(renumber);
        }
        self
    }
}

/// Returns the new index of a node. The hosts whose names are gone count as renamed, in order.
fn position(index: usize, old: &[String], new: &[&str]) -> Option<usize> {
    let Some(name) = old.get(index) else {
        return Some(index - old.len() + new.len());
    };
    new.iter().position(|host| host == name).or_else(|| {
        let rank = old[..index]
            .iter()
            .filter(|host| !new.contains(&host.as_str()))
            .count();
        (0..new.len())
            .filter(|index| old.iter().all(|name| name != new[*index]))
            .nth(rank)
    })
}
