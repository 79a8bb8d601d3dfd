//! Parses this suite's source to find the cases that are defined and listed.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The source files of a folder.
pub(super) struct Sources(BTreeMap<String, String>);

/// The text of a file of the workspace.
pub(super) fn text(file: &str) -> String {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let workspace = tests.parent().expect("the tests are in a workspace");
    fs::read_to_string(workspace.join(file)).expect("a source file is text")
}

impl Sources {
    /// Reads the Rust files of a workspace folder, non-recursively.
    pub(super) fn of(folder: &str) -> Self {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
        let workspace = tests.parent().expect("the tests are in a workspace");
        let entries = fs::read_dir(workspace.join(folder)).expect("the folder can be read");
        let files = entries.map(|entry| entry.expect("an entry can be read").file_name());
        let names = files.map(|name| name.to_string_lossy().into_owned());
        let rust = names.filter(|name| name.ends_with(".rs"));
        Self(
            rust.map(|name| {
                let text = text(&format!("{folder}/{name}"));
                (name, text)
            })
            .collect(),
        )
    }

    /// The text of one file.
    pub(super) fn file(&self, name: &str) -> &str {
        &self.0[name]
    }

    /// All texts, in the order of their files.
    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        self.0.values().map(String::as_str)
    }

    /// Returns how often each case is listed in `macros`, and an error for each case that
    /// is defined but not listed. `letters` are the prefix letters of the case IDs.
    pub(super) fn cases(
        &self,
        letters: &str,
        macros: &[&str],
    ) -> (BTreeMap<String, usize>, Vec<String>) {
        let (mut counts, mut complaints) = (BTreeMap::new(), Vec::new());
        for (file, text) in &self.0 {
            let listed = listed(text, macros);
            for name in written(text).filter(|name| id(name, letters).is_some()) {
                if !listed.contains(&name) {
                    complaints.push(format!("{file}: `{name}` is in no list of cases"));
                }
            }
            for id in listed.into_iter().filter_map(|name| id(name, letters)) {
                *counts.entry(id.to_owned()).or_default() += 1;
            }
        }
        (counts, complaints)
    }
}

/// The id of a case, if its name carries one: a letter, two digits, an underscore.
pub(super) fn id<'a>(name: &'a str, letters: &str) -> Option<&'a str> {
    let (id, rest) = name.split_at_checked(3)?;
    let number = id.get(1..)?;
    let is_number = number.bytes().all(|byte| byte.is_ascii_digit());
    let is_id = id.starts_with(|first: char| letters.contains(first)) && is_number;
    (is_id && rest.starts_with('_')).then_some(id)
}

/// The names between the braces of macros.
fn listed<'a>(text: &'a str, macros: &[&str]) -> Vec<&'a str> {
    let mut names = Vec::new();
    for name in macros {
        let opening = format!("\n{name}! {{");
        for block in text.split(&opening).skip(1) {
            let block = block.split('}').next().unwrap_or_default();
            names.extend(block.split(',').map(str::trim));
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

/// The asynchronous functions of a file.
fn written(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines();
    let functions = lines.filter_map(|line| line.strip_prefix("async fn "));
    functions.map(|line| line.split(['<', '(']).next().unwrap_or_default())
}
