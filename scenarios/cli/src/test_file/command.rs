//! Turns the text of a command into a program and its arguments.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};
use steadfast_host::Process;

use super::format::Text;
use super::search_path::SearchPath;
use super::source::Mistake;

/// The characters that need a shell unless they are quoted.
const SHELL_SYNTAX: &str = "|&;<>()$`*?[#~\n";

/// The first words that only a shell can run.
const BUILTINS: [&str; 4] = ["!", ".", "exec", "exit"];

/// The shell for `pipefail`, which many versions of `/bin/sh` lack.
const BASH: &str = "/bin/bash";

/// The number of bytes of a script in which its first line is expected to end.
const FIRST_LINE_MAX: u64 = 256;

/// The structure of a command.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    Words(Vec<String>),
    Shell,
    OpenQuote,
}

/// Splits a command as a shell would, unless it needs more of a shell than quotes.
pub(super) fn split(command: &str) -> Syntax {
    let is_blank = |line: &str| line.is_empty() || line.starts_with('#');
    if command.lines().map(str::trim).all(is_blank) {
        return Syntax::Words(Vec::new());
    }
    let mut words = Vec::new();
    // A word has begun if it is `Some`: a pair of quotes makes an empty one.
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut characters = command.trim().chars().peekable();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(open), _) if character == open => quote = None,
            (None, '\'' | '"') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None | Some('"'), '\\') => {
                let is_escaped = |next: &char| quote.is_none() || "\"\\$`\n".contains(*next);
                let escaped = characters.next_if(is_escaped).unwrap_or('\\');
                if escaped != '\n' {
                    word.get_or_insert_default().push(escaped);
                }
            }
            (Some('"'), '$' | '`') => return Syntax::Shell,
            (None, _) if SHELL_SYNTAX.contains(character) => return Syntax::Shell,
            (None, ' ' | '\t') => words.extend(word.take()),
            _ => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    let needs_shell = |first: &String| first.contains('=') || BUILTINS.contains(&first.as_str());
    if quote.is_some() {
        Syntax::OpenQuote
    } else if words.first().is_some_and(needs_shell) {
        Syntax::Shell
    } else {
        Syntax::Words(words)
    }
}

/// Returns whether a script calls `wait` without arguments, which succeeds even if a process fails.
pub(super) fn has_bare_wait(command: &str) -> bool {
    let lines = command.lines().filter_map(|line| line.split(" #").next());
    let mut statements = lines.flat_map(|line| line.split([';', '&', '|', '(', ')']));
    split(command) == Syntax::Shell && statements.any(|statement| statement.trim() == "wait")
}

/// Whether a pipeline succeeds although one of its earlier commands has failed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pipelines {
    /// As in `/bin/sh`, only the last command counts. A client may well end with `| head`.
    LastCommand,
    EveryCommand,
}

/// Returns a shell that runs `command`.
fn script(command: &Text, pipelines: Pipelines) -> Result<Process, Mistake> {
    let text = command.get_ref();
    if pipelines == Pipelines::LastCommand || !text.replace("||", "").contains('|') {
        return Ok(Process::command("/bin/sh").args(["-ec", text]));
    }
    if !Path::new(BASH).exists() {
        let message =
            format!("a pipeline needs {BASH} here, so that each of its commands can fail");
        let hint = "install bash, or pass the output through a file";
        return Err(Mistake::at(command, message, hint));
    }
    // The other options make it behave like `/bin/sh`, also in the escapes of `echo`.
    let options = ["--posix", "-O", "xpg_echo", "-o", "pipefail"];
    Ok(Process::command(BASH).args(options).args(["-ec", text]))
}

/// Returns the process of a command. `is_provided` returns whether `files` creates a path.
pub(super) fn process(
    command: &Text,
    pipelines: Pipelines,
    directory: &Path,
    search_path: &SearchPath,
    is_provided: impl Fn(&Path) -> bool,
) -> Result<Process, Mistake> {
    let words = match split(command.get_ref()) {
        Syntax::Words(words) => words,
        Syntax::Shell => return script(command, pipelines),
        Syntax::OpenQuote => {
            return Err(Mistake::at(
                command,
                "the command has an open quote",
                "close it",
            ));
        }
    };
    let Some((program, arguments)) = words.split_first() else {
        return Err(Mistake::at(
            command,
            "the command is empty",
            "name a program",
        ));
    };
    if is_provided(&directory.join(program)) {
        // The program exists only on the simulated disk, so an installed one must execute it.
        let shell = Process::command("/bin/sh").args(["-ec", r#"exec "$0" "$@""#]);
        return Ok(shell.args(&words));
    }
    let path = find(program, command, directory, search_path)?;
    Ok(Process::command(path).args(arguments))
}

/// Returns the path of `program`, which is the first word of `command`.
fn find(
    program: &str,
    command: &Text,
    directory: &Path,
    search_path: &SearchPath,
) -> Result<PathBuf, Mistake> {
    let local: PathBuf = directory.join(program).components().collect();
    let found = if program.contains('/') {
        Some(local.clone()).filter(|path| path.is_file())
    } else {
        search_path.find(program)
    };
    let Some(path) = found else {
        let hint = if local.is_file() {
            format!("write `./{program}` for the file next to the test file")
        } else {
            "install it, or give its path, relative to the test file".to_owned()
        };
        return Err(Mistake::at(
            command,
            format!("cannot find the program {program:?}"),
            hint,
        ));
    };
    if !is_executable(&path) {
        let hint = "run `chmod +x` on it, or start the command with its interpreter";
        return Err(Mistake::at(
            command,
            format!("{program} is not executable"),
            hint,
        ));
    }
    if has_windows_interpreter_line(&path) {
        let hint = "save it with Unix line endings, or start the command with its interpreter";
        return Err(Mistake::at(
            command,
            format!("{program} has Windows line endings"),
            hint,
        ));
    }
    Ok(path)
}

fn is_executable(path: &Path) -> bool {
    access(path, AccessFlags::X_OK).is_ok()
}

fn has_windows_interpreter_line(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FIRST_LINE_MAX).read_to_end(&mut start));
    let text = String::from_utf8_lossy(&start);
    let line = text.split('\n').next().unwrap_or_default();
    read.is_ok() && line.trim_start_matches('\u{feff}').starts_with("#!") && line.ends_with('\r')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_escapes_are_removed_as_by_a_shell() {
        let command = " psql  -c 'select $1; --' a\"b \\\" \\n\"c '' d\\ e \\\n --x=1\n";
        let words = [
            "psql",
            "-c",
            "select $1; --",
            "ab \" \\nc",
            "",
            "d e",
            "--x=1",
        ];
        assert_eq!(
            split(command),
            Syntax::Words(words.map(str::to_owned).into())
        );
        assert_eq!(split("echo 'a"), Syntax::OpenQuote);
    }

    #[test]
    fn other_syntax_needs_a_shell() {
        for command in ["a | b", "a\nb", "echo \"$A\"", "A=1 a", "exit 1", "ls *.py"] {
            assert_eq!(split(command), Syntax::Shell, "{command}");
        }
    }
}
