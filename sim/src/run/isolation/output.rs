//! The output of a test's inner process.

use std::collections::VecDeque;
use std::io::{self, PipeReader, Read};
use std::os::fd::AsFd;
use std::time::Duration;

use crate::run::os::{Stopwatch, wait_readable};

/// The number of bytes that are kept of the start, and of the end.
const PART_MAX: usize = 4 << 20;

/// The start and the end of the output.
pub(super) struct Output {
    /// The text that the test harness prints first.
    preamble: String,
    start: Vec<u8>,
    omitted: usize,
    end: VecDeque<u8>,
}

impl Output {
    pub(super) fn new(test: &str) -> Self {
        Self {
            preamble: format!("\nrunning 1 test\ntest {test} ... "),
            start: Vec::new(),
            omitted: 0,
            end: VecDeque::new(),
        }
    }

    /// Performs one read and returns whether there may be more.
    pub(super) fn read_from(&mut self, pipe: &mut impl Read) -> io::Result<bool> {
        let mut buffer = [0; 4_096];
        let count = match pipe.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(true),
            count => count?,
        };
        let (start, end) = buffer[..count].split_at(count.min(PART_MAX - self.start.len()));
        self.start.extend(start);
        self.end.extend(end);
        let excess = self.end.len().saturating_sub(PART_MAX);
        self.end.drain(..excess);
        self.omitted += excess;
        Ok(count > 0)
    }

    /// Reads until the pipe is closed, or is empty after `limit`.
    pub(super) fn drain(&mut self, pipe: &mut PipeReader, limit: Duration) -> io::Result<()> {
        let since = Stopwatch::start();
        while wait_readable(&[pipe.as_fd()], Some(since.left(limit)))?[0] && self.read_from(pipe)? {
        }
        Ok(())
    }

    /// Takes the output so far, without the preamble.
    pub(super) fn take_text(&mut self) -> String {
        let mut bytes = std::mem::take(&mut self.start);
        let omitted = std::mem::take(&mut self.omitted);
        if omitted > 0 {
            let limit = (2 * PART_MAX) >> 20;
            bytes.extend(
                format!(
                    "\n… {omitted} bytes omitted: a test shows at most {limit} MiB of output …\n"
                )
                .bytes(),
            );
        }
        bytes.extend(self.end.drain(..));
        let text = String::from_utf8_lossy(&bytes);
        text.strip_prefix(&self.preamble)
            .unwrap_or(&text)
            .to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_complete_up_to_the_limit_and_marked_beyond_it() {
        let kept = |text: &str| {
            let mut output = Output::new("test");
            let mut bytes = text.as_bytes();
            while output.read_from(&mut bytes).unwrap() {}
            output.take_text()
        };
        let full = "x".repeat(2 * PART_MAX);
        assert!(kept(&full) == full);
        let cut = kept(&format!("first{full}last"));
        assert!(cut.starts_with("first") && cut.ends_with("last"));
        assert!(cut.contains("9 bytes omitted"));
    }
}
