//! Waiting for several descriptors: `epoll`, `poll` and `select`.

use std::cell::RefCell;
use std::mem::offset_of;
use std::rc::{Rc, Weak};
use std::task::Context;

use nix::errno::Errno;
use nix::libc::{self, EPOLLERR, EPOLLHUP, EPOLLOUT};

use super::Kernel;
use super::call::{Call, Outcome, fail, never_restarted};
use super::descriptor::{DESCRIPTORS_MAX, Description, Events, Object};
use crate::platform::memory::field;

const OUTPUT: i32 = EPOLLOUT | libc::EPOLLWRNORM;

/// An `epoll` instance. Its interests are in the order in which they are next reported.
#[derive(Default)]
pub(super) struct Epoll(RefCell<Vec<Interest>>);

struct Interest {
    descriptor: i32,
    /// The interest ends when the last duplicate of the descriptor is closed.
    description: Weak<Description>,
    /// The requested events and flags, or `None` after a report with `EPOLLONESHOT`.
    wanted: Option<i32>,
    data: [u8; 8],
    /// The input and output counters at the last check, if that direction was ready.
    seen: Edges,
}

/// The event counters of a descriptor, each present only if its direction is ready. An
/// edge-triggered interest is reported when one of them changes.
#[derive(Clone, Copy, Default)]
struct Edges {
    input: Option<u64>,
    output: Option<u64>,
}

impl Edges {
    fn has_new_since(self, seen: Self) -> bool {
        (self.input.is_some() && self.input != seen.input)
            || (self.output.is_some() && self.output != seen.output)
    }

    fn total(self) -> u64 {
        self.input.unwrap_or(0) + self.output.unwrap_or(0)
    }
}

impl Interest {
    /// Returns the events to report, which may be none, and the new value of `seen`.
    fn check(&self, kernel: &Kernel, context: &mut Context<'_>) -> (i32, Edges) {
        let (Some(description), Some(wanted)) = (self.description.upgrade(), self.wanted) else {
            return (0, self.seen);
        };
        let events = description.watch(kernel, context);
        let mask = events.mask & (wanted | EPOLLERR | EPOLLHUP);
        let edges = Edges {
            input: (mask & !OUTPUT != 0).then_some(events.input),
            output: (mask & OUTPUT != 0).then_some(events.output),
        };
        let is_reported = edges.has_new_since(self.seen) || wanted & libc::EPOLLET == 0;
        (if is_reported { mask } else { 0 }, edges)
    }
}

impl Epoll {
    /// Returns the readiness of the instance itself, without consuming events.
    pub(super) fn watch(&self, kernel: &Kernel, context: &mut Context<'_>) -> Events {
        let mut events = Events::new(0, 0);
        // The borrow fails if the instance is part of a cycle.
        let Ok(interests) = self.0.try_borrow_mut() else {
            return events;
        };
        for interest in interests.iter() {
            let (mask, edges) = interest.check(kernel, context);
            events = events.with(libc::EPOLLIN, mask != 0);
            events.input += edges.total();
        }
        events
    }

    /// Takes up to `max` events, as an array of `epoll_event`.
    fn take(&self, kernel: &Kernel, context: &mut Context<'_>, max: usize) -> Vec<u8> {
        let mut interests = self.0.borrow_mut();
        interests.retain(|interest| interest.description.strong_count() > 0);
        let mut events = Vec::new();
        let mut checked = 0;
        for interest in interests.iter_mut() {
            if events.len() == max * size_of::<libc::epoll_event>() {
                break;
            }
            let (mask, edges) = interest.check(kernel, context);
            interest.seen = edges;
            if mask != 0 {
                // `epoll_event` is packed on x86-64.
                events.extend(mask.to_ne_bytes().into_iter().chain(interest.data));
                if interest
                    .wanted
                    .is_some_and(|wanted| wanted & libc::EPOLLONESHOT != 0)
                {
                    interest.wanted = None;
                }
            }
            checked += 1;
        }
        // The next call starts with the unchecked interests, so that none starves.
        interests.rotate_left(checked);
        events
    }
}

pub(super) fn create(call: Call<'_>, flags: i32) -> Outcome {
    call.open(Object::Epoll(Epoll::default()), flags | libc::O_RDWR)
}

pub(super) fn control(
    call: Call<'_>,
    epoll: i32,
    operation: i32,
    descriptor: i32,
    event: u64,
) -> Outcome {
    let instance = call.description(epoll)?;
    let target = call.description(descriptor)?;
    let Object::Epoll(epoll) = &instance.object else {
        return fail(Errno::EINVAL);
    };
    if Rc::ptr_eq(&instance, &target) {
        return fail(Errno::EINVAL);
    }
    // As on Linux, objects that are always ready cannot be watched.
    if matches!(
        target.object,
        Object::File(_) | Object::Installed(_) | Object::Device(_)
    ) {
        return fail(Errno::EPERM);
    }
    let mut interests = epoll.0.borrow_mut();
    let description = Rc::downgrade(&target);
    let is_same = |interest: &Interest| {
        interest.descriptor == descriptor && interest.description.ptr_eq(&description)
    };
    let known = interests.iter().position(is_same);
    let new = || {
        let event = call.memory.read(event, size_of::<libc::epoll_event>())?;
        nix::Result::Ok(Interest {
            descriptor,
            description: description.clone(),
            wanted: Some(i32::from_ne_bytes(field(
                &event,
                offset_of!(libc::epoll_event, events),
            ))),
            data: field(&event, offset_of!(libc::epoll_event, u64)),
            seen: Edges::default(),
        })
    };
    match (operation, known) {
        (libc::EPOLL_CTL_ADD, None) => interests.push(new()?),
        (libc::EPOLL_CTL_MOD, Some(index)) => interests[index] = new()?,
        (libc::EPOLL_CTL_DEL, Some(index)) => drop(interests.remove(index)),
        (libc::EPOLL_CTL_ADD, Some(_)) => return fail(Errno::EEXIST),
        (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, None) => return fail(Errno::ENOENT),
        _ => return fail(Errno::EINVAL),
    }
    call.kernel.pollers.wake();
    Ok(0)
}

pub(super) async fn wait(call: Call<'_>, arguments: [u64; 6], deadline: Option<u64>) -> Outcome {
    let [epoll, address, max, ..] = arguments;
    let instance = call.description(epoll as i32)?;
    let (Object::Epoll(epoll), max @ 1..) = (&instance.object, max as i32) else {
        return fail(Errno::EINVAL);
    };
    let take = |context: &mut Context<'_>| {
        let events = epoll.take(call.kernel, context, max as usize);
        (!events.is_empty()).then_some(events)
    };
    let events = call.wait_for_files(deadline, take).await;
    let events = events.map_err(never_restarted)?.unwrap_or_default();
    call.memory.write(address, &events)?;
    Ok((events.len() / size_of::<libc::epoll_event>()) as i64)
}

pub(super) async fn poll(
    call: Call<'_>,
    address: u64,
    count: u64,
    deadline: Option<u64>,
) -> Outcome {
    const ENTRY: usize = size_of::<libc::pollfd>();
    if count > DESCRIPTORS_MAX as u64 {
        return fail(Errno::EINVAL);
    }
    let mut entries = call.memory.read(address, count as usize * ENTRY)?;
    let check = |context: &mut Context<'_>| {
        let mut ready = 0;
        for entry in entries.as_chunks_mut::<ENTRY>().0 {
            let descriptor = i32::from_ne_bytes(field(entry, offset_of!(libc::pollfd, fd)));
            let events = u16::from_ne_bytes(field(entry, offset_of!(libc::pollfd, events)));
            let wanted = i32::from(events) | EPOLLERR | EPOLLHUP;
            let found = match call.description(descriptor) {
                Ok(description) => description.watch(call.kernel, context).mask & wanted,
                Err(_) if descriptor < 0 => 0,
                Err(_) => libc::POLLNVAL.into(),
            };
            entry[offset_of!(libc::pollfd, revents)..]
                .copy_from_slice(&(found as u16).to_ne_bytes());
            ready += i64::from(found != 0);
        }
        (ready > 0).then_some(ready)
    };
    let ready = call
        .wait_for_files(deadline, check)
        .await
        .map_err(never_restarted)?;
    call.memory.write(address, &entries)?;
    Ok(ready.unwrap_or(0))
}

/// Implements `select`. `sets` are the addresses of the bit sets for reading, writing and
/// exceptions.
pub(super) async fn select(
    call: Call<'_>,
    count: i32,
    sets: [u64; 3],
    deadline: Option<u64>,
) -> Outcome {
    const WANTED: [i32; 3] = [
        libc::EPOLLIN | EPOLLHUP | EPOLLERR,
        EPOLLOUT | EPOLLERR,
        libc::EPOLLPRI,
    ];
    let count = usize::try_from(count.min(call.kernel.descriptors.borrow().capacity()))
        .map_err(|_| Errno::EINVAL)?;
    // An `fd_set` is read and written in whole 64-bit words.
    let len = count.div_ceil(64) * 8;
    let sets = sets
        .into_iter()
        .enumerate()
        .filter(|(_, address)| *address != 0);
    let mut watched = Vec::new();
    for (set, address) in sets.clone() {
        let bits = call.memory.read(address, len)?;
        for descriptor in (0..count).filter(|number| bits[number / 8] >> (number % 8) & 1 != 0) {
            watched.push((set, descriptor, call.description(descriptor as i32)?));
        }
    }
    let check = |context: &mut Context<'_>| {
        let mut bits = [(); 3].map(|()| vec![0_u8; len]);
        let mut ready = 0;
        for (set, descriptor, description) in &watched {
            if description.watch(call.kernel, context).mask & WANTED[*set] != 0 {
                bits[*set][descriptor / 8] |= 1 << (descriptor % 8);
                ready += 1;
            }
        }
        (ready > 0).then_some((ready, bits))
    };
    let found = call
        .wait_for_files(deadline, check)
        .await
        .map_err(never_restarted)?;
    let (ready, bits) = found.unwrap_or_else(|| (0, [(); 3].map(|()| vec![0; len])));
    for (set, address) in sets {
        call.memory.write(address, &bits[set])?;
    }
    Ok(ready)
}
