//! The effect of link faults on one message.

use std::time::Duration;

use crate::fault::{Delay, Fault};
use crate::plan::Key;
use crate::run::injector::LinkFault;
use crate::run::runtime::nanoseconds;
use crate::trace::{DropCause, MessageId};

/// The probability that a segment with data resets its connection. Requests must often get through,
/// so that their replies can be lost.
const RESET_PROBABILITY: f64 = 0.2;

/// The ratio of the longest delay of a split segment's tail to the shortest.
const TAIL_DELAY_SPAN: f64 = 1e4;

/// The effect of faults on one message. Times are in nanoseconds, in addition to the
/// fault-free delay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MessageEffect {
    /// The cause, if the message is lost.
    pub(crate) lost: Option<DropCause>,
    /// The episode that holds the message, if any.
    pub(crate) held: Option<u32>,
    /// The additional delay.
    pub(crate) extra: u64,
    /// The delay of a duplicate after the original, if the message is duplicated.
    pub(crate) copy: Option<u64>,
    /// The episodes that affected the message.
    pub(crate) effective: Vec<u32>,
}

impl MessageEffect {
    /// Keeps only the loss, because a lost message is not delayed, held or duplicated.
    fn into_loss(mut self, faults: &[LinkFault]) -> Self {
        let loses = |episode: &u32| {
            let of = faults.iter().find(|fault| fault.episode == *episode);
            of.is_some_and(|of| matches!(of.fault, Fault::Cut { .. } | Fault::Drop { .. }))
        };
        self.effective.retain(loses);
        Self {
            lost: self.lost,
            effective: self.effective,
            ..Self::default()
        }
    }
}

/// Computes the effect from keyed hashes, so that a fault treats a message the same way
/// regardless of other faults. `port` is the destination of its data, if it has any. `copy_delay_max`
/// bounds the delay of a duplicate.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other faults do not act on single messages"
)]
pub(crate) fn decide(
    seed: u64,
    message: MessageId,
    port: Option<u16>,
    faults: &[LinkFault],
    copy_delay_max: u64,
) -> MessageEffect {
    let mut effect = MessageEffect::default();
    for link_fault in faults {
        let key = key_of(seed, message, link_fault);
        let differs = match link_fault.fault {
            Fault::Cut { .. } => {
                effect.lost = Some(DropCause::Cut);
                true
            }
            Fault::Drop { probability } => {
                let lost = key.chance(probability);
                if lost && effect.lost.is_none() {
                    effect.lost = Some(DropCause::Lost);
                }
                lost
            }
            Fault::Hold => {
                effect.held = effect.held.or(Some(link_fault.episode));
                true
            }
            Fault::Delay(delay) => {
                let extra = delay_time(key, delay);
                effect.extra = effect.extra.saturating_add(extra);
                extra > 0
            }
            Fault::Reorder {
                probability,
                window,
            } => {
                let late = key.chance(probability) && !window.is_zero();
                if late {
                    let extra = 1 + key.with(1).below(nanoseconds(window));
                    effect.extra = effect.extra.saturating_add(extra);
                }
                late
            }
            Fault::Duplicate { probability } => {
                let twice = key.chance(probability);
                if twice {
                    let behind = 1 + key.with(1).below(copy_delay_max);
                    effect.copy = Some(effect.copy.map_or(behind, |other| other.max(behind)));
                }
                twice
            }
            Fault::PortDelay { milliseconds } => {
                let ports = Key::new(seed, "ports").with(link_fault.key);
                let is_late = port.is_some_and(|port| ports.with(port.into()).chance(0.5));
                if is_late {
                    let extra = nanoseconds(Duration::from_millis(milliseconds));
                    effect.extra = effect.extra.saturating_add(extra);
                }
                is_late
            }
            // Bandwidth limits depend on earlier messages; see `bandwidth.rs`.
            _ => false,
        };
        if differs {
            effect.effective.push(link_fault.episode);
        }
    }
    if effect.lost.is_some() {
        return effect.into_loss(faults);
    }
    effect
}

/// Returns the episode that resets the connection of an arriving segment with data, if any.
pub(super) fn resetting(seed: u64, message: MessageId, faults: &[LinkFault]) -> Option<u32> {
    let resets = |fault: &&LinkFault| {
        fault.fault == Fault::Reset && key_of(seed, message, fault).chance(RESET_PROBABILITY)
    };
    faults.iter().find(resets).map(|fault| fault.episode)
}

/// The effect of [`Fault::SplitSegments`] on one segment.
pub(super) struct Split {
    pub(super) episode: u32,
    /// The length of the head. Neither part is empty.
    pub(super) head_len: usize,
    /// The delay of the tail after the head, in nanoseconds.
    pub(super) delay: u64,
}

/// Returns the split of a segment with `len` bytes, if a fault splits it.
pub(super) fn splitting(
    seed: u64,
    message: MessageId,
    len: usize,
    faults: &[LinkFault],
) -> Option<Split> {
    if len < 2 {
        return None;
    }
    faults.iter().find_map(|link_fault| {
        let Fault::SplitSegments { delay_max } = link_fault.fault else {
            return None;
        };
        let key = key_of(seed, message, link_fault);
        let delay = nanoseconds(delay_max) as f64 / TAIL_DELAY_SPAN.powf(key.with(1).unit());
        Some(Split {
            episode: link_fault.episode,
            head_len: 1 + key.below(len as u64 - 1) as usize,
            delay: delay as u64,
        })
    })
}

fn key_of(seed: u64, message: MessageId, fault: &LinkFault) -> Key {
    Key::new(seed, "message")
        .with(fault.key)
        .with(u64::from(message.from.0))
        .with(u64::from(message.to.0))
        .with(message.ordinal)
}

/// Samples the additional delay of a message or disk operation, in nanoseconds.
pub(crate) fn delay_time(key: Key, delay: Delay) -> u64 {
    match delay {
        Delay::Uniform { min, max } => {
            let min = nanoseconds(min);
            let max = nanoseconds(max);
            min.saturating_add(key.below(max.saturating_sub(min).saturating_add(1)))
        }
        Delay::Exponential { mean } => {
            // The inverse of the distribution function, with its tail cut at ten times the mean.
            let factor = (-(1.0 - key.unit()).ln()).min(10.0);
            (nanoseconds(mean) as f64 * factor) as u64
        }
        Delay::Bimodal {
            fast,
            slow,
            slow_probability,
        } => {
            if key.chance(slow_probability) {
                nanoseconds(slow)
            } else {
                nanoseconds(fast)
            }
        }
    }
}
