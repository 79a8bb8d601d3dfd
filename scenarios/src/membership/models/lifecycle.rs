//! Members join and leave one at a time, and encounter foreign clusters and limits.

use std::sync::Arc;

use steadfast::membership::{
    JoinError, LeaveError, MemberChange, Membership, MembershipConfig, MembershipError,
};
use steadfast::runtime::{Network as _, NodeId};
use steadfast_sim::Scenario;

use super::cluster::{self, Cluster, DRIVER, Operation, SETTLED};
use crate::common::model::{
    Checked, LONG, NODES, Polled, Workload, expect_emitted, expect_eq, expect_matches, kill, ms,
    node, promptly,
};
use crate::common::{Rng, actions};

actions! {
    enum Action {
        FullByGossip = "full_by_gossip",
        Leave = "leave",
        Stop = "stop",
        KillDriver = "kill",
        LeaveUnacknowledged = "leave_unheard",
        ForeignCluster = "stranger",
        Garbage = "garbage",
        Full = "full",
        UnreachableSeed = "alone",
        RateLimit = "rate",
        Config = "config",
    }
}

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "members leave, stop and rejoin promptly; foreign clusters and exceeded \
        limits are reported once";
    cluster::scenario::<Action>("membership_model", description)
}

impl Operation for Action {
    const WORKLOAD: Workload<Self> = Workload::DEFAULT.nodes(3).operations(3);

    async fn perform(self, cluster: &mut Cluster<'_>, _: &mut Rng) -> Checked {
        match self {
            Self::Leave | Self::Stop => cluster.leave_and_rejoin(self == Self::Leave).await,
            Self::KillDriver => cluster.kill_driver().await,
            Self::LeaveUnacknowledged => cluster.leave_unacknowledged().await,
            Self::ForeignCluster => cluster.foreign_cluster().await,
            Self::Garbage => cluster.garbage().await,
            Self::Full => cluster.full().await,
            Self::UnreachableSeed => cluster.unreachable_seed().await,
            Self::RateLimit => cluster.rate_limit().await,
            Self::Config => cluster.config(),
            Self::FullByGossip => cluster.full_by_gossip().await,
        }
    }
}

impl Cluster<'_> {
    /// Removes and rejoins a member twice, and checks the change that a peer receives.
    async fn leave_and_rejoin(&mut self, leaves: bool) -> Checked {
        let (first, last) = self.form(3).await?;
        let own = last.handle.own();
        for round in 0..2 {
            let mut changes = first.handle.subscribe();
            expect_matches!(
                "the first change",
                changes.try_next(),
                Some(MemberChange::Snapshot { .. })
            )?;
            let mut next = Polled::start(changes.next());
            if leaves {
                promptly(self.world, "leaving", ms(100), last.handle.leave(LONG)).await??;
                if round == 1 {
                    kill(&last.node, &last.top, DRIVER).await?;
                }
            } else {
                let stopping = last.top.terminate_child(DRIVER);
                promptly(self.world, "stopping", ms(100), stopping).await??;
                let left = promptly(self.world, "leaving", ms(5), last.handle.leave(LONG)).await?;
                expect_eq!(
                    "leaving without a driver",
                    left,
                    Err(LeaveError::NotRunning),
                )?;
            }
            self.expect_members(2, SETTLED).await?;
            let is_graceful = leaves || self.config.leaves_at_shutdown;
            let change = if is_graceful {
                MemberChange::Left(own)
            } else {
                MemberChange::Suspected(own)
            };
            expect_eq!("the news", next.output(), Some(change))?;
            if leaves {
                expect_eq!(
                    "members of one that has left",
                    last.handle.members(),
                    vec![],
                )?;
                last.handle.join(NODES[0])?;
            } else {
                last.top.restart_child(DRIVER).await?;
            }
            self.expect_members(3, SETTLED).await?;
        }
        Ok(())
    }

    /// Checks that restarting the driver loses no member.
    async fn kill_driver(&mut self) -> Checked {
        let (_, last) = self.form(3).await?;
        kill(&last.node, &last.top, DRIVER).await?;
        self.expect_members(3, ms(1)).await?;
        expect_emitted(self.world, 1, "membership.identity_renewed");
        self.expect_members(3, SETTLED).await
    }

    async fn leave_unacknowledged(&mut self) -> Checked {
        self.config.leaves_at_shutdown = false;
        let (first, last) = self.form(2).await?;
        first.top.terminate_child(DRIVER).await?;
        let started_at = self.world.time();
        let left = promptly(self.world, "leaving", ms(1_000), last.handle.leave(LONG)).await?;
        expect_matches!(
            "ms of trying",
            (self.world.time() - started_at).as_millis(),
            500..
        )?;
        expect_eq!("leaving unheard", left, Err(LeaveError::Unanswered))
    }

    /// Checks that a node of another cluster is reported once, and again if it was a member
    /// in between.
    async fn foreign_cluster(&mut self) -> Checked {
        let (first, _) = self.form(1).await?;
        for is_foreign in [true, false, true] {
            let mut config = self.config.clone().leaves_at_shutdown(true);
            if is_foreign {
                config.cluster = "other".into();
            }
            let other = self.start(NODES[1], config).await?;
            self.expect_members(if is_foreign { 1 } else { 2 }, SETTLED)
                .await?;
            let error = MembershipError::ForeignCluster { peer: NODES[1] };
            self.expect_reported(is_foreign.into(), &error);
            expect_emitted(self.world, is_foreign.into(), "membership.foreign_cluster");
            drop(other.top.stop(LONG).await?);
            self.members.pop();
        }
        expect_matches!("foreign messages", first.handle.counts().foreign, 2..)
    }

    async fn garbage(&mut self) -> Checked {
        let (first, last) = self.form(2).await?;
        for round in 1..=2 {
            // A truncated message, one with a bad checksum, and one of protocol version 9.
            for bytes in [vec![1; 5], vec![1; 40], vec![9; 40]] {
                last.node
                    .runtime()
                    .send(NODES[0], self.config.port, bytes)?;
            }
            self.expect_members(2, ms(1_000)).await?;
            let counts = first.handle.counts();
            let found = [
                counts.garbage,
                counts.other_version,
                counts.outdated,
                counts.stood_still,
            ];
            expect_eq!(
                "garbage, other version, outdated, stood still",
                found,
                [2 * round, round, 0, 0],
            )?;
            let error = MembershipError::OtherVersion {
                peer: NODES[1],
                version: 9,
            };
            self.expect_reported(1, &error);
        }
        Ok(())
    }

    async fn full(&mut self) -> Checked {
        self.config = self.config.clone().members_max(1);
        let (first, _) = self.form(2).await?;
        self.start(NODES[2], self.config.clone()).await?;
        self.expect_members(2, ms(500)).await?;
        let error = MembershipError::TooManyMembers {
            peer: NODES[2],
            members_max: 1,
        };
        self.expect_reported(1, &error);
        expect_matches!(
            "messages that were not admitted",
            first.handle.counts().unadmitted,
            1..
        )
    }

    /// Checks that the member limit also applies to a node that is known only through
    /// gossip.
    async fn full_by_gossip(&mut self) -> Checked {
        let first = self
            .start(NODES[0], self.config.clone().members_max(1))
            .await?;
        self.start(NODES[1], self.config.clone()).await?;
        self.expect_members(2, ms(50)).await?;
        let last = self
            .start(NODES[2], self.config.clone().seeds([NODES[1]]))
            .await?;
        last.cut(&first);
        self.world.sleep(ms(500)).await;
        let error = MembershipError::TooManyMembers {
            peer: last.id,
            members_max: 1,
        };
        self.expect_reported(1, &error);
        expect_eq!("peers", first.handle.peers().len(), 1)
    }

    /// Checks that a node whose seed never responds reports this once.
    async fn unreachable_seed(&mut self) -> Checked {
        let config = self.config.clone().seeds([NODES[1]]);
        let own = self.start(NODES[0], config).await?.handle.own();
        self.expect_members(1, ms(60_000)).await?;
        self.expect_reported(1, &MembershipError::Unanswered { own });
        Ok(())
    }

    /// Checks that the send rate limit is enforced.
    async fn rate_limit(&mut self) -> Checked {
        let per_second = 10;
        let config = self
            .config
            .clone()
            .seeds([NODES[0]])
            .seek(ms(10), 1)
            .probe(ms(20), ms(10));
        let mut inbox = node(self.world, NODES[0])?
            .runtime()
            .bind(config.port, 1_000)?;
        let member = self
            .start(NODES[1], config.sends_per_second_max(per_second))
            .await?;
        self.world.sleep(ms(2_000)).await;
        let sent = std::iter::from_fn(|| inbox.try_receive()).count();
        expect_matches!("messages in two seconds", sent, 20..=30)?;
        self.expect_reported(1, &MembershipError::RationExceeded { per_second });
        expect_matches!("withheld messages", member.handle.counts().over_ration, 1..)
    }

    /// Checks that each setting is accepted at its bound and rejected one step beyond it.
    fn config(&self) -> Checked {
        type Config = MembershipConfig;
        let node = node(self.world, NODES[0])?;
        let valid = || self.config.clone();
        let seeds = |more: u8| (0..Config::SEEDS_MAX as u32 + u32::from(more)).map(NodeId);
        for step in [0_u8, 1] {
            let time = ms(step.into());
            let configs = [
                Config::lan(&"a"[step.into()..]),
                valid().seeds(seeds(step)),
                valid().probe(ms(100), ms(50) + time),
                valid().suspicion(Config::PERIOD_MIN - time),
                valid().forget_after(Config::PERIOD_MAX + time),
                valid().gossip(ms(100), 1 - step),
                valid().seek(ms(100), Config::FANOUT_MAX + step),
                valid().members_max(Config::MEMBERS_MAX + u32::from(step)),
                valid().message_len_max(Config::MESSAGE_LEN_MIN - usize::from(step)),
                valid().message_len_max(Config::MESSAGE_LEN_MAX + usize::from(step)),
            ];
            for (index, config) in configs.into_iter().enumerate() {
                let what = format!("settings are valid: case {index}, {step} past its limit");
                expect_eq!(
                    &what,
                    Membership::new(node.runtime(), config).is_ok(),
                    step == 0,
                )?;
            }
        }
        let idle = Membership::new(node.runtime(), valid())?;
        seeds(0)
            .chain(seeds(0))
            .try_for_each(|seed| idle.join(seed))?;
        expect_eq!(
            "one join too many",
            idle.join(NodeId(999)),
            Err(JoinError::TooManyPending),
        )
    }
}
