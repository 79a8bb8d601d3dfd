//! Property tests of the state machine's snapshots and bounded history.

use std::time::Duration;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::{Command, Machine};
use crate::store::{
    Change, Changes, Compare, KeyRange, LeaseId, Limits, Operand, Operation, Read, Relation,
    Revision, Transaction, check,
};

fn key() -> impl Strategy<Value = String> {
    "[ab]{1,2}"
}

fn range() -> impl Strategy<Value = KeyRange> {
    prop_oneof![
        4 => key().prop_map(KeyRange::key),
        2 => "[ab]{0,2}".prop_map(KeyRange::prefix),
        1 => (key(), key()).prop_map(|(start, end)| KeyRange::between(start, end)),
        1 => key().prop_map(KeyRange::since),
    ]
}

fn lease() -> impl Strategy<Value = LeaseId> {
    (1..4_u64).prop_map(LeaseId)
}

fn revision() -> impl Strategy<Value = Revision> {
    (0..24_u64).prop_map(Revision)
}

fn compare() -> impl Strategy<Value = Compare> {
    use Relation::{Equal, Greater, Less, NotEqual};
    let relation = prop_oneof![Just(Equal), Just(NotEqual), Just(Less), Just(Greater)];
    let operand = prop_oneof![
        "[xy]".prop_map(|value| Operand::Value(value.into())),
        (0..4_u64).prop_map(Operand::Version),
        revision().prop_map(Operand::CreateRevision),
        revision().prop_map(Operand::ModRevision),
        option::of(lease()).prop_map(Operand::Lease),
    ];
    (range(), relation, operand)
        .prop_map(|(range, relation, operand)| Compare::new(range, relation, operand))
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        4 => (key(), "[xy]", option::weighted(0.4, lease())).prop_map(|(key, value, lease)| {
            Operation::Put { key: key.into(), value: value.into(), lease }
        }),
        2 => range().prop_map(Operation::Delete),
        1 => range().prop_map(|range| Operation::Read(Read::new(range))),
    ]
}

fn transaction() -> impl Strategy<Value = Transaction> {
    let operations = |len_max| vec(operation(), 0..len_max);
    (vec(compare(), 0..3), operations(4), operations(3))
        .prop_map(|(compares, success, failure)| {
            Transaction::when(compares).then(success).otherwise(failure)
        })
        .prop_filter("within the limits", |transaction| {
            check::transaction(&Limits::default(), transaction).is_ok()
        })
}

fn command() -> impl Strategy<Value = Command> {
    let ttl = Duration::from_secs(1);
    prop_oneof![
        8 => transaction().prop_map(Command::Transact),
        3 => option::of(lease()).prop_map(move |lease| Command::Grant { lease, ttl }),
        1 => lease().prop_map(Command::Revoke),
        1 => (vec(lease(), 0..4), 0..9_u64)
            .prop_map(|(leases, grants)| Command::Expire { leases, grants }),
        1 => revision().prop_map(Command::Compact),
    ]
}

fn machine_after(commands: Vec<Command>) -> Machine {
    let mut machine = Machine::new(Limits::default());
    for command in commands {
        machine.apply(command.into());
    }
    machine
}

/// Strips previous values, which compaction may remove.
fn without_previous(mut changes: Changes) -> Changes {
    for change in &mut changes.changes {
        match change {
            Change::Put { previous, .. } | Change::Deleted { previous, .. } => *previous = None,
        }
    }
    changes
}

fn replay(machine: &Machine, range: &KeyRange, mut from: Revision) -> Vec<Changes> {
    let mut all = Vec::new();
    while let Some(changes) = machine.next_changes(range, from) {
        from = changes.revision.next();
        all.push(without_previous(changes));
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::__private::few_or_all(32, 256)))]

    #[test]
    fn snapshot_restores_an_equal_machine(
        before in vec(command(), 0..16),
        after in vec(command(), 1..8),
    ) {
        let mut machine = machine_after(before);
        let bytes = machine.snapshot();
        let mut restored = Machine::from_snapshot(&bytes).unwrap();
        prop_assert_eq!(&restored, &machine);
        for command in after {
            let proposal: super::Proposal = command.into();
            prop_assert_eq!(restored.apply(proposal.clone()), machine.apply(proposal));
        }
        prop_assert_eq!(restored.snapshot(), machine.snapshot());
    }

    #[test]
    fn bounded_history_compacts_only_its_oldest_revisions(
        commands in vec(command(), 1..32),
        history_len_max in 1..6_usize,
    ) {
        let limits = Limits::default().history_len_max(history_len_max);
        let mut bounded = Machine::new(limits);
        let mut full = Machine::new(Limits::default());
        let all = KeyRange::all();
        for command in commands {
            if matches!(command, Command::Compact(_)) {
                continue;
            }
            let response = bounded.apply(command.clone().into()).answer;
            prop_assert_eq!(response, full.apply(command.into()).answer);
            let from = bounded.compacted().max(Revision::FIRST);
            prop_assert_eq!(replay(&bounded, &all, from), replay(&full, &all, from));
            for revision in from.0..=full.revision().0 {
                let read = Read::new(KeyRange::all()).at(Revision(revision));
                prop_assert_eq!(bounded.read(&read), full.read(&read));
            }
            let changes: usize = replay(&bounded, &all, from).iter().map(|c| c.changes.len()).sum();
            let newest = replay(&bounded, &all, bounded.revision());
            let newest: usize = newest.iter().map(|c| c.changes.len()).sum();
            prop_assert!(changes <= history_len_max.max(newest), "{} changes are kept", changes);
        }
    }

    #[test]
    fn altered_or_truncated_snapshot_is_rejected(
        commands in vec(command(), 0..8),
        offset: prop::sample::Index,
        flip in 1..=255_u8,
        cut: prop::sample::Index,
    ) {
        let bytes = machine_after(commands).snapshot();
        let mut altered = bytes.clone();
        altered[offset.index(bytes.len())] ^= flip;
        prop_assert!(Machine::from_snapshot(&altered).is_err());
        prop_assert!(Machine::from_snapshot(&bytes[..cut.index(bytes.len())]).is_err());
    }
}
