//! The format of a cluster secret: 256 random bits, as 64 hexadecimal digits.
//!
//! A certificate that is derived from the secret is sent to any client, which can then test guesses
//! offline. A passphrase is therefore not accepted.

#![cfg_attr(
    not(all(unix, feature = "control", feature = "tls")),
    allow(
        dead_code,
        unreachable_pub,
        reason = "only a system with TLS reads secrets, and only `steadfastctl` generates them"
    )
)]

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

/// The length of a secret, in bytes.
const LEN: usize = 32;

/// The least number of different bytes in a secret. Fewer than one in 10^11 random secrets has less.
const DISTINCT_MIN: usize = 17;

/// The maximum number of secrets that a node accepts. A rotation needs two.
const SECRETS_MAX: usize = 8;

/// One secret. It implements neither `Debug` nor `Display`, so that it cannot be logged.
pub(crate) struct Secret(pub(super) [u8; LEN]);

/// The secrets of a node.
pub(crate) struct Secrets {
    /// The secret with which this node authenticates itself. It accepts it from its peers too.
    pub(super) own: Secret,
    /// Further secrets that it accepts, during a rotation.
    pub(super) others: Vec<Secret>,
}

/// Reads the current secrets, or describes why it cannot. It may block.
pub(crate) type ReadSecrets = Arc<dyn Fn() -> Result<Secrets, String> + Send + Sync>;

/// The defect of a text with secrets. It does not quote the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("has no secret")]
    Missing,
    #[error("has a secret that is not 64 hexadecimal digits")]
    Malformed,
    #[error("has a secret that is not random")]
    Weak,
    #[error("has more than {SECRETS_MAX} secrets")]
    TooMany,
}

impl Secret {
    fn parse(text: &str) -> Result<Self, SecretError> {
        let digits: Option<Vec<u32>> = text.chars().map(|digit| digit.to_digit(16)).collect();
        let digits = digits.filter(|digits| digits.len() == 2 * LEN);
        let digits = digits.ok_or(SecretError::Malformed)?;
        let bytes: [u8; LEN] =
            std::array::from_fn(|at| (digits[2 * at] * 16 + digits[2 * at + 1]) as u8);
        // Placeholders repeat a short pattern, or count.
        let steps = bytes.windows(2).map(|pair| pair[1].wrapping_sub(pair[0]));
        let is_repetitive = BTreeSet::from(bytes).len() < DISTINCT_MIN;
        if is_repetitive || BTreeSet::from_iter(steps).len() < DISTINCT_MIN / 2 {
            return Err(SecretError::Weak);
        }
        Ok(Self(bytes))
    }
}

impl Secrets {
    /// Parses secrets that are separated by white space or commas. The first is the node's own.
    pub(crate) fn parse(text: &str) -> Result<Self, SecretError> {
        // Some editors begin a file with a byte order mark.
        let is_separator = |char: char| char.is_whitespace() || [',', '\u{feff}'].contains(&char);
        let words = text.split(is_separator).filter(|word| !word.is_empty());
        let mut secrets = words.map(Secret::parse);
        let own = secrets.next().ok_or(SecretError::Missing)??;
        let others = secrets.collect::<Result<Vec<_>, _>>()?;
        if others.len() >= SECRETS_MAX {
            return Err(SecretError::TooMany);
        }
        Ok(Self { own, others })
    }
}

/// Returns a new secret, as text.
///
/// # Errors
///
/// Fails if the operating system provides no random bytes.
pub fn generate() -> io::Result<String> {
    let mut bytes = [0; LEN];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_endings_case_and_a_byte_order_mark_do_not_change_a_secret() {
        let text = generate().unwrap();
        let expected = Secrets::parse(&text).unwrap().own.0;
        for saved in [
            format!("{text}\n"),
            format!("{text}\r\n"),
            format!("\u{feff} {text}\r\n\r\n"),
            text.to_uppercase(),
        ] {
            let secrets = Secrets::parse(&saved).unwrap();
            assert!(secrets.own.0 == expected && secrets.others.is_empty());
        }
        for separator in ["\n", "\r\n", ",", " "] {
            let secrets = Secrets::parse(&(generate().unwrap() + separator + &text)).unwrap();
            assert!(secrets.own.0 != expected && secrets.others[0].0 == expected);
        }
    }

    #[test]
    fn malformed_and_weak_secrets_are_rejected() {
        let valid = generate().unwrap();
        let counting: Vec<_> = (0..LEN).map(|byte| format!("{byte:02x}")).collect();
        for (text, expected) in [
            (" \n".to_owned(), SecretError::Missing),
            ("open sesame".to_owned(), SecretError::Malformed),
            (valid[1..].to_owned(), SecretError::Malformed),
            (format!("{valid}00"), SecretError::Malformed),
            (format!("+{}", &valid[1..]), SecretError::Malformed),
            ("é".repeat(LEN), SecretError::Malformed),
            (format!("{valid}\n{}", &valid[..40]), SecretError::Malformed),
            ("0".repeat(64), SecretError::Weak),
            ("0123456789abcdef".repeat(4), SecretError::Weak),
            (valid[..32].repeat(2), SecretError::Weak),
            (counting.concat(), SecretError::Weak),
            (format!("{valid} ").repeat(9), SecretError::TooMany),
        ] {
            assert_eq!(Secrets::parse(&text).err(), Some(expected), "{text}");
        }
    }
}
