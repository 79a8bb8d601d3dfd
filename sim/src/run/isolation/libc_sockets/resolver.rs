//! `getaddrinfo`, which resolves the names of simulated hosts on a node.

use std::ffi::{CStr, c_int, c_void};
use std::net::IpAddr;
use std::ptr::null_mut;
use std::sync::atomic::AtomicPtr;

use nix::libc::{self, addrinfo};

use super::{next, simulated_node};
use crate::run::isolation::libc_io::Text;
use crate::run::isolation::real_io::{Access, denies};
use crate::sockets::lookup;

/// The signature of `getaddrinfo`.
type Getaddrinfo = unsafe extern "C" fn(Text, Text, *const addrinfo, *mut *mut addrinfo) -> c_int;

static NEXT: AtomicPtr<c_void> = AtomicPtr::new(null_mut());

/// Returns the addresses of a name in the simulation, or `None` if the machine is to resolve it.
fn simulated_addresses(name: &CStr, flags: c_int) -> Option<Vec<IpAddr>> {
    let (runtime, simulates_std) = simulated_node()?;
    let name = name.to_string_lossy();
    if flags & libc::AI_NUMERICHOST != 0 {
        return Some(name.parse().into_iter().collect());
    }
    // A real socket may need the name of a real host.
    let is_isolated = simulates_std || denies(Access::Network(&name));
    lookup(&runtime, &name)
        .ok()
        .or_else(|| is_isolated.then(Vec::new))
}

/// # Safety
///
/// The arguments must be valid for the C library's function of this name.
#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    name: Text,
    port: Text,
    hints: *const addrinfo,
    found: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: the original has this signature, zeros are valid hints, and the pointers are either the
    // caller's or part of a list that the original has returned.
    unsafe {
        let real: Option<Getaddrinfo> = std::mem::transmute(next(&NEXT, "getaddrinfo\0"));
        let Some(real) = real else {
            return libc::EAI_FAIL;
        };
        if name.is_null() || *name == 0 {
            return real(name, port, hints, found);
        }
        let mut numeric = hints.as_ref().copied().unwrap_or(std::mem::zeroed());
        let Some(addresses) = simulated_addresses(CStr::from_ptr(name), numeric.ai_flags) else {
            return real(name, port, hints, found);
        };
        // The original applies the hints, and allocates entries that its `freeaddrinfo` accepts. The
        // machine's own interfaces must not filter them.
        numeric.ai_flags = numeric.ai_flags & !libc::AI_ADDRCONFIG | libc::AI_NUMERICHOST;
        let mut error = libc::EAI_NONAME;
        let mut end = found;
        *end = null_mut();
        for address in addresses {
            let text = format!("{address}\0");
            error = real(text.as_ptr().cast(), port, &raw const numeric, end);
            while let Some(entry) = (*end).as_mut() {
                end = &raw mut entry.ai_next;
            }
        }
        if (*found).is_null() { error } else { 0 }
    }
}
