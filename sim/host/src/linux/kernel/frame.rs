//! The stack frames of signal handlers, in the layout of Linux, which Go and unwinders rely on.

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, Outcome};
use crate::platform::memory::field;
use crate::platform::tracer::{Registers, SIGNAL_RETURN};

/// The memory below the stack pointer that a function may use, in bytes.
pub(super) const RED_ZONE: u64 = 128;

/// The positions of fields in the kernel's `ucontext`, in words. Reserved words keep the lengths of
/// the `xsave` area and of its stored part.
const STACK: usize = 2;
const REGISTERS: usize = 5;
const FLOATS: usize = 28;
const FLOATS_LEN: usize = 29;
const FLOATS_STORED: usize = 30;
const MASK: usize = 37;
const CONTEXT_WORDS: usize = 38;

/// An upper bound for the length of the `xsave` area, which the program can overwrite.
const FLOATS_MAX: u64 = 1 << 16;

/// The offsets in the `xsave` area of the set of used components, and of the tiles of AMX, which are
/// last and have this bit in the set.
const COMPONENTS_AT: usize = 512;
const TILES_AT: usize = 2_816;
const TILES: u64 = 1 << 18;

const DIRECTION_FLAG: u64 = 0x400;

/// The length of `siginfo_t`.
const INFORMATION_LEN: u64 = 128;

/// The stack of `sigaltstack`. The default value is disabled.
#[derive(Clone, Copy, Default)]
pub(super) struct AlternateStack {
    pub(super) start: u64,
    pub(super) len: u64,
}

impl AlternateStack {
    pub(super) const fn is_enabled(self) -> bool {
        self.len > 0
    }

    pub(super) const fn contains(self, address: u64) -> bool {
        address.wrapping_sub(self.start) < self.len
    }

    /// Returns the `stack_t` that a thread with this stack pointer sees.
    pub(super) const fn words(self, pointer: u64) -> [u64; 3] {
        let flags = if !self.is_enabled() {
            libc::SS_DISABLE
        } else if self.contains(pointer) {
            libc::SS_ONSTACK
        } else {
            0
        };
        [self.start, flags as u64, self.len]
    }
}

/// A signal handler that is about to run.
pub(super) struct Handler<'a> {
    pub(super) function: u64,
    /// The code that the function returns to.
    pub(super) restorer: u64,
    /// The `siginfo_t`, which starts with the signal's number.
    pub(super) information: &'a [u8; 128],
    /// The address below which the frame is built.
    pub(super) top: u64,
    pub(super) stack: AlternateStack,
    /// The signal mask to restore.
    pub(super) mask: u64,
}

/// Returns the registers in the order of `mcontext_t`.
const fn in_context(all: &mut Registers) -> [&mut u64; 18] {
    [
        &mut all.r8,
        &mut all.r9,
        &mut all.r10,
        &mut all.r11,
        &mut all.r12,
        &mut all.r13,
        &mut all.r14,
        &mut all.r15,
        &mut all.rdi,
        &mut all.rsi,
        &mut all.rbp,
        &mut all.rbx,
        &mut all.rdx,
        &mut all.rax,
        &mut all.rcx,
        &mut all.rsp,
        &mut all.rip,
        &mut all.eflags,
    ]
}

/// Saves the thread's registers on a stack, and makes it resume in a handler.
pub(super) fn enter(call: Call<'_>, handler: &Handler<'_>) -> nix::Result<()> {
    let mut registers = call.thread.tracee.registers()?;
    let mut floats = call.thread.tracee.float_registers()?;
    let floats_len = floats.len() as u64;
    // Linux also omits their 8 KiB, for which the usual alternate stack has no room.
    if u64::from_ne_bytes(field(&floats, COMPONENTS_AT)) & TILES == 0 {
        floats.truncate(TILES_AT);
    }
    // `xsave` needs an alignment of 64 bytes, and the calling convention one of 16.
    let floats_at = handler.top.wrapping_sub(floats.len() as u64) & !63;
    let context_len = 8 * CONTEXT_WORDS as u64;
    let context_at = floats_at.wrapping_sub(context_len + INFORMATION_LEN) & !15;
    let mut context = [0; CONTEXT_WORDS];
    context[STACK..REGISTERS].copy_from_slice(&handler.stack.words(registers.rsp));
    context[REGISTERS..][..18].copy_from_slice(&in_context(&mut registers).map(|word| *word));
    context[FLOATS] = floats_at;
    context[FLOATS_LEN] = floats_len;
    context[FLOATS_STORED] = floats.len() as u64;
    context[MASK] = handler.mask;
    let words = [handler.restorer].into_iter().chain(context);
    let mut bytes: Vec<u8> = words.flat_map(u64::to_ne_bytes).collect();
    bytes.extend(handler.information);
    registers.rsp = context_at.wrapping_sub(8);
    // A frame that overflows the alternate stack must not overwrite the memory below it.
    let is_alternate = handler.stack.contains(handler.top.wrapping_sub(1));
    if is_alternate && registers.rsp <= handler.stack.start {
        return Err(Errno::EFAULT);
    }
    bytes.resize(floats_at.wrapping_sub(registers.rsp) as usize, 0);
    bytes.extend(floats);
    call.memory.write(registers.rsp, &bytes)?;
    registers.rip = handler.function;
    registers.rax = 0;
    // The arguments are the signal, the `siginfo_t` and the `ucontext_t`.
    registers.rdi = handler.information[0].into();
    registers.rsi = context_at + context_len;
    registers.rdx = context_at;
    registers.eflags &= !DIRECTION_FLAG;
    call.thread.tracee.set_registers(registers);
    Ok(())
}

/// Restores the registers that a handler returns to, and returns the saved signal mask. Go's
/// handlers change the registers to preempt a goroutine.
pub(super) fn leave(call: Call<'_>) -> nix::Result<u64> {
    let mut registers = call.thread.tracee.registers()?;
    let context: [u64; CONTEXT_WORDS] = call.memory.words(registers.rsp)?;
    for (register, saved) in in_context(&mut registers)
        .into_iter()
        .zip(&context[REGISTERS..])
    {
        *register = *saved;
    }
    let [stored, len] = [FLOATS_STORED, FLOATS_LEN].map(|at| context[at].min(FLOATS_MAX) as usize);
    let mut floats = call.memory.read(context[FLOATS], stored)?;
    floats.resize(len, 0);
    call.thread.tracee.set_float_registers(&mut floats)?;
    call.thread.tracee.set_registers(registers);
    Ok(context[MASK])
}

/// Makes the thread resume in a function of the simulator's choice, as if a signal had arrived.
pub(super) fn interrupt(call: Call<'_>, function: u64, top: u64) -> nix::Result<()> {
    let handler = Handler {
        function,
        restorer: SIGNAL_RETURN,
        information: &[0; 128],
        top,
        stack: AlternateStack::default(),
        mask: 0,
    };
    enter(call, &handler)
}

/// Makes the thread resume in a function that never returns, with which backtraces end.
pub(super) fn call_function(call: Call<'_>, function: u64, arguments: [u64; 2]) -> Outcome<()> {
    let mut registers = call.thread.tracee.registers()?;
    registers.rsp = ((registers.rsp - RED_ZONE) & !15) - 8;
    call.memory.write(registers.rsp, &[0; 8])?;
    registers.rip = function;
    [registers.rdi, registers.rsi] = arguments;
    call.thread.tracee.set_registers(registers);
    Ok(())
}
