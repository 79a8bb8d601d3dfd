//! The output of a program, which becomes evidence or notes in the trace.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::ControlFlow;

use steadfast_sim::__private::host::{printable, record_output};

use super::call::Call;
use super::lines::{Line, Lines, Origin};
use super::time::{self, SECOND};
use super::{Kernel, census};
use crate::workload::{Reader, Stream, admit_output, parts};

/// The number of lines of standard error that are part of a program's error.
const ERROR_LINES: usize = 3;

/// The maximum number of lines that the programs of a run print, including empty ones.
const LINES_MAX: usize = 2_000_000;

/// The number of lines of a program that the trace records in one simulated second. Endless output
/// thus reaches a limit without the cost of recording it.
const RECORDED_MAX: u32 = 20_000;

/// The output of a program.
#[derive(Default)]
pub(super) struct Console {
    /// The unfinished lines of each [`Stream`].
    lines: [RefCell<Lines>; 3],
    /// The end of each stream, in which the text that marks a host as ready may have begun.
    tails: [RefCell<Vec<u8>>; 3],
    last_errors: RefCell<VecDeque<String>>,
    /// The second of the last write, and the number of ordinary lines in that second.
    second: Cell<u64>,
    lines_in_second: Cell<u32>,
    assertions: Cell<AssertionDevice>,
}

/// The use that a program has made of the device for assertions. It only advances.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum AssertionDevice {
    #[default]
    Unused,
    Opened,
    Written,
}

impl Console {
    /// Records a note of the process in the trace.
    pub(super) fn note(&self, kernel: &Kernel, text: &str) {
        kernel
            .runtime
            .note(format!("[{}] {}", kernel.program.name, printable(text)));
    }

    /// Records the unfinished lines.
    pub(super) fn flush(&self, kernel: &Kernel) {
        let reader = kernel.program.process.reader.as_ref();
        for stream in [Stream::Output, Stream::Errors, Stream::Assertions] {
            let lines = self.lines[stream as usize]
                .take()
                .flush(&evidence(reader, stream));
            for line in lines {
                // A host can end in the middle of an object, which the reader would reject.
                let reader = reader.filter(|reader| !reader.is_truncated(&line.bytes));
                self.record(kernel, reader, stream, &line);
            }
        }
    }

    /// Records that the program has opened the device for assertions.
    pub(super) fn open_assertions(&self) {
        self.assertions
            .update(|state| state.max(AssertionDevice::Opened));
    }

    /// Returns whether the program appears to keep assertions in a buffer.
    pub(super) fn may_hold_assertions(&self) -> bool {
        let is_mid_line = !self.lines[Stream::Assertions as usize].borrow().is_empty();
        is_mid_line || self.assertions.get() == AssertionDevice::Opened
    }

    /// Appends the last lines of standard error to the description of an exit.
    pub(super) fn with_last_errors(&self, exit: String) -> String {
        let lines = self.last_errors.borrow();
        lines
            .iter()
            .fold(exit, |text, line| format!("{text}; {line}"))
    }

    /// Processes the bytes of a write. They are discarded if they exceed a limit on output.
    pub(super) fn write(&self, call: Call<'_>, stream: Stream, bytes: &[u8]) {
        let kernel = call.kernel;
        if enforce_limits(kernel, stream, bytes).is_break() {
            return;
        }
        let reader = kernel.program.process.reader.as_ref();
        if let Some(reader) = reader {
            let mut tail = self.tails[stream as usize].borrow_mut();
            reader.watch(&kernel.runtime, kernel.program.name, &mut tail, bytes);
        }
        if stream == Stream::Assertions {
            self.assertions.set(AssertionDevice::Written);
        }
        let second = time::now(kernel).monotonic / SECOND;
        if second != self.second.get() {
            self.second.set(second);
            self.lines_in_second.set(0);
        }
        let mut lines = self.lines[stream as usize].borrow_mut();
        if let Ok(registers) = call.thread.tracee.registers() {
            let origin = Origin {
                process: kernel.id,
                stack: registers.rsp,
            };
            lines.locate(call.thread.id, origin);
        }
        for line in lines.write(call.thread.id, bytes, &evidence(reader, stream)) {
            census::on_output(call, stream, &line.bytes);
            self.record(kernel, reader, stream, &line);
        }
    }

    /// Passes a line to `reader`, and records it if it is ordinary output.
    fn record(&self, kernel: &Kernel, reader: Option<&Reader>, stream: Stream, line: &Line) {
        let name = kernel.program.name;
        let text = String::from_utf8_lossy(&line.bytes);
        // The rest of a log message is no event, even if it starts like one. The device for
        // assertions receives no log messages.
        let may_be_evidence = !line.is_rest || stream == Stream::Assertions;
        if may_be_evidence && let Some(reader) = reader {
            let is_consumed = reader.consume(&kernel.runtime, name, stream, &text);
            if is_consumed {
                return;
            }
        }
        for part in parts(&text) {
            self.record_ordinary(kernel, part);
            census::on_line(kernel, part);
            if stream == Stream::Errors {
                let mut lines = self.last_errors.borrow_mut();
                lines.push_back(printable(part));
                if lines.len() > ERROR_LINES {
                    lines.pop_front();
                }
            }
        }
    }

    /// Records a line in the trace, unless this second already has [`RECORDED_MAX`] lines.
    fn record_ordinary(&self, kernel: &Kernel, line: &str) {
        let name = kernel.program.name;
        let earlier = self.lines_in_second.get();
        self.lines_in_second.set(earlier + 1);
        match earlier.cmp(&RECORDED_MAX) {
            Ordering::Less => record_output(&kernel.runtime, name, &printable(line)),
            Ordering::Equal => kernel.runtime.note(format!(
                "{name} has printed {RECORDED_MAX} lines in this second; the rest are omitted"
            )),
            Ordering::Greater => {}
        }
    }
}

/// Returns the predicate for the JSON objects of `stream` that are meant for the simulator.
fn evidence(reader: Option<&Reader>, stream: Stream) -> impl Fn(&[u8]) -> bool {
    move |object| reader.is_some_and(|reader| reader.is_evidence(stream, object))
}

/// Counts a write towards the limits on output. If it exceeds one, ends the run and breaks.
fn enforce_limits(kernel: &Kernel, stream: Stream, bytes: &[u8]) -> ControlFlow<()> {
    let Kernel {
        runtime, program, ..
    } = kernel;
    let is_admitted = admit_output(runtime, program.name, stream, bytes);
    if !is_admitted {
        return ControlFlow::Break(());
    }
    let newlines = String::from_utf8_lossy(bytes).matches('\n').count();
    let lines = {
        let mut state = kernel.machine.persistent_state();
        state.lines_printed += newlines;
        state.lines_printed
    };
    if lines > LINES_MAX {
        Reader::refuse_volume(runtime, program.name, &format!("{LINES_MAX} lines"));
        return ControlFlow::Break(());
    }
    // Only a workload limits the number of bytes.
    if program.process.reader.is_some() {
        let is_admitted = Reader::admit(runtime, program.name, bytes.len() - newlines);
        if !is_admitted {
            return ControlFlow::Break(());
        }
    }
    ControlFlow::Continue(())
}
