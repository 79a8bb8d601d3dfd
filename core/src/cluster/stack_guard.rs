//! An input for postcard that fails before a recursive type overflows the stack.
//!
//! postcard has no depth limit, and an overflow aborts the process. A fixed limit would reject
//! values that a thread can decode, so the limit is the stack itself.

use postcard::de_flavors::{Flavor, Slice, UnexpectedEnd};

/// The stack that a decoder can use without a check, so that ordinary values never query its size.
pub(super) const UNCHECKED_LEN: usize = 64 << 10;
/// The stack that must remain for one more level, and for an error.
pub(super) const RESERVE_LEN: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
#[error("the stack is exhausted")]
pub(super) struct Exhausted;

/// A slice whose `finalize` fails only if the stack was about to overflow.
pub(super) struct StackGuard<'a> {
    bytes: Slice<'a>,
    start: usize,
    is_exhausted: bool,
}

impl<'a> StackGuard<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes: Slice::new(bytes),
            start: stack_address(),
            is_exhausted: false,
        }
    }
}

#[inline]
pub(super) fn stack_address() -> usize {
    let local = 0_u8;
    std::ptr::from_ref(&local).addr()
}

impl<'a> Flavor<'a> for StackGuard<'a> {
    type Remainder = &'a [u8];
    type PopError = UnexpectedEnd;
    type FinalizeError = Exhausted;

    // Each level of a recursive type reads a tag or a length through this method.
    #[inline]
    fn pop(&mut self) -> Result<u8, UnexpectedEnd> {
        if self.start.abs_diff(stack_address()) > UNCHECKED_LEN
            && stacker::remaining_stack().is_some_and(|len| len < RESERVE_LEN)
        {
            self.is_exhausted = true;
            return Err(UnexpectedEnd);
        }
        self.bytes.pop()
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.bytes.size_hint()
    }

    #[inline]
    fn try_take_n(&mut self, len: usize) -> Result<&'a [u8], UnexpectedEnd> {
        self.bytes.try_take_n(len)
    }

    fn finalize(self) -> Result<&'a [u8], Exhausted> {
        if self.is_exhausted {
            return Err(Exhausted);
        }
        let Ok(rest) = self.bytes.finalize();
        Ok(rest)
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use crate::cluster::encoding::Shape;
    use crate::cluster::message::LEN_MAX;
    use crate::cluster::positional::decode;

    #[derive(Serialize, Deserialize)]
    struct List(Option<Box<Self>>);

    #[test]
    fn value_is_rejected_only_if_it_would_overflow_the_stack() {
        let nested = |depth| [vec![1; depth], vec![0]].concat();
        let list = decode::<List>(&nested(1_000)).unwrap();
        let links = std::iter::successors(list.0.as_ref(), |link| link.0.as_ref());
        assert_eq!(links.count(), 1_000);

        let problem = stacker::grow(1 << 20, || decode::<List>(&nested(LEN_MAX - 1)).err());
        assert!(problem.unwrap().to_string().contains("nested too deeply"));
    }

    #[test]
    fn digest_of_a_deep_value_does_not_overflow_the_stack() {
        let mut list = (0..50_000).fold(List(None), |list, _| List(Some(Box::new(list))));
        assert!(stacker::grow(256 << 10, || Shape::of(&list).is_ok()));
        // Its destructor would recurse.
        while let Some(rest) = list.0 {
            list = *rest;
        }
    }
}
