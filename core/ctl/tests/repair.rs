//! Listing, showing, repairing and retiring actors.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use steadfast::actor::{
    Actor, ActorContext, ActorResult, ActorType, Checkpoint, CheckpointStore, ClusterActor,
};
use steadfast::coordination::FencingToken;
use steadfast::{System, SystemBuilder};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use crate::harness::{Run, command, finish, until};

/// The amount that only a repair adds to a balance.
const MILLION: u64 = 1_000_000;

/// The instances of the key `hot` in one test.
#[derive(Default)]
struct Census {
    alive: AtomicUsize,
    has_overlapped: AtomicBool,
    is_stuck: AtomicBool,
    is_blocking: AtomicBool,
}

struct Presence(Arc<Census>);

impl Drop for Presence {
    fn drop(&mut self) {
        self.0.alive.fetch_sub(1, Ordering::SeqCst);
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    balance: u64,
    #[serde(skip)]
    census: Arc<Census>,
    #[serde(skip)]
    presence: Option<Presence>,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Add(u64),
    AddTomorrow(u64),
    /// Sets a reminder for `AddIfFunded`.
    AddSoon,
    /// Fails while the balance is zero.
    AddIfFunded,
    /// Adds one after a tenth of a second.
    AddSlowly,
    Hang,
    /// Blocks the thread until the test ends that, and then requests a checkpoint.
    BlockAndAdd(u64),
}

impl Actor for Wallet {
    type Message = Order;
    type Reply = u64;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.key() == "hot" {
            let others = self.census.alive.fetch_add(1, Ordering::SeqCst);
            let has_overlapped = &self.census.has_overlapped;
            has_overlapped.fetch_or(others > 0, Ordering::SeqCst);
            self.presence = Some(Presence(self.census.clone()));
        }
        Ok(())
    }

    async fn handle(&mut self, order: Order, context: &mut ActorContext<Self>) -> ActorResult<u64> {
        match order {
            Order::Add(amount) => self.balance += amount,
            Order::AddTomorrow(amount) => {
                let day = Duration::from_secs(86_400);
                context.remind("interest", day, Order::Add(amount))?;
            }
            Order::AddSoon => context.remind("bonus", Duration::ZERO, Order::AddIfFunded)?,
            Order::AddIfFunded if self.balance == 0 => return Err("the wallet is empty".into()),
            Order::AddIfFunded => self.balance += 1,
            Order::AddSlowly => {
                context.sleep(Duration::from_millis(100)).await;
                self.balance += 1;
            }
            Order::Hang => {
                self.census.is_stuck.store(true, Ordering::SeqCst);
                std::future::pending::<()>().await;
            }
            Order::BlockAndAdd(amount) => {
                let is_blocking = &self.census.is_blocking;
                is_blocking.store(true, Ordering::SeqCst);
                let wait = || until("it may continue", || !is_blocking.load(Ordering::SeqCst));
                tokio::task::block_in_place(wait);
                self.balance += amount;
            }
        }
        context.checkpoint();
        Ok(self.balance)
    }
}

impl ClusterActor for Wallet {
    const NAME: &str = "wallet";
}

/// A database whose collation is not the order of bytes.
#[derive(Clone, Default)]
struct Table(Arc<Mutex<BTreeMap<(String, String), Checkpoint>>>);

fn collated(key: &str) -> (String, String) {
    (key.to_lowercase(), key.to_owned())
}

impl CheckpointStore for Table {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        let mut rows = self.0.lock().unwrap();
        let row = rows.entry(collated(key));
        let row = row.or_insert_with(|| Checkpoint::new(key, token, 0, None));
        if token < row.token {
            return Err("stale token".into());
        } else if token > row.token {
            row.token = token;
            row.sequence = 0;
        }
        Ok(row.state.clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let mut rows = self.0.lock().unwrap();
        for new in checkpoints {
            let row = rows.get_mut(&collated(&new.key)).ok_or("no row")?;
            if (new.token, new.sequence) < (row.token, row.sequence) {
                return Err("stale token".into());
            }
            *row = new.clone();
        }
        Ok(())
    }

    async fn list(&self, after: &str, limit: usize) -> ActorResult<Vec<Checkpoint>> {
        let rows = self.0.lock().unwrap();
        let rest = rows.iter().filter(|(key, _)| **key > collated(after));
        Ok(rest.map(|(_, row)| row.clone()).take(limit).collect())
    }
}

struct Site {
    directory: TempDir,
    census: Arc<Census>,
}

impl Site {
    fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            census: Arc::default(),
        }
    }

    fn builder(&self) -> SystemBuilder {
        let path = self.directory.path();
        let builder = System::builder().data(path.join("data"));
        builder.control(path.join("control"))
    }

    async fn start(&self, table: Option<Table>) -> System {
        self.start_with(self.builder(), table).await
    }

    async fn start_with(&self, builder: SystemBuilder, table: Option<Table>) -> System {
        let census = self.census.clone();
        let prepare = move |wallet: &mut Wallet| wallet.census = census.clone();
        let wallets = ActorType::<Wallet>::new().prepare(prepare);
        let wallets = table.into_iter().fold(wallets, ActorType::checkpoints);
        builder.actors_with(wallets).start().await.unwrap()
    }

    fn run(&self, line: &str) -> Run {
        finish(command(self.directory.path(), line).env("STEADFAST_SOCKET", "control"))
    }

    /// Runs a command, and asserts its exit code and a part of its output.
    #[track_caller]
    fn check(&self, line: &str, code: i32, part: &str) {
        self.run(line).expect(code, part);
    }

    fn replace(&self, arguments: &str, document: impl AsRef<[u8]>) -> Run {
        fs::write(self.directory.path().join("state"), document).unwrap();
        self.run(&format!("actor replace {arguments} --file state -y"))
    }

    /// Waits on another thread until `hot` blocks, replaces its state, and then unblocks it.
    fn replace_once_blocked(self: &Arc<Self>, arguments: &'static str) -> JoinHandle<Run> {
        let site = self.clone();
        tokio::runtime::Handle::current().spawn_blocking(move || {
            let is_blocking = &site.census.is_blocking;
            until("it blocks", || is_blocking.load(Ordering::SeqCst));
            let run = site.replace(arguments, wallet(MILLION));
            is_blocking.store(false, Ordering::SeqCst);
            run
        })
    }

    fn names(&self, arguments: &str) -> (Vec<String>, Value) {
        let list = self.run(&format!("actor list {arguments} --format json"));
        let list = list.json();
        let actors = list["actors"].as_array().unwrap().iter();
        let names = actors.map(|actor| actor["name"].as_str().unwrap().to_owned());
        (names.collect(), list["next"].clone())
    }
}

fn wallet(balance: u64) -> String {
    json!({ "version": 1, "state": { "balance": balance } }).to_string()
}

async fn add(system: &System, key: &str, amount: u64) -> ActorResult<u64> {
    let wallet = system.actor::<Wallet>(key)?;
    Ok(wallet.call(Order::Add(amount)).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_actor_continues_from_each_replacement_and_no_checkpoint_is_missed() -> ActorResult {
    for table in [None, Some(Table::default())] {
        let site = Arc::new(Site::new());
        let system = site.start(table).await;
        add(&system, "hot", 1).await?;
        let acknowledged = Mutex::new(Vec::new());
        let is_done = AtomicBool::new(false);
        let client = async || {
            while !is_done.load(Ordering::SeqCst) {
                let balance = add(&system, "hot", 1).await;
                acknowledged.lock().unwrap().extend(balance.ok());
            }
        };
        let runtime = tokio::runtime::Handle::current();
        let operator = async {
            let mut previous = Vec::new();
            for round in 1..=5 {
                let site = site.clone();
                let replace = move || site.replace("wallet:hot", wallet(round * MILLION));
                let run = runtime.spawn_blocking(replace).await.unwrap();
                run.expect(0, "replaced the state of wallet/hot");
                previous.push(run.json()["state"]["balance"].as_u64().unwrap());
                assert_eq!(add(&system, "hot", 0).await.unwrap() / MILLION, round);
            }
            is_done.store(true, Ordering::SeqCst);
            previous
        };
        let (previous, (), (), ()) = tokio::join!(operator, client(), client(), client());
        for balance in acknowledged.into_inner()? {
            let printed = previous.get((balance / MILLION) as usize);
            assert!(printed.is_none_or(|printed| balance <= *printed));
        }
        assert!(!site.census.has_overlapped.load(Ordering::SeqCst));
        let _ = system.stop().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn stuck_actor_is_reset_and_the_printed_state_undoes_that() -> ActorResult {
    for table in [None, Some(Table::default())] {
        let site = Site::new();
        let system = site.start(table).await;
        add(&system, "hot", 7).await?;
        system.actor::<Wallet>("hot")?.send(Order::Hang).await?;
        until("it hangs", || site.census.is_stuck.load(Ordering::SeqCst));
        until("it is listed", || {
            site.run("actor top").text.contains("wallet/hot")
        });
        site.check("actor delete wallet hot", 4, "is killed");
        site.check("actor show wallet/hot", 0, "\"balance\": 7");
        let deleted = site.run("actor delete wallet/hot -y --timeout 20s");
        deleted.expect(0, "deleted the state");
        site.check("actor show wallet/hot", 3, "no stored");
        assert_eq!(add(&system, "hot", 1).await?, 1);
        let undone = site.replace("wallet/hot --format json", deleted.stdout);
        assert_eq!(undone.json()["previous"]["state"]["balance"], 1);
        assert_eq!(add(&system, "hot", 0).await?, 7);
        assert!(!site.census.has_overlapped.load(Ordering::SeqCst));
        site.check("actor delete wallet/typo -y", 3, "no stored");
        assert_eq!(site.names("wallet").0, ["hot"]);
        let _ = system.stop().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_that_outlives_a_replacement_acknowledges_no_checkpoint() -> ActorResult {
    for (has_table, amount) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
        let site = Arc::new(Site::new());
        let system = site.start(has_table.then(Table::default)).await;
        add(&system, "hot", 7).await?;
        let operator = site.replace_once_blocked("wallet/hot --timeout 2s");
        let hot = system.actor::<Wallet>("hot")?;
        assert!(hot.call(Order::BlockAndAdd(amount)).await.is_err());
        let run = operator.await?;
        run.expect(6, "replaced the state of wallet/hot, but its instance");
        assert_eq!(run.json()["state"]["balance"], 7);
        assert_eq!(add(&system, "hot", 0).await?, MILLION);
        assert!(!site.census.has_overlapped.load(Ordering::SeqCst));
        let _ = system.stop().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_instance_on_another_node_is_fenced_and_delays_its_successor() -> ActorResult {
    let site = Arc::new(Site::new());
    let listeners = [1, 2].map(|id| (id, TcpListener::bind("127.0.0.1:0").unwrap()));
    let peers = listeners.map(|(id, listener)| (id, listener.local_addr().unwrap().to_string()));
    let other = System::builder().data(site.directory.path().join("other"));
    let (first, second) = tokio::join!(
        Box::pin(site.start_with(
            site.builder().id(1).peers(peers.clone()).without_tls(),
            None
        )),
        Box::pin(site.start_with(other.id(2).peers(peers).without_tls(), None)),
    );
    add(&first, "hot", 7).await?;
    until("it runs on n2", || {
        site.run("child move wallet/hot n2 -y").code == 0
    });
    // This exceeds the time after which n1 claims an actor that n2 does not start.
    let operator = site.replace_once_blocked("wallet/hot --timeout 6s");
    let hot = first.actor::<Wallet>("hot")?;
    assert!(hot.call(Order::BlockAndAdd(1)).await.is_err());
    let run = operator.await?;
    assert!(!site.census.has_overlapped.load(Ordering::SeqCst));
    run.expect(6, "has not exited");
    assert_eq!(add(&first, "hot", 0).await?, MILLION);
    site.replace("wallet/hot", run.stdout).expect(0, "replaced");
    assert_eq!(add(&second, "hot", 0).await?, 7);
    assert!(!site.census.has_overlapped.load(Ordering::SeqCst));
    let _ = tokio::join!(first.stop(), second.stop());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn list_continues_across_pages_and_names_are_accepted_as_printed() -> ActorResult {
    for table in [None, Some(Table::default())] {
        let site = Site::new();
        let system = site.start(table).await;
        let keys = (0..70).map(|number| format!("{}{number}", ["a", "B"][number % 2]));
        let keys = BTreeSet::from_iter(keys.chain(["x/y:\n".to_owned()]));
        for (index, key) in keys.iter().enumerate() {
            add(&system, key, 5).await?;
            if index % 10 != 0 {
                let limit = Duration::from_secs(30);
                let cluster = system.cluster()?;
                cluster.stop_child("wallet", &**key, limit).await?;
            }
        }
        let (all, next) = site.names("wallet --limit 71");
        assert_eq!((all.len(), next), (71, Value::Null));
        let (mut names, mut next) = site.names("wallet --limit 30");
        while let Some(from) = next.as_str() {
            let (page, after) = site.names(&format!("wallet --limit 30 --from {from}"));
            names.extend(page);
            next = after;
        }
        assert_eq!(names, all);
        assert_eq!(BTreeSet::from_iter(names), keys);
        site.check("actor list wallet", 0, r"wallet/x/y:\n");
        for name in [r"wallet/x/y:\n --escaped", "wallet:B3", "wallet a68"] {
            site.check(&format!("actor show {name}"), 0, ": 5");
        }
        site.check("actor show wallet/b3", 3, "no stored");
        site.check("actor show wallet", 2, "lacks a name");
        site.check("actor list wallets", 0, "[\"wallet\"]");
        site.check("child list wallet", 0, "--type one of");
        site.check("child list wallet/B1", 0, "running");
        site.check("child move wallet/B1 n1 -y", 0, "moved");
        site.check("child move wallet B1", 2, "TYPE NAME NODE");
        site.check("child stop wallet:B1", 4, "keeps its state");
        site.check("child stop wallet:B1 -y", 0, "stopped");
        site.check("child restart wallet/B1 -y", 3, "inactive");
        site.replace("wallet/B1", wallet(9)).expect(0, "replaced");
        site.check("child find wallet/B1", 3, "inactive");
        assert_eq!(add(&system, "B1", 0).await?, 9);
        let _ = system.stop().await;
    }
    Ok(())
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Odd {
    wide: (u64, i64, u128, i128),
    floats: (f32, f64, f64),
    by_pair: BTreeMap<(u8, bool), Option<String>>,
    tag_like: BTreeMap<String, String>,
    bytes: std::ffi::CString,
    set: BTreeSet<u8>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    note: String,
}

/// A state that is stored by position if it contains `Some(None)`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Nested(Option<Option<u8>>);

/// Implements an actor that returns its state, and stores the one in a message.
macro_rules! cell {
    ($type:ty, $name:literal) => {
        impl Actor for $type {
            type Message = Option<Self>;
            type Reply = Self;

            async fn handle(
                &mut self,
                state: Option<Self>,
                context: &mut ActorContext<Self>,
            ) -> ActorResult<Self> {
                *self = state.unwrap_or_else(|| self.clone());
                context.checkpoint();
                Ok(self.clone())
            }
        }

        impl ClusterActor for $type {
            const NAME: &str = $name;
        }
    };
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Broken {
    balance: String,
}

cell!(Odd, "shop::odd");
cell!(Nested, "nested");
cell!(Broken, "wallet");

#[tokio::test(flavor = "multi_thread")]
async fn shown_state_is_replaced_without_loss_and_an_altered_one_is_refused() -> ActorResult {
    let site = Site::new();
    let builder = site.builder().actors::<Odd>().actors::<Nested>();
    let system = builder.start().await?;
    let odd = Odd {
        wide: (u64::MAX, i64::MIN, u128::MAX - 1, i128::MIN),
        floats: (0.1, f64::NEG_INFINITY, 5e-324),
        by_pair: [((1, true), None), ((2, false), Some("\u{202e}".into()))].into(),
        tag_like: [("$bytes".into(), "00".into())].into(),
        bytes: c"\xff\x01".into(),
        set: [1, 2].into(),
        note: "x".repeat(300),
    };
    let actor = system.actor::<Odd>("a")?;
    actor.call(Some(odd.clone())).await?;
    let shown = site.run("actor show shop::odd/a");
    assert!(!shown.text.contains('\u{202e}'));
    actor.call(Some(Odd::default())).await?;
    site.replace("shop::odd:a", &shown.stdout).expect(0, "");
    assert_eq!(actor.call(None).await?, odd);

    let edited = |field: &str, value: &str| {
        let mut document = shown.json();
        document["state"][field] = "?".into();
        site.replace("shop::odd/a", document.to_string().replace("\"?\"", value))
    };
    for (field, value, problem) in [
        ("nte", r#""x""#, "no field \"nte\""),
        ("set", "[1,1]", "state[\"set\"]"),
        ("set", "[256]", "set[0]"),
        ("wide", "[18446744073709551616,0,0,0]", "wide[0]"),
        ("wide", "[0,0,-1,0]", "[\"wide\"][2]"),
        ("floats", "[1e39,0,0]", "[\"floats\"][0]"),
        ("floats", "[0,9007199254740993,0]", "[\"floats\"][1]"),
        ("tag_like", r#"{"a":"1","a":"2"}"#, "[\"a\"]"),
        ("bytes", r#"{"$bytes":"f"}"#, "invalid \"$bytes\""),
    ] {
        edited(field, value).expect(2, problem);
    }
    site.replace("shop::odd/a", "{}")
        .expect(2, "as `actor show`");
    site.replace("shop::odd/a", r#"{"version":2,"state":null}"#)
        .expect(2, "from state version 2");
    assert_eq!(actor.call(None).await?, odd);
    for (field, value) in [
        ("set", "[2,1]"),
        ("wide", "[1,2,3,4]"),
        ("floats", r#"[0.1,1,{"$float":"NaN"}]"#),
        ("note", r#""""#),
    ] {
        edited(field, value).expect(0, "replaced");
    }

    let nested = system.actor::<Nested>("n")?;
    nested.call(Some(Nested(Some(None)))).await?;
    site.check("actor show nested/n", 1, "by position");
    let previous = site.replace("nested/n", r#"{"version":1,"state":null}"#);
    assert_eq!(nested.call(None).await?, Nested(None));
    site.replace("nested/n", previous.stdout).expect(0, "");
    assert_eq!(nested.call(None).await?, Nested(Some(None)));
    let _ = system.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn undecodable_actor_runs_after_a_repair_and_a_retired_type_is_removed() -> ActorResult {
    let site = Site::new();
    let system = site.builder().actors::<Broken>().start().await?;
    for key in ["ann", "bob", "eve"] {
        let balance = "ten".to_owned();
        let actor = system.actor::<Broken>(key)?;
        actor.call(Some(Broken { balance })).await?;
    }
    let _ = system.stop().await;

    let system = site.start(None).await;
    until("all are refused", || {
        let incidents = site.run("incidents").text;
        let is_pending = !site.run("actor list wallet").text.contains("running");
        incidents.contains("wallet:ann") && is_pending
    });
    let shown = site.run("actor show wallet/ann");
    shown.expect(0, "cannot load the state");
    assert_eq!(shown.json()["state"]["balance"], "ten");
    site.replace("wallet/ann", &shown.stdout)
        .expect(2, "balance");
    site.replace("wallet/ann", wallet(10)).expect(0, "\"ten\"");
    assert_eq!(add(&system, "ann", 1).await?, 11);
    site.check("actor retire wallet -y", 4, "n1 still has");
    site.run("key delete steadfast-actors/wallet/bob -y")
        .expect(4, "actor delete");
    let _ = system.stop().await;

    let system = site.builder().actors::<Nested>().start().await?;
    site.check("actor show wallet/ann", 0, ": 11");
    site.check("actor delete wallet/ann -y", 4, "not run");
    site.check("child stop wallet bob -y", 0, "stopped");
    site.check("actor retire wallets -y", 3, "neither");
    site.check("actor retire wallet/ann -y", 2, "not a type");
    site.check("actor retire wallet", 4, "keeps 3 states");
    site.check("actor retire wallet -y", 0, "2 actors and 0");
    until("no actor is pending", || {
        site.run("child list").text.contains("Found no child")
    });
    assert_eq!(site.names("wallet").0, ["ann", "bob", "eve"]);
    site.check("actor retire wallet --states -y", 0, "3 states");
    assert!(site.names("wallet").0.is_empty());
    let _ = system.stop().await;
    Ok(())
}

/// Replies with the origin of its state. The first `stop` hook of the key `lossy` fails.
#[derive(Default, Serialize, Deserialize)]
struct Witness(u64);

impl Actor for Witness {
    type Message = ();
    type Reply = String;

    async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult<String> {
        self.0 += 1;
        context.checkpoint();
        Ok(format!("{:?}", context.resumed()))
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.key() == "lossy" && self.0 == 1 {
            return Err("requested failure".into());
        }
        Ok(())
    }
}

impl ClusterActor for Witness {
    const NAME: &str = "witness";
}

#[tokio::test(flavor = "multi_thread")]
async fn retired_actor_resumes_from_a_checkpoint_unless_it_has_handed_over() -> ActorResult {
    let site = Site::new();
    let system = site.builder().actors::<Witness>().start().await?;
    for key in ["clean", "lossy"] {
        assert_eq!(system.actor::<Witness>(key)?.call(()).await?, "New");
    }
    assert!(system.stop().await.is_err());

    let system = site.builder().actors::<Nested>().start().await?;
    until("both are pending", || {
        let effects = site.run("actor retire witness").text;
        effects.contains("currently 2")
    });
    site.check("actor retire witness -y", 0, "2 actors and 0");
    let _ = system.stop().await;

    let system = site.builder().actors::<Witness>().start().await?;
    let clean = system.actor::<Witness>("clean")?;
    let lossy = system.actor::<Witness>("lossy")?;
    assert_eq!(clean.call(()).await?, "Handover");
    assert_eq!(lossy.call(()).await?, "Checkpoint");
    site.check("child stop witness lossy -y", 0, "stopped");
    assert_eq!(lossy.call(()).await?, "Handover");
    system.stop().await.unwrap();
    Ok(())
}

#[test]
fn offline_commands_warn_of_a_default_name_and_of_other_files() {
    let site = Site::new();
    site.check("certificates --nodes n6,7", 0, "n6");
    let run = site.run("bootstrap --node n1 --data certificates");
    run.expect(0, "Without --cluster");
    run.expect(0, "was not empty");
    let run = site.run("bootstrap --node 1 --data data --cluster shop");
    assert_eq!(run.text.as_bytes(), run.stdout);
}

#[tokio::test(flavor = "multi_thread")]
async fn reminder_is_listed_survives_a_replacement_and_can_be_cancelled() -> ActorResult {
    const ALARM: &str = "steadfast-cluster/alarms/wallet/ann";
    for table in [None, Some(Table::default())] {
        let site = Site::new();
        let system = site.start(table).await;
        let ann = system.actor::<Wallet>("ann")?;
        ann.call(Order::AddTomorrow(7)).await?;
        let has_reminder = async || {
            let listed = site.run("actor reminders wallet/ann --format json").json();
            let alarm = system.store()?.get(ALARM).await?;
            let is_listed = listed["reminders"][0]["name"] == "interest";
            assert_eq!(is_listed, alarm.is_some());
            ActorResult::Ok(alarm.is_some())
        };
        site.check("actor reminders wallet/ann", 0, r#"{"Add":7}"#);
        site.replace("wallet/ann", wallet(5)).expect(0, "");
        let command = "actor cancel-reminder wallet/ann --reminder";
        let cancel = |name| site.run(&format!("{command} {name} -y"));
        cancel("rent").expect(3, "no reminder");
        assert!(has_reminder().await?);
        let cancelled = cancel("interest");
        assert!(!has_reminder().await?);
        site.replace("wallet/ann", &cancelled.stdout).expect(0, "");
        assert!(has_reminder().await?);
        assert_eq!(add(&system, "ann", 0).await?, 5);
        site.check("actor delete wallet/ann -y", 0, "");
        assert_eq!(system.store()?.get(ALARM).await?, None);
        let _ = system.stop().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn cancellation_of_a_reminder_keeps_the_accepted_messages() -> ActorResult {
    let site = Site::new();
    let system = site.start(None).await;
    let ann = system.actor::<Wallet>("ann")?;
    ann.call(Order::AddTomorrow(7)).await?;
    for _ in 0..20 {
        ann.send(Order::AddSlowly).await?;
    }
    site.check(
        "actor cancel-reminder wallet/ann --reminder interest -y",
        0,
        "cancelled",
    );
    assert_eq!(add(&system, "ann", 0).await?, 20);
    system.stop().await.unwrap();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn reminder_of_a_hung_actor_is_cancelled_and_the_loss_is_reported() -> ActorResult {
    let site = Site::new();
    let system = site.start(None).await;
    let ann = system.actor::<Wallet>("ann")?;
    ann.call(Order::AddTomorrow(7)).await?;
    ann.send(Order::Hang).await?;
    // The stop has half of the timeout, which must exceed the earliest kill of a hung instance.
    let cancel = "actor cancel-reminder wallet/ann --reminder interest -y --timeout 24s";
    site.check(cancel, 1, "cancelled the reminder of wallet/ann, but");
    site.check(cancel, 3, "no reminder");
    system.stop().await.unwrap();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_reminder_is_listed_without_its_key_and_retried_at_once() -> ActorResult {
    let site = Site::new();
    let system = site.start(Some(Table::default())).await;
    let ann = system.actor::<Wallet>("ann")?;
    ann.call(Order::AddTomorrow(7)).await?;
    site.check("actor retry-reminder wallet/ann -y", 3, "no such reminder");
    let late = || site.run("actor reminders --format json").json()["actors"][0].clone();
    ann.call(Order::AddSoon).await?;
    until("it fails", || late()["failures"].as_u64() >= Some(1));
    // Each retry keeps the count, which makes the next backoff longer than any wait here.
    for failures in 2..=9 {
        site.check("actor retry-reminder wallet/ann -y", 0, "scheduled");
        until("it fails", || late()["failures"].as_u64() >= Some(failures));
    }
    site.check("actor reminders", 0, "wallet/ann");
    site.check("status", 0, "1 failing and 0 overdue in wallet");
    assert_eq!(add(&system, "ann", 5).await?, 5);
    site.check("actor retry-reminder wallet/ann -y", 0, "scheduled");
    until("it succeeds", || late().is_null());
    assert_eq!(add(&system, "ann", 0).await?, 6);
    system.stop().await.unwrap();
    Ok(())
}
