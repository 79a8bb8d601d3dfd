//! Access to the memory of a host's process.

use std::ffi::OsString;
use std::io::{IoSlice, IoSliceMut};
use std::mem::offset_of;
use std::os::unix::ffi::OsStringExt as _;

use nix::errno::Errno;
use nix::libc;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

const PAGE: u64 = 4_096;

/// The maximum length of a message or a backtrace, in bytes.
const TEXT_MAX: u64 = 1 << 20;

/// The maximum number of bytes in one read or write, as on Linux.
const TRANSFER_MAX: usize = 0x7fff_f000;

/// The number of bytes of a C string that are read at a time.
const STRING_CHUNK: u64 = 256;

/// The address space of a process. An invalid address results in `EFAULT`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Memory(Pid);

impl Memory {
    pub(super) const fn new(process: Pid) -> Self {
        Self(process)
    }

    pub(super) fn read(self, address: u64, len: usize) -> nix::Result<Vec<u8>> {
        let mut bytes = vec![0; len.min(TRANSFER_MAX)];
        self.read_into(address, &mut bytes)?;
        Ok(bytes)
    }

    fn read_into(self, address: u64, bytes: &mut [u8]) -> nix::Result<()> {
        let (base, len) = (address as usize, bytes.len());
        self.read_parts(&[RemoteIoVec { base, len }], bytes)
    }

    fn read_parts(self, parts: &[RemoteIoVec], bytes: &mut [u8]) -> nix::Result<()> {
        let len = bytes.len();
        if len > 0 && process_vm_readv(self.0, &mut [IoSliceMut::new(bytes)], parts)? < len {
            return Err(Errno::EFAULT);
        }
        Ok(())
    }

    pub(super) fn int(self, address: u64) -> nix::Result<i32> {
        let mut bytes = [0; 4];
        self.read_into(address, &mut bytes)?;
        Ok(i32::from_ne_bytes(bytes))
    }

    pub(super) fn words<const N: usize>(self, address: u64) -> nix::Result<[u64; N]> {
        let mut words = [[0; 8]; N];
        self.read_into(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_ne_bytes))
    }

    pub(super) fn text(self, address: u64, len: u64) -> nix::Result<String> {
        let bytes = self.read(address, len.min(TEXT_MAX) as usize)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Reads a C string of at most the length of a path.
    pub(super) fn string(self, mut address: u64) -> nix::Result<OsString> {
        let mut bytes = Vec::new();
        while bytes.len() < libc::PATH_MAX as usize {
            // The next page need not be mapped.
            let part = self.read(address, (PAGE - address % PAGE).min(STRING_CHUNK) as usize)?;
            if let Some(end) = part.iter().position(|byte| *byte == 0) {
                bytes.extend(&part[..end]);
                return Ok(OsString::from_vec(bytes));
            }
            address += part.len() as u64;
            bytes.extend(part);
        }
        Err(Errno::ENAMETOOLONG)
    }

    /// Reads an array of `iovec`.
    pub(super) fn buffers(self, address: u64, count: u64) -> nix::Result<Buffers> {
        if count > libc::UIO_MAXIOV as u64 {
            return Err(Errno::EINVAL);
        }
        let bytes = self.read(address, size_of::<libc::iovec>() * count as usize)?;
        let (iovecs, _) = bytes.as_chunks::<{ size_of::<libc::iovec>() }>();
        let buffers = iovecs.iter().map(|iovec| RemoteIoVec {
            base: usize::from_ne_bytes(field(iovec, offset_of!(libc::iovec, iov_base))),
            len: usize::from_ne_bytes(field(iovec, offset_of!(libc::iovec, iov_len)))
                .min(TRANSFER_MAX),
        });
        Ok(Buffers(buffers.collect()))
    }

    pub(super) fn write(self, address: u64, bytes: &[u8]) -> nix::Result<()> {
        self.scatter(&Buffers::one(address, bytes.len() as u64), 0, bytes)
    }

    /// Writes an output argument that may be null.
    pub(super) fn write_optional(self, address: u64, words: &[u64]) -> nix::Result<()> {
        if address == 0 {
            return Ok(());
        }
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        self.write(address, &bytes)
    }

    /// Reads up to `max` bytes from the buffers, after the first `skip`.
    pub(super) fn gather(self, buffers: &Buffers, skip: usize, max: usize) -> nix::Result<Vec<u8>> {
        let mut bytes = vec![0; max.min(buffers.len() - skip)];
        self.read_parts(&buffers.range(skip, bytes.len()), &mut bytes)?;
        Ok(bytes)
    }

    /// Writes to the buffers, after their first `skip` bytes.
    pub(super) fn scatter(self, buffers: &Buffers, skip: usize, bytes: &[u8]) -> nix::Result<()> {
        let len = bytes.len();
        let remote = buffers.range(skip, len);
        if len > 0 && process_vm_writev(self.0, &[IoSlice::new(bytes)], &remote)? < len {
            return Err(Errno::EFAULT);
        }
        Ok(())
    }
}

/// The buffers of a read or a write, in the process's memory.
#[derive(Debug)]
pub(super) struct Buffers(Vec<RemoteIoVec>);

impl Buffers {
    pub(super) fn one(address: u64, len: u64) -> Self {
        let base = address as usize;
        let len = (len as usize).min(TRANSFER_MAX);
        Self(vec![RemoteIoVec { base, len }])
    }

    pub(super) fn len(&self) -> usize {
        let total: usize = self.0.iter().map(|buffer| buffer.len).sum();
        total.min(TRANSFER_MAX)
    }

    pub(super) fn is_aligned(&self, alignment: usize) -> bool {
        let mut numbers = self.0.iter().flat_map(|buffer| [buffer.base, buffer.len]);
        numbers.all(|number| number.is_multiple_of(alignment))
    }

    /// Returns the non-empty parts of the buffers that hold `len` bytes after the first `skip`.
    fn range(&self, mut skip: usize, mut len: usize) -> Vec<RemoteIoVec> {
        let mut parts = Vec::new();
        for buffer in &self.0 {
            let start = skip.min(buffer.len);
            let taken = len.min(buffer.len - start);
            skip -= start;
            len -= taken;
            if taken > 0 {
                parts.push(RemoteIoVec {
                    base: buffer.base.wrapping_add(start),
                    len: taken,
                });
            }
        }
        parts
    }
}

/// Returns the bytes of a field of a C structure.
pub(super) fn field<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    let mut field = [0; N];
    field.copy_from_slice(&bytes[offset..][..N]);
    field
}

/// Returns the bytes of the C structure `T` with the given fields, and zeros elsewhere.
pub(super) fn structure<T>(fields: &[(usize, &[u8])]) -> Vec<u8> {
    let mut bytes = vec![0; size_of::<T>()];
    for (offset, value) in fields {
        bytes[*offset..][..value.len()].copy_from_slice(value);
    }
    bytes
}
