//! The iterators of [`SortedMap`](super::SortedMap).

use std::{slice, vec};

/// The entries of a sequence of chunks. `Flatten` would generate several times as much code.
#[derive(Clone)]
pub(super) struct Entries<C, E> {
    front: E,
    chunks: C,
    back: E,
    /// `None` for a range. Serialization needs the length of a whole map.
    remaining: Option<usize>,
}

impl<C, E> Entries<C, E>
where
    C: DoubleEndedIterator<Item: IntoIterator<IntoIter = E>>,
    E: DoubleEndedIterator + Default,
{
    pub(super) fn all(chunks: C, len: usize) -> Self {
        Self {
            front: E::default(),
            chunks,
            back: E::default(),
            remaining: Some(len),
        }
    }

    pub(super) fn part(front: E, chunks: C, back: E) -> Self {
        Self {
            front,
            chunks,
            back,
            remaining: None,
        }
    }

    fn next(&mut self) -> Option<E::Item> {
        count_down(&mut self.remaining);
        loop {
            if let Some(entry) = self.front.next() {
                return Some(entry);
            }
            match self.chunks.next() {
                Some(chunk) => self.front = chunk.into_iter(),
                None => return self.back.next(),
            }
        }
    }

    fn next_back(&mut self) -> Option<E::Item> {
        count_down(&mut self.remaining);
        loop {
            if let Some(entry) = self.back.next_back() {
                return Some(entry);
            }
            match self.chunks.next_back() {
                Some(chunk) => self.back = chunk.into_iter(),
                None => return self.front.next_back(),
            }
        }
    }
}

#[inline]
fn count_down(remaining: &mut Option<usize>) {
    if let Some(count) = remaining {
        *count = count.saturating_sub(1);
    }
}

type Shared<'a, K, V> = Entries<slice::Iter<'a, Vec<(K, V)>>, slice::Iter<'a, (K, V)>>;
type Mutable<'a, K, V> = Entries<slice::IterMut<'a, Vec<(K, V)>>, slice::IterMut<'a, (K, V)>>;
type Owned<K, V> = Entries<vec::IntoIter<Vec<(K, V)>>, vec::IntoIter<(K, V)>>;

/// Defines an iterator that returns a part of each entry.
macro_rules! iterator {
    ($name:ident $(<$life:lifetime>)?: $entries:ident, |$entry:pat_param| $part:expr => $item:ty) => {
        pub struct $name<$($life,)? K, V>(pub(super) $entries<$($life,)? K, V>);

        impl<$($life,)? K, V> Iterator for $name<$($life,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                let $entry = self.0.next()?;
                Some($part)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                (self.0.remaining.unwrap_or(0), self.0.remaining)
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<$($life,)? K, V> DoubleEndedIterator for $name<$($life,)? K, V> {
            fn next_back(&mut self) -> Option<$item> {
                let $entry = self.0.next_back()?;
                Some($part)
            }
        }
    };
}

iterator!(Iter<'a>: Shared, |(key, value)| (key, value) => (&'a K, &'a V));
iterator!(Keys<'a>: Shared, |(key, _)| key => &'a K);
iterator!(Values<'a>: Shared, |(_, value)| value => &'a V);
iterator!(IterMut<'a>: Mutable, |(key, value)| (key, value) => (&'a K, &'a mut V));
iterator!(ValuesMut<'a>: Mutable, |(_, value)| value => &'a mut V);
iterator!(IntoIter: Owned, |entry| entry => (K, V));
iterator!(IntoKeys: Owned, |(key, _)| key => K);
iterator!(IntoValues: Owned, |(_, value)| value => V);

// A derived `Clone` would require it of the keys and values.
impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}
