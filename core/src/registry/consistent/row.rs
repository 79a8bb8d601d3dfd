//! The encoding of a registration in the store.

use serde::{Deserialize, Serialize};

use crate::process::ProcessId;
use crate::registry::metadata::Metadata;
use crate::store;

/// The stored value of one registration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) process: ProcessId,
    pub(super) metadata: Metadata,
    /// The priority of the first registration, kept for export to other backends.
    pub(super) priority: i32,
}

impl Row {
    pub(super) fn encoded(&self) -> store::Value {
        encoded(self)
    }
}

/// Encodes a value.
pub(super) fn encoded<T: Serialize>(value: &T) -> store::Value {
    let bytes = postcard::to_allocvec(value);
    bytes.expect("encoding to memory cannot fail").into()
}

/// Decodes a value. Returns `None` if the bytes are malformed.
pub(super) fn decoded<T: for<'de> Deserialize<'de>>(value: &store::Value) -> Option<T> {
    postcard::from_bytes(value.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Incarnation, NodeId};
    use crate::testing::read_damaged;

    #[test]
    fn damaged_rows_are_refused_or_read_without_a_panic() {
        let row = Row {
            process: ProcessId {
                node: NodeId(1),
                incarnation: Incarnation(300),
                local: 70_000,
            },
            metadata: Metadata::from_iter([("zone", "a"), ("weight", "7")]),
            priority: -1,
        };
        read_damaged(&[row.encoded().to_vec()], |bytes| {
            drop(decoded::<Row>(&store::Value::from(bytes)));
        });
    }
}
