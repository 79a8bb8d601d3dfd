//! The snippets of a test that its reports suggest as remedies.

/// The language in which a test is written, for the remedies in its reports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Syntax {
    #[default]
    Rust,
    TestFile,
}

impl Syntax {
    /// Returns the text before and after a quoted site that allows it. Capsules store this text.
    pub(crate) const fn allow_site_snippet(self) -> (&'static str, &'static str) {
        match self {
            Self::Rust => ("`.allow_site(", ")`"),
            Self::TestFile => ("`allow_sites = [", "]` to [workload]"),
        }
    }

    /// Returns the setting that turns findings about tasks into failures.
    pub(crate) const fn check_tasks_snippet(self) -> &'static str {
        match self {
            Self::Rust => "`.check_tasks()`",
            Self::TestFile => "`check_tasks = true`",
        }
    }
}
