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
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{Requester, Runtime};
use steadfast::store::RaftStore;
use steadfast::supervision::tasks::{Task, TaskSupervisorRef};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisorRef, DynamicSupervisorSpec, SupervisorInit, SupervisorRef,
    SupervisorSpec,
};
use steadfast_sim::SimRuntime;

fn can_be_shared<T: Send + Sync + 'static>() {}
fn can_be_cloned<T: Clone + Send + Sync + 'static>() {}
fn can_be_moved<T: Send + 'static>() {}

/// Compiles only if the bounds hold for every runtime.
fn handles<R: Runtime>() {
    can_be_cloned::<Node<R>>();
    can_be_cloned::<Registry<R>>();
    can_be_cloned::<Coordinator<R>>();
    can_be_cloned::<Session<R>>();
    can_be_cloned::<Leadership<R>>();
    can_be_cloned::<Counter<R>>();
    can_be_cloned::<Consensus<R>>();
    can_be_cloned::<Membership<R>>();
    can_be_cloned::<RaftStore<R>>();
    can_be_cloned::<SupervisorRef<R>>();
    can_be_cloned::<DynamicSupervisorRef<R>>();
    can_be_cloned::<TaskSupervisorRef<R>>();
    can_be_cloned::<BootRef<R>>();
    can_be_cloned::<BootSpec<R>>();
    can_be_cloned::<ServiceSpec<R>>();
    can_be_cloned::<HealthCheck<R>>();
    can_be_cloned::<ChildSpec<R>>();
    can_be_cloned::<SupervisorSpec<R>>();
    can_be_cloned::<DynamicSupervisorSpec<R>>();
    can_be_shared::<Context<R>>();
    can_be_shared::<Mutex<R>>();
    can_be_shared::<Semaphore<R>>();
    can_be_shared::<ReadWriteLock<R>>();
    can_be_shared::<MultiLock<R>>();
    can_be_shared::<LockGuard<R>>();
    can_be_shared::<WriteGuard<R>>();
    can_be_shared::<Barrier<R>>();
    can_be_shared::<BarrierGuard<R>>();
    can_be_shared::<DoubleBarrier<R>>();
    can_be_shared::<DoubleBarrierGuard<R>>();
    can_be_shared::<Election<R>>();
    can_be_moved::<LeaderObserver<R>>();
    can_be_moved::<MembershipSubscription<R>>();
    can_be_moved::<SupervisorInit<R>>();
    can_be_moved::<BackendSpec<R>>();
    can_be_moved::<Task<R, String>>();
    can_be_shared::<Via<R, String>>();
    can_be_shared::<Requester<R>>();
    can_be_shared::<Address<String>>();
}

#[test]
fn handles_can_cross_threads_on_every_runtime() {
    handles::<TokioRuntime>();
    handles::<SimRuntime>();
}
