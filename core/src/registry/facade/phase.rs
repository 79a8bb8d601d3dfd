//! The phases of a backend switch on one node, as a pure state machine.
//!
//! A switch of one node and a node's part in a switch of the cluster have the same phases. The former
//! is its own only participant, so it does not vote. [`Attempt`](super::attempt::Attempt) applies the
//! effects.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The old backend accepts changes while the new one starts.
    Starting,
    /// Changes wait while the names are copied.
    Paused,
    /// The node has voted to commit, so only the cluster's outcome can end the pause.
    Voted,
    /// Like `Voted`, but the outcome is overdue.
    InDoubt,
    /// The new backend is active, but the driver of the old one still runs in its place.
    StaleDriver,
    /// The new backend is active.
    Active,
    Ended,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Input {
    Pause,
    Vote,
    /// A step has failed or timed out, and the node wants the switch undone.
    Fail,
    /// The new backend has replaced the old one.
    Activate {
        has_stale_driver: bool,
    },
    DriverRestarted,
    /// The switch has completed, has been undone or has been cancelled.
    End,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    CloseGate,
    OpenGate,
    ReportDoubt,
    ClearDoubt,
    /// Retires the backend that is not active, which releases the names that it holds.
    RetireInactive,
    RestartDriver,
}

impl Phase {
    /// Returns the next phase and the effects, in order. An input that does not apply changes nothing.
    pub(super) const fn step(self, input: Input) -> (Self, &'static [Effect]) {
        use Effect::{ClearDoubt, CloseGate, OpenGate, ReportDoubt, RestartDriver, RetireInactive};
        match (self, input) {
            (Self::Starting, Input::Pause) => (Self::Paused, &[CloseGate]),
            (Self::Paused, Input::Vote) => (Self::Voted, &[]),
            // The switch cannot commit without this node, so changes need not wait for the outcome.
            (Self::Starting, Input::Fail | Input::End) => (Self::Ended, &[RetireInactive]),
            (Self::Paused, Input::Fail | Input::End) => (Self::Ended, &[RetireInactive, OpenGate]),
            // The others may have committed. A change in the old backend would then be lost.
            (Self::Voted, Input::Fail) => (Self::InDoubt, &[ReportDoubt]),
            (Self::Voted | Self::InDoubt, Input::End) => {
                (Self::Ended, &[ClearDoubt, RetireInactive, OpenGate])
            }
            // The old backend is retired only at the end, because other nodes may still use it.
            (Self::Paused | Self::Voted | Self::InDoubt, Input::Activate { has_stale_driver }) => {
                let next = if has_stale_driver {
                    Self::StaleDriver
                } else {
                    Self::Active
                };
                (next, &[ClearDoubt, OpenGate])
            }
            (Self::StaleDriver, Input::DriverRestarted) => (Self::Active, &[]),
            (Self::StaleDriver, Input::End) => (Self::Ended, &[RestartDriver, RetireInactive]),
            (Self::Active, Input::End) => (Self::Ended, &[RetireInactive]),
            _ => (self, &[]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Effect, Input, Phase};

    const INPUTS: [Input; 7] = [
        Input::Pause,
        Input::Vote,
        Input::Fail,
        Input::Activate {
            has_stale_driver: false,
        },
        Input::Activate {
            has_stale_driver: true,
        },
        Input::DriverRestarted,
        Input::End,
    ];

    fn effects(inputs: &[Input]) -> Vec<Effect> {
        let mut phase = Phase::Starting;
        let mut all = Vec::new();
        for input in inputs {
            let (next, effects) = phase.step(*input);
            phase = next;
            all.extend(effects);
        }
        all
    }

    /// Returns all sequences of six inputs, which suffice to visit every phase, followed by the end.
    fn sequences() -> Vec<Vec<Input>> {
        let mut sequences = vec![vec![Input::End]];
        for _ in 0..6 {
            let prepend = |rest: &Vec<Input>| INPUTS.map(|first| [&[first], &rest[..]].concat());
            sequences = sequences.iter().flat_map(prepend).collect();
        }
        sequences
    }

    #[test]
    fn every_ending_opens_the_gate_clears_the_doubt_and_retires_once() {
        for inputs in sequences() {
            let effects = effects(&inputs);
            let last = |effect| effects.iter().rposition(|other| *other == effect);
            let count = |effect| effects.iter().filter(|other| **other == effect).count();
            assert!(
                last(Effect::OpenGate) >= last(Effect::CloseGate),
                "{inputs:?}"
            );
            assert!(
                last(Effect::ClearDoubt) >= last(Effect::ReportDoubt),
                "{inputs:?}"
            );
            assert_eq!(count(Effect::RetireInactive), 1, "{inputs:?}");
        }
    }

    #[test]
    fn undone_switch_retires_the_new_backend_before_it_opens_the_gate() {
        for phase in [Phase::Paused, Phase::Voted, Phase::InDoubt] {
            let (_, effects) = phase.step(Input::End);
            assert!(effects.ends_with(&[Effect::RetireInactive, Effect::OpenGate]));
        }
    }

    #[test]
    fn failure_opens_the_gate_only_before_the_vote() {
        let before = effects(&[Input::Pause, Input::Fail]);
        assert!(before.ends_with(&[Effect::RetireInactive, Effect::OpenGate]));
        let after = effects(&[Input::Pause, Input::Vote, Input::Fail]);
        assert_eq!(after, [Effect::CloseGate, Effect::ReportDoubt]);
    }

    #[test]
    fn node_in_doubt_can_still_commit_and_keeps_the_old_backend() {
        let has_stale_driver = false;
        let (phase, effects) = Phase::InDoubt.step(Input::Activate { has_stale_driver });
        assert_eq!(phase, Phase::Active);
        assert_eq!(effects, [Effect::ClearDoubt, Effect::OpenGate]);
    }

    #[test]
    fn cancellation_restarts_a_stale_driver() {
        let has_stale_driver = true;
        let activate = Input::Activate { has_stale_driver };
        let cancelled = effects(&[Input::Pause, activate, Input::End]);
        assert!(cancelled.contains(&Effect::RestartDriver));
        let completed = effects(&[Input::Pause, activate, Input::DriverRestarted, Input::End]);
        assert!(!completed.contains(&Effect::RestartDriver));
    }
}
