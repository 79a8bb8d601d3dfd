//! Deterministic preemption of a thread that waits in a loop without system calls.
//!
//! A timer interrupts the thread at an arbitrary instruction. If single steps then lead back to
//! the same registers *and* the same memory, the thread would repeat that cycle until another
//! thread changes something, so the number of repetitions cannot matter. The thread is stepped to
//! a point that depends only on the cycle, and gives up its turn there.
//!
//! A loop that counts, in a register or in memory, has no such cycle and is never preempted.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::{Registers, Tracee};
use crate::platform::memory::{Memory, field};

/// The unit in which memory is compared, in bytes.
const LINE: u64 = 64;

/// An upper bound for the size of an operand, plus that of an immediate after its displacement.
const OPERAND_MAX: u64 = 112;

/// The bytes of the `xsave` format that hold no register.
const XSAVE_HEADER: Range<usize> = 464..576;

/// The number of instructions that a search may take for each tick of a turn.
const STEPS_PER_TICK: u32 = 250;

/// The growth of that number with each tick, in a turn that probably only computes.
const STEPS_GROWTH: u32 = 8;

/// The least limit on a turn that leaves time for a full search after the shortened ones.
const AMPLE_LIMIT: Duration = Duration::from_secs(1);

/// Returns the number of steps of the search that is due after `ticks` of a turn, if one is.
///
/// The searches get longer and rarer: at 2, 8, 32, … ticks. A step costs more than a system call,
/// and nearly all long turns only compute, so the first two searches are short unless the thread
/// `has_cycled` before. This changes only the CPU time until a cycle is found.
pub(super) fn search_len(ticks: u32, limit: Duration, has_cycled: bool) -> Option<u32> {
    let is_due = ticks.is_power_of_two() && ticks.ilog2() % 2 == 1;
    let per_tick = if has_cycled || limit < AMPLE_LIMIT {
        STEPS_PER_TICK
    } else {
        STEPS_PER_TICK.min(STEPS_GROWTH.saturating_mul(ticks))
    };
    is_due.then(|| per_tick * ticks)
}

/// The memory that a waiting thread accesses, by line. Unmapped lines have no contents.
#[derive(Default)]
pub(in crate::platform) struct Cycle(BTreeMap<u64, Option<Vec<u8>>>);

impl Cycle {
    /// Searches for a cycle of at most `steps` instructions, and stops the thread at its fixed
    /// point. Otherwise the thread has merely advanced.
    pub(super) fn search(tracee: &Tracee, steps: u32) -> nix::Result<Option<Self>> {
        let memory = tracee.memory();
        let mut registers = tracee.read_registers()?;
        let first = state(&registers);
        let floats = float_state(tracee)?;
        let mut cycle = Self::default();
        let mut instructions = BTreeMap::new();
        let mut hashes = Vec::new();
        for _ in 0..steps {
            let code = instructions
                .entry(registers.rip)
                .or_insert_with(|| memory.read(registers.rip, 16).unwrap_or_default());
            let Some(addresses) = operands(code, &registers) else {
                break;
            };
            for address in addresses {
                cycle.watch(memory, address);
            }
            hashes.push(xxh3_64(
                state(&registers).map(u64::to_ne_bytes).as_flattened(),
            ));
            let has_advanced = tracee.step()?;
            if !has_advanced {
                break;
            }
            registers = tracee.read_registers()?;
            if state(&registers) == first
                && cycle.persists(memory)
                && float_state(tracee)? == floats
            {
                let Some(distance) = fixed_point(&hashes) else {
                    break;
                };
                for _ in 0..distance {
                    tracee.step()?;
                }
                // The cycle may write to memory, so its contents at the fixed point can differ.
                for (line, contents) in &mut cycle.0 {
                    *contents = read_line(memory, *line);
                }
                return Ok(Some(cycle));
            }
        }
        Ok(None)
    }

    /// Returns whether the memory is unchanged, in which case the thread would keep waiting.
    pub(in crate::platform) fn persists(&self, memory: Memory) -> bool {
        self.0
            .iter()
            .all(|(line, contents)| read_line(memory, *line) == *contents)
    }

    fn watch(&mut self, memory: Memory, address: u64) {
        let lines = address / LINE..=address.saturating_add(OPERAND_MAX) / LINE;
        for line in lines {
            self.0
                .entry(line)
                .or_insert_with(|| read_line(memory, line));
        }
    }
}

fn read_line(memory: Memory, line: u64) -> Option<Vec<u8>> {
    memory.read(line * LINE, LINE as usize).ok()
}

/// Returns the general registers by their numbers, followed by `rip` and the flags.
const fn state(all: &Registers) -> [u64; 18] {
    [
        all.rax, all.rcx, all.rdx, all.rbx, all.rsp, all.rbp, all.rsi, all.rdi, all.r8, all.r9,
        all.r10, all.r11, all.r12, all.r13, all.r14, all.r15, all.rip, all.eflags,
    ]
}

fn float_state(tracee: &Tracee) -> nix::Result<Vec<u8>> {
    let mut bytes = tracee.float_registers()?;
    bytes.drain(XSAVE_HEADER);
    Ok(bytes)
}

/// Returns the position of the smallest hash that occurs once in a cycle. Unlike any other choice
/// among equal registers, it is the same state wherever the cycle was entered.
fn fixed_point(hashes: &[u64]) -> Option<usize> {
    let mut sorted = hashes.to_vec();
    sorted.sort_unstable();
    let unique = sorted.chunk_by(u64::eq).find(|equal| equal.len() == 1)?;
    hashes.iter().position(|hash| *hash == unique[0])
}

/// The prefixes and the opcode of an instruction.
#[derive(Default)]
struct Opcode {
    /// The opcode map in the high byte: none, `0F`, `0F38` or `0F3A`.
    number: u16,
    /// The offset of the byte after the opcode.
    end: usize,
    /// The high bits of the base and the index register, as in a REX prefix.
    extension: u8,
    /// The base of the segment that a prefix selects.
    segment: u64,
    /// Whether a prefix truncates addresses to 32 bits.
    has_short_addresses: bool,
    /// Whether EVEX multiplies a one-byte displacement by a power of two up to 64.
    has_scaled_displacement: bool,
}

impl Opcode {
    fn decode(code: &[u8], registers: &Registers) -> Option<Self> {
        let mut opcode = Self::default();
        loop {
            let (map, len) = match *code.get(opcode.end..)? {
                // Segment overrides, REX, the sizes of operands and addresses, `lock` and `rep`
                [
                    prefix @ (0x26 | 0x2e | 0x36 | 0x3e | 0x40..=0x4f | 0x64..=0x67 | 0xf0..=0xf3),
                    ..,
                ] => {
                    match prefix {
                        0x40..=0x4f => opcode.extension = prefix,
                        0x64 => opcode.segment = registers.fs_base,
                        0x65 => opcode.segment = registers.gs_base,
                        0x67 => opcode.has_short_addresses = true,
                        _ => {}
                    }
                    opcode.end += 1;
                    continue;
                }
                // The escapes to the other opcode maps
                [0x0f, 0x38, ..] => (2, 2),
                [0x0f, 0x3a, ..] => (3, 2),
                [0x0f, ..] => (1, 1),
                // The two-byte VEX prefix
                [0xc5, ..] => (1, 2),
                // The three-byte VEX prefix and EVEX, which hold the inverted bits of REX
                [escape @ (0xc4 | 0x62), bits, ..] => {
                    opcode.extension = !bits >> 5;
                    opcode.has_scaled_displacement = escape == 0x62;
                    (bits & 7, if escape == 0x62 { 4 } else { 3 })
                }
                _ => (0, 0),
            };
            opcode.number = u16::from_be_bytes([map, *code.get(opcode.end + len)?]);
            opcode.end += len + 1;
            return Some(opcode);
        }
    }
}

/// Returns a superset of the addresses at which an instruction accesses memory, or `None` if it
/// must not be single-stepped or has effects that cannot be compared.
///
/// The byte after the opcode is taken for a ModRM byte even if the instruction has none, which
/// only adds an address.
fn operands(code: &[u8], registers: &Registers) -> Option<Vec<u64>> {
    let opcode = Opcode::decode(code, registers)?;
    let &[mode, sib] = code.get(opcode.end..)?.first_chunk()?;
    let is_memory = mode < 0xc0;
    let mut addresses = vec![registers.rsp.wrapping_sub(8)];
    match opcode.number {
        // `pushf`, `popf`, absolute addresses, traps, `xlat`, APX, `syscall`, gather and scatter
        0x9c | 0x9d | 0xa0..=0xa3 | 0xcc | 0xcd | 0xd5 | 0xd7 | 0x105 => return None,
        0x290..=0x293 | 0x2a0..=0x2a3 => return None,
        // Bit strings, and the instructions that save all registers
        0x1a3 | 0x1ab | 0x1ae | 0x1b3 | 0x1bb if is_memory => return None,
        0x1c7 if mode & 0x38 != 0x08 => return None,
        // Strings, `maskmov` and `leave`
        0xa4..=0xa7 | 0xaa..=0xaf | 0x1f7 => addresses.extend([registers.rdi, registers.rsi]),
        0xc9 => addresses.push(registers.rbp),
        _ => {}
    }
    if !is_memory {
        return Some(addresses);
    }
    // ModRM is `mod` (2 bits), `reg` (3) and `r/m` (3). SIB is the scale (2), the index (3) and the
    // base (3). An `r/m` of 4 adds a SIB byte, and an index of 4 without its REX bit is none. With a
    // `mod` of 0, a base of 5 is none: the address is then absolute after SIB, or relative to `rip`.
    let register = |low: u8, high: u8| state(registers)[usize::from(low & 7 | (high & 1) << 3)];
    let has_sib = mode & 7 == 4;
    let start = opcode.end + 1 + usize::from(has_sib);
    let base = if has_sib { sib } else { mode };
    let has_base = mode >> 6 != 0 || base & 7 != 5;
    let mut address = match (has_base, has_sib) {
        (true, _) => register(base, opcode.extension),
        (false, true) => 0,
        (false, false) => registers.rip + start as u64 + 4,
    };
    if has_sib && (sib >> 3 & 7 != 4 || opcode.extension & 2 != 0) {
        address = address.wrapping_add(register(sib >> 3, opcode.extension >> 1) << (sib >> 6));
    }
    let bytes = code.get(start..start + 4)?;
    // The factor of EVEX depends on the instruction, so all factors are tried.
    let (displacement, scales) = match mode >> 6 {
        0 if has_base => (0, 0..1),
        1 if opcode.has_scaled_displacement => (i64::from(bytes[0] as i8), 0..7),
        1 => (i64::from(bytes[0] as i8), 0..1),
        _ => (i32::from_ne_bytes(field(bytes, 0)).into(), 0..1),
    };
    let mask = if opcode.has_short_addresses {
        u32::MAX.into()
    } else {
        u64::MAX
    };
    let offsets = scales.map(|scale| address.wrapping_add_signed(displacement << scale) & mask);
    addresses.extend(offsets.map(|offset| opcode.segment.wrapping_add(offset)));
    Some(addresses)
}

#[cfg(test)]
mod tests {
    use super::{Registers, operands};

    const RBX: u64 = 0x1_0000_1000;

    /// Returns the addresses of an instruction that `ret` follows, without that of the stack.
    fn addresses(code: &[u8]) -> Option<Vec<u64>> {
        macro_rules! zeroed {
            ($($name:ident)*) => { Registers { $($name: 0),* } };
        }
        let mut all = zeroed!(rax rbx rcx rdx rsi rdi rbp rsp r8 r9 r10 r11 r12 r13 r14 r15
            rip eflags orig_rax cs ss ds es fs gs fs_base gs_base);
        (all.rbx, all.r12, all.r13, all.rip) = (RBX, 0x10, 0x2000, 0x4000);
        (all.rsp, all.fs_base, all.rdi, all.rsi) = (0x8000, 0x9000, 0xa000, 0xb000);
        let padded = [code, &[0xc3; 16]].concat();
        let mut found = operands(&padded, &all)?;
        assert_eq!(found.remove(0), all.rsp - 8);
        Some(found)
    }

    #[test]
    fn each_addressing_mode_yields_its_effective_address() {
        let check = |code: &[u8], expected: &[u64]| {
            assert_eq!(addresses(code).as_deref(), Some(expected), "{code:02x?}");
        };
        check(b"\x89\xd8", &[]); // mov eax, ebx
        check(b"\x8b\x43\xf8", &[RBX - 8]); // mov eax, [rbx - 8]
        check(b"\x8b\x44\x24\x10", &[0x8010]); // mov eax, [rsp + 16]
        check(b"\x43\x8b\x84\xa5\0\x01\0\0", &[0x2140]); // mov eax, [r13 + 4 * r12 + 256]
        check(b"\x8b\x05\x20\0\0\0", &[0x4026]); // mov eax, [rip + 32]
        check(b"\x64\x48\x8b\x04\x25\x28\0\0\0", &[0x9028]); // mov rax, fs:[40]
        check(b"\x67\x8b\x03", &[0x1000]); // mov eax, [ebx]
        check(b"\xf3\xa4", &[0xa000, 0xb000]); // rep movsb
        check(b"\xf0\x0f\xb1\x0b", &[RBX]); // lock cmpxchg [rbx], ecx
        check(b"\xf2\x0f\x38\xf1\x03", &[RBX]); // crc32 eax, dword ptr [rbx]
        check(b"\xc5\xfe\x6f\x03", &[RBX]); // vmovdqu ymm0, [rbx]
        check(b"\xc4\xc1\x7e\x6f\x45\0", &[0x2000]); // vmovdqu ymm0, [r13]
        let scaled = [1, 2, 4, 8, 16, 32, 64].map(|factor| RBX + factor);
        check(b"\x62\xf1\xfe\x48\x6f\x43\x01", &scaled); // vmovdqu64 zmm0, [rbx + 64]
    }

    #[test]
    fn instruction_with_incomparable_effects_is_rejected() {
        assert_eq!(addresses(b"\x0f\x05"), None); // syscall
        assert_eq!(addresses(b"\x9c"), None); // pushfq
        assert_eq!(addresses(b"\x0f\xc7\xf0"), None); // rdrand eax
        assert_eq!(addresses(b"\x0f\xae\x23"), None); // xsave [rbx]
        assert_eq!(addresses(b"\x0f\xa3\x03"), None); // bt [rbx], eax
        assert_eq!(addresses(b"\xc4\xe2\x6d\x90\x04\x8b"), None); // vpgatherdd
    }
}
