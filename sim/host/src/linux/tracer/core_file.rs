//! Writes the state of a process as an ELF core file, because a debugger cannot attach to it.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use nix::libc;
use nix::unistd::Pid;

use super::{Mapping, Registers, mappings, sys};
use crate::platform::memory::Memory;

const PAGE: u64 = 4_096;
/// The number of bytes that are copied from the process at a time.
const CHUNK: u64 = 64 * PAGE;

/// The size of `Elf64_Ehdr`.
const HEADER_LEN: u64 = 64;

/// The size of `Elf64_Phdr`.
const SEGMENT_LEN: u64 = 56;

/// The type of the note that lists the mapped files.
const NT_FILE: i32 = 0x4649_4c45;

/// An ELF program header.
struct Segment {
    kind: u32,
    flags: u32,
    offset: u64,
    address: u64,
    file_len: u64,
    memory_len: u64,
    alignment: u64,
}

impl Segment {
    /// Returns the segment as an `Elf64_Phdr`.
    fn encode(&self) -> Vec<u8> {
        let physical_address = 0;
        bytes(&[
            u64::from(self.kind) | u64::from(self.flags) << 32,
            self.offset,
            self.address,
            physical_address,
            self.file_len,
            self.memory_len,
            self.alignment,
        ])
    }
}

/// Writes a core file. `threads` holds IDs and registers, with the failing thread first.
pub(in crate::platform) fn write_core_file(
    path: &Path,
    process: Pid,
    threads: &[(i32, Registers)],
) -> io::Result<()> {
    let mut mappings = mappings(process)?;
    mappings.retain(|mapping| mapping.access.starts_with('r'));
    let mut notes: Vec<u8> = threads.iter().flat_map(thread_note).collect();
    let auxiliary = std::fs::read(format!("/proc/{process}/auxv"))?;
    notes.extend(note(libc::NT_AUXV, &auxiliary));
    notes.extend(files_note(&mappings));

    let count = 1 + mappings.len() as u64;
    let notes_start = HEADER_LEN + count * SEGMENT_LEN;
    let notes_len = notes.len() as u64;
    let mut headers = file_header(count);
    let segment = Segment {
        kind: libc::PT_NOTE,
        flags: 0,
        offset: notes_start,
        address: 0,
        file_len: notes_len,
        memory_len: 0,
        alignment: 4,
    };
    headers.extend(segment.encode());

    let file = File::create(path)?;
    let mut offset = (notes_start + notes_len).next_multiple_of(PAGE);
    for mapping in &mappings {
        let len = mapping.range.end - mapping.range.start;
        // A debugger reads code from its file.
        let is_code = mapping.access.starts_with("r-x") && mapping.inode != 0;
        let stored = if is_code { 0 } else { len };
        let segment = Segment {
            kind: libc::PT_LOAD,
            flags: libc::PF_R | libc::PF_W | libc::PF_X,
            offset,
            address: mapping.range.start,
            file_len: stored,
            memory_len: len,
            alignment: PAGE,
        };
        headers.extend(segment.encode());
        for start in (0..stored).step_by(CHUNK as usize) {
            let len = CHUNK.min(stored - start) as usize;
            let data = Memory::new(process).read(mapping.range.start + start, len);
            // Zeros and unreadable memory become holes.
            if let Ok(data) = data
                && data != vec![0; len]
            {
                file.write_all_at(&data, offset + start)?;
            }
        }
        offset += stored;
    }
    file.set_len(offset)?;
    file.write_all_at(&[headers, notes].concat(), 0)
}

/// Returns the `Elf64_Ehdr` of a core file whose program headers follow directly.
fn file_header(segment_count: u64) -> Vec<u8> {
    // `e_ident`: 64-bit, little-endian, version 1.
    let mut header = b"\x7fELF\x02\x01\x01".to_vec();
    header.resize(16, 0);
    // `e_type`, `e_machine` and `e_version`.
    let kind = u64::from(libc::ET_CORE) | u64::from(libc::EM_X86_64) << 16 | 1 << 32;
    // `e_flags`, `e_ehsize` and `e_phentsize`.
    let sizes = HEADER_LEN << 32 | SEGMENT_LEN << 48;
    // There is no entry point and no section table.
    header.extend(bytes(&[kind, 0, HEADER_LEN, 0, sizes, segment_count]));
    header
}

fn bytes(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}

/// Returns an ELF note with the name `CORE`. The name and the data are padded to four bytes.
fn note(kind: i32, data: &[u8]) -> Vec<u8> {
    let name_len = c"CORE".to_bytes_with_nul().len() as i32;
    let header = [name_len, data.len() as i32, kind].map(i32::to_ne_bytes);
    let mut note = [header.as_flattened(), b"CORE\0\0\0\0", data].concat();
    note.resize(note.len().next_multiple_of(4), 0);
    note
}

/// Returns the `prstatus` of a thread.
fn thread_note((id, registers): &(i32, Registers)) -> Vec<u8> {
    // The layout of `elf_prstatus`, in 64-bit words.
    const LEN: usize = 42;
    const PID: usize = 4;
    const REGISTERS: Range<usize> = 14..41;

    let mut words = [0; LEN];
    words[PID] = *id as u64;
    words[REGISTERS].copy_from_slice(&sys::words_of(registers));
    note(libc::NT_PRSTATUS, &bytes(&words))
}

/// Returns the list of mapped files.
fn files_note(mappings: &[Mapping]) -> Vec<u8> {
    let files: Vec<_> = mappings
        .iter()
        .filter(|mapping| mapping.path.is_file())
        .collect();
    let mut data = bytes(&[files.len() as u64, PAGE]);
    for file in &files {
        data.extend(bytes(&[
            file.range.start,
            file.range.end,
            file.offset / PAGE,
        ]));
    }
    for file in &files {
        data.extend(file.path.as_os_str().as_encoded_bytes());
        data.push(0);
    }
    note(NT_FILE, &data)
}
