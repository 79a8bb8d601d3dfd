//! Describes the difference between the long sides of a failed `assert_eq!`.
//!
//! The panic message is all that is left of the values, so this compares their `Debug` output.

use std::collections::BTreeMap;

/// The length up to which a reader can compare the sides at a glance.
const SHORT_MAX: usize = 60;

/// Maximum number of items that are listed for one side.
const ITEMS_MAX: usize = 4;

/// Returns the difference, if `message` has two long sides with some items in common.
pub(super) fn difference(message: &str) -> Option<String> {
    let (_, sides) = message.rsplit_once("\n  left: ")?;
    let (left, right) = sides.split_once("\n right: ")?;
    let right = right.lines().next()?;
    if left.len().max(right.len()) <= SHORT_MAX {
        return None;
    }
    let (left, right) = (items(left), items(right));
    let only_left = surplus(&left, &right);
    if only_left.len() == left.len() {
        return None;
    }
    let sides = [
        describe("left", &only_left),
        describe("right", &surplus(&right, &left)),
    ];
    let sides: Vec<String> = sides.into_iter().flatten().collect();
    if !sides.is_empty() {
        return Some(format!("difference: {}", sides.join("; ")));
    }
    let (left, right) = left
        .iter()
        .zip(&right)
        .find(|(left, right)| left != right)?;
    Some(format!(
        "difference: the order, first where left has `{left}` and right has `{right}`"
    ))
}

/// Splits a value into its elements and fields, at all depths.
fn items(value: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let parts = value.split(|character| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        !is_quoted && ",[]{}".contains(character)
    });
    parts
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect()
}

/// Returns the items that remain after each of `others` has cancelled an equal one.
fn surplus<'a>(items: &[&'a str], others: &[&'a str]) -> Vec<&'a str> {
    let mut counts = BTreeMap::<&str, isize>::new();
    for other in others {
        *counts.entry(other).or_default() += 1;
    }
    let mut items = items.to_vec();
    items.retain(|item| {
        let count = counts.entry(item).or_default();
        *count -= 1;
        *count < 0
    });
    items
}

fn describe(side: &str, items: &[&str]) -> Option<String> {
    let listed = items.chunks(ITEMS_MAX).next()?.join("`, `");
    Some(match items.len().saturating_sub(ITEMS_MAX) {
        0 => format!("{side} has an extra `{listed}`"),
        more => format!("{side} has an extra `{listed}` and {more} more"),
    })
}

#[cfg(test)]
mod tests {
    use super::difference;

    #[test]
    fn long_sides_are_reduced_to_their_difference() {
        let common = "0, ".repeat(30);
        let of = |left, right| {
            difference(&format!(
                "failed\n  left: [{common}{left}]\n right: [{common}{right}]"
            ))
        };
        assert_eq!(
            of("1, 1", "1").unwrap(),
            "difference: left has an extra `1`"
        );
        assert_eq!(
            of(r#"A { b: "c\", d" }"#, "A { b: 2 }").unwrap(),
            r#"difference: left has an extra `b: "c\", d"`; right has an extra `b: 2`"#
        );
        let reordered = of("1, 2", "2, 1").unwrap();
        assert!(reordered.ends_with("left has `1` and right has `2`"));
        assert_eq!(of("1", "1"), None);
        assert_eq!(difference("failed\n  left: [1]\n right: [1, 2]"), None);
    }
}
