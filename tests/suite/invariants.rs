//! Compares `invariants.txt` with the source. Runs, process hosts and scenarios report their
//! invariants as literals, and passing runs report none, so only the source contains them all.

use std::fs;
use std::path::{Path, PathBuf};

const TABLE: &str = include_str!("../../sim/src/diagnose/report/invariants.txt");

/// The folders whose code reports violations.
const FOLDERS: [&str; 4] = [
    "sim/src/check",
    "sim/src/run",
    "sim/host/src",
    "scenarios/src",
];

/// The folder in which every `snake_case` literal of three or more words is an invariant.
const SNAKE_CASE_FOLDER: &str = "scenarios/src/system";

/// Code that directly precedes the key of a checker or an invariant.
const MARKERS: [&str; 6] = [
    ".violated(",
    ".violated_by(",
    ".fail(",
    "let invariant =",
    "invariant:",
    "NoteChecker::new(",
];

/// Returns the key and the name in a line of the table that starts a checker.
fn checker(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix('[')?.split_once("] ")
}

/// Returns the key and the name in a line of the table that lists an invariant.
fn invariant(line: &str) -> Option<(&str, &str)> {
    line.split_once(" | ").filter(|_| !line.starts_with('#'))
}

/// Returns the keys of all checkers and invariants in the table.
fn keys() -> Vec<&'static str> {
    let rows = TABLE
        .lines()
        .filter_map(|line| checker(line).or_else(|| invariant(line)));
    rows.map(|(key, _)| key).collect()
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the folder exists") {
        let path = entry.expect("the entry is readable").path();
        let stem = path.file_stem().unwrap_or_default();
        let stem = stem.to_string_lossy().into_owned();
        if stem.ends_with("tests") || stem == "fixture" || stem == "specimens" {
            continue;
        }
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}

/// Returns the code in `folders`, without tests and comments.
fn code(folders: &[&str]) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = Vec::new();
    for folder in folders {
        collect(&root.join(folder), &mut files);
    }
    let mut code = String::new();
    for file in files {
        let text = fs::read_to_string(file).expect("the file is readable");
        for line in text.lines().take_while(|line| *line != "mod tests {") {
            if !line.trim_start().starts_with("//") {
                code.push_str(line);
                code.push('\n');
            }
        }
    }
    code
}

/// Returns the string literal at the start of `code`, if any.
fn literal(code: &str) -> Option<&str> {
    code.trim_start().strip_prefix('"')?.split('"').next()
}

fn is_snake_case_sentence(text: &str) -> bool {
    let is_word =
        |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
    text.split('_').count() >= 3 && text.split('_').all(is_word)
}

#[test]
fn every_built_in_key_has_a_standard_name() {
    let all = code(&FOLDERS);
    let snake_case = code(&[SNAKE_CASE_FOLDER]);
    let mut found: Vec<&str> = Vec::new();
    for marker in MARKERS {
        found.extend(all.split(marker).skip(1).filter_map(literal));
    }
    for note in all.split("\"failed: ").skip(1) {
        let text = note.split('"').next().unwrap_or_default();
        found.extend(text.split_once(": ").map(|(key, _)| key));
    }
    for call in all.split(".ensure(").skip(1) {
        let statement = call.split(';').next().unwrap_or_default();
        // The condition may contain a literal too, but not one with spaces.
        let mut literals = statement.split('"').skip(1).step_by(2).take(2);
        found.extend(literals.find(|text| text.contains(' ') && !text.contains('{')));
    }
    let literals = snake_case.split('"');
    found.extend(literals.filter(|text| is_snake_case_sentence(text)));
    assert!(found.len() > 100, "only {} keys were found", found.len());
    let keys = keys();
    // The generated page also has those that the checkers declare.
    let page = include_str!("../../docs/invariants.md");
    found.retain(|key| !keys.contains(key) && !page.contains(&format!("| `{key}` |")));
    assert!(
        found.is_empty(),
        "declare these with `invariants!` or in invariants.txt: {found:?}"
    );
}

#[test]
fn every_key_of_the_table_occurs_in_the_source() {
    let all = code(&FOLDERS);
    let mut unused = keys();
    unused.retain(|key| !all.contains(*key));
    assert!(unused.is_empty(), "remove from invariants.txt: {unused:?}");
}
