//! An exhaustive search of a queue whose child restarts on another node, and then moves to this one.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

use super::*;
use crate::runtime::Incarnation;

const OWN: NodeId = NodeId(1);
const OTHER: NodeId = NodeId(2);
/// The number of the child's last instance, which is the only one on this node.
const LOCAL: u64 = 2;
const LETTERS: usize = 3;

fn instance(local: u64) -> ProcessId {
    ProcessId {
        node: if local == LOCAL { OWN } else { OTHER },
        incarnation: Incarnation(1),
        local,
    }
}

/// A request or its response. A letter is identified by its position, which is also its request ID.
#[derive(Clone, Copy, Hash)]
enum Packet {
    Message(usize, Option<ProcessId>),
    Locate,
    Settled(usize, bool),
    Located(Option<ProcessId>),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Outcome {
    Delivered,
    NotDelivered,
    Unknown,
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Submit,
    /// The instance closes its mailbox, or its successor starts.
    Move,
    UpdateView,
    Receive,
    Respond,
    /// The local mailbox accepts the letter that waits.
    Admit,
    Wake,
    Tick,
    // The queue must drain without the following.
    Cancel(usize),
    Disconnect,
    Expire,
}

#[derive(Clone, Default, Hash)]
struct World {
    is_late: bool,
    instance: u64,
    is_closed: bool,
    is_seen_here: bool,
    requests: VecDeque<Packet>,
    responses: VecDeque<Packet>,
    located: Option<Packet>,
    offered: Option<usize>,
    submitted: usize,
    accepted: [bool; LETTERS],
    detached: [bool; LETTERS],
    outcomes: [Option<Outcome>; LETTERS],
}

impl World {
    fn accept(&mut self, letter: usize) {
        assert!(
            !self.accepted[letter..].contains(&true),
            "reordered or repeated"
        );
        self.accepted[letter] = true;
    }

    fn receive(&mut self) {
        let is_running = !self.is_closed && self.instance != LOCAL;
        let running = is_running.then(|| instance(self.instance));
        let response = match self.requests.pop_front() {
            Some(Packet::Message(letter, to)) => {
                let is_accepted = is_running && (to.is_none() || to == running);
                if is_accepted {
                    self.accept(letter);
                }
                Packet::Settled(letter, is_accepted)
            }
            Some(_) => Packet::Located(running),
            None => return,
        };
        self.responses.push_back(response);
    }
}

/// A letter's position and its sender's policy.
type Letter = (usize, Policy);

impl Carrier<Letter> for World {
    fn now(&self) -> Timestamp {
        Timestamp::ZERO + HANDOVER_WAIT_MAX * 2 * u32::from(self.is_late)
    }

    fn resolve(&mut self, _: &Letter) -> Result<Holder, Rejection> {
        Ok(Holder::Child(if self.is_seen_here { OWN } else { OTHER }))
    }

    fn awaits_activation(&self, _: &Letter) -> bool {
        false
    }

    fn policy(&self, letter: &Letter) -> Policy {
        letter.1
    }

    fn is_linked(&mut self, _: NodeId) -> bool {
        true
    }

    fn locate(&mut self, _: &Letter, _: Holder) -> bool {
        // The queue forgets a lookup when it has lingered, and the outbox then cancels it.
        let is_message =
            |packet: &Packet| matches!(packet, Packet::Message(..) | Packet::Settled(..));
        self.requests.retain(is_message);
        self.responses.retain(is_message);
        self.located = None;
        self.requests.push_back(Packet::Locate);
        true
    }

    fn poll_located(&mut self) -> Poll<Option<ProcessId>> {
        match self.located.take() {
            Some(Packet::Located(process)) => Poll::Ready(process),
            Some(_) => Poll::Ready(None),
            None => Poll::Pending,
        }
    }

    fn offer(&mut self, &mut (letter, _): &mut Letter, to: Target) -> Result<Offer, Rejection> {
        if to.holder.node() == OTHER {
            self.requests.push_back(Packet::Message(letter, to.process));
            return Ok(Offer::Sent(letter as u64));
        }
        if self.offered.replace(letter).is_some() && self.accepted[letter] {
            self.offered = None;
            return Ok(Offer::Accepted(instance(LOCAL)));
        }
        Ok(Offer::Waiting)
    }

    fn withdraw(&mut self, &mut (letter, _): &mut Letter) -> Option<ProcessId> {
        self.offered.take_if(|offered| *offered == letter)?;
        self.accepted[letter].then(|| instance(LOCAL))
    }

    fn encoded_len(&mut self, _: &mut Letter, _: NodeId) -> Option<usize> {
        Some(1)
    }

    fn detach(&mut self, letter: &mut Letter) {
        self.detached[letter.0] = true;
    }

    fn take_back(&mut self, _: &mut Letter, _: u64) {}

    fn finish(&mut self, (letter, _): Letter, _: NodeId, fate: Fate) {
        self.detached[letter] = false;
        self.outcomes[letter] = Some(match fate {
            Fate::Accepted(_) | Fate::Settled(None) => Outcome::Delivered,
            Fate::Failed(RemoteError::NotDelivered(_)) => Outcome::NotDelivered,
            Fate::Failed(_) | Fate::Settled(Some(_)) => Outcome::Unknown,
        });
    }
}

#[derive(Clone)]
struct State(Queue<Letter>, World);

impl State {
    fn step(&mut self, event: Event, modes: [Mode; LETTERS], policy: Policy) {
        let Self(queue, world) = self;
        match event {
            Event::Submit if world.submitted < LETTERS => {
                let letter = world.submitted;
                world.submitted += 1;
                queue.submit(
                    world,
                    letter as u64,
                    (letter, policy),
                    modes[letter],
                    Duration::ZERO,
                );
            }
            Event::Move if world.instance < LOCAL => {
                world.instance += u64::from(world.is_closed);
                world.is_closed = !world.is_closed;
            }
            Event::UpdateView => world.is_seen_here = world.instance == LOCAL,
            Event::Receive => world.receive(),
            Event::Respond => match world.responses.pop_front() {
                Some(Packet::Settled(letter, is_accepted)) => {
                    let error = RemoteError::NotDelivered(Rejection::NoReceiver);
                    queue.settle(world, letter as u64, (!is_accepted).then_some(error));
                }
                located => world.located = located.or(world.located),
            },
            Event::Admit => {
                if let Some(letter) = world.offered.filter(|letter| !world.accepted[*letter]) {
                    world.accept(letter);
                }
            }
            Event::Wake => queue.advance(world),
            Event::Tick if queue.alarm().is_some() => {
                queue.backoff = BACKOFF.cap;
                queue.tick(world);
            }
            Event::Cancel(letter) if letter < world.submitted => {
                let is_detached = world.detached[letter];
                queue.cancel(world, letter as u64, Duration::ZERO);
                let has_ended = world.outcomes[letter].is_some();
                assert_eq!(
                    has_ended, !is_detached,
                    "only a detached letter outlives its cancellation"
                );
            }
            Event::Disconnect => {
                let lost = RemoteError::Unknown(Interruption::Disconnected(OTHER));
                let mut packets = std::mem::take(&mut world.responses);
                packets.append(&mut world.requests);
                world.located =
                    (queue.instance == Instance::Locating).then_some(Packet::Located(None));
                for packet in packets {
                    if let Packet::Message(letter, _) | Packet::Settled(letter, _) = packet {
                        queue.settle(world, letter as u64, Some(lost.clone()));
                    }
                }
            }
            Event::Expire => {
                world.is_late = true;
                queue.review(world);
                world.is_late = false;
            }
            Event::Submit | Event::Move | Event::Tick | Event::Cancel(_) => {}
        }
        self.check(modes, policy);
    }

    fn check(&self, modes: [Mode; LETTERS], policy: Policy) {
        let world = &self.1;
        for (letter, outcome) in world.outcomes.into_iter().enumerate() {
            let is_accepted = world.accepted[letter];
            assert!(
                outcome != Some(Outcome::Delivered) || is_accepted,
                "falsely confirmed"
            );
            assert!(
                outcome != Some(Outcome::NotDelivered) || !is_accepted,
                "falsely denied"
            );
            let may_detach =
                modes[letter] == Mode::Cast || modes[letter] == Mode::Send && policy > Policy::Wait;
            assert!(
                may_detach || !world.detached[letter],
                "detached against the policy"
            );
        }
    }

    /// Returns a hash of the parts of the state that can affect later steps.
    fn fingerprint(&self, policy: Policy) -> u64 {
        let Self(queue, world) = self;
        let mut hasher = DefaultHasher::new();
        let phase = (discriminant(&queue.phase), discriminant(&queue.cause()));
        let has_waited = policy == Policy::Fail && queue.backoff == BACKOFF.cap;
        (world, phase, queue.instance, has_waited).hash(&mut hasher);
        let in_flight = queue
            .in_flight
            .iter()
            .map(|sent| (&sent.entry, Some(sent.target)));
        let unsent = queue.unsent.iter().map(|entry| (entry, None));
        for (entry, target) in unsent.chain(in_flight) {
            (entry.number, entry.is_offered, target).hash(&mut hasher);
        }
        hasher.finish()
    }
}

/// Visits every reachable state, and returns their number.
fn search(modes: [Mode; LETTERS], policy: Policy) -> usize {
    use Event::*;
    let progress = [Submit, Move, UpdateView, Receive, Respond, Admit, Tick];
    let others = [Wake, Cancel(0), Cancel(1), Cancel(2), Disconnect, Expire];
    let mut seen = BTreeSet::new();
    let mut pending = vec![State(Queue::new(OWN), World::default())];
    while let Some(state) = pending.pop() {
        let own = state.fingerprint(policy);
        let mut changes = |event| {
            let mut next = state.clone();
            next.step(event, modes, policy);
            let fingerprint = next.fingerprint(policy);
            if seen.insert(fingerprint) {
                pending.push(next);
            }
            fingerprint != own
        };
        let is_live = progress.map(&mut changes).contains(&true);
        let is_drained = !state.1.outcomes.contains(&None);
        assert!(is_live || is_drained, "a letter is stuck");
        for event in others {
            changes(event);
        }
    }
    seen.len()
}

#[test]
fn letters_stay_in_order_and_end_with_a_true_outcome_under_any_cancellation() {
    use Mode::{Call, Cast, Send};
    for (modes, policy) in [
        ([Cast, Call, Send], Policy::Wait),
        ([Send, Send, Call], Policy::DetachIfMoving),
        ([Call, Send, Cast], Policy::Fail),
    ] {
        assert!(search(modes, policy) > 10_000);
    }
}
