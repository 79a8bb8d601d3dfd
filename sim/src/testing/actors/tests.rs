//! Tests of the check of one actor's calls against the order of its handlers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use steadfast::Label;
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};

use super::checker::check_actor;
use super::handling_order::Handled;
use super::model::ActorModel;
use super::requests::{Calls, OPERATION};
use crate::check::linearizability::Verdict;
use crate::history::{Invocation, Moment, Operation, Outcome, Value, Vocabulary};
use crate::trace::fixture::pid;

/// Appends a digit, and replies with the earlier ones.
#[derive(Default, Serialize, Deserialize)]
struct Digits(u64);

#[derive(Serialize, Deserialize)]
enum Append {
    Visible(u64),
    Skipped(#[serde(skip)] u64),
}

impl Actor for Digits {
    type Message = Append;
    type Reply = u64;

    async fn handle(&mut self, message: Append, _: &mut ActorContext<Self>) -> ActorResult<u64> {
        let (Append::Visible(digit) | Append::Skipped(digit)) = message;
        let earlier = self.0;
        self.0 = earlier * 10 + digit;
        Ok(earlier)
    }
}

impl ClusterActor for Digits {
    const NAME: &str = "digits";
}

/// Checks concurrent calls with the digits from 1 on, given their replies and the digits that each
/// instance has handled. A call without a reply is indeterminate.
fn check(
    message: fn(u64) -> Append,
    replies: &[Option<u64>],
    instances: &[&[i64]],
    steps: u64,
) -> (Verdict, String) {
    let model = ActorModel::new::<Digits>(Arc::new(Calls(Box::new(message))));
    let name = Label::from("x");
    let call = |digit| {
        let invocation = Invocation {
            process: &name,
            op: OPERATION,
            key: Some(&name),
            value: &Value::Int(digit),
        };
        model.call(invocation).unwrap()
    };
    let operations = Vec::from_iter((1..).zip(replies).map(|(digit, reply)| Operation {
        process: format!("c{digit}").into(),
        key: name.clone(),
        call: call(digit),
        outcome: reply.map_or(Outcome::Unknown, |reply| Outcome::Ok(reply.to_string())),
        invoked: Moment::at(digit.unsigned_abs()),
        completed: Some(Moment::at(100 + digit.unsigned_abs())),
    }));
    let handled = Handled::from_iter((0..).zip(instances).map(|(local, digits)| {
        let digests = digits.iter().map(|digit| call(*digit).digest);
        (pid(1, local), digests.collect())
    }));
    let operations = Vec::from_iter(&operations);
    check_actor(&model, name.clone(), &operations, Some(&handled), steps)
}

/// Enough to follow a handled order, but not to try the orders of six indeterminate calls.
const FEW_STEPS: u64 = 200;
const MANY_STEPS: u64 = 100_000;

/// Six indeterminate calls, and a reply that shows their order.
fn revealed(digits: u64) -> Vec<Option<u64>> {
    [vec![None; 6], vec![Some(digits)]].concat()
}

fn witness((verdict, caveat): (Verdict, String)) -> String {
    let Verdict::Illegal(witness) = verdict else {
        panic!("expected a witness, not {verdict:?}");
    };
    format!("{caveat}{}", witness.text("record"))
}

#[test]
fn handled_order_passes_without_the_messages_that_an_instance_has_lost() {
    let instances: [&[_]; 2] = [&[6, 5, 4], &[3, 2, 1, 7]];
    let result = check(Append::Visible, &revealed(65_321), &instances, FEW_STEPS);
    assert_eq!(result.0, Verdict::Linearizable);
}

#[test]
fn invalid_handled_order_passes_if_another_order_is_valid() {
    let result = check(Append::Visible, &[Some(2), Some(0)], &[&[1, 2]], MANY_STEPS);
    assert_eq!(result.0, Verdict::Linearizable);
}

#[test]
fn lost_change_fails_with_a_proven_witness_if_no_order_is_valid() {
    let instances: [&[_]; 2] = [&[1], &[2]];
    let result = check(Append::Visible, &[Some(0), Some(0)], &instances, MANY_STEPS);
    let witness = witness(result);
    assert!(witness.starts_with("key \"x\": no order"), "{witness}");
}

#[test]
fn inconclusive_search_for_another_order_fails_and_names_its_bound() {
    let instances: [&[_]; 1] = [&[1, 2, 3, 4, 5, 6, 7]];
    let result = check(Append::Visible, &revealed(654_321), &instances, FEW_STEPS);
    let witness = witness(result);
    assert!(witness.contains("bound of 200 steps was hit"), "{witness}");
    assert!(witness.contains("-> 654321"), "{witness}");
}

#[test]
fn handled_messages_that_do_not_match_the_calls_get_the_full_search() {
    let missing: &[_] = &[1, 2, 3, 4, 5, 6];
    let repeated: &[_] = &[1, 2, 3, 4, 5, 6, 7, 7];
    for handled in [missing, repeated] {
        let result = check(Append::Visible, &revealed(654_321), &[handled], FEW_STEPS);
        assert_eq!(result.0, Verdict::Linearizable, "{handled:?}");
    }
}

#[test]
fn messages_that_differ_only_in_a_skipped_field_are_not_interchangeable() {
    let replies = [None, None, Some(2)];
    let result = check(Append::Skipped, &replies, &[&[2, 3]], MANY_STEPS);
    assert_eq!(result.0, Verdict::Linearizable);
}
