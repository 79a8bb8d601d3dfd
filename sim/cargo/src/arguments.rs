//! The arguments of a Cargo command. Only those that select a build are interpreted.

/// The options with a value that a reproducing command must repeat.
const VALUED: [&str; 12] = [
    "--bench",
    "--bin",
    "--config",
    "--example",
    "--exclude",
    "--features",
    "--manifest-path",
    "--package",
    "--profile",
    "--target",
    "--target-dir",
    "--test",
];

/// The options without a value that a reproducing command must repeat.
const FLAGS: [&str; 16] = [
    "--all",
    "--all-features",
    "--all-targets",
    "--benches",
    "--bins",
    "--doc",
    "--examples",
    "--explore",
    "--frozen",
    "--ignore-rust-version",
    "--lib",
    "--no-default-features",
    "--offline",
    "--release",
    "--tests",
    "--workspace",
];

/// The options that only the command knows, or that it replaces with its own.
const REPLACED: [&str; 8] = [
    "--exclude",
    "--explore",
    "--locked",
    "--manifest-path",
    "--package",
    "--reasons",
    "--target",
    "--target-dir",
];

#[derive(Debug, Default)]
pub(crate) struct Arguments {
    /// The options that select the build, in the spelling of `cargo test`.
    selection: Vec<(&'static str, Option<String>)>,
    /// The arguments for Cargo, including those after `--`.
    pub(crate) forwarded: Vec<String>,
    pub(crate) wants_help: bool,
    pub(crate) is_quiet: bool,
    /// Whether the project's lock file must be up to date.
    pub(crate) is_locked: bool,
    /// Whether Cargo is to run tests, and not only to build or list them.
    pub(crate) runs_tests: bool,
    pub(crate) wants_reasons: bool,
}

impl Arguments {
    pub(crate) fn parse(subcommand: &[&str], words: &[&str]) -> Self {
        let is_nextest = subcommand.first() == Some(&"nextest");
        let end = words.iter().position(|word| *word == "--");
        let (options, for_tests) = words.split_at(end.unwrap_or(words.len()));
        let only_prepares = |word: &&str| matches!(*word, "--no-run" | "--list" | "-h" | "--help");
        let mut arguments = Self {
            runs_tests: matches!(subcommand, ["test" | "t"] | ["nextest", "run" | "r"])
                && !words.iter().any(only_prepares),
            wants_reasons: options.contains(&"--reasons"),
            ..Self::default()
        };
        let mut options = options.iter().copied();
        while let Some(word) = options.next() {
            let (name, attached) = split(word, is_nextest);
            let mut spelling = vec![word];
            let mut is_replaced = REPLACED.contains(&name);
            if let Some(name) = VALUED.into_iter().find(|known| *known == name) {
                let value = attached.or_else(|| options.next().inspect(|next| spelling.push(next)));
                // For `cargo tree`, this is a filter and not a platform.
                let is_filter = name == "--target" && value == Some("all");
                // Cargo explains what is missing.
                is_replaced &= value.is_some() && !is_filter;
                if !is_filter {
                    arguments.selection.push((name, value.map(str::to_owned)));
                }
            } else if let Some(name) = FLAGS.into_iter().find(|known| *known == name) {
                arguments.selection.push((name, None));
            }
            arguments.wants_help |= matches!(name, "-h" | "--help");
            arguments.is_quiet |= matches!(name, "-q" | "--quiet");
            arguments.is_locked |= matches!(name, "--locked" | "--frozen");
            if !is_replaced {
                let spelling = spelling.into_iter().map(str::to_owned);
                arguments.forwarded.extend(spelling);
            }
        }
        let for_tests = for_tests.iter().copied().map(str::to_owned);
        arguments.forwarded.extend(for_tests);
        arguments
    }

    /// Returns the values of an option in [`VALUED`].
    pub(crate) fn values(&self, option: &'static str) -> impl Iterator<Item = &str> {
        let matching = self
            .selection
            .iter()
            .filter(move |(name, _)| *name == option);
        matching.filter_map(|(_, value)| value.as_deref())
    }

    /// Returns `true` if `current_thread` tests are to run in other orders too.
    pub(crate) fn explores(&self) -> bool {
        self.selection.iter().any(|(name, _)| *name == "--explore")
    }

    pub(crate) fn is_offline(&self) -> bool {
        (self.selection.iter()).any(|(name, _)| matches!(*name, "--offline" | "--frozen"))
    }

    /// Returns the shell command that tests the same build. It keeps the selected packages, because
    /// they determine the features of dependencies.
    pub(crate) fn test_command(&self) -> String {
        let mut command = "cargo steadfast test".to_owned();
        for (name, value) in &self.selection {
            command += &format!(" {name}");
            if let Some(value) = value {
                command += &format!(" {}", quoted(value));
            }
        }
        command
    }
}

/// Returns the long name that `cargo test` has for an option, and a value that is part of the word.
fn split(word: &str, is_nextest: bool) -> (&str, Option<&str>) {
    for (short, long) in [("-p", "--package"), ("-F", "--features")] {
        if let Some(value) = word.strip_prefix(short) {
            let value = value.strip_prefix('=').unwrap_or(value);
            return (long, Some(value).filter(|value| !value.is_empty()));
        }
    }
    let (name, value) = match word.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (word, None),
    };
    let name = match name {
        "-r" => "--release",
        "--cargo-profile" if is_nextest => "--profile",
        // A profile of nextest does not affect the build.
        "--profile" if is_nextest => "-P",
        other => other,
    };
    (name, value)
}

/// Quotes a word for a POSIX shell, if necessary.
fn quoted(word: &str) -> String {
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only a NUL byte can fail").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_command_keeps_the_build_and_drops_the_filters() {
        let words = ["-pshop", "-F", "a b", "--test=x", "orders", "--", "--lib"];
        let command = Arguments::parse(&["test"], &words).test_command();
        let expected = "cargo steadfast test --package shop --features 'a b' --test x";
        assert_eq!(command, expected);

        let words = ["--profile", "ci", "--cargo-profile", "fast", "-E", "all()"];
        let command = Arguments::parse(&["nextest", "run"], &words).test_command();
        assert_eq!(command, "cargo steadfast test --profile fast");
    }

    #[test]
    fn replaced_options_are_not_forwarded_unless_they_are_for_the_tests() {
        let words = ["--target-dir", "t", "--locked", "x", "--", "--locked"];
        let arguments = Arguments::parse(&["test"], &words);
        assert_eq!(arguments.forwarded, ["x", "--", "--locked"]);
        assert!(arguments.is_locked);
    }
}
