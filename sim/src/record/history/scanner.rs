//! Splits a file into possible events.

use std::io::{BufRead, Read};

use super::error::{EventError, HistoryError};
use super::read::HistoryLimits;
use crate::record::DecodedText;

/// A possible event: a log line, or a map that may span lines.
pub(super) struct Chunk<'a> {
    pub(super) text: &'a str,
    /// The starting line and column, counted from 1.
    pub(super) line: u64,
    pub(super) column: usize,
}

/// A scanner over a history file.
pub(super) struct Scanner<'a> {
    input: DecodedText<'a>,
    limits: HistoryLimits,
    /// The line and column of the next character, counted from 1.
    line: u64,
    column: usize,
    /// Number of bytes read.
    bytes: u64,
    /// The closing bracket of the enclosing array, vector or list, and the line on which it
    /// opened.
    enclosing: Option<(u8, u64)>,
    /// The last piece and its starting position.
    text: Vec<u8>,
    begin: (u64, usize),
}

impl<'a> Scanner<'a> {
    pub(super) fn new(input: impl Read + 'a, limits: HistoryLimits) -> Self {
        Self {
            input: DecodedText::new(input),
            limits,
            line: 1,
            column: 1,
            bytes: 0,
            enclosing: None,
            text: Vec::new(),
            begin: (1, 1),
        }
    }

    /// Returns the number of lines read.
    pub(super) fn lines(&self) -> u64 {
        // A partial line counts.
        self.line - u64::from(self.column == 1)
    }

    /// Skips whitespace and returns whether any input remains.
    pub(super) fn skip_blank(&mut self) -> Result<bool, HistoryError> {
        while let Some(byte) = self.next_byte()? {
            if !byte.is_ascii_whitespace() {
                return Ok(true);
            }
            self.advance(byte)?;
        }
        Ok(false)
    }

    /// Returns the next bytes without consuming them.
    pub(super) fn peek(&mut self, bytes: usize) -> Result<&[u8], HistoryError> {
        let line = self.line;
        let peeked = self.input.peek(bytes);
        peeked.map_err(|error| HistoryError::Io { line, error })
    }

    /// Reads the rest of the current line.
    pub(super) fn rest_of_line(&mut self) -> Result<Chunk<'_>, HistoryError> {
        self.begin();
        while let Some(byte) = self.next_byte()?
            && byte != b'\n'
        {
            self.push(byte)?;
        }
        self.chunk()
    }

    /// Reads the next map, or any other input in its position. Skips whitespace, commas,
    /// comments and the enclosing brackets.
    pub(super) fn map(&mut self) -> Result<Option<Chunk<'_>>, HistoryError> {
        while self.skip_blank()? {
            let Some(byte) = self.next_byte()? else { break };
            match (byte, self.enclosing) {
                (b',', _) => self.advance(byte)?,
                (b';', _) => {
                    self.rest_of_line()?;
                }
                (b'[' | b'(', None) => {
                    let end = if byte == b'[' { b']' } else { b')' };
                    self.enclosing = Some((end, self.line));
                    self.advance(byte)?;
                }
                (_, Some((end, _))) if byte == end => {
                    self.enclosing = None;
                    self.advance(byte)?;
                }
                _ => return self.balanced().map(Some),
            }
        }
        match self.enclosing {
            Some((end, line)) => Err(HistoryError::Line {
                line,
                reason: EventError::Syntax(format!(
                    "the file ends before the {:?} that closes this bracket: it is truncated",
                    char::from(end)
                )),
            }),
            None => Ok(None),
        }
    }

    /// Reads up to the matching closing bracket, or to the end of the line if no bracket
    /// opens.
    fn balanced(&mut self) -> Result<Chunk<'_>, HistoryError> {
        self.begin();
        let mut depth = 0_usize;
        let mut quoted = false;
        let mut escaped = false;
        let mut comment = false;
        while let Some(byte) = self.next_byte()? {
            if self.column == 1 && !self.text.is_empty() {
                // A line that starts like an event begins the next one; the current one is
                // truncated.
                let next = matches!(self.peek(2)?, b"{:" | b"{\"");
                if depth == 0 || next {
                    break;
                }
            }
            self.push(byte)?;
            match byte {
                b'\n' if comment => comment = false,
                _ if comment => {}
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => quoted = !quoted,
                _ if quoted => {}
                b';' => comment = true,
                b'{' | b'[' | b'(' => depth += 1,
                b'}' | b']' | b')' => {
                    depth = depth.saturating_sub(1);
                    if depth == 0 {
                        break;
                    }
                }
                _ => {}
            }
        }
        self.chunk()
    }

    fn begin(&mut self) {
        self.text.clear();
        self.begin = (self.line, self.column);
    }

    fn chunk(&self) -> Result<Chunk<'_>, HistoryError> {
        let (line, column) = self.begin;
        match std::str::from_utf8(&self.text) {
            Ok(text) if text.contains(char::REPLACEMENT_CHARACTER) => Err(HistoryError::Line {
                line,
                reason: EventError::Replaced,
            }),
            Ok(text) => Ok(Chunk {
                text: text.trim_end(),
                line,
                column,
            }),
            Err(error) => {
                let before = &self.text[..error.valid_up_to()];
                let lines = before.iter().filter(|byte| **byte == b'\n').count();
                Err(HistoryError::Line {
                    line: line + lines as u64,
                    reason: EventError::NotText,
                })
            }
        }
    }

    fn next_byte(&mut self) -> Result<Option<u8>, HistoryError> {
        let line = self.line;
        match self.input.fill_buf() {
            Ok(bytes) => Ok(bytes.first().copied()),
            Err(error) => Err(HistoryError::Io { line, error }),
        }
    }

    /// Adds the next byte to the piece.
    fn push(&mut self, byte: u8) -> Result<(), HistoryError> {
        if self.text.len() >= self.limits.line_bytes {
            let max = self.limits.line_bytes;
            return Err(HistoryError::Line {
                line: self.begin.0,
                reason: EventError::TooLong { max },
            });
        }
        self.text.push(byte);
        self.advance(byte)
    }

    fn advance(&mut self, byte: u8) -> Result<(), HistoryError> {
        self.input.consume(1);
        self.bytes += 1;
        if self.bytes > self.limits.file_bytes {
            let max = self.limits.file_bytes;
            return Err(HistoryError::Line {
                line: self.line,
                reason: EventError::TooLarge { max },
            });
        }
        if byte == b'\n' {
            self.line += 1;
            self.column = 1;
        } else if byte & 0xc0 != 0x80 {
            // Do not count UTF-8 continuation bytes.
            self.column += 1;
        }
        Ok(())
    }
}
