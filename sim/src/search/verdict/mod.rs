//! The verdict on a test in which no run has failed.
//!
//! Such a test has passed if there is no [`Doubt`] about it, and is *inconclusive* otherwise. Rust tests
//! and the command both decide this with [`doubts`].

pub mod assertions;

use std::fmt;

use serde::{Deserialize, Serialize};

use self::assertions::{DESCRIPTIONS, OF_SCHEDULE, REACHED};
use crate::record::Syntax;
use crate::sockets::{ACCEPTS, RESPONDS};

/// The start of the library's own assertions. A test need not reach every case of the library.
const OF_LIBRARY: &str = "steadfast.";

/// The text between the reason and the remedy of a doubt.
const SEPARATOR: &str = "\n  ";

/// A reason why a pass would not mean what the test's author thinks. It is stored as its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Doubt {
    /// The thing that was not tested.
    pub reason: String,
    /// The change that would give the test a verdict, in one line.
    pub remedy: String,
}

impl Doubt {
    /// Creates a doubt.
    pub fn new(reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            remedy: remedy.into(),
        }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{SEPARATOR}{}", self.reason, self.remedy)
    }
}

impl From<Doubt> for String {
    fn from(doubt: Doubt) -> Self {
        doubt.to_string()
    }
}

impl From<String> for Doubt {
    fn from(text: String) -> Self {
        let (reason, remedy) = text.rsplit_once(SEPARATOR).unwrap_or((&text, ""));
        Self::new(reason, remedy)
    }
}

/// What all runs of a test have shown together.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// Whether the test is a test file, which decides the wording of the remedies.
    pub is_test_file: bool,
    /// The number of faults in the plans.
    pub planned_faults: u64,
    /// The number of those that have had an effect.
    pub effective_faults: u64,
    /// The reachability assertions that have held in no run.
    pub never_held: Vec<String>,
    /// The checks that could not run or could not decide.
    pub unchecked: Vec<Doubt>,
}

/// Returns the doubts about a test in which no run has failed. Causes precede their effects.
#[must_use]
pub fn doubts(evidence: Evidence) -> Vec<Doubt> {
    let Evidence {
        is_test_file,
        planned_faults,
        effective_faults,
        mut never_held,
        unchecked,
    } = evidence;
    let syntax = if is_test_file {
        Syntax::TestFile
    } else {
        Syntax::Rust
    };
    let mut doubts = Vec::new();
    for (start, reason, remedy) in DESCRIPTIONS {
        // A user's assertion may begin with the words of a complete one.
        let is_described =
            |name: &mut String| name == start || start.ends_with(' ') && name.starts_with(start);
        if never_held.extract_if(.., is_described).count() > 0 {
            doubts.push(Doubt::new(reason, remedy));
        }
    }
    if planned_faults > 0 && effective_faults == 0 {
        let remedy = format!(
            "run more seeds, let the faults overlap with the workload, or turn them off with {}",
            syntax.no_faults_snippet()
        );
        doubts.push(Doubt::new("no fault had an effect in any run", remedy));
    }
    never_held.retain(|name| !name.starts_with(OF_LIBRARY));
    doubts.extend(never_held.iter().map(|name| doubt_on(name, syntax)));
    doubts.extend(unchecked);
    doubts
}

/// Returns the doubt about an assertion that has held in no run.
fn doubt_on(name: &str, syntax: Syntax) -> Doubt {
    let exemption = syntax.allow_site(name);
    let missed_contact = match name.strip_suffix(ACCEPTS) {
        Some(host) => Some(format!("{host} listens, but never got a connection")),
        None if name == RESPONDS => Some("no client ever got data from a host".to_owned()),
        None if name == REACHED => Some("no client reached a host in any run".to_owned()),
        None => None,
    };
    if let Some(reason) = missed_contact {
        let remedy = format!("check the names and ports, and the programs' errors; {exemption}");
        return Doubt::new(reason, remedy);
    }
    let remedy = if name.contains(OF_SCHEDULE) {
        "let the fault overlap with the clients, at a time when its target exists".to_owned()
    } else {
        format!("run more seeds, or let the workload reach it; {exemption}")
    };
    Doubt::new(format!("the assertion {name:?} held in no run"), remedy)
}

#[cfg(test)]
mod tests {
    use super::assertions::{ACKNOWLEDGED, SELECTS};
    use super::*;

    fn reasons(evidence: Evidence) -> Vec<String> {
        let doubts = doubts(evidence).into_iter();
        doubts.map(|doubt| doubt.reason).collect()
    }

    #[test]
    fn one_effective_fault_suffices_and_none_is_needed_without_a_plan() {
        let with = |planned_faults, effective_faults| {
            reasons(Evidence {
                planned_faults,
                effective_faults,
                ..Evidence::default()
            })
        };
        assert!(with(0, 0).is_empty() && with(9, 1).is_empty());
        assert_eq!(with(9, 0), ["no fault had an effect in any run"]);
    }

    #[test]
    fn each_unmet_assertion_is_one_doubt_unless_it_belongs_to_the_library() {
        let never_held = vec![
            format!("{ACKNOWLEDGED} twice"),
            "steadfast.store.retries".to_owned(),
            format!("{SELECTS}`leader`"),
        ];
        let expected = [
            "a selector named no host in any run",
            "the assertion \"an operation of a client succeeds twice\" held in no run",
        ];
        let evidence = Evidence {
            never_held,
            ..Evidence::default()
        };
        assert_eq!(reasons(evidence), expected);
    }

    #[test]
    fn doubt_is_stored_as_its_text() {
        let doubt = Doubt::new("it grew\n  on db: 5, 6", "allow it");
        let stored = serde_json::to_string(&doubt).unwrap();
        assert_eq!(stored, r#""it grew\n  on db: 5, 6\n  allow it""#);
        assert_eq!(serde_json::from_str::<Doubt>(&stored).unwrap(), doubt);
    }
}
