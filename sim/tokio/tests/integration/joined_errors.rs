//! The errors of tasks that are awaited together.

use std::future::{pending, poll_fn, ready};
use std::io;
use std::pin::Pin;
use std::task::Poll;

use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

use crate::ownership::{SECOND, assert_found, host};

type Service = JoinHandle<io::Result<()>>;

async fn fail_after(seconds: u32) -> io::Result<()> {
    sleep(seconds * SECOND).await;
    Err(io::Error::other(format!("failed after {seconds} s")))
}

fn failing(seconds: u32) -> Service {
    tokio::spawn(fail_after(seconds))
}

fn endless() -> Service {
    tokio::spawn(pending())
}

#[test]
fn error_that_a_macro_still_holds_is_unread() {
    let in_try_join = host(async || tokio::try_join!(failing(1), endless()));
    let in_join = host(async || {
        let mut task = failing(1);
        tokio::join!(biased; endless(), timeout(5 * SECOND, &mut task))
    });
    for test in [in_try_join, in_join] {
        assert_found(test, &["swallowed error", "after 1 s", "still holds"]);
    }

    let cancelled = host(async || {
        let both = async { tokio::join!(failing(1), sleep(3 * SECOND)) };
        timeout(2 * SECOND, both).await
    });
    assert_found(cancelled, &["swallowed error", "after 1 s"]);
}

#[test]
fn error_that_a_macro_returns_or_a_branch_handles_is_read() {
    let returned = async || drop(tokio::join!(failing(1), failing(2)));
    let handled = async || {
        let handle = async { failing(1).await.unwrap().unwrap_err() };
        drop(tokio::join!(handle, endless()));
    };
    let displaced = async || {
        drop(tokio::try_join!(
            async { failing(1).await.map_err(io::Error::other) },
            fail_after(2)
        ));
    };
    let test = host(pending::<()>).host("returned", returned);
    let test = test.host("handled", handled).host("displaced", displaced);
    test.run_programs();
}

/// Polls each handle until one is ready, as the combinators of `futures-util` do.
async fn first_of(mut tasks: Vec<Service>) {
    poll_fn(|context| {
        let mut tasks = tasks.iter_mut();
        let has_result = tasks.any(|task| Pin::new(task).poll(context).is_ready());
        if has_result {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

#[test]
fn errors_after_another_error_of_the_same_join_are_not_reported() {
    let in_loop = async || {
        let (mut first, mut second) = (failing(1), failing(2));
        loop {
            tokio::select! {
                biased;
                _ = &mut first => break,
                _ = &mut second => break,
                () = sleep(SECOND * 3 / 10) => {}
            }
        }
        tokio::spawn(sleep(3 * SECOND)).await.unwrap();
    };
    let beside_other_future = async || {
        tokio::try_join!(async { failing(2).await? }, fail_after(1)).unwrap_err();
    };
    let beside_set = async || {
        let mut set = JoinSet::from_iter([fail_after(1)]);
        tokio::select! { _ = set.join_next() => {}, _ = failing(2) => {} }
    };
    let nested = async || {
        let inner = async { tokio::join!(failing(2), failing(3)) };
        tokio::select! { _ = inner => {}, _ = failing(1) => {} }
    };
    let in_combinator = || first_of(vec![failing(2), failing(1), failing(3)]);
    let test = host(in_loop).host("future", beside_other_future);
    let test = test.host("set", beside_set).host("nested", nested);
    let test = test.host("combinator", in_combinator);
    test.run_programs();
}

#[test]
fn error_that_join_all_still_holds_is_unread() {
    let set = |last| JoinSet::from_iter([fail_after(1), fail_after(last)]);
    let stuck = host(move || set(1 << 30).join_all());
    assert_found(stuck, &["swallowed error", "after 1 s", "still holds"]);
    host(move || set(2).join_all()).run_programs();
}

#[test]
fn errors_of_the_handles_that_a_loop_drops_after_an_error_are_not_reported() {
    let in_turn = async || {
        for task in [failing(1), failing(2), failing(3)] {
            task.await??;
        }
        io::Result::Ok(())
    };
    host(in_turn).run_programs();

    let replaced = async || {
        drop(failing(1).await);
        drop(failing(2));
    };
    assert_found(host(replaced), &["swallowed error", "after 2 s"]);
}

#[test]
fn error_of_a_task_that_a_select_aborts_when_another_has_ended_is_not_reported() {
    let connection = async || {
        let (mut reader, mut writer) = (tokio::spawn(sleep(SECOND)), failing(1));
        // Both end before the `select!` is polled again.
        let mut both = std::pin::pin!(async {
            tokio::select! {
                biased;
                _ = &mut reader => writer.abort(),
                _ = &mut writer => reader.abort(),
            }
        });
        poll_fn(|context| Poll::Ready(both.as_mut().poll(context).is_pending())).await;
        sleep(2 * SECOND).await;
        both.await;
    };
    host(connection).run_programs();

    let forgotten = async || {
        let task = failing(1);
        sleep(2 * SECOND).await;
        task.abort();
    };
    assert_found(host(forgotten), &["swallowed error", "after 1 s"]);
}

#[test]
fn error_within_the_result_of_another_task_is_found() {
    let nested = host(async || drop(tokio::spawn(async { failing(1).await })));
    assert_found(nested, &["swallowed error", "after 1 s"]);
}

#[test]
fn select_accepts_the_syntax_of_tokio() {
    let program = async || {
        let is_open = false;
        let chosen = tokio::select! {
            biased;
            #[cfg(any())]
            () = missing() => 0,
            () = ready(()), if is_open => { 1 }
            Some(_) = ready(None::<u8>) => 2,
            // The temporary must live as long as the macro.
            mut value = &mut ready(2) => {
                value += 1;
                value
            },
            () = pending() => return
        };
        assert_eq!(chosen, 3);
        assert_eq!(tokio::select! { else => 4 }, 4);
        assert_eq!(tokio::join!(), ());
        assert_eq!(tokio::try_join!(biased;), Ok::<_, ()>(()));
    };
    host(program).run_programs();
}

#[test]
fn joins_whose_outputs_have_lifetimes_can_be_spawned() {
    async fn name() -> Result<&'static str, Box<dyn std::error::Error + Send + Sync>> {
        tokio::task::yield_now().await;
        Ok("tea")
    }
    let test = host(async || {
        let joined = tokio::spawn(async { tokio::join!(name(), name()).0.is_ok() });
        let tried = tokio::spawn(async { tokio::try_join!(name(), name()).is_ok() });
        assert!(joined.await.unwrap() && tried.await.unwrap());
    });
    test.run_programs();
}
