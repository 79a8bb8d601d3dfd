//! Futures that run concurrently in one task.

use std::future::{pending, ready};
use std::sync::Arc;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, duplex};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::time::{millis, steps};

crate::behaviours! {
    Paused:
    ready_branches_are_chosen_fairly
    biased_branches_are_polled_in_order
    pattern_mismatch_disables_a_branch
    false_precondition_disables_a_branch
    losing_branch_is_dropped
    joined_futures_run_concurrently
    try_join_returns_the_first_error
    full_duplex_buffer_blocks_its_writer
    duplex_closes_with_its_writer
    lines_are_read_one_by_one
}

async fn ready_branches_are_chosen_fairly() -> [bool; 3] {
    let mut chosen = [0; 3];
    for _ in 0..3_000 {
        tokio::select! {
            () = ready(()) => chosen[0] += 1,
            () = ready(()) => chosen[1] += 1,
            () = ready(()) => chosen[2] += 1,
        }
    }
    // Each branch is expected 1,000 times; a count outside this range is vanishingly
    // unlikely.
    chosen.map(|times| (700..1_300).contains(&times))
}

async fn biased_branches_are_polled_in_order() -> [u32; 2] {
    let mut chosen = [0; 2];
    for _ in 0..100 {
        tokio::select! {
            biased;
            () = ready(()) => chosen[0] += 1,
            () = ready(()) => chosen[1] += 1,
        }
    }
    chosen
}

async fn pattern_mismatch_disables_a_branch() -> &'static str {
    let (sender, mut receiver) = mpsc::channel::<u32>(1);
    drop(sender);
    tokio::select! {
        Some(_) = receiver.recv() => "a message",
        () = sleep(millis(10)) => "the time",
    }
}

async fn false_precondition_disables_a_branch() -> &'static str {
    let open = false;
    tokio::select! {
        () = ready(()), if open => "ready",
        () = pending(), if open => "pending",
        else => "neither",
    }
}

async fn losing_branch_is_dropped() -> usize {
    let held = Arc::new(());
    let inner = held.clone();
    tokio::select! {
        () = async move { pending::<()>().await; drop(inner) } => {}
        () = sleep(millis(10)) => {}
    }
    Arc::strong_count(&held)
}

async fn joined_futures_run_concurrently() -> (u32, u32, u128) {
    let start = Instant::now();
    let after = async |wait: u64, value: u32| {
        sleep(millis(wait)).await;
        value
    };
    let (one, other) = tokio::join!(after(50, 1), after(40, 2));
    (one, other, steps(start.elapsed()))
}

async fn try_join_returns_the_first_error() -> (Result<((), ()), &'static str>, u128) {
    let start = Instant::now();
    let fails = async {
        sleep(millis(20)).await;
        Err("it fails")
    };
    let waits = async {
        sleep(millis(500)).await;
        Ok(())
    };
    (tokio::try_join!(waits, fails), steps(start.elapsed()))
}

async fn full_duplex_buffer_blocks_its_writer() -> (bool, usize) {
    let (mut one, mut other) = duplex(16);
    let writing = tokio::spawn(async move { one.write_all(&[7; 40]).await.is_ok() });
    sleep(millis(10)).await;
    let held = !writing.is_finished();
    let mut bytes = Vec::new();
    other.read_to_end(&mut bytes).await.unwrap();
    (held && writing.await.unwrap(), bytes.len())
}

async fn duplex_closes_with_its_writer() -> (usize, String, String) {
    let (mut one, mut other) = duplex(16);
    one.write_all(b"ab").await.unwrap();
    drop(one);
    let mut bytes = [0; 8];
    let count = other.read(&mut bytes).await.unwrap();
    let early = other.read_exact(&mut bytes).await.unwrap_err();
    let broken = other.write_all(b"c").await.unwrap_err();
    let [early, broken] = [early, broken].map(|error| format!("{:?}", error.kind()));
    (count, early, broken)
}

async fn lines_are_read_one_by_one() -> Vec<String> {
    let (mut one, other) = duplex(8);
    drop(tokio::spawn(async move {
        one.write_all(b"first\r\nsecond\n\nlast").await.unwrap();
    }));
    let mut lines = BufReader::new(other).lines();
    let mut seen = Vec::new();
    while let Some(line) = lines.next_line().await.unwrap() {
        seen.push(line);
    }
    seen
}
