//! Registrations on the `consistent` backend against puts to its store, with the same clients.

use std::future::pending;
use std::sync::atomic::{AtomicU64, Ordering};

use steadfast::process::ProcessSpec;
use steadfast::registry::consistent::{Consistent, ConsistentConfig};
use steadfast::registry::{Keys, Registration, Registry, RegistryConfig};
use steadfast::store::{TransactError, Unknown};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};

use crate::load::{Figures, Load, drive};
use crate::ours::Cluster;
use crate::{Result, Scale, VALUE_LEN};

/// Returns a key that no client has written, because a registration creates one.
fn new_key() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed).to_string()
}

/// Returns the figures of puts and of registrations, on a follower. Every node has a registry.
async fn measure(load: Load) -> Result<(Figures, Figures)> {
    let cluster = Cluster::start().await?;
    let follower = (cluster.leader().ok_or("there is no leader")? + 1) % 3;
    let mut registries = Vec::new();
    for member in 0..3 {
        let backend = Consistent::spec(ConsistentConfig::default(), cluster.store(member))?;
        let node = cluster.node(member);
        let config = RegistryConfig::new().scope("s", Keys::Unique);
        let registry = Registry::new_on(node, "names", backend, config).await?;
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(registry.child_spec());
        Supervisor::start(node, "top", spec).await?;
        registries.push(registry);
    }
    let puts = drive(load, |_| {
        let store = cluster.store(follower);
        move |_| {
            let store = store.clone();
            async move {
                match store.put(new_key(), vec![7; VALUE_LEN]).await {
                    // With many clients, the store can forget a response. That counts in its favour.
                    Ok(_) | Err(TransactError::Unknown(Unknown::Forgotten)) => Ok(()),
                    Err(error) => Err(error.into()),
                }
            }
        }
    });
    let puts = puts.await?;
    let registrations = drive(load, |_| {
        let registry = registries[follower].clone();
        let holder = registry
            .node()
            .start(ProcessSpec::new("holder"), |_| pending::<()>());
        let holder = holder.expect("the node is running");
        move |_| {
            let (registry, row) = (registry.clone(), Registration::new("s", new_key(), holder));
            async move { Ok(registry.register(row).await.map(drop)?) }
        }
    });
    let registrations = registrations.await?;
    cluster.stop().await;
    Ok((puts, registrations))
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) async fn compare(scale: Scale) -> Result<()> {
    println!("new keys a second (median of {} rounds):", scale.rounds);
    println!("clients      puts     names  ratio");
    for clients in [1, 16, 128, 500] {
        let mut rounds = (Vec::new(), Vec::new());
        for _ in 0..scale.rounds {
            rounds.extend([measure(Load {
                clients,
                time: scale.time / 2,
            })
            .await?]);
        }
        let [puts, names] = [rounds.0, rounds.1].map(|runs| Figures::median(runs).rate);
        println!(
            "{clients:>7} {puts:>9.0} {names:>9.0} {:>6.2}",
            names / puts
        );
    }
    Ok(())
}
