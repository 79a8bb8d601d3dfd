//! Logs membership events.

use super::emit::{Source, emit, facts};
use super::peers::Away;
use super::words::milliseconds;
use crate::event::MembershipEvent;

/// Logs a membership event. `away` is the outage of a member that is up again.
pub(super) fn membership(source: Source, event: &MembershipEvent, away: Option<Away>) {
    use MembershipEvent as M;
    let away_ms = away.map(|away| milliseconds(away.lasted));
    let suppressed = away.map(|away| away.suppressed);
    facts! { source, event;
        M::MemberUp { member } => info "member.up" (%member, away_ms, suppressed);
        M::MemberSuspected { member } => debug "member.suspected" (%member);
        M::MemberRefuted { member } => debug "member.refuted" (%member);
        M::MemberDown { member } => warn "member.down" (%member);
        M::MemberLeft { member } => info "member.left" (%member);
        M::IdentityRenewed { member, generation } => warn "membership.identity_renewed"
            (%member, generation);
        M::Departed { member } => info "membership.departed" (%member);
        M::ForeignCluster { peer } => warn "membership.foreign_cluster" (%peer);
    }
}
