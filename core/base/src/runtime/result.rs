//! Detects an `Err` in a value of any type.

use std::any::{Any, type_name};
use std::error::Error;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::mem::discriminant;

/// Describes the error if `value` is a `Result::Err`. The description is the error's message for
/// common types, and otherwise names the type.
#[must_use]
pub fn error_in<T: 'static>(value: &T) -> Option<String> {
    // Generic code cannot match on `T`. The format of type names and the hash of a discriminant are
    // unspecified, so the tests below guard both.
    let name = type_name::<T>();
    if !name.starts_with("core::result::Result<") || variant(value) != variant(&Err::<(), ()>(())) {
        return None;
    }
    Some(message_in(value).unwrap_or_else(|| format!("the `Err` of a `{}`", without_paths(name))))
}

/// Like [`error_in`], for a `Result<(), E>` with a common `E`, inside an `Option` or a `Result<_, Outer>`.
#[must_use]
pub fn inner_error_in<Outer: 'static>(value: &dyn Any) -> Option<String> {
    fn inner<E: 'static, Outer: 'static>(value: &dyn Any) -> Option<String> {
        if let Some(option) = value.downcast_ref::<Option<Result<(), E>>>() {
            return error_in(option.as_ref()?);
        }
        let outer = value.downcast_ref::<Result<Result<(), E>, Outer>>()?;
        error_in(outer.as_ref().ok()?)
    }
    let describers = [
        inner::<io::Error, Outer>,
        inner::<anyhow::Error, Outer>,
        inner::<Box<dyn Error + Send + Sync>, Outer>,
        inner::<String, Outer>,
    ];
    describers.iter().find_map(|describe| describe(value))
}

fn variant<T>(value: &T) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(discriminant(value))
}

/// Returns the message of the error if `result` is a `Result::Err` of a common type.
#[must_use]
pub fn message_in(result: &dyn Any) -> Option<String> {
    let describers = [
        message_of::<()>,
        message_of::<bool>,
        message_of::<u8>,
        message_of::<u32>,
        message_of::<u64>,
        message_of::<usize>,
        message_of::<i32>,
        message_of::<i64>,
        message_of::<String>,
        message_of::<Vec<u8>>,
    ];
    describers.iter().find_map(|describe| describe(result))
}

fn message_of<T: 'static>(result: &dyn Any) -> Option<String> {
    fn text<T: 'static, E: std::fmt::Display + 'static>(result: &dyn Any) -> Option<String> {
        let error = result.downcast_ref::<Result<T, E>>()?.as_ref().err()?;
        Some(format!("{error:#}"))
    }
    let describers = [
        text::<T, io::Error>,
        text::<T, anyhow::Error>,
        text::<T, Box<dyn Error + Send + Sync>>,
        text::<T, Box<dyn Error>>,
        text::<T, String>,
        text::<T, &'static str>,
    ];
    describers.iter().find_map(|describe| describe(result))
}

/// Removes the module paths from the name of a type.
fn without_paths(name: &str) -> String {
    let types = name.split_inclusive(['<', '(', '[', ' ', '&']);
    types.filter_map(|path| path.rsplit("::").next()).collect()
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::num::NonZeroU8;

    use super::*;

    #[test]
    fn err_is_detected_in_every_layout() {
        fn check<T: 'static, E: 'static>(value: T, error: E) {
            assert_eq!(error_in(&Ok::<T, E>(value)), None);
            assert!(error_in(&Err::<T, E>(error)).is_some());
        }
        check((), ());
        check(NonZeroU8::MIN, ());
        check((), Box::new(1));
        check(Some(vec![1]), [0_u8; 100]);
        assert!(error_in(&Err::<Infallible, u8>(1)).is_some());
        assert_eq!(error_in(&Ok::<u8, Infallible>(1)), None);
        assert_eq!(error_in(&Some(1)), None);
        assert_eq!(error_in(&1), None);
    }

    #[test]
    fn description_is_the_message_or_else_the_type() {
        let known = Err::<u64, _>(anyhow::anyhow!("refused").context("connect"));
        assert_eq!(error_in(&known).unwrap(), "connect: refused");
        let unknown = Err::<Vec<String>, _>(std::fmt::Error);
        let expected = "the `Err` of a `Result<Vec<String>, Error>`";
        assert_eq!(error_in(&unknown).unwrap(), expected);
    }
}
