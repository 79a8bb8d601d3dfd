//! The names that all contenders store and look up.

/// The scope of all names.
pub(crate) const SCOPE: &str = "agents";

const DIGITS: &[u8; 16] = b"0123456789abcdef";

/// A name, written without a heap allocation: `agent/` and eight digits.
pub(crate) struct Name([u8; Self::LEN]);

impl Name {
    /// The length of all names.
    pub(crate) const LEN: usize = 14;

    /// Returns the name with this number.
    pub(crate) fn numbered(number: u32) -> Self {
        let mut text = *b"agent/00000000";
        for (index, digit) in text[6..].iter_mut().enumerate() {
            *digit = DIGITS[(number >> (28 - 4 * index)) as usize & 15];
        }
        Self(text)
    }

    pub(crate) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("it is ASCII")
    }
}

/// Returns numbers below `count` in pseudorandom order, to defeat prefetching.
pub(crate) fn shuffled(count: u32, seed: u64) -> impl Iterator<Item = u32> {
    let mut state = seed | 1;
    std::iter::repeat_with(move || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (((state >> 32) * u64::from(count)) >> 32) as u32
    })
}
