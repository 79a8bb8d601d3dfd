//! Compiles the examples in the README and the manual as doctests.

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../../docs/first-steps.md")]
struct FirstSteps;

#[cfg(doctest)]
#[doc = include_str!("../../docs/actors.md")]
struct Actors;

#[cfg(doctest)]
#[doc = include_str!("../../docs/actor-states.md")]
struct ActorStates;

#[cfg(doctest)]
#[doc = include_str!("../../docs/supervision.md")]
struct Supervision;

#[cfg(doctest)]
#[doc = include_str!("../../docs/names.md")]
struct Names;

#[cfg(doctest)]
#[doc = include_str!("../../docs/cluster.md")]
struct Cluster;

#[cfg(doctest)]
#[doc = include_str!("../../docs/coordination.md")]
struct Coordination;

#[cfg(doctest)]
#[doc = include_str!("../../docs/testing.md")]
struct Testing;

#[cfg(doctest)]
#[doc = include_str!("../../docs/tokio.md")]
struct Tokio;

#[cfg(doctest)]
#[doc = include_str!("../../docs/simulated-disk.md")]
struct SimulatedDisk;

#[cfg(doctest)]
#[doc = include_str!("../../docs/connections.md")]
struct Connections;

#[cfg(doctest)]
#[doc = include_str!("../../docs/monitoring.md")]
struct Monitoring;

#[cfg(doctest)]
#[doc = include_str!("../../docs/snapshots.md")]
struct Snapshots;

#[cfg(doctest)]
#[doc = include_str!("../../docs/simulated-network.md")]
struct SimulatedNetwork;

#[cfg(doctest)]
#[doc = include_str!("../../docs/checkers.md")]
struct Checkers;

#[cfg(doctest)]
#[doc = include_str!("../../docs/process-hosts.md")]
struct ProcessHosts;

#[cfg(doctest)]
#[doc = include_str!("../../docs/test-files.md")]
struct TestFiles;
