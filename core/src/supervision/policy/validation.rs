//! Spec validation.

use std::collections::BTreeSet;

use super::backoff::Backoff;
use super::intensity::RestartLimit;
use super::settings::{ChildPolicy, DynamicSupervisorFlags, SupervisorFlags};
use crate::label::Label;
use crate::types::{AutoShutdown, Restart};

/// An invalid spec. Nothing was started or changed, and retrying with the same spec will
/// not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpecError {
    /// A child has an empty id.
    #[error("a child has an empty id")]
    MissingId,
    /// Two children have the same id.
    #[error("child id `{child}` is used twice")]
    DuplicateId {
        /// The duplicate id.
        child: Label,
    },
    /// The intensity is above [`RestartLimit::INTENSITY_MAX`].
    #[error(
        "the restart intensity {intensity} is above the maximum of {}",
        RestartLimit::INTENSITY_MAX
    )]
    IntensityTooLarge {
        /// The requested intensity.
        intensity: u32,
    },
    /// The period of a restart limit is zero.
    #[error("the period of a restart limit is zero")]
    ZeroPeriod,
    /// A backoff has an invalid factor or jitter. See [`Backoff`].
    #[error(
        "invalid backoff: factor {factor} must be finite and non-negative, and jitter {jitter} \
         between 0 and 1"
    )]
    BadBackoff {
        /// The configured factor.
        factor: Label,
        /// The configured jitter.
        jitter: Label,
    },
    /// A child is significant, but its supervisor has
    /// [`AutoShutdown::Never`].
    #[error("child `{child}` is significant, but its supervisor has no auto-shutdown")]
    SignificantUnderNever {
        /// The child.
        child: Label,
    },
    /// A permanent child is significant. It would always be restarted, so its exit could
    /// never trigger a shutdown.
    #[error("child `{child}` is significant, so it must be transient or temporary")]
    SignificantPermanent {
        /// The child.
        child: Label,
    },
    /// A child of a dynamic supervisor is significant, has peers, or depends on another.
    #[error(
        "child `{child}` of a dynamic supervisor must not be significant, have peers or depend \
         on others"
    )]
    TiedDynamicChild {
        /// The child.
        child: Label,
    },
    /// A child names a peer that is not its sibling.
    #[error("child `{child}` has the peer `{peer}`, which is not a sibling")]
    UnknownPeer {
        /// The child.
        child: Label,
        /// The peer.
        peer: Label,
    },
    /// A child depends on one that is not a sibling declared earlier.
    #[error("child `{child}` depends on `{dependency}`, which is not a sibling declared earlier")]
    UnknownDependency {
        /// The child.
        child: Label,
        /// The unknown dependency.
        dependency: Label,
    },
    /// The spec of a nested supervisor is invalid.
    #[error("invalid spec for nested supervisor `{child}`")]
    Nested {
        /// The nested supervisor.
        child: Label,
        /// The error in the nested spec.
        #[source]
        source: Box<Self>,
    },
}

/// Validates a static supervisor's settings.
pub(crate) fn flags(flags: &SupervisorFlags) -> Result<(), SpecError> {
    limit(flags.limit)?;
    backoff(flags.backoff)
}

/// Validates a dynamic supervisor's settings.
pub(crate) fn dynamic_flags(flags: &DynamicSupervisorFlags) -> Result<(), SpecError> {
    limit(flags.limit)?;
    backoff(flags.backoff)
}

/// Validates children against each other and against their supervisor's settings.
pub(crate) fn children<'a>(
    children: impl Iterator<Item = &'a ChildPolicy> + Clone,
    flags: &SupervisorFlags,
) -> Result<(), SpecError> {
    for policy in children.clone() {
        child(policy, flags)?;
    }
    let ids = unique(children.clone())?;
    let mut earlier = BTreeSet::new();
    for policy in children {
        peers(policy, |peer| ids.contains(peer))?;
        dependencies(policy, |dependency| earlier.contains(dependency))?;
        earlier.insert(&policy.id);
    }
    Ok(())
}

/// Collects the children's ids, and fails on a duplicate.
pub(crate) fn unique<'a>(
    children: impl Iterator<Item = &'a ChildPolicy>,
) -> Result<BTreeSet<&'a Label>, SpecError> {
    let mut ids = BTreeSet::new();
    for policy in children {
        if !ids.insert(&policy.id) {
            return Err(SpecError::DuplicateId {
                child: policy.id.clone(),
            });
        }
    }
    Ok(ids)
}

/// Validates one child against its supervisor's settings.
pub(crate) fn child(policy: &ChildPolicy, flags: &SupervisorFlags) -> Result<(), SpecError> {
    any_child(policy)?;
    let child = || policy.id.clone();
    match (policy.significant, policy.restart, flags.auto_shutdown) {
        (false, _, _) => Ok(()),
        (true, Restart::Permanent, _) => Err(SpecError::SignificantPermanent { child: child() }),
        (true, Restart::Transient | Restart::Temporary, AutoShutdown::Never) => {
            Err(SpecError::SignificantUnderNever { child: child() })
        }
        (
            true,
            Restart::Transient | Restart::Temporary,
            AutoShutdown::AnySignificant | AutoShutdown::AllSignificant,
        ) => Ok(()),
    }
}

/// Checks that a child's peers are its siblings.
pub(crate) fn peers(
    policy: &ChildPolicy,
    is_sibling: impl Fn(&Label) -> bool,
) -> Result<(), SpecError> {
    let unknown = |peer: &&Label| **peer == policy.id || !is_sibling(peer);
    if let Some(peer) = policy.peers.iter().find(unknown) {
        return Err(SpecError::UnknownPeer {
            child: policy.id.clone(),
            peer: peer.clone(),
        });
    }
    Ok(())
}

/// Checks that a child's dependencies are earlier siblings.
pub(crate) fn dependencies(
    policy: &ChildPolicy,
    is_earlier: impl Fn(&Label) -> bool,
) -> Result<(), SpecError> {
    for dependency in &policy.dependencies {
        if !is_earlier(dependency) {
            return Err(SpecError::UnknownDependency {
                child: policy.id.clone(),
                dependency: dependency.clone(),
            });
        }
    }
    Ok(())
}

/// Validates a child of a dynamic supervisor.
pub(crate) fn dynamic_child(policy: &ChildPolicy) -> Result<(), SpecError> {
    any_child(policy)?;
    let has_relations = !policy.peers.is_empty() || !policy.dependencies.is_empty();
    if policy.significant || has_relations {
        return Err(SpecError::TiedDynamicChild {
            child: policy.id.clone(),
        });
    }
    Ok(())
}

fn any_child(policy: &ChildPolicy) -> Result<(), SpecError> {
    if policy.id.is_empty() {
        return Err(SpecError::MissingId);
    }
    policy.limit.map_or(Ok(()), limit)?;
    backoff(policy.backoff)
}

fn limit(limit: RestartLimit) -> Result<(), SpecError> {
    if limit.intensity > RestartLimit::INTENSITY_MAX {
        return Err(SpecError::IntensityTooLarge {
            intensity: limit.intensity,
        });
    }
    if limit.period.is_zero() {
        return Err(SpecError::ZeroPeriod);
    }
    Ok(())
}

fn backoff(backoff: Option<Backoff>) -> Result<(), SpecError> {
    match backoff {
        Some(backoff) if !backoff.is_valid() => Err(SpecError::BadBackoff {
            factor: backoff.factor.to_string().into(),
            jitter: backoff.jitter.to_string().into(),
        }),
        Some(_) | None => Ok(()),
    }
}
