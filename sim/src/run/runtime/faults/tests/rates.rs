//! Limits of link bandwidth and disk throughput.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast::runtime::{Clock, FileName, Network, NodeId, Port, Spawner, Storage};

use super::data::limits;
use super::observed::{Effect, Observed};
use super::{MILLISECOND, episode, link, ms, node, plan, runtime};
use crate::fault::{Episode, Fault, Target};
use crate::record::Run;
use crate::run::runtime::OpenFlags;
use crate::run::scenario::TestError;
use crate::run::script::run_workload;
use crate::run::world::World;
use crate::sockets::{TcpListener, TcpStream, address};

/// One kilobyte per millisecond.
const RATE: u64 = 1_000_000;

const LINK: Fault = limits(RATE)[0];
const UPLINK: Fault = limits(RATE)[1];
const DISK: Fault = limits(RATE)[2];

/// Runs a workload from 100 ms on, and checks that it completes.
fn run<F>(episodes: &[Episode], work: impl Fn(World) -> F + Send + Sync + 'static) -> Run
where
    F: Future<Output = Result<(), TestError>> + Send + 'static,
{
    let delayed = move |world: World| {
        let work = work(world.clone());
        async move {
            world.sleep_until(ms(100)).await;
            work.await
        }
    };
    run_workload(&plan(episodes.to_vec()), delayed).0
}

/// Sends messages at 100 ms, each given as sender, receiver and kilobytes. Checks that each
/// arrives after its expected queueing time in milliseconds, plus at most the usual latency.
fn assert_queued(episodes: &[Episode], messages: &'static [(u32, u32, usize, u64)]) -> Observed {
    let run = run(episodes, move |world| async move {
        let _inboxes = [1, 2, 3].map(|id| runtime(&world, id).bind(Port(1), 64));
        for &(from, to, kilobytes, _) in messages {
            runtime(&world, from).send(NodeId(to), Port(1), vec![7; kilobytes * 1_000])?;
        }
        world.sleep(ms(800)).await;
        Ok(())
    });
    let observed = Observed::new(&run);
    for (index, &(from, to, _, queued)) in messages.iter().enumerate() {
        let earlier = messages[..index]
            .iter()
            .filter(|&&(sender, receiver, ..)| (sender, receiver) == (from, to));
        let (_, effects) = observed.link(from, to).nth(earlier.count()).unwrap();
        let [Effect::Delivered(0, after)] = effects else {
            panic!("message {index}: {effects:?}");
        };
        let expected = queued * MILLISECOND..=(queued + 2) * MILLISECOND;
        assert!(expected.contains(after), "message {index}: {after}");
    }
    observed
}

#[test]
fn slow_link_queues_its_own_messages_in_order() {
    let messages = &[
        (1, 2, 100, 100),
        (1, 2, 0, 100),
        (1, 2, 0, 100),
        (1, 2, 0, 100),
        (1, 2, 50, 150),
        (1, 3, 100, 0),
        (2, 1, 100, 0),
    ];
    let observed = assert_queued(&[episode(LINK, link(1, 2), 50, 900)], messages);
    let of_link = observed.arrivals.iter().filter(|id| id.to == NodeId(2));
    assert!(of_link.is_sorted());
}

#[test]
fn slow_links_have_a_queue_each_and_spare_loopback() {
    let messages = &[
        (1, 2, 100, 100),
        (1, 3, 100, 100),
        (2, 1, 100, 100),
        (1, 1, 100, 0),
    ];
    assert_queued(&[episode(LINK, Target::All, 50, 900)], messages);
}

#[test]
fn slow_uplink_is_shared_by_outgoing_messages_only() {
    let messages = &[
        (1, 2, 100, 100),
        (1, 3, 100, 200),
        (2, 1, 100, 0),
        (2, 3, 100, 0),
    ];
    assert_queued(&[episode(UPLINK, node(1), 50, 900)], messages);
}

#[test]
fn lower_of_two_limits_applies() {
    let [_, faster, _] = limits(2 * RATE);
    let limits = [LINK, faster].map(|fault| episode(fault, node(1), 50, 900));
    assert_queued(&limits, &[(1, 2, 100, 100), (1, 2, 100, 200)]);
}

#[test]
fn end_of_limit_delivers_the_queue() {
    let messages = &[(1, 2, 50, 50), (1, 2, 500, 99), (1, 2, 500, 99)];
    assert_queued(&[episode(LINK, link(1, 2), 50, 200)], messages);
}

#[test]
fn held_messages_are_queued_when_released() {
    let hold = episode(Fault::Hold, link(1, 2), 50, 200);
    let episodes = [episode(LINK, link(1, 2), 50, 900), hold];
    assert_queued(&episodes, &[(1, 2, 100, 199), (1, 2, 100, 299)]);
}

/// Awaits `work` and checks its duration in whole milliseconds.
async fn timed<T>(
    world: &World,
    expected: RangeInclusive<u128>,
    work: impl Future<Output = T>,
) -> T {
    let start = world.time();
    let result = work.await;
    let time = world.time() - start;
    assert!(expected.contains(&time.as_millis()), "{time:?}");
    result
}

#[test]
fn stream_over_a_slow_link_runs_at_its_rate() {
    const LEN: usize = 400_000;
    run(&[episode(LINK, link(1, 2), 50, 900)], |world| async move {
        let to = SocketAddr::new(address(NodeId(2)), 80);
        let listener = TcpListener::bind(&runtime(&world, 2), to, 1)?;
        let sender = TcpStream::connect(&runtime(&world, 1), None, to)?;
        poll_fn(|task| sender.poll_connected(task)).await?;
        let (receiver, _) = poll_fn(|task| listener.poll_accept(task)).await?;
        let sent: Vec<u8> = (0..LEN).map(|index| (index % 251) as u8).collect();
        let mut written = 0;
        let mut received = Vec::<u8>::new();
        let transfer = async {
            while received.len() < LEN {
                if written < LEN && written - received.len() < 60_000 {
                    written += poll_fn(|task| sender.poll_write(task, &[&sent[written..]])).await?;
                } else {
                    poll_fn(|task| receiver.poll_read(task, LEN, |bytes| received.extend(bytes)))
                        .await?;
                }
            }
            std::io::Result::Ok(())
        };
        timed(&world, 400..=440, transfer).await?;
        assert!(received == sent);
        Ok(())
    });
}

#[test]
fn slow_disk_charges_reads_writes_and_syncs_by_size() {
    let run = run(&[episode(DISK, node(1), 50, 900)], |world| async move {
        let disk = runtime(&world, 1);
        let file = FileName::new("a")?;
        timed(&world, 40..=40, disk.replace(&file, &[1; 40_000])).await?;
        timed(&world, 10..=10, disk.append(&file, &[1; 10_000])).await?;
        timed(&world, 50..=50, disk.sync(&file)).await?;
        timed(&world, 0..=0, disk.sync(&file)).await?;
        timed(&world, 50..=50, disk.read(&file)).await?;
        timed(&world, 0..=0, disk.remove(&file)).await?;
        let healthy = runtime(&world, 2);
        timed(&world, 0..=0, healthy.replace(&file, &[1; 40_000])).await?;
        let flags = OpenFlags {
            read: true,
            write: true,
            create: true,
            ..OpenFlags::default()
        };
        let file = disk.files().open(Path::new("b"), flags).await?;
        timed(&world, 30..=30, file.write_at(0, &[1; 30_000])).await?;
        timed(&world, 30..=30, file.sync()).await?;
        timed(&world, 20..=20, file.read_at(10_000, 99_000)).await?;
        Ok(())
    });
    assert!(run.report.episodes[0].effective);
}

#[test]
fn concurrent_operations_share_a_slow_disk_until_the_limit_ends() {
    run(&[episode(DISK, node(1), 50, 400)], |world| async move {
        let disk = runtime(&world, 1);
        let file = FileName::new("small")?;
        let writer = disk.clone();
        let large = FileName::new("large")?;
        let is_written = Arc::new(AtomicBool::new(false));
        let written = is_written.clone();
        let _task = disk.spawn("large".into(), async move {
            writer.replace(&large, &vec![1; 5_000_000]).await.unwrap();
            written.store(true, Ordering::Relaxed);
        });
        disk.sleep(ms(10)).await;
        timed(&world, 0..=5, disk.append(&file, &[1; 100])).await?;
        timed(&world, 76..=84, disk.append(&file, &[1; 40_000])).await?;
        let completion = world.until(ms(500), || is_written.load(Ordering::Relaxed));
        timed(&world, 190..=220, completion).await;
        Ok(())
    });
}
