//! The expected observations of each behaviour, which `tests/on_tokio.rs` verifies on tokio
//! itself.

/// Returns the expected observation of a behaviour on any backend.
pub(crate) fn observation(name: &str) -> &'static str {
    let mut lines = include_str!("expected.txt").lines();
    let line = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("expected.txt has no line for {name}"))
}
