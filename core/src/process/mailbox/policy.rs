//! Mailbox overflow policies.

/// The behavior of a send when the mailbox is full.
///
/// | policy | sender | message | event |
/// |---|---|---|---|
/// | `Wait` | waits for capacity, in FIFO order | delivered | no |
/// | `Reject` | receives an error | returned in the error | no |
/// | `DropOldest` | continues | delivered; the oldest queued message is dropped | yes |
/// | `DropNewest` | continues | dropped | yes |
///
/// The event is a [`MessageDiscarded`](crate::event::ProcessEvent::MessageDiscarded) of the
/// process that owns the mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FullPolicy {
    /// The sender waits for capacity.
    Wait,
    /// The send is rejected.
    Reject,
    /// The oldest queued message is dropped.
    DropOldest,
    /// The new message is dropped.
    DropNewest,
}
