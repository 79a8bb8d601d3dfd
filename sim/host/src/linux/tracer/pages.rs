//! The pages that the simulator shares with every process of a program, at a fixed address:
//! code, the clocks, and room for the arguments of injected calls.

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::sys::{STUB, SharedClocks};

/// The start of the pages.
pub(super) const CODE: u64 = 0x6100_0000_0000;
pub(super) const DATA: u64 = CODE + 0x1000;
pub(super) const SCRATCH: u64 = CODE + 0x2000;
pub(super) const LEN: u64 = 0x2_0000;

/// The maximum length of an [argument](Pages::argument), in bytes.
pub(in crate::platform) const ARGUMENT_MAX: usize = (CODE + LEN - SCRATCH - 1) as usize;

/// The address of the code that returns from a signal handler.
pub(in crate::platform) const SIGNAL_RETURN: u64 = CODE + 0x10;

// The offsets of the replacements for the vDSO's functions, from the start of the stub.
pub(super) const CLOCK_GETTIME_OFFSET: u64 = 0x80;
pub(super) const GETTIMEOFDAY_OFFSET: u64 = 0xe0;
pub(super) const TIME_OFFSET: u64 = 0x120;
pub(super) const GETCPU_OFFSET: u64 = 0x140;
pub(super) const GETRANDOM_OFFSET: u64 = 0x160;

/// The functions of the vDSO, which make no system call, and the offsets of their replacements.
pub(super) const VDSO: [(&CStr, u64); 5] = [
    (c"__vdso_clock_gettime", CLOCK_GETTIME_OFFSET),
    (c"__vdso_gettimeofday", GETTIMEOFDAY_OFFSET),
    (c"__vdso_time", TIME_OFFSET),
    (c"__vdso_getcpu", GETCPU_OFFSET),
    (c"__vdso_getrandom", GETRANDOM_OFFSET),
];

/// The aligned block of code whose system calls the filter exempts, and its length.
pub(super) const EXEMPT: u64 = CODE + 0x180;
pub(super) const EXEMPT_LEN: u32 = 0x40;

/// The addresses in that block of the code that makes one call, and of the code that maps a file.
pub(super) const CALL: u64 = EXEMPT;
pub(super) const MAP_FILE: u64 = EXEMPT + 4;

pub(super) const STUB_LEN: usize = (EXEMPT - CODE) as usize + EXEMPT_LEN as usize;

/// The number of clock readings after which a thread yields. Time does not advance in a turn,
/// so a loop that waits for the clock would otherwise never end.
pub(in crate::platform) const READINGS_MAX: u32 = 200;

/// The monotonic clock and the wall clock, as the running thread sees them.
#[repr(C)]
pub(in crate::platform) struct Clocks {
    /// The times in nanoseconds.
    pub(in crate::platform) times: [AtomicU64; 2],
    /// Whether the thread has read each clock during its turn.
    pub(in crate::platform) was_read: [AtomicBool; 2],
    /// The number of readings during the turn.
    pub(in crate::platform) readings: AtomicU32,
    /// `rbx`, `rbp`, `r12` to `r15` and `rsp` at the reading at which the thread has yielded. They
    /// save the cost of a ptrace stop.
    pub(in crate::platform) preserved: [AtomicU64; 7],
}

/// The shared pages of one program.
pub(in crate::platform) struct Pages {
    pub(super) file: File,
    clocks: SharedClocks,
}

impl Pages {
    pub(in crate::platform) fn new() -> io::Result<Self> {
        let file = memory_file()?;
        file.set_len(LEN)?;
        file.write_all_at(&STUB, 0)?;
        let clocks = SharedClocks::new(&file, (DATA - CODE) as i64)?;
        Ok(Self { file, clocks })
    }

    pub(in crate::platform) fn clocks(&self) -> &Clocks {
        &self.clocks
    }

    /// Stores an argument of the next injected call, and returns its address in the process.
    pub(in crate::platform) fn argument(&self, bytes: &[u8]) -> io::Result<u64> {
        self.file
            .write_all_at(&[bytes, &[0]].concat(), SCRATCH - CODE)?;
        Ok(SCRATCH)
    }
}

/// Returns whether an instruction belongs to the simulator's code.
pub(in crate::platform) const fn is_stub(address: u64) -> bool {
    CODE <= address && address < DATA
}

/// Creates an empty file in real memory.
pub(in crate::platform) fn memory_file() -> io::Result<File> {
    Ok(memfd_create(c"steadfast", MFdFlags::MFD_CLOEXEC)?.into())
}
