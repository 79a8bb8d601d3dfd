//! The assertion that a call of a test's body succeeds.

use std::any::type_name;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::mem::discriminant;

use super::os::record_assertion;

/// Holds if a call within a timeout has returned `Ok`.
pub(crate) const SUCCEEDS: &str = "steadfast.workload.call";

/// Evaluates that assertion for the output of a call, which is `None` after a timeout. Only a `Result`
/// can show a failure.
pub(super) fn record<T>(output: Option<&T>) {
    if is_result::<T>() {
        record_assertion(SUCCEEDS, output.is_some_and(is_ok));
    }
}

// Generic code cannot match on a type that may borrow. The format of type names and the hash of a
// discriminant are unspecified, so the test below guards both.
fn is_result<T>() -> bool {
    type_name::<T>().starts_with("core::result::Result<")
}

fn is_ok<T>(result: &T) -> bool {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    hasher.hash_one(discriminant(result)) == hasher.hash_one(discriminant(&Ok::<(), ()>(())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variant_of_any_result_is_known() {
        assert!(is_result::<std::io::Result<&str>>() && !is_result::<Option<Result<(), ()>>>());
        assert!(is_ok(&Ok::<&str, u8>("tea")) && is_ok(&Ok::<(), String>(())));
        assert!(!is_ok(&Err::<&str, u8>(0)) && !is_ok(&Err::<(), String>(String::new())));
    }
}
