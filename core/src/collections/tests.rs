//! Compares the collections with those of the standard library.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

use proptest::prelude::*;

use super::{Entry, SortedMap, SortedSet};

/// A value so large that a chunk holds only 19 entries.
type Value = (u16, [[u64; 32]; 4]);

#[derive(Clone, Debug)]
enum Step {
    Insert(u16),
    InsertRun(u16, u16),
    Remove(u16),
    RemoveRun(u16, u16),
    Count(u16),
    PopFirst,
    RetainMultiples(u16),
    KeepBelow(u16),
    KeepFrom(u16),
    Range(Bound<u16>, Bound<u16>),
    ExtractMultiples(u16, u16, u16),
}

fn step() -> impl Strategy<Value = Step> {
    let key = || 0..300_u16;
    let bound = move || {
        prop_oneof![
            key().prop_map(Bound::Included),
            key().prop_map(Bound::Excluded),
            Just(Bound::Unbounded),
        ]
    };
    prop_oneof![
        8 => key().prop_map(Step::Insert),
        6 => (key(), 0..60_u16).prop_map(|(first, count)| Step::InsertRun(first, count)),
        4 => key().prop_map(Step::Remove),
        2 => (key(), 0..60_u16).prop_map(|(first, count)| Step::RemoveRun(first, count)),
        4 => key().prop_map(Step::Count),
        2 => Just(Step::PopFirst),
        1 => (1..50_u16).prop_map(Step::RetainMultiples),
        2 => (key(), 0..60_u16, 1..4_u16)
            .prop_map(|(first, count, factor)| Step::ExtractMultiples(first, count, factor)),
        1 => key().prop_map(Step::KeepBelow),
        1 => key().prop_map(Step::KeepFrom),
        8 => (bound(), bound()).prop_map(|(start, end)| Step::Range(start, end)),
    ]
}

/// Takes items alternately from both ends.
fn from_both_ends<T>(mut items: impl DoubleEndedIterator<Item = T>) -> Vec<T> {
    let mut taken = Vec::new();
    while let Some(first) = items.next() {
        taken.push(first);
        taken.extend(items.next_back());
    }
    taken
}

fn apply(step: &Step, map: &mut SortedMap<u16, Value>, model: &mut BTreeMap<u16, Value>) {
    let value = (model.len() as u16, Default::default());
    match *step {
        Step::Insert(key) => assert_eq!(map.insert(key, value), model.insert(key, value)),
        Step::InsertRun(first, count) => {
            map.extend((first..first + count).map(|key| (key, value)));
            model.extend((first..first + count).map(|key| (key, value)));
        }
        Step::Remove(key) => {
            assert_eq!(map.get(&key), model.get(&key));
            assert_eq!(map.get_by(|other| other.cmp(&key)), model.get(&key));
            assert_eq!(map.remove(&key), model.remove(&key));
        }
        Step::RemoveRun(first, count) => {
            for key in first..first + count {
                assert_eq!(map.remove_entry(&key), model.remove_entry(&key));
            }
        }
        Step::Count(key) => {
            map.entry(key).or_default().0 += 1;
            model.entry(key).or_default().0 += 1;
        }
        Step::PopFirst => assert_eq!(map.pop_first(), model.pop_first()),
        Step::RetainMultiples(factor) => {
            map.retain(|key, _| key.is_multiple_of(factor));
            model.retain(|key, _| key.is_multiple_of(factor));
        }
        Step::KeepBelow(key) => assert!(map.split_off(&key).into_iter().eq(model.split_off(&key))),
        Step::KeepFrom(key) => {
            *map = map.split_off(&key);
            *model = model.split_off(&key);
        }
        Step::Range(start, end) => {
            let range = (start, end);
            let expected = model.iter().filter(|(key, _)| range.contains(*key));
            let keys = expected.clone().map(|(key, _)| key);
            assert!(map.range_mut(range).map(|(key, _)| key).eq(keys));
            assert_eq!(from_both_ends(map.range(range)), from_both_ends(expected));
        }
        Step::ExtractMultiples(first, count, factor) => {
            let select = |key: &u16, _: &mut Value| key.is_multiple_of(factor);
            let expected = model.extract_if(first..first + count, select);
            assert!(map.extract_if(first..first + count, select).eq(expected));
        }
    }
}

proptest! {
    #[test]
    fn map_behaves_as_a_btree_map(steps in prop::collection::vec(step(), 0..60)) {
        let mut map = SortedMap::new();
        let mut model = BTreeMap::new();
        for step in &steps {
            apply(step, &mut map, &mut model);
            prop_assert_eq!(map.len(), model.len());
            prop_assert!(map.iter().eq(&model));
            prop_assert!(map.keys().rev().eq(model.keys().rev()));
            prop_assert_eq!(map.first_key_value(), model.first_key_value());
            prop_assert_eq!(map.last_key_value(), model.last_key_value());
        }
    }

    #[test]
    fn accessors_are_those_of_a_btree_map(entries: Vec<(u8, u8)>, key: u8) {
        let mut map = SortedMap::from_iter(entries.clone());
        let mut model = BTreeMap::from_iter(entries);
        prop_assert_eq!(map.values().last(), model.values().last());
        let mut ours = map.iter();
        let mut standard = model.iter();
        prop_assert_eq!(ours.next(), standard.next());
        prop_assert_eq!(ours.next_back(), standard.next_back());
        prop_assert_eq!(ours.size_hint(), standard.size_hint());
        let mut shorter = map.clone();
        let rest = shorter.split_off(&key);
        prop_assert_eq!(shorter == map, rest.is_empty());
        if let Entry::Occupied(entry) = map.entry(key) {
            prop_assert_eq!(Some(entry.remove_entry()), model.remove_entry(&key));
        }
    }

    #[test]
    fn set_relations_are_those_of_a_btree_set(
        left in prop::collection::vec(0..4_u8, 0..8),
        right in prop::collection::vec(0..4_u8, 0..8),
    ) {
        let sets = [&left, &right].map(SortedSet::from_iter);
        let models = [&left, &right].map(BTreeSet::from_iter);
        prop_assert!(sets[0].difference(&sets[1]).eq(models[0].difference(&models[1])));
        prop_assert!(sets[0].intersection(&sets[1]).eq(models[0].intersection(&models[1])));
        prop_assert_eq!(sets[0].is_subset(&sets[1]), models[0].is_subset(&models[1]));
    }

    #[test]
    fn encoding_and_debug_output_are_those_of_the_standard_types(entries: Vec<(u8, u8)>) {
        let ours = (SortedMap::from_iter(entries.clone()), SortedSet::from_iter(entries.clone()));
        let standard = (BTreeMap::from_iter(entries.clone()), BTreeSet::from_iter(entries));
        let bytes = postcard::to_stdvec(&standard).unwrap();
        prop_assert_eq!(&postcard::to_stdvec(&ours).unwrap(), &bytes);
        prop_assert_eq!(format!("{ours:?}"), format!("{standard:?}"));
        prop_assert_eq!(Ok(ours), postcard::from_bytes(&bytes));
    }

}
