//! Parses events and values in the subset of EDN that histories use.

use super::fields::{Fields, Naming};
use super::format::{Line, SyntaxError};
use super::value::Value;

/// Maximum nesting depth of values.
const DEPTH_MAX: usize = 32;

/// An EDN value. Maps are supported only at the top level.
enum Edn {
    Value(Value),
    Map(Vec<(Value, Self)>),
    /// A value that histories do not use: a fraction or an oversized number.
    Other,
}

/// A parse error and the remaining input.
pub(super) type ParseFailure<'a> = (String, &'a str);

/// Parses an event, which is a map.
pub(super) fn parse(text: &str) -> Result<Line, SyntaxError> {
    let (Some(value), rest) = read(text)? else {
        // The input contains only comments.
        return Ok(Line::Skipped);
    };
    let Edn::Map(entries) = value else {
        let reason = format!("an event is a map, not {}", clip(text));
        return Err(SyntaxError::at(text, text, reason));
    };
    if !rest.is_empty() {
        let reason = format!("{} comes after the map", clip(rest));
        return Err(SyntaxError::at(text, rest, reason));
    }
    let mut fields = Fields::default();
    for (name, value) in entries {
        let value = match value {
            Edn::Value(value) => Some(value),
            Edn::Map(_) | Edn::Other => None,
        };
        if let Some(name) = name.name() {
            fields
                .insert(&name, value)
                .map_err(|reason| format!(":{reason}"))?;
        }
    }
    Ok(fields.line(Naming::Edn)?)
}

/// Parses one plain value and returns it with the remaining input.
pub(super) fn read_value(text: &str) -> Result<(Value, &str), ParseFailure<'_>> {
    let mut scanner = Scanner { rest: text };
    match scanner.value(0) {
        Ok(Edn::Value(value)) => Ok((value, scanner.rest)),
        Ok(Edn::Map(_) | Edn::Other) => Err((
            format!("{} is not a valid operation value", clip(text)),
            text,
        )),
        Err(reason) => Err((reason, scanner.rest)),
    }
}

/// Parses one value of any type and returns it with the remaining input. The value is
/// `None` if the input contains only comments.
fn read(text: &str) -> Result<(Option<Edn>, &str), SyntaxError> {
    let mut scanner = Scanner { rest: text };
    let value = scanner.only_value();
    value
        .map(|value| (value, scanner.rest))
        .map_err(|reason| SyntaxError::at(text, scanner.rest, reason))
}

/// Truncates and quotes input for error messages.
fn clip(text: &str) -> String {
    const CHARS_MAX: usize = 40;
    let mut clipped: String = text.chars().take(CHARS_MAX).collect();
    if clipped.len() < text.len() {
        clipped.push('…');
    }
    format!("{clipped:?}")
}

struct Scanner<'a> {
    rest: &'a str,
}

impl<'a> Scanner<'a> {
    fn only_value(&mut self) -> Result<Option<Edn>, String> {
        self.skip(0)?;
        if self.rest.is_empty() {
            return Ok(None);
        }
        let value = self.value(0)?;
        self.skip(0)?;
        Ok(Some(value))
    }

    /// Skips white space, commas, comments, and values after `#_`.
    fn skip(&mut self, depth: usize) -> Result<(), String> {
        loop {
            self.rest = self
                .rest
                .trim_start_matches(|c: char| c.is_whitespace() || c == ',');
            if let Some(comment) = self.rest.strip_prefix(';') {
                self.rest = comment.split_once('\n').map_or("", |(_, rest)| rest);
            } else if let Some(rest) = self.rest.strip_prefix("#_") {
                self.rest = rest;
                self.value(depth + 1)?;
            } else {
                return Ok(());
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<Edn, String> {
        if depth > DEPTH_MAX {
            return Err(format!("more than {DEPTH_MAX} levels deep"));
        }
        self.skip(depth)?;
        let Some(first) = self.rest.chars().next() else {
            return Err("expected a value, found end of input".to_owned());
        };
        match first {
            '"' => self.text().map(|text| Edn::Value(Value::from(&*text))),
            '[' => self.sequence(']', depth),
            '(' => self.sequence(')', depth),
            '{' => self.map(depth),
            '#' => self.tagged(depth),
            '\\' => Ok(self.character()),
            ']' | ')' | '}' => Err(format!("expected a value, found {first:?}")),
            _ => Ok(self.atom()),
        }
    }

    fn eat(&mut self, first: char, depth: usize) -> Result<bool, String> {
        self.skip(depth)?;
        let rest = self.rest.strip_prefix(first);
        self.rest = rest.unwrap_or(self.rest);
        Ok(rest.is_some())
    }

    /// Parses a character literal: a backslash followed by the character or its name.
    fn character(&mut self) -> Edn {
        let rest = &self.rest[1..];
        let first = rest.chars().next().map_or(0, char::len_utf8);
        self.rest = &rest[first..];
        let name = first + self.token().len();
        Edn::Value(Value::from(&rest[..name]))
    }

    fn sequence(&mut self, end: char, depth: usize) -> Result<Edn, String> {
        self.rest = &self.rest[1..];
        let mut list = Some(Vec::new());
        while !self.eat(end, depth)? {
            match (self.value(depth + 1)?, &mut list) {
                (Edn::Value(value), Some(list)) => list.push(value),
                (Edn::Value(_), None) | (Edn::Map(_) | Edn::Other, _) => list = None,
            }
        }
        Ok(list.map_or(Edn::Other, |list| Edn::Value(Value::List(list))))
    }

    fn map(&mut self, depth: usize) -> Result<Edn, String> {
        self.rest = &self.rest[1..];
        let mut entries = Vec::new();
        while !self.eat('}', depth)? {
            let key = self.value(depth + 1)?;
            let value = self.value(depth + 1)?;
            if let Edn::Value(key) = key {
                entries.push((key, value));
            }
        }
        Ok(Edn::Map(entries))
    }

    /// Parses a set, as a sorted list, or a tagged value. The tag is ignored.
    fn tagged(&mut self, depth: usize) -> Result<Edn, String> {
        self.rest = &self.rest[1..];
        if self.rest.starts_with('{') {
            let mut set = self.sequence('}', depth)?;
            if let Edn::Value(Value::List(elements)) = &mut set {
                elements.sort();
            }
            return Ok(set);
        }
        let tag = self.token();
        if tag.is_empty() {
            return Err("a # without a tag".to_owned());
        }
        self.value(depth + 1)
    }

    fn token(&mut self) -> &'a str {
        let ends = |c: char| c.is_whitespace() || ",;\"[](){}".contains(c);
        let end = self.rest.find(ends).unwrap_or(self.rest.len());
        let (token, rest) = self.rest.split_at(end);
        self.rest = rest;
        token
    }

    fn atom(&mut self) -> Edn {
        let token = self.token();
        let value = match token {
            "nil" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            _ => {
                let digits = token.strip_prefix(['-', '+']).unwrap_or(token);
                if !digits.starts_with(|c: char| c.is_ascii_digit()) {
                    let text = token.strip_prefix(':').unwrap_or(token);
                    return Edn::Value(Value::from(text));
                }
                let digits = token.strip_suffix('N').unwrap_or(token);
                let fraction = || digits.parse().ok().and_then(Value::whole);
                let number = digits.parse().ok().map(Value::Int);
                match number.or_else(fraction) {
                    Some(number) => number,
                    None => return Edn::Other,
                }
            }
        };
        Edn::Value(value)
    }

    fn text(&mut self) -> Result<String, String> {
        let mut text = String::new();
        let mut chars = self.rest.char_indices().skip(1);
        while let Some((index, char)) = chars.next() {
            match char {
                '"' => {
                    self.rest = &self.rest[index + 1..];
                    return Ok(text);
                }
                '\\' => match chars.next() {
                    Some((_, 'n')) => text.push('\n'),
                    Some((_, 't')) => text.push('\t'),
                    Some((_, 'r')) => text.push('\r'),
                    Some((_, 'b')) => text.push('\u{8}'),
                    Some((_, 'f')) => text.push('\u{c}'),
                    Some((at, 'u')) => {
                        let digits = self.rest.get(at + 1..at + 5);
                        let code = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
                        let Some(code) = code else {
                            return Err(
                                "\\u in a string is not followed by four hex digits".to_owned()
                            );
                        };
                        // A surrogate is not a valid character.
                        text.push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
                        chars.nth(3);
                    }
                    Some((_, escaped @ ('"' | '\\'))) => text.push(escaped),
                    Some((_, other)) if other.is_control() => {
                        return Err(format!("\\ before {other:?} is an unknown escape sequence"));
                    }
                    Some((_, other)) => {
                        return Err(format!("\\{other} is an unknown escape sequence"));
                    }
                    None => break,
                },
                _ => text.push(char),
            }
        }
        Err("unterminated string".to_owned())
    }
}
