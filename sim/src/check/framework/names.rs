//! Declarations of the stored keys and standard names of checkers and invariants.

/// The key for linearizability checkers, which are named after their history.
pub(crate) const ANY_CHECKER: &str = "*";

/// The stored key and the standard name of an invariant.
pub(crate) type Invariant = (&'static str, &'static str);

/// The stored key and the standard name of a checker, with its invariants.
#[derive(Debug)]
pub struct Names {
    /// The stored key of the checker.
    pub key: &'static str,
    /// The standard name of the checker.
    pub name: &'static str,
    /// The invariants that each of its files declares.
    files: &'static [&'static [Invariant]],
}

impl Names {
    /// Combines the invariants that the files of a checker declare.
    #[must_use]
    pub const fn new(
        key: &'static str,
        name: &'static str,
        files: &'static [&'static [Invariant]],
    ) -> Self {
        Self { key, name, files }
    }

    /// Returns the stored key and the standard name of each invariant.
    #[must_use]
    pub fn invariants(&self) -> Vec<Invariant> {
        self.files.concat()
    }
}

/// Declares the invariants of a file, each as `CONSTANT = "stored key": "standard name";`.
/// The name can be omitted if it equals the key.
///
/// The constant holds the key. The directory's `NAMES` must list the generated `INVARIANTS`.
macro_rules! invariants {
    ($($visibility:vis $constant:ident = $key:literal $(: $name:literal)?;)+) => {
        // The list repeats the literals, so that an unused constant causes a warning.
        $($visibility const $constant: &str = $key;)+
        pub(super) const INVARIANTS: &[(&str, &str)] = &[$(($key, [$($name,)? $key][0])),+];
    };
}

pub(crate) use invariants;
