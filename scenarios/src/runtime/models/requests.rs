//! Requests between nodes, with responses that are late, duplicated or from the wrong node.

use std::sync::Arc;

use steadfast::process::Context;
use steadfast::runtime::{
    AnyRuntime, Inbox, Network as _, NodeId, Port, Request, RequestCounts, RequestError,
    RequestLimits, Requester, Responder, SendError,
};
use steadfast_sim::{Scenario, World};

use crate::common::actions;
use crate::common::model::{
    Checked, Host, Polled, Workload, builder, expect_eq, expect_matches, ms, node, promptly,
};

const CLIENT: NodeId = NodeId(1);
const SERVERS: [NodeId; 2] = [NodeId(2), NodeId(3)];

const RESPONSES: Port = Port(1);
const REQUESTS: Port = Port(2);
/// The port on which a request is captured as raw bytes, so that it can be replayed.
const CAPTURED: Port = Port(3);

const IN_FLIGHT_MAX: usize = 2;

actions! {
    enum Action {
        Respond = "answer",
        Decline = "decline",
        RespondLate = "late",
        RespondTwice = "repeat",
        WrongPeer = "wrong_peer",
        Garbage = "garbage",
        Overload = "overload",
        Close = "close",
        Probe = "probe",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(12);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "a request returns the first response from its target; late and invalid \
        messages are counted";
    builder("request_model", description, WORKLOAD, run).build()
}

type Response = Result<Vec<u8>, RequestError>;

struct Model<'a> {
    world: &'a World,
    client: AnyRuntime,
    requester: &'a Requester<AnyRuntime>,
    responders: [Responder<AnyRuntime>; 2],
    captured: Inbox,
    counts: RequestCounts,
}

impl<'a> Model<'a> {
    fn request(&self, port: Port) -> Polled<'a, Response> {
        Polled::start(self.requester.request(SERVERS[0], port, vec![1], ms(1_000)))
    }

    async fn take(&mut self, server: usize) -> Checked<Request<AnyRuntime>> {
        let next = self.responders[server].receive();
        let request = promptly(self.world, "a request", ms(100), next).await?;
        let request = request.ok_or("the port is closed")?;
        expect_eq!(
            "a request",
            (request.from, &*request.payload),
            (CLIENT, &[1]),
        )?;
        Ok(request)
    }

    /// Replays one request to both `servers` in turn. Each responds with its position in
    /// that order.
    async fn respond_twice(&mut self, servers: [usize; 2], expected: u8) -> Checked {
        let mut pending = self.request(CAPTURED);
        let packet = self.captured.receive().await;
        let bytes = packet.ok_or("the port is closed")?.payload;
        for (server, turn) in servers.into_iter().zip(0..) {
            self.client.send(SERVERS[server], REQUESTS, bytes.clone())?;
            self.take(server).await?.answer(&[turn])?;
            self.world.sleep(ms(30)).await;
        }
        self.counts.late += 1;
        expect_eq!(
            "one of two responses",
            pending.output(),
            Some(Ok(vec![expected]))
        )
    }

    async fn perform(&mut self, action: Action) -> Checked {
        let peer = SERVERS[0];
        match action {
            Action::Respond | Action::Decline => {
                let mut pending = self.request(REQUESTS);
                let request = self.take(0).await?;
                let expected = if action == Action::Respond {
                    request.answer(&[2])?;
                    Ok(vec![2])
                } else {
                    request.decline()?;
                    Err(RequestError::Declined { peer })
                };
                self.world.sleep(ms(30)).await;
                expect_eq!("a response", pending.output(), Some(expected))?;
                // The responder has read all earlier messages.
                expect_eq!(
                    "garbage",
                    self.responders[0].garbage() * 2,
                    self.counts.garbage,
                )
            }
            Action::RespondLate => {
                let limit = ms(700);
                let started_at = self.world.time();
                let response = self.requester.request(peer, REQUESTS, vec![1], limit).await;
                expect_eq!(
                    "a request timeout",
                    response,
                    Err(RequestError::TimedOut { peer, limit }),
                )?;
                expect_matches!(
                    "ms waited",
                    (self.world.time() - started_at).as_millis(),
                    700..705
                )?;
                self.counts.late += 1;
                Ok(self.take(0).await?.answer(&[])?)
            }
            Action::RespondTwice => self.respond_twice([0, 0], 0).await,
            Action::WrongPeer => self.respond_twice([1, 0], 1).await,
            Action::Garbage => {
                self.client.send(peer, REQUESTS, vec![0; 20])?;
                self.client.send(CLIENT, RESPONSES, vec![0; 3])?;
                self.counts.garbage += 2;
                let response = self
                    .requester
                    .request(CLIENT, RESPONSES, vec![], ms(30))
                    .await;
                expect_matches!(
                    "a request to a requester",
                    response,
                    Err(RequestError::TimedOut { .. })
                )
            }
            Action::Overload => {
                let _waiting = [(); IN_FLIGHT_MAX].map(|()| self.request(Port(9)));
                let limit = IN_FLIGHT_MAX;
                expect_eq!("requests in flight", self.requester.in_flight(), limit)?;
                let rejected = Some(Err(RequestError::TooManyInFlight { limit }));
                expect_eq!(
                    "one request too many",
                    self.request(REQUESTS).output(),
                    rejected
                )
            }
            Action::Close | Action::Probe => {
                lose_network(self.world, action == Action::Close).await
            }
        }
    }
}

/// Checks that a request fails when its port closes or its peer is unreachable, but not
/// when the send queue is full.
async fn lose_network(world: &World, closes: bool) -> Checked {
    let host = Host::new(world, CLIENT)?;
    let peer = SERVERS[0];
    host.faults().inboxes = Some(Vec::new());
    let limits = RequestLimits::default().probe_interval(ms(100));
    let requester = Requester::open(host.node.runtime(), RESPONSES, limits)?;
    let request = || Polled::start(requester.request(peer, Port(9), vec![], ms(1_000)));
    let mut pending = request();
    host.faults().send_error = Some(SendError::QueueFull { peer });
    world.sleep(ms(110)).await;
    expect_eq!("a request behind a full queue", pending.output(), None)?;
    let error = if closes {
        host.close_inboxes();
        RequestError::Closed { node: CLIENT }
    } else {
        host.faults().send_error = Some(SendError::Unreachable { peer });
        world.sleep(ms(110)).await;
        RequestError::NoConnection { peer }
    };
    expect_eq!("an in-flight request", pending.output(), Some(Err(error)))?;
    expect_eq!("the next request", request().output(), Some(Err(error)))
}

async fn run(world: World, _: Context) -> Checked {
    let runtime = |id| node(&world, id).map(|node| node.runtime().clone());
    let responder = |id| -> Checked<_> { Ok(Responder::open(&runtime(id)?, REQUESTS, 64)?) };
    let limits = RequestLimits::default()
        .in_flight_max(IN_FLIGHT_MAX)
        .probe_interval(ms(300));
    let client = runtime(CLIENT)?;
    let requester = Requester::open(&client, RESPONSES, limits)?;
    let mut model = Model {
        world: &world,
        client,
        requester: &requester,
        responders: [responder(SERVERS[0])?, responder(SERVERS[1])?],
        captured: runtime(SERVERS[0])?.bind(CAPTURED, 8)?,
        counts: RequestCounts {
            late: 0,
            garbage: 0,
        },
    };
    for (action, _) in WORKLOAD.steps(&world) {
        model.perform(action).await?;
        world.sleep(ms(30)).await;
        expect_eq!("counts", requester.counts(), model.counts)?;
        expect_eq!("requests in flight", requester.in_flight(), 0)?;
    }
    Ok(())
}
