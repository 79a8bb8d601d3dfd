//! Decodes input files to UTF-8 with `\n` line endings.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;

/// Number of bytes per read.
const CHUNK_BYTES: usize = 1 << 16;

/// A reader that normalizes a user-supplied file to UTF-8 without a byte-order mark and
/// with `\n` line endings. The file may be UTF-8, or UTF-16 with a byte-order mark, and may use
/// any line endings.
///
/// Invalid UTF-8 is passed on, so that parsers reject its line. Invalid UTF-16 becomes U+FFFD.
pub struct DecodedText<'a> {
    source: BufReader<Box<dyn Read + 'a>>,
    /// Decoded text, and the number of bytes of it that were consumed.
    text: Vec<u8>,
    consumed: usize,
    /// Whether the last character was a carriage return, which a line feed may follow.
    after_return: bool,
    ended: bool,
}

impl<'a> DecodedText<'a> {
    /// Creates a reader of the text in `input`.
    pub fn new(input: impl Read + 'a) -> Self {
        let decoder = DecodeReaderBytesBuilder::new()
            .utf8_passthru(true)
            .strip_bom(true)
            .build(input);
        Self {
            source: BufReader::with_capacity(CHUNK_BYTES, Box::new(decoder)),
            text: Vec::new(),
            consumed: 0,
            after_return: false,
            ended: false,
        }
    }

    /// Returns the next `bytes` bytes of text without consuming them, or fewer at the end
    /// of the file.
    ///
    /// # Errors
    ///
    /// Returns an error if reading fails.
    pub fn peek(&mut self, bytes: usize) -> io::Result<&[u8]> {
        while self.text.len() - self.consumed < bytes && !self.ended {
            self.decode_more()?;
        }
        let rest = &self.text[self.consumed..];
        Ok(&rest[..bytes.min(rest.len())])
    }

    /// Appends the next chunk of the source to the text, normalizing its line endings.
    fn decode_more(&mut self) -> io::Result<()> {
        self.text.drain(..self.consumed);
        self.consumed = 0;
        let chunk = match self.source.fill_buf() {
            // The callers repeat the call until they have text.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            chunk => chunk?,
        };
        self.ended = chunk.is_empty();
        for (index, mut part) in chunk.split(|byte| *byte == b'\r').enumerate() {
            if index > 0 {
                self.text.push(b'\n');
                self.after_return = true;
            }
            if self.after_return && !part.is_empty() {
                part = part.strip_prefix(b"\n").unwrap_or(part);
                self.after_return = false;
            }
            self.text.extend_from_slice(part);
        }
        let len = chunk.len();
        self.source.consume(len);
        Ok(())
    }
}

impl BufRead for DecodedText<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() && !self.ended {
            self.decode_more()?;
        }
        Ok(&self.text[self.consumed..])
    }

    fn consume(&mut self, amount: usize) {
        self.consumed = (self.consumed + amount).min(self.text.len());
    }
}

impl Read for DecodedText<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that returns one byte at a time, like a slow pipe.
    struct OneByteReader<'a>(&'a [u8]);

    impl Read for OneByteReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let one = self.0.len().min(1).min(buffer.len());
            buffer[..one].copy_from_slice(&self.0[..one]);
            self.0 = &self.0[one..];
            Ok(one)
        }
    }

    fn decoded(bytes: &[u8]) -> Vec<u8> {
        let whole = text_of(bytes);
        assert_eq!(whole, text_of(OneByteReader(bytes)), "however it arrives");
        whole
    }

    fn text_of(reader: impl Read) -> Vec<u8> {
        let mut text = Vec::new();
        let mut decoder = DecodedText::new(reader);
        decoder.read_to_end(&mut text).unwrap();
        text
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    const TEXT: &str = "{\"a\":\"é 😀\"}\nzwei\n\n3";

    #[test]
    fn all_encodings_decode_to_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        let windows = TEXT.replace('\n', "\r\n");
        let ways = [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            windows.as_bytes().to_vec(),
            TEXT.replace('\n', "\r").into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(&marked.replace('\n', "\r\n"), u16::to_le_bytes),
        ];
        for way in ways {
            assert_eq!(String::from_utf8(decoded(&way)).unwrap(), TEXT, "{way:?}");
        }
        assert_eq!(decoded(b""), b"");
        assert_eq!(decoded(b"\r"), b"\n");
    }

    #[test]
    fn invalid_utf8_is_passed_on_and_invalid_utf16_is_replaced() {
        assert_eq!(decoded(b"caf\xe9"), b"caf\xe9");
        assert_eq!(decoded(b"\xef\xbb\xbfcaf\xe9"), b"caf\xe9");
        // An unpaired surrogate.
        assert_eq!(decoded(b"\xff\xfea\0\0\xd8b\0"), "a\u{fffd}b".as_bytes());
    }
}
