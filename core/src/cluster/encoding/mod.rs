//! The self-describing encoding of users' values, for states and messages. Performs no I/O.
//!
//! A value is encoded in the first of three ways from which it decodes to the same value:
//!
//! 1. MessagePack with the names of fields and variants, with types in their human-readable form.
//!    Serde assumes that form inside flattened fields and tagged enums.
//! 2. The same in their compact form, for a type whose readable form is rounded.
//! 3. postcard, with a digest that a changed type does not match. This keeps `Some(None)`, and
//!    values that are too large with their names.
//!
//! | file | contents |
//! |---|---|
//! | `draft.rs` | the choice among those encodings |
//! | `body.rs` | their bytes, and decoding |
//! | `check.rs`, `contents/` | the comparison of a value with its decoded copy |
//! | `fields.rs`, `scan.rs` | the comparison of stored bytes with the value that they decode to |
//! | `shape.rs` | the digest of a value's type |
//! | `order.rs` | the check of a message for swapped unnamed fields |
//! | `positions.rs`, `sites.rs` | the check of a value in the default encoding, which is postcard with a digest |
//! | `parts.rs` | the caller's check of a plain reply in that encoding |

mod body;
mod check;
mod contents;
mod draft;
mod fields;
mod order;
mod parts;
mod positions;
mod scan;
mod shape;
mod sites;
#[cfg(test)]
mod tests;

pub(crate) use body::{Body, Encoded, Form};
#[cfg(all(unix, feature = "control"))]
pub(crate) use body::{check_fields, from_named, to_named};
pub(crate) use check::is_as_by_position;
pub(crate) use contents::digests_of;
pub use contents::values_of;
pub(crate) use draft::Draft;
pub(crate) use fields::Layout;
pub(crate) use order::{Order, Orders, is_reordered};
pub(crate) use parts::{SHIFTED, check_parts, later_variants};
pub(crate) use positions::{encode_checked, is_shifted, received_shape};
pub(crate) use shape::Shape;
pub(crate) use sites::parts;
