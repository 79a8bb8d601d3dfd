//! The library's handles can be sent to other threads, and most can be shared or cloned.

use steadfast::boot::{BootRef, BootSpec, HealthCheck, ServiceSpec};
use steadfast::coordination::{
    Barrier, BarrierGuard, Consensus, Coordinator, Counter, DoubleBarrier, DoubleBarrierGuard,
    Election, LeaderObserver, Leadership, LockGuard, MultiLock, Mutex, ReadWriteLock, Semaphore,
    Session, WriteGuard,
};
use steadfast::membership::{Membership, MembershipSubscription};
use steadfast::process::{Address, Context, Node};
use steadfast::registry::backend::BackendSpec;
use steadfast::registry::{Registry, Via};
use steadfast::runtime::{AnyRuntime, Requester};
use steadfast::store::RaftStore;
use steadfast::supervision::tasks::{Task, TaskSupervisorRef};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisorRef, DynamicSupervisorSpec, SupervisorInit, SupervisorRef,
    SupervisorSpec,
};

fn can_be_shared<T: Send + Sync + 'static>() {}
fn can_be_cloned<T: Clone + Send + Sync + 'static>() {}
fn can_be_moved<T: Send + 'static>() {}

/// Compiles only if the bounds hold.
#[test]
fn handles_can_cross_threads() {
    can_be_cloned::<Node>();
    can_be_cloned::<Registry>();
    can_be_cloned::<Coordinator>();
    can_be_cloned::<Session>();
    can_be_cloned::<Leadership>();
    can_be_cloned::<Counter>();
    can_be_cloned::<Consensus>();
    can_be_cloned::<Membership>();
    can_be_cloned::<RaftStore>();
    can_be_cloned::<SupervisorRef>();
    can_be_cloned::<DynamicSupervisorRef>();
    can_be_cloned::<TaskSupervisorRef>();
    can_be_cloned::<BootRef>();
    can_be_cloned::<BootSpec>();
    can_be_cloned::<ServiceSpec>();
    can_be_cloned::<HealthCheck>();
    can_be_cloned::<ChildSpec>();
    can_be_cloned::<SupervisorSpec>();
    can_be_cloned::<DynamicSupervisorSpec>();
    can_be_shared::<Context>();
    can_be_shared::<Mutex>();
    can_be_shared::<Semaphore>();
    can_be_shared::<ReadWriteLock>();
    can_be_shared::<MultiLock>();
    can_be_shared::<LockGuard>();
    can_be_shared::<WriteGuard>();
    can_be_shared::<Barrier>();
    can_be_shared::<BarrierGuard>();
    can_be_shared::<DoubleBarrier>();
    can_be_shared::<DoubleBarrierGuard>();
    can_be_shared::<Election>();
    can_be_moved::<LeaderObserver>();
    can_be_moved::<MembershipSubscription>();
    can_be_moved::<SupervisorInit>();
    can_be_moved::<BackendSpec>();
    can_be_moved::<Task<String>>();
    can_be_shared::<Via<String>>();
    can_be_shared::<Requester<AnyRuntime>>();
    can_be_shared::<Address<String>>();
}
