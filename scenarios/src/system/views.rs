//! A checker that compares the nodes' views of the cluster's children, revision by revision.
//!
//! A node reads its view from the store when it starts and after a compaction, and otherwise
//! follows a watch. So each view is compared both with other watches and with the store itself.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use steadfast::__private::audit::{ClusterEvidence, Evidence};
use steadfast::Label;
use steadfast::membership::Member;
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::Record;

use crate::common::{checker_metadata, invariants, listed};

invariants! {
    VIEWS_AGREE = "views_agree_at_each_revision": "views agree at each revision";
}

/// The contents that one node had for a range of revisions.
struct Span {
    node: Member,
    revisions: RangeInclusive<u64>,
    contents: Vec<(Label, u64)>,
}

#[derive(Default)]
pub(super) struct Views {
    spans: Vec<Span>,
    /// The last revision and the index of each span.
    ends: BTreeSet<(u64, usize)>,
    /// The index of each node's latest span.
    latest: BTreeMap<Member, usize>,
    violation: Option<(String, [Member; 2])>,
}

impl Views {
    /// Compares a new or extended span with those that overlap it, and adds it to `ends`.
    fn compare(&mut self, index: usize) {
        let span = &self.spans[index];
        for (_, other) in self.ends.range((*span.revisions.start(), 0)..) {
            let other = &self.spans[*other];
            let first = *span.revisions.start().max(other.revisions.start());
            let last = *span.revisions.end().min(other.revisions.end());
            if first <= last && span.contents != other.contents {
                let only_in = |one: &Span, other: &Span| {
                    let entries = one.contents.iter();
                    let entries = entries.filter(|entry| !other.contents.contains(entry));
                    let entries = entries.map(|(name, revision)| format!("{name} r{revision}"));
                    format!("only {} has {}", one.node, listed(entries))
                };
                let detail = format!(
                    "at r{first}, {} and {}",
                    only_in(span, other),
                    only_in(other, span)
                );
                self.violation
                    .get_or_insert((detail, [span.node, other.node]));
                break;
            }
        }
        self.ends.insert((*span.revisions.end(), index));
    }
}

impl Checker for Views {
    checker_metadata!(name: "whole_system", reads_traffic: false);

    fn observe(&mut self, _: &Record, findings: &mut Findings) {
        if let Some((detail, nodes)) = self.violation.take() {
            let subjects = nodes.map(|member| Subject::Node(member.node));
            findings.violated_by(VIEWS_AGREE, detail, subjects);
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        let Evidence::Cluster(ClusterEvidence::View {
            from,
            revision,
            is_loaded,
            contents,
        }) = evidence
        else {
            return;
        };
        let previous = self.latest.insert(*from, self.spans.len());
        if !is_loaded && let Some(previous) = previous {
            let revisions = &mut self.spans[previous].revisions;
            self.ends.remove(&(*revisions.end(), previous));
            *revisions = *revisions.start()..=revision.saturating_sub(1);
            self.compare(previous);
        }
        self.spans.push(Span {
            node: *from,
            revisions: *revision..=*revision,
            contents: contents.clone(),
        });
        self.compare(self.spans.len() - 1);
    }
}
