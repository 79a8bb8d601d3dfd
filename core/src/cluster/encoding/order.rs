//! The order of the types in a tuple, which neither encoding nor the digest of a shape shows.
//!
//! `Pay(AccountId, Cents)` and `Pay(Cents, AccountId)` have the same bytes if both newtypes wrap a
//! number. Only the names of the types differ. A receiver cannot simply compare those, because
//! renaming a type must remain a compatible change. It therefore refuses a value only if one of its
//! tuples has the same names as one of the sender's, in another order.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Two hashes of the type names in one tuple. Sent between nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Order {
    /// Independent of the order of the names. Includes the name of the field that has the tuple.
    names: u32,
    sequence: u32,
}

impl Order {
    pub(crate) const LEN: usize = 8;
    /// The number of kinds of tuples in one value that are checked.
    pub(crate) const COUNT_MAX: usize = u8::MAX as usize;

    pub(crate) fn to_bytes(self) -> [u8; Self::LEN] {
        (u64::from(self.names) << 32 | u64::from(self.sequence)).to_le_bytes()
    }

    pub(crate) const fn from_bytes(bytes: [u8; Self::LEN]) -> Self {
        let number = u64::from_le_bytes(bytes);
        Self {
            names: (number >> 32) as u32,
            sequence: number as u32,
        }
    }

    /// Returns the order of this tuple with a further element.
    #[inline]
    fn then(self, name: &str) -> Self {
        let hash = |seed: u32| xxh3_64_with_seed(name.as_bytes(), seed.into()) as u32;
        Self {
            names: self.names.wrapping_add(hash(0)),
            sequence: hash(self.sequence),
        }
    }
}

/// The distinct orders of a value, up to [`Order::COUNT_MAX`] of them.
#[derive(Default)]
pub(crate) struct Orders {
    /// The envelope of every call to an actor has an order, so the first must not allocate.
    first: Option<Order>,
    others: Vec<Order>,
}

impl Orders {
    #[inline]
    pub(super) fn insert(&mut self, order: Order) {
        if self.first.is_none() {
            self.first = Some(order);
        } else if self.len() < Order::COUNT_MAX && !self.contains(order) {
            self.others.push(order);
        }
    }

    pub(crate) fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.others.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Order> {
        self.first.iter().chain(&self.others).copied()
    }

    fn contains(&self, order: Order) -> bool {
        self.first == Some(order) || self.others.contains(&order)
    }
}

/// The elements of a tuple so far.
#[derive(Default)]
pub(super) enum Elements {
    #[default]
    Empty,
    /// All have the same name, as in an array. Such a tuple has no order, and needs no hashes.
    Uniform {
        name: &'static str,
        count: usize,
    },
    Mixed(Order),
}

impl Elements {
    #[inline]
    pub(super) fn push(&mut self, next: &'static str) {
        match self {
            Self::Empty => {
                *self = Self::Uniform {
                    name: next,
                    count: 1,
                }
            }
            Self::Uniform { name, count } if *name == next => *count += 1,
            Self::Uniform { name, count } => {
                let earlier =
                    std::iter::repeat_n(*name, *count).fold(Order::default(), Order::then);
                *self = Self::Mixed(earlier.then(next));
            }
            Self::Mixed(order) => *order = order.then(next),
        }
    }

    /// Returns `None` if no swap of the elements would change their order.
    #[inline]
    pub(super) fn order(&self, field: &str) -> Option<Order> {
        let Self::Mixed(order) = self else {
            return None;
        };
        Some(Order {
            names: xxh3_64_with_seed(field.as_bytes(), order.names.into()) as u32,
            sequence: order.sequence,
        })
    }
}

/// Returns `true` if the sender has a tuple that the receiver has only in another order.
pub(crate) fn is_reordered(sent: &[[u8; Order::LEN]], own: &Orders) -> bool {
    let sent_orders = sent.iter().map(|bytes| Order::from_bytes(*bytes));
    let mut missing = sent_orders.filter(|order| !own.contains(*order));
    missing.any(|order| {
        let mut permutations = own.iter().filter(|other| other.names == order.names);
        // The receiver may have dropped a field with one order, and kept a field with the other.
        permutations.any(|other| !sent.contains(&other.to_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;
    use crate::cluster::encoding::Shape;

    #[derive(Clone, Copy, Serialize)]
    struct Id(u8);

    #[derive(Clone, Copy, Serialize)]
    struct Cents(u8);

    #[derive(Clone, Copy, Serialize)]
    struct Pennies(u8);

    const ID: Id = Id(1);
    const CENTS: Cents = Cents(1);

    fn refuses(sent: impl Serialize, own: impl Serialize) -> bool {
        let sent = Shape::of(&sent).unwrap().orders;
        let sent = Vec::from_iter(sent.iter().map(Order::to_bytes));
        is_reordered(&sent, &Shape::of(&own).unwrap().orders)
    }

    #[test]
    fn order_covers_the_repeated_elements_before_the_first_different_one() {
        let hash = |name: &str, seed: u32| xxh3_64_with_seed(name.as_bytes(), seed.into()) as u32;
        let (mut names, mut sequence) = (0_u32, 0);
        for name in ["Id", "Id", "Cents", "u8", "String"] {
            names = names.wrapping_add(hash(name, 0));
            sequence = hash(name, sequence);
        }
        let names = hash("", names);
        let shape = Shape::of(&(ID, ID, CENTS, 1_u8, String::new())).unwrap();
        assert_eq!(
            Vec::from_iter(shape.orders.iter()),
            [Order { names, sequence }]
        );
        assert_eq!(Shape::of(&[ID; 3]).unwrap().orders.len(), 0);
    }

    #[test]
    fn orders_are_distinct_and_bounded() {
        let order = |names| Order { names, sequence: 0 };
        let mut orders = Orders::default();
        for names in (0..300).flat_map(|names| [names, names, 0]) {
            orders.insert(order(names));
        }
        assert!(orders.iter().eq((0..255).map(order)));
    }

    #[test]
    fn swapped_types_are_refused_also_inside_options_and_lists() {
        assert!(refuses((ID, CENTS), (CENTS, ID)));
        assert!(refuses((ID, 1u8), (1u8, ID)));
        assert!(refuses((Some(ID), vec![CENTS]), (Some(CENTS), vec![ID])));
        assert!(refuses((ID, None::<u8>, CENTS), (CENTS, None::<u8>, ID)));
        assert!(refuses(vec![(ID, CENTS)], vec![(CENTS, ID)]));
    }

    #[test]
    fn swapped_transparent_types_are_refused() {
        #[derive(Serialize)]
        #[serde(transparent)]
        struct Payer(u8);

        #[derive(Serialize)]
        #[serde(transparent)]
        struct Payee(u8);

        assert!(refuses((Payer(1), Payee(2)), (Payee(1), Payer(2))));
    }

    #[test]
    fn tuples_of_different_fields_are_not_compared() {
        #[derive(Serialize)]
        struct Old {
            hint: (Id, Cents),
        }

        #[derive(Serialize)]
        struct New {
            label: (Cents, Id),
        }

        let (hint, label) = ((ID, CENTS), (CENTS, ID));
        assert!(!refuses(Old { hint }, New { label }));
    }

    #[test]
    fn renamed_wrapped_and_dropped_types_are_accepted() {
        assert!(!refuses((ID, CENTS), (ID, CENTS)));
        assert!(!refuses((ID, CENTS), (ID, Pennies(1))));
        assert!(!refuses((ID, 1u8), (ID, CENTS)));
        assert!(!refuses((Some(ID), None::<Id>), (None::<Id>, Some(ID))));
        assert!(!refuses(((ID, CENTS), (CENTS, ID)), (CENTS, ID)));
    }
}
