//! `select!`, `join!` and `try_join!`, which wrap each branch and pass it to tokio's macro.
//!
//! The syntax, the order of the polls and the random numbers are therefore tokio's.

/// Waits for the first of several branches to complete, and cancels the others.
///
/// This is [`tokio::select!`]. It also shows the simulator which tasks are awaited together.
#[macro_export]
macro_rules! select {
    // Unlike a call, a struct expression keeps the temporary of `&mut future()` alive.
    (@branch $future:expr) => {
        $crate::__private::Selected {
            future: $future,
            line: ::core::line!(),
            location: ::core::panic::Location::caller(),
        }
    };
    // The first brackets hold `biased;`, and the second ones the branches that are already wrapped.
    (@[$($bias:tt)*] [$($done:tt)*] $(else => $fallback:expr $(,)?)?) => {
        $crate::__private::select! { $($bias)* $($done)* $(else => $fallback)? }
    };
    // The comma after a block is optional.
    (@[$($bias:tt)*] [$($done:tt)*] $(#[cfg($($cfg:tt)*)])?
        $pattern:pat = $future:expr $(, if $condition:expr)? => $handler:block, $($rest:tt)*
    ) => {
        $crate::select! { @[$($bias)*] [$($done)* $(#[cfg($($cfg)*)])?
            $pattern = $crate::select!(@branch $future) $(, if $condition)? => $handler,
        ] $($rest)* }
    };
    (@[$($bias:tt)*] [$($done:tt)*] $(#[cfg($($cfg:tt)*)])?
        $pattern:pat = $future:expr $(, if $condition:expr)? => $handler:block $($rest:tt)*
    ) => {
        $crate::select! { @[$($bias)*] [$($done)* $(#[cfg($($cfg)*)])?
            $pattern = $crate::select!(@branch $future) $(, if $condition)? => $handler,
        ] $($rest)* }
    };
    (@[$($bias:tt)*] [$($done:tt)*] $(#[cfg($($cfg:tt)*)])?
        $pattern:pat = $future:expr $(, if $condition:expr)? => $handler:expr $(, $($rest:tt)*)?
    ) => {
        $crate::select! { @[$($bias)*] [$($done)* $(#[cfg($($cfg)*)])?
            $pattern = $crate::select!(@branch $future) $(, if $condition)? => { $handler },
        ] $($($rest)*)? }
    };
    (@[$($bias:tt)*] [$($done:tt)*] $($rest:tt)*) => {
        ::core::compile_error!("a branch of `select!` must have the form `pattern = future => handler`")
    };
    (biased; $($branches:tt)*) => {
        $crate::select! { @[biased;] [] $($branches)* }
    };
    ($($branches:tt)*) => {
        $crate::select! { @[] [] $($branches)* }
    };
}

/// Waits for all of several futures, and returns their outputs.
///
/// This is [`tokio::join!`]. For the simulator, a task's result is unread until the macro returns it.
#[macro_export]
macro_rules! join {
    // Calls tokio's macro `$name`, after the method `$wrap` of a `Join` has wrapped each future.
    (@$name:ident, $wrap:ident, [$($bias:tt)*] $($future:expr),*) => {{
        let join = $crate::__private::Join::new(::core::line!());
        #[allow(unreachable_code, reason = "an output may be uninhabited")]
        let output = $crate::__private::Join::finish(
            &join,
            $crate::__private::$name!($($bias)* $(join.$wrap($future)),*),
        );
        output
    }};
    (biased; $($future:expr),* $(,)?) => {
        $crate::join!(@join, branch, [biased;] $($future),*)
    };
    ($($future:expr),* $(,)?) => {
        $crate::join!(@join, branch, [] $($future),*)
    };
}

/// Waits for all of several futures, or for the first that returns an `Err`.
///
/// This is [`tokio::try_join!`]. For the simulator, a task's result is unread until the macro returns.
#[macro_export]
macro_rules! try_join {
    (biased; $($future:expr),* $(,)?) => {
        $crate::join!(@try_join, try_branch, [biased;] $($future),*)
    };
    ($($future:expr),* $(,)?) => {
        $crate::join!(@try_join, try_branch, [] $($future),*)
    };
}
