//! The files that the simulator reads: histories, which are also checked, capsules and traces.

#![no_main]

use std::fmt::Display;
use std::hint::black_box;
use std::io::Write;

use libfuzzer_sys::fuzz_target;
use steadfast_fuzz::dispatch;
use steadfast_sim::__private::{FileModel, check_file};
use steadfast_sim::check::consistency::{Delivery, Isolation};
use steadfast_sim::check::linearizability::{
    Bounds, Counter, ExactKv, Kv, Lock, Model, Register, Verdict, check,
};
use steadfast_sim::history::{Format, HistoryLimits, read};
use steadfast_sim::{Capsule, trace};

const DECODERS: &[fn(&[u8])] = &[
    |input| search(&Register, input),
    |input| search(&Counter, input),
    |input| search(&Kv, input),
    |input| search(&ExactKv, input),
    |input| search(&Lock, input),
    |input| find_anomalies(FileModel::Set, input),
    |input| find_anomalies(FileModel::Queue(Delivery::AtLeastOnce), input),
    |input| find_anomalies(FileModel::Queue(Delivery::ExactlyOnce), input),
    |input| find_anomalies(FileModel::ListAppend(Isolation::SnapshotIsolation), input),
    |input| find_anomalies(FileModel::ListAppend(Isolation::StrictSerializable), input),
    explicit_formats,
    capsule,
    |input| format_error(trace::file::read(input)),
];

fuzz_target!(|input: &[u8]| dispatch(input, DECODERS));

fn limits() -> HistoryLimits {
    HistoryLimits {
        file_bytes: 1 << 20,
        ..HistoryLimits::default()
    }
}

fn format_error<T>(result: Result<T, impl Display>) {
    black_box(result.err().map(|error| error.to_string()));
}

fn search(model: &impl Model, input: &[u8]) {
    let bounds = Bounds {
        steps: 2_000,
        ..Bounds::default()
    };
    format_error(read(input, None, model, limits()).map(|(history, _)| {
        if let Verdict::Illegal(witness) = check(model, &history, bounds).verdict {
            black_box(witness.text("line"));
        }
    }));
}

fn find_anomalies(model: FileModel, input: &[u8]) {
    format_error(check_file(input, None, model));
}

fn explicit_formats(input: &[u8]) {
    for format in Format::ALL {
        format_error(read(input, Some(format), &Register, limits()));
    }
}

fn capsule(input: &[u8]) {
    let mut file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    file.write_all(input).expect("it can be written");
    format_error(Capsule::read(file.path(), None).map(|capsule| capsule.to_text()));
    format_error(Capsule::read_bare_plan(file.path()));
    format_error(Capsule::read_original_plan(file.path()));
}
