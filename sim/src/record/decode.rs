//! Decodes input files to UTF-8, handling compression, encodings and line endings.

use std::io::{self, BufRead, Cursor, Read};

use flate2::read::MultiGzDecoder;

/// Number of bytes per read.
const CHUNK_BYTES: usize = 1 << 16;

/// The replacement for undecodable input. It is invalid in UTF-8, so that parsers reject
/// the line.
const INVALID_BYTE: u8 = 0xff;

/// Magic numbers of unsupported compression formats.
const UNSUPPORTED_FORMATS: [(&[u8], &str); 5] = [
    (b"PK\x03\x04", "zip"),
    (b"BZh", "bzip2"),
    (b"\xfd7zX", "xz"),
    (b"7z\xbc\xaf", "7z"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
];

/// A reader that normalizes a user-supplied file to UTF-8 without a byte-order mark and
/// with `\n` line endings. The file may be gzip-compressed, be encoded as UTF-16, and use
/// any line endings. The format is detected from the first bytes only.
///
/// Undecodable input is passed on as invalid UTF-8.
pub struct DecodedText<'a> {
    source: Box<dyn Read + 'a>,
    encoding: Encoding,
    /// Maximum decompressed size in bytes, or `None` if the file is not compressed.
    decompressed_max: Option<u64>,
    decompressed: u64,
    /// Bytes that are not decoded yet.
    raw: Vec<u8>,
    /// Decoded text, and the number of bytes of it that were consumed.
    text: Vec<u8>,
    consumed: usize,
    /// Whether the last character was a carriage return, which a line feed may follow.
    after_return: bool,
    ended: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16 { big: bool },
}

impl Encoding {
    /// Detects the encoding from the first bytes and returns it with the length of the
    /// byte-order mark.
    fn detect(start: &[u8]) -> (Self, usize) {
        let plain = |byte: u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        match *start {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16 { big: false }, 2),
            [0xfe, 0xff, ..] => (Self::Utf16 { big: true }, 2),
            // Without a byte-order mark, detect UTF-16 by its alternating zero bytes.
            [a, 0, b, 0] if plain(a) && plain(b) => (Self::Utf16 { big: false }, 0),
            [0, a, 0, b] if plain(a) && plain(b) => (Self::Utf16 { big: true }, 0),
            _ => (Self::Utf8, 0),
        }
    }
}

impl<'a> DecodedText<'a> {
    /// Maximum decompressed size of a file: 2 GiB.
    pub const UNPACKED_BYTES_MAX: u64 = 2 << 30;

    /// Creates a reader, detecting the format from the first bytes of `input`.
    ///
    /// # Errors
    ///
    /// Returns an error if reading fails or the compression format is unsupported.
    pub fn new(input: impl Read + 'a) -> io::Result<Self> {
        Self::with_limit(input, Self::UNPACKED_BYTES_MAX)
    }

    fn with_limit(mut input: impl Read + 'a, decompressed_max: u64) -> io::Result<Self> {
        let start = first_bytes(&mut input)?;
        if let Some((_, name)) = UNSUPPORTED_FORMATS
            .iter()
            .find(|(magic, _)| start.starts_with(magic))
        {
            let text =
                format!("{name} compression is not supported: decompress the file, or use gzip");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        let compressed = start.starts_with(b"\x1f\x8b");
        let input = Cursor::new(start).chain(input);
        let mut source: Box<dyn Read + 'a> = if compressed {
            Box::new(MultiGzDecoder::new(input))
        } else {
            Box::new(input)
        };
        let mut raw =
            first_bytes(&mut source).map_err(|error| with_gzip_context(error, compressed))?;
        let (encoding, mark) = Encoding::detect(&raw);
        raw.drain(..mark);
        Ok(Self {
            source,
            encoding,
            decompressed_max: compressed.then_some(decompressed_max),
            decompressed: 0,
            raw,
            text: Vec::new(),
            consumed: 0,
            after_return: false,
            ended: false,
        })
    }

    /// Returns the next `bytes` bytes of text without consuming them, or fewer at the end
    /// of the file.
    ///
    /// # Errors
    ///
    /// Returns an error if reading or decompression fails.
    pub fn peek(&mut self, bytes: usize) -> io::Result<&[u8]> {
        while self.text.len() - self.consumed < bytes && !self.ended {
            self.decode_more()?;
        }
        let rest = &self.text[self.consumed..];
        Ok(&rest[..bytes.min(rest.len())])
    }

    fn decode_more(&mut self) -> io::Result<()> {
        self.text.drain(..self.consumed);
        self.consumed = 0;
        let before = self.raw.len();
        self.raw.resize(before + CHUNK_BYTES, 0);
        let read = loop {
            match self.source.read(&mut self.raw[before..]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        self.raw
            .truncate(before + read.as_ref().copied().unwrap_or(0));
        let read =
            read.map_err(|error| with_gzip_context(error, self.decompressed_max.is_some()))?;
        self.ended = read == 0;
        self.decompressed += read as u64;
        if let Some(max) = self.decompressed_max.filter(|max| self.decompressed > *max) {
            let text = format!("the decompressed file exceeds {max} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        let raw = std::mem::take(&mut self.raw);
        match self.encoding {
            Encoding::Utf8 => self.add(&raw),
            Encoding::Utf16 { big } => self.add_utf16(&raw, big),
        }
        Ok(())
    }

    /// Appends text, normalizing its line endings.
    fn add(&mut self, text: &[u8]) {
        if !self.after_return && !text.contains(&b'\r') {
            return self.text.extend_from_slice(text);
        }
        for (index, mut part) in text.split(|byte| *byte == b'\r').enumerate() {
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
    }

    fn add_utf16(&mut self, raw: &[u8], big: bool) {
        let (pairs, odd) = raw.as_chunks::<2>();
        let unit = |pair: &[u8; 2]| {
            if big {
                u16::from_be_bytes(*pair)
            } else {
                u16::from_le_bytes(*pair)
            }
        };
        // Hold back a high surrogate until its low surrogate arrives.
        let half = |pair: &&[u8; 2]| (0xd800..0xdc00).contains(&unit(pair));
        let waiting = usize::from(!self.ended && pairs.last().filter(half).is_some());
        let (pairs, rest) = pairs.split_at(pairs.len() - waiting);
        let mut text = Vec::with_capacity(pairs.len());
        for char in char::decode_utf16(pairs.iter().map(unit)) {
            match char {
                Ok(char) => text.extend_from_slice(char.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(_) => text.push(INVALID_BYTE),
            }
        }
        if self.ended && !odd.is_empty() {
            text.push(INVALID_BYTE);
        } else {
            self.raw.extend(rest.as_flattened());
            self.raw.extend(odd);
        }
        self.add(&text);
    }
}

/// Adds context to a read error if the input is compressed.
fn with_gzip_context(error: io::Error, compressed: bool) -> io::Error {
    if compressed {
        let text = format!("the gzip file is corrupt or truncated: {error}");
        io::Error::new(error.kind(), text)
    } else {
        error
    }
}

/// Reads enough bytes to detect the format.
fn first_bytes(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(4).read_to_end(&mut bytes)?;
    Ok(bytes)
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
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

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
        let mut decoder = DecodedText::new(reader).unwrap();
        decoder.read_to_end(&mut text).unwrap();
        text
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    fn compressed(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    const TEXT: &str = "{\"a\":\"é 😀\"}\nzwei\n\n3";

    #[test]
    fn all_encodings_decode_to_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        let windows = TEXT.replace('\n', "\r\n");
        let (start, rest) = windows.as_bytes().split_at(9);
        let ways = [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            windows.as_bytes().to_vec(),
            TEXT.replace('\n', "\r").into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(TEXT, u16::to_le_bytes),
            utf16(TEXT, u16::to_be_bytes),
            utf16(&windows, u16::to_le_bytes),
            compressed(TEXT.as_bytes()),
            compressed(&utf16(&marked, u16::to_le_bytes)),
            [compressed(start), compressed(rest)].concat(),
        ];
        for way in ways {
            assert_eq!(String::from_utf8(decoded(&way)).unwrap(), TEXT, "{way:?}");
        }
        assert_eq!(decoded(b""), b"");
        assert_eq!(decoded(b"\r"), b"\n");
    }

    #[test]
    fn undecodable_input_yields_invalid_utf8() {
        for bytes in [
            &b"caf\xe9"[..],
            // Unpaired surrogates, and an incomplete code unit.
            b"\xff\xfea\0\0\xd8b\0",
            b"\xff\xfea\0\0\xd8",
            b"\xff\xfea\0b",
        ] {
            assert!(String::from_utf8(decoded(bytes)).is_err(), "{bytes:?}");
        }
    }

    #[test]
    fn decompression_beyond_the_limit_is_rejected() {
        let compressed = compressed(&vec![b' '; 10 << 20]);
        assert!(compressed.len() < 100_000);
        let mut text = DecodedText::with_limit(&compressed[..], 1 << 20).unwrap();
        let error = text.read_to_end(&mut Vec::new()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "the decompressed file exceeds 1048576 bytes"
        );
    }

    #[test]
    fn unsupported_or_truncated_archive_is_an_error() {
        let zip = DecodedText::new(&b"PK\x03\x04rest"[..]).map(|_| ());
        let error = zip.unwrap_err();
        assert!(error.to_string().contains("zip compression is not"));
        let whole = compressed(TEXT.as_bytes());
        let mut cut = DecodedText::new(&whole[..whole.len() - 9]).unwrap();
        let error = cut.read_to_end(&mut Vec::new()).unwrap_err();
        assert!(error.to_string().contains("truncated"), "{error}");
    }
}
