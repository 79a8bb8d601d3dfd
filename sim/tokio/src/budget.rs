//! The cooperative budget of a task, which makes it yield although its operations are ready.

use std::task::{Context, Poll, ready};

use tokio::task::coop;

/// Polls an operation that consumes a unit of the task's cooperative budget when it completes. As in
/// tokio, `ready` and the `try_` methods of sockets consume none.
pub(crate) fn with_budget<T>(
    context: &mut Context<'_>,
    poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
) -> Poll<T> {
    let budget = ready!(coop::poll_proceed(context));
    let output = ready!(poll(context));
    budget.made_progress();
    Poll::Ready(output)
}
