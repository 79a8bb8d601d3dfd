//! The examples of the README, run as they stand there.

mod a_distributed_test {
    use steadfast::runtime::NodeId;
    use steadfast_sim::fault::{FaultKind, Swarm};
    use steadfast_sim::{Plan, test};

    fn nobody_ever_crashes() {
        let topology = Plan::new("draw", 0, 3).topology;
        test("nobody_ever_crashes")
            .faults(move |seed| Swarm::of(&[FaultKind::Crash]).draw(seed, &topology))
            .run(|world| async move {
                let up = || (1..=3).all(|node| world.is_up(NodeId(node)));
                while up() {
                    world.sleep(std::time::Duration::from_millis(10)).await;
                }
                Err("a node is down".into())
            });
    }

    #[test]
    fn finds_a_seed_in_which_a_node_crashes() {
        let panic = std::panic::catch_unwind(nobody_ever_crashes).expect_err("nodes crash");
        let text = panic.downcast_ref::<String>().expect("a text");
        assert!(text.contains("a node is down"), "{text}");
        assert!(text.contains("STEADFAST_SEED="), "{text}");
    }
}

mod a_tree {
    use std::time::Duration;
    use steadfast::process::{Context, Node};
    use steadfast::runtime::{Clock, Runtime};
    use steadfast::supervision::{ChildSpec, StartError, Strategy, Supervisor, SupervisorSpec};

    async fn tick<R: Runtime>(context: Context<R>) {
        loop {
            context.runtime().sleep(Duration::from_secs(1)).await;
        }
    }

    async fn tree<R: Runtime>(node: Node<R>) -> Result<(), StartError> {
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(3, Duration::from_secs(5))
            .child(ChildSpec::worker("ticker", tick));
        Supervisor::start(&node, "top", spec).await?;
        Ok(())
    }

    #[tokio::test]
    async fn starts_in_production() {
        let node = super::node(1);
        tree(node.clone()).await.unwrap();
        assert_eq!(node.process_count(), 2);
        assert!(node.stop(Duration::from_secs(10)).await);
    }

    #[test]
    fn starts_in_simulation() {
        steadfast_sim::test("tree")
            .seeds(0..2)
            .boot(|node| async move { Ok(tree(node).await?) })
            .run(|world| async move {
                world.sleep(Duration::from_secs(3)).await;
                let node = world
                    .node(steadfast::runtime::NodeId(2))
                    .ok_or("n2 is down")?;
                assert_eq!(node.process_count(), 2);
                Ok(())
            });
    }
}

mod a_trace {
    use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};

    #[test]
    fn a_tree_starts() {
        let test = steadfast_sim::test("start")
            .nodes(1)
            .boot(|node| async move {
                Supervisor::start(&node, "top", SupervisorSpec::new(Strategy::OneForOne)).await?;
                Ok(())
            });
        steadfast_sim::assert_trace_snapshot!(test, seed = 1);
    }
}

mod names {
    use std::time::Duration;
    use steadfast::process::{Address, Node};
    use steadfast::registry::{Keys, Metadata, Query, Registration, Registry, RegistryConfig};
    use steadfast::runtime::Runtime;

    async fn name<R: Runtime>(
        node: &Node<R>,
        process: steadfast::process::ProcessId,
        orders: &Address<String>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let config = RegistryConfig::new()
            .scope("shops", Keys::Unique)
            .index("city");
        let registry = Registry::start(node, "names", config).await?;
        let metadata = Metadata::new().with("city", "Oslo");
        registry
            .register(
                Registration::new("shops", "tea", process)
                    .metadata(metadata)
                    .address(orders),
            )
            .await?;
        registry
            .await_registered("shops", "tea", Duration::from_secs(5))
            .await?;
        registry
            .via::<String>("shops", "tea")
            .try_send("one pot".to_owned())?;
        let mut watch = registry.watch("shops", Query::all().is("city", "Oslo"))?;
        println!("{:?}", watch.next().await); // What is there now; then every change.
        Ok(())
    }

    #[tokio::test]
    async fn a_process_is_reached_by_its_name() {
        use steadfast::process::{FullPolicy, ProcessSpec, mailbox};
        let node = super::node(1);
        let idle = |_context| std::future::pending::<()>();
        let process = node.start(ProcessSpec::new("tea"), idle).unwrap();
        let (orders, mut taken) = mailbox::<String>(4, FullPolicy::Reject);
        name(&node, process, &orders).await.unwrap();
        assert_eq!(taken.receive().await.as_deref(), Some("one pot"));
        assert!(node.stop(Duration::from_secs(10)).await);
    }
}

mod shared_names {
    use std::{collections::BTreeMap, net::SocketAddr};
    use steadfast::membership::MembershipConfig;
    use steadfast::process::Node;
    use steadfast::registry::{
        BackendConfig, Keys, Registry, RegistryConfig, replicated::ReplicatedConfig,
    };
    use steadfast::runtime::{
        NodeId,
        tokio::{TcpNetwork, TokioRuntime},
    };

    async fn join(
        me: NodeId,
        addresses: BTreeMap<NodeId, SocketAddr>,
    ) -> Result<Registry<TokioRuntime>, Box<dyn std::error::Error>> {
        let mut network = TcpNetwork::bind(addresses[&me]).await?.without_tls();
        for (node, address) in &addresses {
            network = network.peer(*node, *address);
        }
        let node = Node::new(TokioRuntime::builder(me).tcp_network(network).build()?);
        let members = MembershipConfig::lan("shop").seeds(addresses.into_keys());
        let backend = BackendConfig::replicated(members, ReplicatedConfig::default());
        let config = RegistryConfig::new()
            .backend(backend)
            .scope("shops", Keys::Unique);
        Ok(Registry::start(&node, "names", config).await?)
    }

    #[tokio::test]
    async fn a_cluster_of_one_node_starts() {
        let me = NodeId(1);
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let registry = join(me, BTreeMap::from([(me, any)])).await.unwrap();
        assert_eq!(registry.backend_kind(), "replicated");
        assert!(
            registry
                .node()
                .stop(std::time::Duration::from_secs(10))
                .await
        );
    }
}

mod a_lock {
    use std::time::Duration;
    use steadfast::coordination::{Coordinator, CoordinatorOptions, Mutex, SessionOptions};
    use steadfast::process::Node;
    use steadfast::runtime::{NodeId, Runtime};
    use steadfast::store::{RaftOptions, RaftStore};

    async fn alone<R: Runtime>(node: &Node<R>) -> Result<(), Box<dyn std::error::Error>> {
        let store =
            RaftStore::start(node, "store", RaftOptions::new([1, 2, 3].map(NodeId)))?.store();
        let coordinator =
            Coordinator::start(node, "coordination", store, CoordinatorOptions::default()).await?;
        let session = coordinator.session(SessionOptions::default()).await?;
        let held = Mutex::new(&session, "archive")
            .lock(Duration::from_secs(5))
            .await?;
        println!("nobody else has the archive, as of token {}", held.token());
        held.release().await?;
        Ok(session.close().await?)
    }

    /// The one program that its own commit did not pass: there, a store refused requests
    /// until it ran.
    #[tokio::test]
    async fn three_nodes_take_it_in_turn() {
        use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
        let files = tempfile::TempDir::new().unwrap();
        let network = LocalNetwork::new();
        let nodes = [1, 2, 3].map(|id| {
            let builder = TokioRuntime::builder(NodeId(id)).local_network(&network);
            let builder = builder.storage(files.path().join(id.to_string()));
            Node::new(builder.build().unwrap())
        });
        let [one, two, three] = &nodes;
        let (one, two, three) = tokio::join!(alone(one), alone(two), alone(three));
        one.unwrap();
        two.unwrap();
        three.unwrap();
        for node in &nodes {
            assert!(node.stop(Duration::from_secs(10)).await);
            node.runtime().close().await;
        }
    }
}

fn node(id: u32) -> steadfast::process::Node<steadfast::runtime::tokio::TokioRuntime> {
    use steadfast::runtime::{NodeId, tokio::TokioRuntime};
    steadfast::process::Node::new(TokioRuntime::builder(NodeId(id)).build().unwrap())
}
