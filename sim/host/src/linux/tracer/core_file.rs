//! Writes the state of a process as an ELF core file, because a debugger cannot attach to it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use nix::libc;
use nix::unistd::Pid;

use super::{Mapping, Registers, mappings, sys};
use crate::platform::memory::Memory;

const PAGE: u64 = 4_096;
const CHUNK: u64 = 64 * PAGE;

const HEADER_LEN: u64 = 64;
const SEGMENT_LEN: u64 = 56;

const NT_FILE: i32 = 0x4649_4c45;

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
    let mut headers = b"\x7fELF\x02\x01\x01".to_vec();
    headers.resize(16, 0);
    let kind = u64::from(libc::ET_CORE) | u64::from(libc::EM_X86_64) << 16 | 1 << 32;
    let sizes = HEADER_LEN << 32 | SEGMENT_LEN << 48;
    headers.extend(bytes(&[kind, 0, HEADER_LEN, 0, sizes, count]));
    let notes_len = notes.len() as u64;
    headers.extend(bytes(&[
        libc::PT_NOTE.into(),
        notes_start,
        0,
        0,
        notes_len,
        0,
        4,
    ]));

    let file = File::create(path)?;
    let mut offset = (notes_start + notes_len).next_multiple_of(PAGE);
    for mapping in &mappings {
        let len = mapping.range.end - mapping.range.start;
        // A debugger reads code from its file.
        let is_code = mapping.access.starts_with("r-x") && mapping.inode != 0;
        let stored = if is_code { 0 } else { len };
        let kind = u64::from(libc::PT_LOAD) | u64::from(libc::PF_R | libc::PF_W | libc::PF_X) << 32;
        headers.extend(bytes(&[
            kind,
            offset,
            mapping.range.start,
            0,
            stored,
            len,
            PAGE,
        ]));
        for start in (0..stored).step_by(CHUNK as usize) {
            let len = CHUNK.min(stored - start) as usize;
            let data = Memory::of(process).read(mapping.range.start + start, len);
            // Zeros and unreadable memory become holes.
            if let Some(data) = data.ok().filter(|data| *data != vec![0; len]) {
                file.write_all_at(&data, offset + start)?;
            }
        }
        offset += stored;
    }
    file.set_len(offset)?;
    file.write_all_at(&[headers, notes].concat(), 0)
}

fn bytes(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}

fn note(kind: i32, data: &[u8]) -> Vec<u8> {
    let header = [5, data.len() as i32, kind].map(i32::to_ne_bytes);
    let mut note = [header.as_flattened(), b"CORE\0\0\0\0", data].concat();
    note.resize(note.len().next_multiple_of(4), 0);
    note
}

/// Returns the `prstatus` of a thread.
fn thread_note((id, registers): &(i32, Registers)) -> Vec<u8> {
    let mut words = [0; 42];
    words[4] = *id as u64;
    words[14..41].copy_from_slice(&sys::words_of(registers));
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
