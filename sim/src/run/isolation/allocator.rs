//! The command's allocator: a cache of small blocks in front of the system's allocator.
//!
//! A run allocates and frees millions of small values on one thread. The allocators that are
//! built for this, such as mimalloc and jemalloc, read the clock, which makes a clock fault count
//! as effective. This one has no state that threads share, so it also needs no care around `fork`.

#![expect(unsafe_code, reason = "implements `GlobalAlloc`")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr::{self, NonNull};

/// The alignment of cached blocks, and the difference between the sizes of two classes.
const STEP: usize = 16;
const CLASSES: usize = 256;
/// The number of bytes that a thread caches at most.
const CACHED_MAX: usize = 16 << 20;

/// A list of free blocks, each of which starts with the rest of the list.
type FreeList = Option<NonNull<u8>>;

/// A range of layouts that share their blocks. Less than [`CLASSES`].
#[derive(Clone, Copy, PartialEq, Eq)]
struct Class(usize);

impl Class {
    fn of(layout: Layout) -> Option<Self> {
        let index = layout.size().wrapping_sub(1) / STEP;
        (index < CLASSES && layout.align() <= STEP).then_some(Self(index))
    }

    const fn layout(self) -> Layout {
        // SAFETY: `STEP` is a power of two, and the size is small.
        unsafe { Layout::from_size_align_unchecked((self.0 + 1) * STEP, STEP) }
    }
}

struct Cache {
    lists: [Cell<FreeList>; CLASSES],
    bytes: Cell<usize>,
}

impl Cache {
    fn pop(&self, class: Class) -> Option<NonNull<u8>> {
        let block = self.lists[class.0].get()?;
        // SAFETY: `push` has written the list to the block, which the cache owns.
        self.lists[class.0].set(unsafe { block.cast::<FreeList>().read() });
        self.bytes.update(|bytes| bytes - class.layout().size());
        Some(block)
    }

    /// Takes a block, or returns `false` if the cache is full.
    ///
    /// # Safety
    ///
    /// The caller must own the block, which must come from [`System`] with the class's layout.
    unsafe fn push(&self, class: Class, block: *mut u8) -> bool {
        let bytes = self.bytes.get() + class.layout().size();
        if bytes > CACHED_MAX {
            return false;
        }
        self.bytes.set(bytes);
        let rest = self.lists[class.0].replace(NonNull::new(block));
        // SAFETY: every class has the size and the alignment for a pointer.
        unsafe { block.cast::<FreeList>().write(rest) };
        true
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        for class in (0..CLASSES).map(Class) {
            while let Some(block) = self.pop(class) {
                // SAFETY: see `push`.
                unsafe { System.dealloc(block.as_ptr(), class.layout()) };
            }
        }
    }
}

thread_local! {
    static CACHE: Cache = const {
        Cache {
            lists: [const { Cell::new(None) }; CLASSES],
            bytes: Cell::new(0),
        }
    };
}

/// A global allocator that caches small blocks for each thread.
#[derive(Debug)]
pub struct CachingAllocator;

// SAFETY: every block comes from `System`, with its class's layout if it has a class. It has one
// owner at a time, which is the caller or one thread's cache.
unsafe impl GlobalAlloc for CachingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout);
        match class.and_then(|class| CACHE.try_with(|cache| cache.pop(class)).ok()?) {
            Some(block) => block.as_ptr(),
            // SAFETY: neither layout is empty.
            None => unsafe { System.alloc(class.map_or(layout, Class::layout)) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: neither layout is empty.
        unsafe { System.alloc_zeroed(Class::of(layout).map_or(layout, Class::layout)) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = Class::of(layout);
        // SAFETY: the caller gives up a block that was allocated for this layout.
        unsafe {
            if !class
                .is_some_and(|class| CACHE.try_with(|cache| cache.push(class, block)) == Ok(true))
            {
                System.dealloc(block, class.map_or(layout, Class::layout));
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that the new layout is valid, and owns the block.
        unsafe {
            let new = Layout::from_size_align_unchecked(size, old.align());
            match (Class::of(old), Class::of(new)) {
                (None, None) => System.realloc(block, old, size),
                (from, to) if from == to => block,
                _ => {
                    let moved = self.alloc(new);
                    if !moved.is_null() {
                        ptr::copy_nonoverlapping(block, moved, old.size().min(size));
                        self.dealloc(block, old);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[global_allocator]
    static ALLOCATOR: CachingAllocator = CachingAllocator;

    #[test]
    fn contents_survive_growth_through_every_class_and_the_cache_is_bounded() {
        let mut grown = Vec::new();
        let mut copies = Vec::new();
        for len in 0..2 * CLASSES * STEP {
            grown.reserve_exact(1);
            grown.push(len as u8);
            copies.extend([(); 3].map(|()| grown.clone()));
        }
        assert!((0..grown.len()).all(|at| grown[at] == at as u8));
        assert!(copies.iter().all(|copy| grown.starts_with(copy)));
        drop(copies);
        let cached = CACHE.with(|cache| cache.bytes.get());
        assert!((CACHED_MAX / 2..=CACHED_MAX).contains(&cached), "{cached}");
    }
}
