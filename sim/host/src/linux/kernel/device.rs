//! Standard output and error, and the files in `/dev`.

use std::path::Path;

use super::Kernel;
use super::call::Call;
use crate::workload::{ASSERTIONS, Stream};

/// The maximum number of bytes that one read of a device returns.
const READ_MAX: usize = 1 << 20;

/// A character device.
#[derive(Debug, Clone, Copy)]
pub(super) enum Device {
    Null,
    Zero,
    Random,
    Output(Stream),
}

impl Device {
    pub(super) fn at(path: &Path) -> Option<Self> {
        if path.as_os_str() == ASSERTIONS {
            return Some(Self::Output(Stream::Assertions));
        }
        Some(match path.as_os_str().as_encoded_bytes() {
            b"/dev/null" => Self::Null,
            b"/dev/zero" => Self::Zero,
            b"/dev/random" | b"/dev/urandom" => Self::Random,
            _ => return None,
        })
    }

    /// Returns a number that distinguishes it from the other devices.
    pub(super) const fn number(self) -> u64 {
        match self {
            Self::Null => 0,
            Self::Zero => 1,
            Self::Random => 2,
            Self::Output(stream) => 3 + stream as u64,
        }
    }

    pub(super) fn read(self, kernel: &Kernel, len: usize) -> Vec<u8> {
        let len = len.min(READ_MAX);
        match self {
            Self::Null | Self::Output(_) => Vec::new(),
            Self::Zero => vec![0; len],
            Self::Random => {
                let mut random = kernel.random.borrow_mut();
                let words = std::iter::repeat_with(|| random.next_u64().to_le_bytes());
                words.flatten().take(len).collect()
            }
        }
    }

    pub(super) fn write(self, call: Call<'_>, bytes: &[u8]) {
        match self {
            Self::Null | Self::Zero | Self::Random => {}
            Self::Output(stream) => call.kernel.program.console.write(call, stream, bytes),
        }
    }
}
