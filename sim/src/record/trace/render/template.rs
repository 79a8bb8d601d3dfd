//! Tables that map events to text.

use std::fmt::Display;

/// Matches an event against a table whose rows are `pattern => arguments of format!;`. The
/// table must be exhaustive.
macro_rules! templates {
    ($event:expr; $($pattern:pat $(if $guard:expr)? => $template:literal $(, $arg:expr)*;)*) => {
        match $event {
            $($pattern $(if $guard)? => format!($template $(, $arg)*),)*
        }
    };
}

pub(super) use templates;

/// Returns `prefix` followed by the value, or an empty string if there is no value.
pub(super) fn optional(prefix: &str, value: Option<impl Display>) -> String {
    value.map_or_else(String::new, |value| format!("{prefix}{value}"))
}

/// Returns `text` if the flag is set, and an empty string otherwise.
pub(super) const fn flag(is_set: bool, text: &str) -> &str {
    if is_set { text } else { "" }
}

/// Joins the items with a separator.
pub(super) fn join(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(separator)
}
