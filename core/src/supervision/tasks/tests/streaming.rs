//! Tests of bounded task streams, over many interleavings.

use super::fixture::{LONG, SHORT, each_seed, exits_normally};
use crate::process::Context;
use crate::runtime::Clock;
use crate::supervision::tasks::*;

/// Sleeps for `times` × `SHORT`, then returns `times`.
async fn pause(own: Context, times: u32) -> u32 {
    own.runtime().sleep(SHORT * times).await;
    times
}

#[test]
fn input_rejected_by_the_supervisor_yields_not_started() {
    each_seed(
        TaskSupervisorOptions::default().max_children(1),
        |context, tasks| async move {
            let options = StreamOptions::new(2).timeout(LONG, OnTimeout::Kill);
            let options = options.ordered(false).keep_inputs();
            let mut stream = tasks.stream(&context, [1, 2], options, pause).unwrap();
            let rejected = stream.next().await.unwrap().unwrap_err();
            assert_eq!(rejected.input, Some(2));
            let limit = StartTaskError::MaxChildren { limit: 1 };
            assert_eq!(rejected.error, TaskError::NotStarted(limit));
            assert_eq!(stream.next().await, Some(Ok(1)));
            assert_eq!(stream.next().await, None);
        },
        exits_normally,
    );
}
