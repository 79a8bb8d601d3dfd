//! Operations that begin between two steps of another procedure.
//!
//! A *cue* is an operation of the plan with the action `@step`. The operation after it begins at a rare
//! step, or else at its own time. A cue therefore delays nothing, and shrinking can remove it on its
//! own. Stored plans also have cues that name an event, as in `@store.led`.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::__private::{RARE_STEP, next_event};
use steadfast_sim::{Operation, Plan, World};

use super::Rng;

const MARK: char = '@';

/// Puts a cue before some operations in half of the plans. The operations must be in their final order.
pub(crate) fn add_cues(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "cues");
    let share = rng.one_of(&[0.0, 0.0, 0.2, 0.6]);
    for operation in std::mem::take(&mut plan.operations) {
        if rng.chance(share) {
            plan.operations.push(Operation {
                action: format!("{MARK}{RARE_STEP}").into(),
                value: rng.between(0, u32::MAX.into()),
                ..operation
            });
        }
        plan.operations.push(operation);
    }
}

/// Extends the actions that a scenario knows by the cues, which it reads with [`planned`].
pub(crate) fn or(is_known: fn(&str) -> bool) -> impl Fn(&str) -> bool {
    move |action| action.starts_with(MARK) || is_known(action)
}

/// Returns a number of events to ignore, which selects a step of the procedure that emits them.
pub(crate) fn skipped_events(rng: &mut Rng) -> u32 {
    let max = rng.one_of(&[0, 2, 8]);
    rng.between(0, max) as u32
}

/// An operation with its cue.
pub(crate) struct Planned<'a> {
    pub(crate) operation: &'a Operation,
    /// The event, and the seed of the other choices.
    cue: Option<(&'a str, u64)>,
}

/// Returns the operations of a plan that are not cues.
pub(crate) fn planned(plan: &Plan) -> Vec<Planned<'_>> {
    let mut planned = Vec::new();
    let mut cue = None;
    for operation in &plan.operations {
        match operation.action.strip_prefix(MARK) {
            Some(event) => cue = Some((operation.at, (event, operation.value))),
            // A search may have moved or removed the operation of a cue.
            None => planned.push(Planned {
                operation,
                cue: cue
                    .take()
                    .and_then(|(at, cue)| (at == operation.at).then_some(cue)),
            }),
        }
    }
    planned
}

impl<'a> Planned<'a> {
    pub(crate) const fn has_cue(&self) -> bool {
        self.cue.is_some()
    }

    /// Returns the operation once it is due.
    pub(crate) async fn due(&self, world: &World) -> &'a Operation {
        self.wait(world, self.operation.at).await;
        self.operation
    }

    /// Waits for the cue, or until `deadline`.
    pub(crate) async fn wait(&self, world: &World, deadline: Duration) {
        let Some((event, seed)) = self.cue else {
            return world.sleep_until(deadline).await;
        };
        let mut rng = Rng::new(seed, "cue");
        // Frequent events need a short wait to stay spread out, and rare ones a long one.
        let lead = Duration::from_millis(rng.one_of(&[300, 1_000, 3_000]));
        let start = deadline.saturating_sub(lead).max(Rng::FIRST_OPERATION);
        world.sleep_until(start.min(deadline)).await;
        let node = rng.chance(0.7).then_some(self.operation.node);
        let limit = deadline.saturating_sub(world.time());
        await_event(world, event, node, limit, &mut rng).await;
    }
}

/// Waits for some occurrence of an event, for at most `limit`.
pub(crate) async fn await_event(
    world: &World,
    event: &str,
    node: Option<NodeId>,
    limit: Duration,
    rng: &mut Rng,
) {
    let occurrence = next_event(world, &[event], node, skipped_events(rng));
    if let Some(node) = world.within(limit, occurrence).await {
        world.note(format!("the workload reacts to `{event}` on {node}"));
    }
}

#[cfg(test)]
mod tests {
    use steadfast::process::ProcessSpec;

    use super::*;

    const EVENT_AT: Duration = Duration::from_millis(900);
    const PLANNED_AT: Duration = Duration::from_secs(1);

    /// Asserts the time at which an operation is due, if many processes named `a` start before it.
    fn assert_due(event: &'static str, expected: Duration) {
        steadfast_sim::test("cue")
            .no_faults()
            .seeds(0..3)
            .run(move |world: World| async move {
                let operation = |action: &str| Operation {
                    at: PLANNED_AT,
                    node: NodeId(1),
                    action: action.into(),
                    value: world.plan().seed,
                };
                let mut plan = Plan::new("cue", 0, 1);
                plan.operations = vec![operation(&format!("{MARK}{event}")), operation("act")];
                let spawn = async {
                    world.sleep_until(EVENT_AT).await;
                    let node = world.node(NodeId(1)).unwrap();
                    for _ in 0..9 {
                        node.start(ProcessSpec::new("a"), async |_| ()).unwrap();
                    }
                };
                let wait = async {
                    assert_eq!(planned(&plan)[0].due(&world).await.action, "act");
                    assert_eq!(world.time().as_millis(), expected.as_millis());
                };
                futures_util::future::join(spawn, wait).await;
                Ok(())
            });
    }

    #[test]
    fn operation_begins_at_its_event() {
        assert_due("process.spawned a", EVENT_AT);
    }

    #[test]
    fn operation_begins_at_its_time_without_its_event() {
        assert_due("process.spawned b", PLANNED_AT);
    }
}
