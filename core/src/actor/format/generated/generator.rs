//! Draws random types, and values of them.

use super::*;

/// The draws for types without an inner one, and for all. Sets, enums and records count twice.
const LEAF_KINDS: usize = 4;
const KINDS: usize = 12;

pub(super) struct Generator(pub(super) ChaCha8Rng);

impl Generator {
    pub(super) fn below(&mut self, end: usize) -> usize {
        self.0.next_u32() as usize % end
    }

    fn fields(&mut self, depth: usize) -> Vec<Field> {
        let field = |name| {
            let changes = [Change::Added, Change::Removed, Change::Renamed];
            let change = changes.get(self.below(8)).copied().unwrap_or(Change::Kept);
            let ty = if change == Change::Added {
                Type::Number
            } else {
                self.draw_type(depth)
            };
            Field { name, ty, change }
        };
        (0..NAMES.len()).map(field).collect()
    }

    pub(super) fn draw_type(&mut self, depth: usize) -> Type {
        let inner = depth.saturating_sub(1);
        let kinds = if depth == 0 { LEAF_KINDS } else { KINDS };
        match self.below(kinds) {
            0 => Type::Number,
            1 => Type::Text,
            2 => Type::Size,
            3 => Type::Nullable,
            4 => Type::Optional(Box::new(self.draw_type(inner))),
            5 => Type::List(Box::new(self.draw_type(inner))),
            6 | 7 => Type::Set(Box::new(self.draw_type(inner))),
            8 | 9 => Type::Tagged(vec![self.fields(inner), self.fields(inner)]),
            _ => {
                let inputs = [Input::Direct, Input::Direct, Input::Buffered, Input::Json];
                Type::Record(self.fields(inner), inputs[self.below(4)])
            }
        }
    }

    /// Returns a value of the first release. The few possible numbers repeat often.
    pub(super) fn data(&mut self, ty: &Type) -> Data {
        let record = |this: &mut Self, fields| {
            let fields = declared(fields, Release::First).into_iter();
            Vec::from_iter(fields.map(|(name, field)| (name, this.data(&field.ty))))
        };
        match ty {
            Type::Number => Data::Number(self.below(3) as u64),
            Type::Text => Data::Text(NAMES[self.below(3)].into()),
            Type::Size => Data::Size(Size([0, 1_000, 2_000, 1_001, 1_002][self.below(5)])),
            Type::Nullable => self.data(&Type::Optional(Box::new(Type::Number))),
            Type::Optional(ty) => Data::Optional((self.below(2) > 0).then(|| self.data(ty).into())),
            Type::List(ty) => Data::List((0..self.below(4)).map(|_| self.data(ty)).collect()),
            Type::Set(ty) => {
                let elements = (0..self.below(5)).map(|_| self.data(ty));
                sorted_set(elements.collect(), Release::First)
            }
            Type::Record(fields, _) => Data::Record(record(self, fields)),
            Type::Enum(ty) => Data::Variant(ty.data(self)),
            Type::Tagged(variants) => {
                let variant = self.below(variants.len());
                tagged(variant, record(self, &variants[variant]))
            }
        }
    }
}
