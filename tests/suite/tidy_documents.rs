//! The rules of the repository for its Markdown files.

use std::fs;
use std::path::{Path, PathBuf};

use super::tidy::{EVERYWHERE, check, collect, root};

#[test]
fn documents_contain_no_local_paths() {
    let root = root();
    let top = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
        "justfile",
    ];
    let mut documents = Vec::new();
    for folder in EVERYWHERE.iter().chain(&["docs"]) {
        collect(&root.join(folder), &mut documents);
    }
    documents.retain(|file| file.extension().is_some_and(|extension| extension == "md"));
    documents.extend(top.map(|name| root.join(name)));
    let mut violations = Vec::new();
    for document in documents {
        let name = document.display();
        let text = fs::read_to_string(&document).expect("the document exists");
        for (index, line) in text.lines().enumerate() {
            let local = ["/home/", "/root/", "/Users/", "C:\\"];
            if local.iter().any(|path| line.contains(path)) {
                violations.push(format!("{name}:{}: {line}", index + 1));
            }
        }
    }
    check(&violations);
}

/// The Rust code of a Markdown file.
#[derive(Default)]
struct Page {
    /// The blocks that rustdoc compiles.
    compiled: Vec<String>,
    /// The `ignore` blocks, and the inline code that is more than a name or a single call.
    uncompiled: Vec<String>,
}

impl Page {
    fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let mut lines = text.lines().map(str::trim);
        while let Some(line) = lines.next() {
            let Some(tags) = line.strip_prefix("```") else {
                let spans = line.split('`').skip(1).step_by(2);
                let code = spans.filter(|span| is_rust_code(span));
                page.uncompiled
                    .extend(code.map(|span| span.replace("\\|", "|")));
                continue;
            };
            let block: Vec<_> = lines.by_ref().take_while(|line| *line != "```").collect();
            if tags.contains("ignore") || tags.contains("compile_fail") || tags == "rs" {
                page.uncompiled.push(block.join("\n"));
            } else if tags.is_empty() || tags.starts_with("rust") {
                page.compiled.push(block.join("\n"));
            }
        }
        page
    }
}

/// Returns `true` if inline code has a closure, several calls or a statement.
fn is_rust_code(span: &str) -> bool {
    let is_callee = |c: char| c.is_alphanumeric() || c == '>' || c == '!';
    let parentheses = span.match_indices('(');
    let calls = parentheses
        .filter(|(index, _)| span[..*index].ends_with(is_callee))
        .count();
    let is_statement = span.starts_with("let ") || span.ends_with(");") || span.ends_with("?;");
    let has_closure = span.matches('|').count() >= 2 && (calls > 0 || span.starts_with('|'));
    !span.starts_with("#[") && (calls >= 2 || has_closure || is_statement)
}

/// Removes the differences that rustfmt can introduce.
fn without_layout(code: &str) -> String {
    let code: String = code.split_whitespace().collect();
    code.replace(",)", ")")
}

/// Returns `true` if `code` contains `snippet`, in which `…` matches a short piece of any code.
fn contains_snippet(code: &str, snippet: &str) -> bool {
    const ELISION_MAX: usize = 80;
    let mut pieces = snippet.split('…');
    let first = pieces.next().unwrap_or_default();
    code.match_indices(first).any(|(start, _)| {
        let end = pieces.clone().try_fold(start + first.len(), |end, piece| {
            let gap = code[end..].find(piece).filter(|gap| *gap <= ELISION_MAX)?;
            Some(end + gap + piece.len())
        });
        end.is_some()
    })
}

#[test]
fn rust_code_of_the_manual_is_compiled() {
    let root = root();
    let read = |path: &Path| fs::read_to_string(root.join(path)).expect("the file exists");
    let mut files = vec![
        root.join("README.md"),
        root.join("sim/tokio/README.md"),
        root.join("tests/src/fragments.md"),
    ];
    collect(&root.join("docs"), &mut files);
    files.retain(|file| file.extension().is_some_and(|extension| extension == "md"));
    let parse = |file: &PathBuf| {
        let mut text = read(file);
        // `tests/src/tutorial.md` assembles and runs the blocks of this page.
        if file.ends_with("docs/tutorial.md") {
            text = text.replace("```rust,ignore", "```rust");
        }
        Page::parse(&text)
    };
    let pages: Vec<_> = files.iter().map(parse).collect();

    let blocks = pages.iter().flat_map(|page| page.compiled.clone());
    let compiled: Vec<_> = blocks.map(|code| without_layout(&code)).collect();
    let doctests = read(Path::new("tests/src/lib.rs"));

    let mut violations = Vec::new();
    for (file, page) in files.iter().zip(&pages) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_listed = ['/', '"'].map(|before| format!("{before}{name}\")]"));
        if !page.compiled.is_empty() && !is_listed.iter().any(|path| doctests.contains(path)) {
            violations.push(format!("{name}: add the page to tests/src/lib.rs"));
        }
        for snippet in &page.uncompiled {
            let plain = without_layout(snippet);
            if !compiled.iter().any(|code| contains_snippet(code, &plain)) {
                violations.push(format!(
                    "{name}: move this code into a `rust` block, or add it to \
                     tests/src/fragments.md: {snippet}"
                ));
            }
        }
    }
    check(&violations);
}
