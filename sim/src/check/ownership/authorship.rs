//! Decides from the name of a future's type whether the program or a dependency has written it.
//!
//! The driver of a connection, such as hyper's, returns an error that its callers receive too. Only
//! its author distinguishes it from a task of the program whose error is lost.

/// The crates whose futures wrap another future, or perform an operation that the program requested.
const NEUTRAL: [&str; 12] = [
    "alloc",
    "core",
    "futures",
    "futures_core",
    "futures_lite",
    "futures_util",
    "std",
    "steadfast_tokio",
    "tokio",
    "tokio_util",
    "tracing",
    "tracing_futures",
];

/// The author of a future.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Author {
    Program,
    Dependency,
}

/// A type in the format of [`type_name`](std::any::type_name).
#[derive(Clone, Copy)]
pub(crate) struct TypeName<'a>(pub(crate) &'a str);

impl<'a> TypeName<'a> {
    /// Returns the crate that defines the type. That of a tuple or trait object is no identifier.
    pub(crate) fn crate_name(self) -> &'a str {
        let path = self.0.trim_start_matches(['<', '&']);
        path.split_once("::").map_or(path, |(name, _)| name)
    }

    /// Returns `true` for a closure, an `async` block or the future of an `async fn`.
    pub(crate) fn is_closure(self) -> bool {
        self.0.ends_with("{{closure}}")
    }

    /// Returns the author of this future, unless only [`NEUTRAL`] crates or a trait object are visible.
    pub(crate) fn author(self, is_dependency: &dyn Fn(TypeName<'_>) -> bool) -> Option<Author> {
        let future = self.innermost_future()?;
        // An unknown dependency may be a wrapper too, as those of telemetry crates are. The handler of
        // a server's connection is not one of its direct arguments.
        let mut parts = future.arguments().into_iter().chain([self]);
        let is_own = !is_dependency(future) || parts.any(|part| part.has_own_code(is_dependency));
        Some(if is_own {
            Author::Program
        } else {
            Author::Dependency
        })
    }

    fn is_neutral(self) -> bool {
        NEUTRAL.contains(&self.crate_name())
    }

    /// Removes the neutral wrappers. The first argument of each is the future that it wraps.
    fn innermost_future(self) -> Option<Self> {
        if self.0.starts_with("dyn ") || self.0.starts_with("core::result::Result<") {
            return None;
        }
        if !self.is_neutral() {
            return Some(self);
        }
        self.arguments().first()?.innermost_future()
    }

    /// Returns `true` if this is a closure of the program, or neutral wrappers around one.
    fn has_own_code(self, is_dependency: &dyn Fn(TypeName<'_>) -> bool) -> bool {
        if !self.is_neutral() {
            return self.is_closure() && !is_dependency(self);
        }
        let mut arguments = self.arguments().into_iter();
        arguments.any(|argument| argument.has_own_code(is_dependency))
    }

    /// Returns the generic arguments of the type, or of the function that contains the closure.
    fn arguments(self) -> Vec<Self> {
        let mut arguments = Vec::new();
        let (mut depth, mut start) = (0_usize, 0);
        for (position, character) in self.0.char_indices() {
            let is_arrow = self.0[..position].ends_with('-');
            let closes = matches!(character, ')' | ']') || character == '>' && !is_arrow;
            if depth == 1 && (closes || character == ',') {
                arguments.push(Self(self.0[start..position].trim_start()));
                start = position + 1;
            }
            if closes {
                depth = depth.saturating_sub(1);
            } else if matches!(character, '<' | '(' | '[') {
                depth += 1;
                if depth == 1 {
                    start = position + 1;
                }
            }
        }
        arguments
    }
}

#[cfg(test)]
mod tests {
    use super::Author::{Dependency, Program};
    use super::*;

    #[test]
    fn author_is_found_within_wrappers() {
        let client = "hyper::Connection<hyper::Io<tokio::TcpStream>, shop::Body>";
        let block = "shop::serve::{{closure}}";
        let cases = [
            (client.to_owned(), Some(Dependency)),
            (format!("tracing::Instrumented<{client}>"), Some(Dependency)),
            (
                format!("hyper::Connection<fn() -> u8, hyper::ServiceFn<{block}>>"),
                Some(Dependency),
            ),
            (
                "hyper::Link<shop::Io>::drive::{{closure}}".to_owned(),
                Some(Dependency),
            ),
            (block.to_owned(), Some(Program)),
            ("shop::Driver<hyper::Io>".to_owned(), Some(Program)),
            (
                format!("core::pin::Pin<alloc::boxed::Box<{block}>>"),
                Some(Program),
            ),
            (
                format!("futures_util::AndThen<{client}, {block}, {block}>"),
                Some(Program),
            ),
            (
                format!("hyper::Traced<tokio::Timeout<{block}>>"),
                Some(Program),
            ),
            (
                "alloc::boxed::Box<dyn core::future::Future<Output = hyper::Error>>".to_owned(),
                None,
            ),
            (
                "core::future::Ready<core::result::Result<hyper::Body, ()>>".to_owned(),
                None,
            ),
        ];
        for (name, expected) in cases {
            let author = TypeName(&name).author(&|part| part.crate_name() == "hyper");
            assert_eq!(author, expected, "{name}");
        }
    }
}
