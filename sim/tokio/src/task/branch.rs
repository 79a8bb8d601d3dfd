//! The branches of `select!`, `join!` and `try_join!`, through which a handle knows its macro.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::marker::PhantomData;
use std::panic::Location;
use std::pin::Pin;
use std::task::{Context, Poll};

use pin_project_lite::pin_project;
use steadfast_base::__private::Mutex;
use steadfast_sim::__private::tokio::{Branch, TaskOwner, join_failed};

thread_local! {
    static SCOPE: Cell<Scope> = const { Cell::new(Scope { line: None, held_type: None }) };

    /// The tasks whose results may become the output of a branch that is being polled.
    static RECEIVED: RefCell<Vec<TaskOwner>> = const { RefCell::new(Vec::new()) };
}

/// The macros within which the thread polls.
#[derive(Clone, Copy)]
struct Scope {
    /// The line of the outermost one, whose end also ends those within it.
    line: Option<u32>,
    /// The name of the output type of the innermost branch of `join!` or `try_join!`.
    held_type: Option<&'static str>,
}

/// A guard that restores the outer scope, also after a panic.
struct Entered {
    outer: Scope,
    /// The number of entries in [`RECEIVED`] that belong to outer branches.
    outer_results: usize,
}

impl Entered {
    fn new(line: u32, held_type: Option<&'static str>) -> Self {
        let outer = SCOPE.get();
        SCOPE.set(Scope {
            line: outer.line.or(Some(line)),
            held_type: held_type.or(outer.held_type),
        });
        Self {
            outer,
            outer_results: RECEIVED.with_borrow(Vec::len),
        }
    }

    /// Returns the tasks whose results the branch has received in this poll.
    fn take_results(&self) -> Vec<TaskOwner> {
        RECEIVED.with_borrow_mut(|results| results.split_off(self.outer_results))
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        SCOPE.set(self.outer);
        // The branch's own code has consumed the results that its macro does not hold.
        self.take_results().iter().for_each(TaskOwner::joined);
    }
}

/// Returns the line of the outermost macro that is polling the caller.
pub(super) fn enclosing_macro() -> Option<u32> {
    SCOPE.get().line
}

/// Records that a handle returns its result, which has the type `Output`.
pub(super) fn on_result<Output>(owner: &mut TaskOwner) {
    // A branch whose output cannot contain the result has unwrapped it, and so has read it.
    let held_type = SCOPE.get().held_type;
    if held_type.is_some_and(|name| name.contains(type_name::<Output>())) {
        RECEIVED.with_borrow_mut(|results| results.push(std::mem::take(owner)));
    } else {
        owner.joined();
    }
}

/// The future of a branch of `select!`, before its conversion.
#[derive(Debug)]
pub struct Selected<F> {
    /// The program's expression.
    pub future: F,
    /// The line of the macro.
    pub line: u32,
    /// The site of the macro, for reports.
    pub location: &'static Location<'static>,
}

impl<F: IntoFuture> IntoFuture for Selected<F> {
    type Output = F::Output;
    type IntoFuture = SelectBranch<F::IntoFuture>;

    fn into_future(self) -> Self::IntoFuture {
        SelectBranch {
            future: self.future.into_future(),
            line: self.line,
            observer: CancelOnDrop(Branch::new::<F>("`select!`", self.location)),
        }
    }
}

pin_project! {
    /// A branch of `select!`.
    pub struct SelectBranch<F> {
        #[pin]
        future: F,
        line: u32,
        observer: CancelOnDrop,
    }
}

/// A guard for the end of a `select!`. A destructor of the generic branch would extend its borrows.
struct CancelOnDrop(Branch);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl<F: Future> Future for SelectBranch<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _entered = Entered::new(*this.line, None);
        (this.observer.0).poll(context, |context| this.future.poll(context))
    }
}

/// One call of `join!` or `try_join!`. Dropping it before [`finish`](Self::finish) loses its results.
#[derive(Debug)]
pub struct Join {
    line: u32,
    /// The tasks whose results are in the outputs of its completed branches.
    held: Mutex<Vec<TaskOwner>>,
}

impl Join {
    /// Creates the state of the macro at `line`.
    #[must_use]
    pub fn new(line: u32) -> Self {
        let held = Mutex::default();
        Self { line, held }
    }

    /// Wraps a branch of `join!`.
    pub fn branch<F: IntoFuture>(&self, future: F) -> JoinBranch<'_, F::IntoFuture, Never> {
        self.wrap(future)
    }

    /// Wraps a branch of `try_join!`.
    pub fn try_branch<F, T, E>(&self, future: F) -> JoinBranch<'_, F::IntoFuture, AtError>
    where
        F: IntoFuture<Output = Result<T, E>>,
    {
        self.wrap(future)
    }

    fn wrap<F: IntoFuture, End>(&self, future: F) -> JoinBranch<'_, F::IntoFuture, End> {
        JoinBranch {
            future: future.into_future(),
            join: self,
            end: PhantomData,
        }
    }

    /// Records that the macro returns, and passes its output on.
    pub fn finish<T>(&self, output: T) -> T {
        let held = std::mem::take(&mut *self.held.lock());
        held.iter().for_each(TaskOwner::joined);
        output
    }
}

/// Decides whether the output of one branch ends its macro.
pub trait EndsJoin<Output> {
    /// Returns `true` if the macro returns at once.
    fn ends_join(output: &Output) -> bool;
}

/// The rule of `join!`.
#[derive(Debug)]
pub struct Never;

impl<Output> EndsJoin<Output> for Never {
    fn ends_join(_: &Output) -> bool {
        false
    }
}

/// The rule of `try_join!`.
#[derive(Debug)]
pub struct AtError;

impl<T, E> EndsJoin<Result<T, E>> for AtError {
    fn ends_join(output: &Result<T, E>) -> bool {
        output.is_err()
    }
}

pin_project! {
    /// A branch of `join!` or `try_join!`.
    ///
    /// Its type must not repeat that of the output. Within an `async` block, the compiler erases the
    /// lifetimes of both copies separately, and then cannot show that the block is `Send`.
    pub struct JoinBranch<'a, F, End> {
        #[pin]
        future: F,
        join: &'a Join,
        end: PhantomData<End>,
    }
}

impl<F: Future, End: EndsJoin<F::Output>> Future for JoinBranch<'_, F, End> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let entered = Entered::new(this.join.line, Some(type_name::<F::Output>()));
        let polled = this.future.poll(context);
        match &polled {
            Poll::Pending => {}
            // The macro is about to drop its other branches, whose errors are then secondary.
            Poll::Ready(output) if End::ends_join(output) => {
                join_failed(entered.outer.line.unwrap_or(this.join.line));
            }
            Poll::Ready(_) => {
                let results = entered.take_results();
                results.iter().for_each(TaskOwner::held);
                this.join.held.lock().extend(results);
            }
        }
        polled
    }
}
