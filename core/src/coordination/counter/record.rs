//! The stored value of a counter.

use crate::store::Value;

/// The format version, followed by the field separator.
const VERSION: &str = "1:";

/// A value and the ID of the operation that wrote it. The ID lets an operation whose
/// response was lost determine whether it took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) value: i64,
    /// Unique among all operations of all participants.
    pub(super) update_id: u128,
}

impl Record {
    pub(super) fn encode(&self) -> Value {
        let Self { value, update_id } = self;
        format!("{VERSION}{value}:{update_id:032x}").into()
    }

    /// Decodes a record. Returns `None` for anything that `encode` does not produce.
    pub(super) fn decode(bytes: &Value) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok()?;
        let (value, update_id) = text.strip_prefix(VERSION)?.split_once(':')?;
        let record = Self {
            value: value.parse().ok()?,
            update_id: u128::from_str_radix(update_id, 16).ok()?,
        };
        // Reject non-canonical numbers such as `+1`.
        (record.encode() == *bytes).then_some(record)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn record_round_trips(value in any::<i64>(), update_id in any::<u128>()) {
            let record = Record { value, update_id };
            prop_assert_eq!(Record::decode(&record.encode()), Some(record));
        }

        #[test]
        fn only_canonical_encodings_decode(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            let bytes = Value::from(bytes);
            if let Some(record) = Record::decode(&bytes) {
                prop_assert_eq!(record.encode(), bytes);
            }
        }
    }

    #[test]
    fn malformed_records_are_rejected() {
        let update_id = "0".repeat(31) + "1";
        let good = format!("1:5:{update_id}");
        assert!(Record::decode(&good.into()).is_some());
        for bad in [
            String::new(),
            "5".into(),
            "1:5".into(),
            "1:5:1".into(),
            format!("2:5:{update_id}"),
            format!("1:+5:{update_id}"),
            format!("1:05:{update_id}"),
            format!("1:5.0:{update_id}"),
            format!("1:9223372036854775808:{update_id}"),
            format!("1:5:{update_id} "),
            format!("1:5:+{}", &update_id[1..]),
        ] {
            assert_eq!(Record::decode(&bad.as_str().into()), None, "{bad}");
        }
        assert_eq!(Record::decode(&b"1:5:\xff"[..].into()), None);
    }
}
