//! Classifies the application's calls by the objects that they concern.
//!
//! An object is *named* if the failure names it, and *related* if it may have affected a named one.
//! The cause of a failure is usually next to a *change* of such an object: a new holder or host, a
//! call of the former holder, a message that it handles twice, or a value that the failure quotes.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::application::Step;
use super::objects::{Catalog, Object, action};
use super::order::Class;
use super::spelling::Text;
use super::{Entry, Timeline};
use crate::diagnose::explain::Kind;
use crate::trace::annotation::{Action, ProgramEvent};

/// The number of calls on a named object, or with a named value, up to which all are anchors.
const FEW_CALLS_MAX: usize = 3;

/// The number of store calls that count as changes after a process has lost a lock: a read and a write.
const STALE_CALLS_MAX: usize = 2;

/// A [`Step`], the step of an actor, or a store call.
struct Call<'a> {
    position: usize,
    node: Option<NodeId>,
    objects: Vec<Object<'a>>,
    action: Action,
    source: Source,
    /// The part of its line that may mention other objects.
    text: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Step,
    Actor,
    /// A store call of a test's code.
    Store,
    /// A store call of the library or of a scenario.
    Internal,
}

/// The relevance of the calls of a run. All keys are positions in its timeline.
pub(super) struct Calls<'a> {
    catalog: Catalog<'a>,
    named: BTreeSet<Object<'a>>,
    related: BTreeSet<Object<'a>>,
    /// The class of each call, and its lane. Distances are counted within a lane, so that a busy
    /// object does not displace a quiet one.
    pub(super) classes: BTreeMap<usize, (Class, usize)>,
    /// The calls whose neighbours are relevant, if they are themselves.
    pub(super) anchors: BTreeSet<usize>,
    /// The messages that an actor has handled before.
    pub(super) repeats: BTreeSet<usize>,
    /// The calls that show a named or related object on a node.
    pub(super) hosts: BTreeMap<usize, (Object<'a>, NodeId)>,
}

impl<'a> Calls<'a> {
    /// Classifies the calls before the position `end`. `keys` are those of the conflicting
    /// operations, and replace the failure's `message` if there are any.
    pub(super) fn new(
        timeline: &'a Timeline<'a>,
        steps: &'a [Step<'a>],
        end: usize,
        message: &str,
        keys: &BTreeSet<Label>,
    ) -> Self {
        let catalog = Catalog::new(timeline);
        let entries = &timeline.entries[..end];
        let objects = entries.iter().flat_map(|entry| catalog.objects(*entry));
        let mut objects: BTreeSet<_> = objects.collect();
        let message = Text::new(message);
        let named = if keys.is_empty() {
            catalog.named(&objects, &message)
        } else {
            objects.retain(|object| keys.contains(catalog.spelling(*object).name));
            objects
        };
        let calls = collect(entries, steps, &catalog);
        let mut changes = changes(&calls);
        let mut this = Self {
            related: related(&calls, &changes, &named),
            catalog,
            named,
            classes: BTreeMap::new(),
            anchors: BTreeSet::new(),
            repeats: BTreeSet::new(),
            hosts: BTreeMap::new(),
        };
        let turns = stale_calls(&calls)
            .into_iter()
            .chain(this.with_values(&calls, &message));
        for position in turns {
            changes.entry(position).or_insert(Change::Turn);
        }
        for call in &calls {
            this.add(call, changes.get(&call.position).copied());
        }
        for object in &this.named {
            let own =
                |call: &&Call<'_>| call.source != Source::Internal && call.objects.contains(object);
            let own: Vec<_> = calls.iter().filter(own).map(|call| call.position).collect();
            if own.len() <= FEW_CALLS_MAX {
                this.anchors.extend(own);
            }
        }
        this
    }

    /// Returns whether an entry concerns a named object.
    pub(super) fn is_named(&self, entry: Entry<'a>) -> bool {
        let objects = self.catalog.objects(entry);
        objects.iter().any(|object| self.named.contains(object))
    }

    /// Returns whether a text contains the name of a named object.
    pub(super) fn is_mentioned(&self, text: &str) -> bool {
        let mut spellings = self
            .named
            .iter()
            .map(|object| self.catalog.spelling(*object));
        spellings.any(|spelling| {
            text.contains(spelling.name) && !Text::new(text).find(&spelling).is_empty()
        })
    }

    fn is_involved(&self, call: &Call<'a>) -> bool {
        let mut objects = call.objects.iter();
        objects.any(|object| self.named.contains(object) || self.related.contains(object))
    }

    /// Returns the calls that show a number of the message, unless many do.
    fn with_values(&self, calls: &[Call<'a>], message: &Text<'_>) -> Vec<usize> {
        let mut positions = Vec::new();
        for number in message.numbers() {
            // The line of a step has other numbers, such as its time.
            let has_values =
                |call: &&Call<'_>| matches!(call.source, Source::Actor | Source::Store);
            let found = calls.iter().filter(has_values).filter(|call| {
                call.text.contains(number)
                    && self.is_involved(call)
                    && Text::new(call.text).numbers().contains(number)
            });
            let found: Vec<_> = found
                .map(|call| call.position)
                .take(FEW_CALLS_MAX + 1)
                .collect();
            if found.len() <= FEW_CALLS_MAX {
                positions.extend(found);
            }
        }
        positions
    }

    fn add(&mut self, call: &Call<'a>, change: Option<Change>) {
        let named = self
            .named
            .iter()
            .position(|object| call.objects.contains(object));
        let is_involved = self.is_involved(call);
        let class = if call.source == Source::Internal {
            if named.is_none() {
                return;
            }
            Class::Write
        } else if is_involved && change.is_some() {
            Class::Change
        } else if call.action == Action::Fail && (is_involved || self.named.is_empty()) {
            Class::Failure
        } else if named.is_some() {
            Class::Named
        } else if is_involved || self.is_mentioned(call.text) {
            Class::Related
        } else if self.named.is_empty() || call.objects.is_empty() {
            Class::Other
        } else {
            Class::Unrelated
        };
        let lane = named.map_or(call.source as usize, |index| {
            Source::Internal as usize + index
        });
        self.classes.insert(call.position, (class, lane));
        let is_turn =
            call.action == Action::Fail || change.is_some_and(|part| part != Change::Before);
        if is_involved && is_turn {
            self.anchors.insert(call.position);
        }
        if change == Some(Change::Repeat) {
            self.repeats.insert(call.position);
        }
        if let (Some(object), Some(node)) = (call.objects.first(), call.node)
            && is_involved
            && call.source != Source::Internal
            && call.action != Action::Fail
        {
            self.hosts.insert(call.position, (*object, node));
        }
    }
}

fn collect<'a>(
    entries: &[Entry<'a>],
    steps: &'a [Step<'a>],
    catalog: &Catalog<'a>,
) -> Vec<Call<'a>> {
    let mut steps = steps.iter().peekable();
    let call = |(position, entry): (usize, &Entry<'a>)| {
        let (node, (source, text)) = match *entry {
            Entry::Record(record) => {
                let step = steps.next_if(|step| step.position == position)?;
                (record.node, (Source::Step, &step.line))
            }
            Entry::Annotation(annotation) => {
                let call = if let ProgramEvent::Actor { step, .. } = &annotation.event {
                    (Source::Actor, step)
                } else if let ProgramEvent::StoreCall(call) = &annotation.event {
                    let source = if call.is_from_user {
                        Source::Store
                    } else {
                        Source::Internal
                    };
                    (source, &call.request)
                } else {
                    return None;
                };
                (annotation.source.node, call)
            }
        };
        Some(Call {
            position,
            node,
            objects: catalog.objects(*entry),
            action: action(*entry),
            source,
            text,
        })
    };
    entries.iter().enumerate().filter_map(call).collect()
}

/// The part of a call in a change of its first object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    /// The acquisition of the previous holder or host.
    Before,
    /// Any other part, such as a loss, or an acquisition without a release before it.
    Turn,
    /// The second and last occurrence of a message, after any failed call or new host.
    Repeat,
}

fn changes(calls: &[Call<'_>]) -> BTreeMap<usize, Change> {
    let mut changes = BTreeMap::new();
    let mut holders = BTreeMap::<_, &Call<'_>>::new();
    let mut last_failure = None;
    // The positions of each message, and of the last failure before each of them.
    let mut messages = BTreeMap::<_, Vec<(usize, Option<usize>)>>::new();
    for call in calls {
        let Some(&object) = call.objects.first() else {
            continue;
        };
        match call.action {
            Action::Acquire => {
                if let Some(previous) = holders.insert(object, call) {
                    changes.entry(previous.position).or_insert(Change::Before);
                    changes.insert(call.position, Change::Turn);
                    last_failure = Some(call.position);
                }
            }
            Action::Release
                if holders
                    .get(&object)
                    .is_some_and(|holder| holder.node == call.node) =>
            {
                holders.remove(&object);
            }
            Action::Lose => {
                holders.entry(object).or_insert(call);
                changes.insert(call.position, Change::Turn);
            }
            Action::Fail => last_failure = Some(call.position),
            Action::Handle => {
                let occurrences = messages.entry((object, call.text)).or_default();
                occurrences.push((call.position, last_failure));
            }
            Action::Release | Action::ReplyUnsaved | Action::Save | Action::Other => {}
        }
    }
    for occurrences in messages.values() {
        if let [(first, earlier_failure), (second, failure)] = occurrences[..]
            && failure != earlier_failure
        {
            changes.extend([(first, Change::Turn), (second, Change::Repeat)]);
        }
    }
    changes
}

/// Returns the first store calls of each process on a node that has lost a lock or an election.
fn stale_calls(calls: &[Call<'_>]) -> Vec<usize> {
    let mut callers = BTreeMap::<_, Vec<_>>::new();
    let mut positions = Vec::new();
    for call in calls {
        let is_on_guard = call.objects.first().is_some_and(|object| object.is_guard());
        if is_on_guard && call.action == Action::Lose {
            callers.insert(call.node, Vec::new());
        } else if is_on_guard && call.action == Action::Acquire {
            callers.remove(&call.node);
        } else if let Some(earlier) = callers.get_mut(&call.node)
            && (call.source, call.action) == (Source::Store, Action::Other)
            && let Some(caller) = call.objects.last()
            && earlier.iter().filter(|other| **other == caller).count() < STALE_CALLS_MAX
        {
            earlier.push(caller);
            positions.push(call.position);
        }
    }
    positions
}

/// Returns the objects that may have affected the `named` ones, or else the failed assertion.
fn related<'a>(
    calls: &[Call<'a>],
    changes: &BTreeMap<usize, Change>,
    named: &BTreeSet<Object<'a>>,
) -> BTreeSet<Object<'a>> {
    let is_data = |object: &Object<'_>| {
        matches!(object, Object::Key(_) | Object::Primitive(Kind::Counter, _))
    };
    let names_guard = named.iter().any(|object| object.is_guard());
    let is_takeover = |call: &Call<'_>| {
        changes.contains_key(&call.position) && call.objects.iter().any(|object| object.is_guard())
    };
    let suspects_guard = names_guard || named.is_empty() && calls.iter().any(is_takeover);
    let names_data = named.iter().any(is_data);
    let mut related = BTreeSet::new();
    for call in calls.iter().filter(|call| call.source != Source::Internal) {
        let has_named = call.objects.iter().any(|object| named.contains(object));
        related.extend(call.objects.iter().filter(|object| {
            // No event shows which data a lock or an election guards.
            let may_guard = suspects_guard && is_data(object)
                || !names_guard && object.is_guard() && (names_data || is_takeover(call));
            may_guard || has_named && !matches!(object, Object::Process(_))
        }));
    }
    if named.is_empty() {
        // An assertion usually checks the result of the call before it.
        let of = |source| calls.iter().filter(move |call| call.source == source);
        let last_calls = [
            of(Source::Actor).next_back(),
            of(Source::Store).next_back(),
            of(Source::Store).rfind(|call| call.action == Action::Fail),
        ];
        for call in last_calls.into_iter().flatten() {
            related.extend(call.objects.first());
        }
    }
    related
}
