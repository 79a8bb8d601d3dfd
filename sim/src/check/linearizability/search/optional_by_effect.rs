//! The optional operations of a sweep, grouped by their effect.
//!
//! An optional operation may take effect at any position from its invocation to its end, or not at
//! all. It *expires* when an operation that was invoked after its end is placed, because it would
//! have had to come first.
//!
//! Operations with the same call have the same effect, so the sweep need not try each of them. See
//! [`OptionalByEffect::candidates`].

use std::collections::BTreeMap;

use super::problem::{Item, NEVER};
use super::states::States;
use crate::check::linearizability::Model;

/// An optional operation.
struct Operation {
    /// Its index among the sweep's items.
    item: usize,
    invoked: u64,
    /// The last position at which it can take effect; [`NEVER`] if it does not expire.
    ended: u64,
    /// Whether it has taken effect in every remaining configuration.
    is_removed: bool,
}

/// A group of optional operations with the same call. Either all of them expire, or none does.
pub(crate) struct Kind {
    /// The index of an item with this call.
    pub(crate) item: usize,
    /// The resulting state, if it is independent of the previous state.
    pub(crate) result: Option<u32>,
    /// In invocation order.
    members: Vec<Member>,
}

struct Member {
    number: u32,
    /// The latest end among this member and those before it. It ascends, so a binary search can
    /// skip the members that have all expired.
    max_ended: u64,
}

/// The progress of one configuration, which determines the operations that it can place next.
#[derive(Clone, Copy)]
pub(crate) struct Progress<'a> {
    /// The position of the completion that the sweep is processing. The next operation must have
    /// been invoked before it.
    pub(crate) now: u64,
    /// The latest invocation among the placed operations. The next one must not end before it.
    pub(crate) latest: u64,
    /// The numbers of the placed optional operations, ascending.
    pub(crate) used: &'a [u32],
}

/// All optional operations of a sweep.
pub(crate) struct OptionalByEffect {
    pub(crate) kinds: Vec<Kind>,
    /// The indices of the kinds whose result depends on the previous state.
    pub(crate) non_overwriting: Vec<u32>,
    /// Sorted by end, so that the expired ones are a prefix. An operation's *number* is its index.
    operations: Vec<Operation>,
}

impl OptionalByEffect {
    pub(crate) fn new<M: Model>(
        model: &M,
        items: &[Item<'_, M>],
        states: &mut States<'_, M>,
    ) -> Self {
        let optional = items.iter().enumerate().filter(|(_, item)| !item.required);
        let mut operations: Vec<Operation> = optional
            .map(|(index, item)| Operation {
                item: index,
                invoked: item.invoked,
                ended: item.ended,
                is_removed: false,
            })
            .collect();
        operations.sort_by_key(|operation| (operation.ended, operation.invoked));

        // An operation that never expires would keep `max_ended` at its maximum for all later
        // members, so such operations form kinds of their own.
        let mut groups: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for (number, operation) in (0..).zip(&operations) {
            let never_expires = operation.ended == NEVER;
            let key = (items[operation.item].call, never_expires);
            groups.entry(key).or_default().push(number);
        }

        let mut initial = None;
        let mut kinds = Vec::with_capacity(groups.len());
        for ((call, _), numbers) in groups {
            let members = members(numbers, &operations);
            // An overwrite has the same result in every state, so any state shows it.
            let result = if model.overwrites(call, None) {
                model.step(initial.get_or_insert_with(|| model.initial()), call, None)
            } else {
                None
            };
            kinds.push(Kind {
                item: operations[members[0].number as usize].item,
                result: result.map(|state| states.number(state)),
                members,
            });
        }
        let non_overwriting = (0..).zip(&kinds).filter(|(_, kind)| kind.result.is_none());
        Self {
            non_overwriting: non_overwriting.map(|(index, _)| index).collect(),
            kinds,
            operations,
        }
    }

    /// Returns how many operations have expired once one invoked at `latest` is placed.
    pub(crate) fn expired(&self, latest: u64) -> u32 {
        self.operations
            .partition_point(|operation| operation.ended < latest) as u32
    }

    /// Returns whether placing an operation invoked at `invoked` expires no optional
    /// operation that had not expired at `latest`.
    pub(crate) fn expires_none(&self, latest: u64, invoked: u64) -> bool {
        invoked <= latest || self.expired(invoked) == self.expired(latest)
    }

    /// Makes an operation unavailable in all configurations.
    pub(crate) fn remove(&mut self, number: u32) {
        self.operations[number as usize].is_removed = true;
    }

    pub(crate) fn invoked(&self, number: u32) -> u64 {
        self.operations[number as usize].invoked
    }

    /// Replaces the contents of `candidates` with the members of a kind that are worth placing next.
    ///
    /// An available member B is omitted if another one, A, was invoked no later and ends no later.
    /// This loses no linearization. In one that places B next, A can take its place: the effect is
    /// the same, and A's earlier invocation expires nothing that B's does not. If A is placed later
    /// in it, B can take that place in turn: B ends no earlier than A, and its invocation expires
    /// nothing that it did not in the original order.
    pub(crate) fn candidates(
        &self,
        kind: usize,
        progress: Progress<'_>,
        candidates: &mut Vec<u32>,
    ) {
        let Progress { now, latest, used } = progress;
        candidates.clear();
        let members = &self.kinds[kind].members;
        let first = members.partition_point(|member| member.max_ended < latest);
        // The earliest end among the candidates so far, which were all invoked no later.
        let mut earliest_end = None;
        for &Member { number, .. } in &members[first..] {
            let operation = &self.operations[number as usize];
            // No later member can end before a candidate that ends by its invocation, or before
            // one of a kind that never expires.
            let is_rest_omitted =
                earliest_end.is_some_and(|end| operation.invoked >= end || end == NEVER);
            if operation.invoked >= now || is_rest_omitted {
                break;
            }
            let is_available = operation.ended >= latest
                && !operation.is_removed
                && used.binary_search(&number).is_err();
            if is_available && earliest_end.is_none_or(|end| operation.ended < end) {
                earliest_end = Some(operation.ended);
                candidates.push(number);
            }
        }
    }
}

/// Returns the operations with the given numbers as the members of a kind.
fn members(mut numbers: Vec<u32>, operations: &[Operation]) -> Vec<Member> {
    numbers.sort_by_key(|number| operations[*number as usize].invoked);
    let mut members = Vec::with_capacity(numbers.len());
    let mut max_ended = 0;
    for number in numbers {
        max_ended = operations[number as usize].ended.max(max_ended);
        members.push(Member { number, max_ended });
    }
    members
}
