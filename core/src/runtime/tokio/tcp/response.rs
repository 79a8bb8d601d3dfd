//! Responses from the listening node to the connecting node.
//!
//! Each heartbeat gets a one-byte response. A rejection is one byte, a 2-byte text length
//! and the text. Release `aa53557` treats any byte as a heartbeat response.

/// The connection is accepted and in use.
pub(super) const ALIVE: u8 = 1;
/// Admission of the connection is pending.
pub(super) const WAITING: u8 = 2;
/// The listening node's certificates have changed, and the peer must reconnect.
pub(super) const RENEW: u8 = 3;
const REFUSED: u8 = 4;

/// The maximum length of a rejection text, in bytes.
const TEXT_LEN_MAX: usize = 1_024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Answer {
    Alive,
    Waiting,
    Renew,
    Refused(String),
}

pub(super) fn refused(text: &str) -> Vec<u8> {
    let text = &text.as_bytes()[..text.len().min(TEXT_LEN_MAX)];
    let len = (text.len() as u16).to_be_bytes();
    [&[REFUSED][..], &len, text].concat()
}

/// An incremental decoder for responses.
#[derive(Default)]
pub(super) struct Answers {
    /// A partially received rejection.
    refusal: Vec<u8>,
}

impl Answers {
    /// Consumes one byte, and returns the response that it completes, if any.
    pub(super) fn take(&mut self, byte: u8) -> Option<Answer> {
        if !self.refusal.is_empty() || byte == REFUSED {
            self.refusal.push(byte);
            return self.complete();
        }
        match byte {
            WAITING => Some(Answer::Waiting),
            RENEW => Some(Answer::Renew),
            // Treat unknown bytes from a later release as heartbeat responses.
            _ => Some(Answer::Alive),
        }
    }

    fn complete(&mut self) -> Option<Answer> {
        let [_, high, low, text @ ..] = &self.refusal[..] else {
            return None;
        };
        let len = usize::from(u16::from_be_bytes([*high, *low])).min(TEXT_LEN_MAX);
        if text.len() < len {
            return None;
        }
        // Sanitize the text, which is untrusted and will be logged.
        let text = String::from_utf8_lossy(text);
        let text = text.replace(char::is_control, " ");
        self.refusal.clear();
        Some(Answer::Refused(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_read_one_after_the_other() {
        let mut bytes = vec![ALIVE, WAITING, RENEW, 99];
        bytes.extend(refused("no\nnode"));
        bytes.extend(refused(&"x".repeat(2 * TEXT_LEN_MAX)));
        bytes.push(ALIVE);
        let mut answers = Answers::default();
        let read: Vec<_> = bytes
            .iter()
            .filter_map(|byte| answers.take(*byte))
            .collect();
        let expected = [
            Answer::Alive,
            Answer::Waiting,
            Answer::Renew,
            Answer::Alive,
            Answer::Refused("no node".to_owned()),
            Answer::Refused("x".repeat(TEXT_LEN_MAX)),
            Answer::Alive,
        ];
        assert_eq!(read, expected);
    }
}
