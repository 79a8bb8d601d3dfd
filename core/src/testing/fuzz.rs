//! Deterministic input mutation for decoder tests.

use crate::runtime::EntropyStream;

/// The number of corrupted inputs per decoder.
const INPUTS: u32 = 10_000;

/// Extreme values that replace lengths and integers.
const EXTREMES: [&[u8]; 4] = [&[0], &[0xff; 4], &[0xff; 10], &[0x7f]];

/// Calls `read` on inputs derived from `valid` by truncating, mutating, repeating and
/// splicing. `read` must not panic on any of them.
pub(crate) fn read_damaged(valid: &[Vec<u8>], mut read: impl FnMut(&[u8])) {
    let mut entropy = EntropyStream::from_seed([7; 32]);
    valid.iter().for_each(|bytes| read(bytes));
    for _ in 0..INPUTS {
        let mut bytes = pick(&mut entropy, valid).clone();
        for _ in 0..=entropy.below(4) {
            damage(&mut entropy, &mut bytes, valid);
        }
        read(&bytes);
    }
}

fn damage(entropy: &mut EntropyStream, bytes: &mut Vec<u8>, valid: &[Vec<u8>]) {
    let len = bytes.len() as u64;
    let mut position = || usize::try_from(entropy.below(len + 1)).unwrap_or_default();
    let from = position();
    let to = position();
    let (from, to) = (from.min(to), from.max(to));
    match entropy.below(6) {
        0 => bytes.truncate(from),
        1 => drop(bytes.drain(from..to)),
        2 => bytes.extend_from_within(from..to),
        3 => {
            let other = pick(entropy, valid);
            let from = from.min(other.len());
            bytes.truncate(from);
            bytes.extend(&other[from..]);
        }
        4 => {
            let extreme = pick(entropy, &EXTREMES);
            bytes.splice(
                from..(from + extreme.len()).min(bytes.len()),
                extreme.iter().copied(),
            );
        }
        _ => {
            if let Some(byte) = bytes.get_mut(from) {
                *byte ^= 1 << entropy.below(8);
            }
        }
    }
}

fn pick<'a, T>(entropy: &mut EntropyStream, choices: &'a [T]) -> &'a T {
    let chosen = entropy.below(choices.len() as u64);
    &choices[usize::try_from(chosen).unwrap_or_default()]
}
