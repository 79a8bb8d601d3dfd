//! The snippets of a test that its reports suggest as remedies.

/// The language in which a test is written, for the remedies in its reports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Syntax {
    #[default]
    Rust,
    TestFile,
    /// A `#[tokio::test]`, whose settings are in its package's manifest.
    Manifest,
}

impl Syntax {
    /// Returns the text before and after a quoted site that allows it. Capsules store this text.
    pub(crate) const fn allow_site_snippet(self) -> (&'static str, &'static str) {
        match self {
            Self::Rust => ("`.allow_site(", ")`"),
            Self::TestFile => ("`allow_sites = [", "]` to [workload]"),
            Self::Manifest => ("`allow_sites = [", "]` to [package.metadata.steadfast]"),
        }
    }

    /// Returns the advice to allow a site.
    pub(crate) fn allow_site(self, site: &str) -> String {
        let (start, end) = self.allow_site_snippet();
        format!("if it is intended, add {start}{site:?}{end}")
    }

    /// Returns the option that skips the census runs.
    pub(crate) const fn no_census_snippet(self) -> &'static str {
        match self {
            Self::Rust | Self::Manifest => "`.no_census()`",
            Self::TestFile => "--no-census",
        }
    }

    /// Returns the option that limits the real time of a run.
    pub(crate) const fn watchdog_snippet(self) -> &'static str {
        match self {
            Self::Rust | Self::Manifest => "`.watchdog(…)`",
            Self::TestFile => "--watchdog",
        }
    }

    /// Returns the setting that turns off all faults.
    pub(crate) const fn no_faults_snippet(self) -> &'static str {
        match self {
            Self::Rust | Self::Manifest => "`.no_faults()`",
            Self::TestFile => "`kinds = []` in [faults]",
        }
    }
}
