//! Finds the requests that a program may have executed twice, whatever their protocol.

use std::collections::BTreeMap;

use super::{Entry, Timeline};
use crate::trace::annotation::ProgramEvent;

/// A request that got no response, and that its sender repeated on another connection. The receiver
/// has read both. The fields are positions in the timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Retry {
    pub(super) first: usize,
    pub(super) repeat: usize,
    /// The response to the first request, which was never read.
    pub(super) response: Option<usize>,
}

/// The sender, the receiver and the data of a request, which are equal in its retry.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Request<'a> {
    sender: &'a str,
    peer: &'a str,
    len: u64,
    start: &'a [u8],
}

/// Returns the retries before the position `end`, in order.
pub(super) fn retries(timeline: &Timeline<'_>, end: usize) -> Vec<Retry> {
    let events = || {
        let entries = timeline.entries.iter().enumerate();
        entries.filter_map(|(position, entry)| match entry {
            Entry::Annotation(annotation) => Some((position, *annotation)),
            Entry::Record(_) => None,
        })
    };
    // By endpoint: the position of its last read, the endpoint that reads from it, and its writes.
    let mut last_reads = BTreeMap::new();
    let mut readers = BTreeMap::new();
    let mut writes = BTreeMap::<u64, Vec<usize>>::new();
    for (position, annotation) in events() {
        if let ProgramEvent::Read {
            endpoint, sender, ..
        } = annotation.event
        {
            last_reads.insert(endpoint, position);
            readers.insert(sender, endpoint);
        } else if let ProgramEvent::Wrote { endpoint, .. } = annotation.event {
            writes.entry(endpoint).or_default().push(position);
        }
    }
    // A response is the receiver's first write after it has read the request.
    let response = |endpoint, request| {
        let read = timeline.reads.get(&request)?;
        let writes = writes.get(readers.get(&endpoint)?)?;
        let next = writes.get(writes.partition_point(|write| write < read));
        next.copied().filter(|position| *position < end)
    };
    let mut unanswered = BTreeMap::new();
    let mut retries = Vec::new();
    for (position, annotation) in events().take_while(|(position, _)| *position < end) {
        let ProgramEvent::Wrote {
            endpoint,
            is_accepted: false,
            peer,
            len,
            start,
        } = &annotation.event
        else {
            continue;
        };
        if !timeline.reads.contains_key(&position) {
            continue;
        }
        let request = Request {
            sender: &annotation.source.name,
            peer,
            len: *len,
            start,
        };
        let previous = unanswered.remove(&request);
        if let Some((first, earlier)) = previous
            && earlier != *endpoint
        {
            retries.push(Retry {
                first,
                repeat: position,
                response: response(earlier, first),
            });
        }
        // The sender has read nothing on this connection since the request.
        if last_reads.get(endpoint) < Some(&position) {
            unanswered.insert(request, (position, *endpoint));
        }
    }
    retries
}
