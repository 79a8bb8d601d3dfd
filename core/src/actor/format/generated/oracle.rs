//! Predicts how the next release loads a value.

use super::*;

/// The model's facts about a value of the first release.
#[derive(Default)]
pub(super) struct Facts {
    pub(super) has_removed_field: bool,
    /// Whether the next release stores other fields or values.
    pub(super) is_converted: bool,
    pub(super) has_nested_null: bool,
    pub(super) has_inexact_size: bool,
    /// Whether a size is in a place where serde reads only its readable form.
    pub(super) has_buffered_size: bool,
    pub(super) needs_names: bool,
}

impl Facts {
    /// Returns the value that the next release must load.
    pub(super) fn visit(&mut self, ty: &Type, data: &Data, is_buffered: bool) -> Data {
        match (ty, data) {
            (Type::Size, Data::Size(size)) => {
                self.has_inexact_size |= size.0 % 1_000 != 0;
                self.has_buffered_size |= is_buffered;
                data.clone()
            }
            (Type::Nullable, Data::Optional(number)) => {
                self.is_converted |= number.is_none();
                let replacement = Data::Number(NULL_REPLACEMENT);
                number.as_deref().cloned().unwrap_or(replacement)
            }
            (Type::Optional(ty), Data::Optional(Some(inner))) => {
                self.has_nested_null |= **inner == Data::Optional(None);
                Data::Optional(Some(self.visit(ty, inner, is_buffered).into()))
            }
            (Type::List(inner) | Type::Set(inner), Data::List(all)) => {
                let all = all.iter().map(|data| self.visit(inner, data, is_buffered));
                match matches!(ty, Type::Set(_)) {
                    true => sorted_set(all.collect(), Release::Next),
                    false => Data::List(all.collect()),
                }
            }
            (Type::Record(fields, input), Data::Record(values)) => {
                self.needs_names |= *input != Input::Direct;
                Data::Record(self.record(fields, values, is_buffered || *input != Input::Direct))
            }
            (Type::Tagged(variants), Data::Record(values)) => {
                self.needs_names = true;
                let variant = usize::from(values[0].1 == Data::Text(NAMES[1].into()));
                tagged(variant, self.record(&variants[variant], values, true))
            }
            _ => data.clone(),
        }
    }

    fn record(
        &mut self,
        fields: &[Field],
        values: &[(&str, Data)],
        is_buffered: bool,
    ) -> Vec<(&'static str, Data)> {
        let mut next = Vec::new();
        for field in fields.iter().rev() {
            self.has_removed_field |= field.change == Change::Removed;
            self.is_converted |= field.change != Change::Kept;
            let old_name = field.name(Release::First);
            let old = values.iter().find(|(name, _)| Some(*name) == old_name);
            let new = old.map(|(_, data)| self.visit(&field.ty, data, is_buffered));
            let new_name = field.name(Release::Next);
            next.extend(new_name.map(|name| (name, new.unwrap_or_default())));
        }
        next
    }
}
