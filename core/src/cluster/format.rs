//! The formats in which `wire` encodes requests and their results.

use super::message::Encoding;

/// Whether a body starts with the order of the types in its tuples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Preamble {
    /// For release 0.1.7, which cannot read it.
    Absent,
    Present,
}

/// The way in which a request and its reply are encoded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Format {
    /// Unchecked postcard. Release 0.1.7 sends a positional type in this way.
    #[default]
    Bare,
    /// [`Encoding::Positional`]: postcard, with the digest of the value's shape.
    Positional(Preamble),
    /// [`Encoding::Named`].
    Named(Preamble),
}

impl Format {
    pub(crate) const fn new(encoding: Encoding, preamble: Preamble) -> Self {
        match encoding {
            Encoding::Positional => Self::Positional(preamble),
            Encoding::Named => Self::Named(preamble),
        }
    }

    pub(crate) const fn has_header(self) -> bool {
        !matches!(self, Self::Bare)
    }

    pub(crate) const fn has_preamble(self) -> bool {
        matches!(
            self,
            Self::Positional(Preamble::Present) | Self::Named(Preamble::Present)
        )
    }

    pub(crate) const fn is_named(self) -> bool {
        matches!(self, Self::Named(_))
    }
}

/// The encoded result of a request.
#[derive(Debug, Default)]
pub(crate) struct Payload {
    pub(super) body: Vec<u8>,
    /// The postcard of the `encoding::parts` of a plain reply, which the caller must check, or
    /// empty. In [`Format::Bare`], it has only their `encoding::later_variants`.
    pub(super) variants: Vec<u8>,
}

impl From<Vec<u8>> for Payload {
    fn from(body: Vec<u8>) -> Self {
        let variants = Vec::new();
        Self { body, variants }
    }
}
