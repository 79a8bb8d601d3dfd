//! A slab allocator.

/// Values keyed by small integers. The slot of a removed value is reused.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    slots: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Slab<T> {
    pub(crate) const fn new() -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
        }
    }

    pub(crate) fn insert(&mut self, value: T) -> u32 {
        if let Some(slot) = self.free.pop() {
            self.slots[slot as usize] = Some(value);
            return slot;
        }
        let slot = u32::try_from(self.slots.len()).expect("slab has fewer than 2^32 slots");
        self.slots.push(Some(value));
        slot
    }

    pub(crate) fn get(&self, slot: u32) -> Option<&T> {
        self.slots.get(slot as usize)?.as_ref()
    }

    pub(crate) fn get_mut(&mut self, slot: u32) -> Option<&mut T> {
        self.slots.get_mut(slot as usize)?.as_mut()
    }

    pub(crate) fn remove(&mut self, slot: u32) -> Option<T> {
        self.remove_if(slot, |_| true)
    }

    /// Removes and returns the value if it satisfies the predicate.
    #[inline]
    pub(crate) fn remove_if(
        &mut self,
        slot: u32,
        predicate: impl FnOnce(&mut T) -> bool,
    ) -> Option<T> {
        let value = self.slots.get_mut(slot as usize)?.take_if(predicate)?;
        self.free.push(slot);
        Some(value)
    }

    /// Iterates over slots and values in slot order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        let slots = self.slots.iter().enumerate();
        slots.filter_map(|(slot, value)| Some((slot as u32, value.as_ref()?)))
    }
}
