//! Results of a contract test run.

use std::fmt;

use super::verdict::Broken;

/// The result of one case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaseReport {
    /// The case's stable id.
    pub id: &'static str,
    /// The guarantee that the case checks.
    pub claim: &'static str,
    /// Whether the guarantee held.
    pub verdict: Result<(), Broken>,
}

/// The results of all cases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Every case, in the order of [`cases`](super::cases).
    pub cases: Vec<CaseReport>,
}

impl Report {
    /// Returns the cases that failed.
    pub fn broken(&self) -> impl Iterator<Item = &CaseReport> {
        self.cases.iter().filter(|case| case.verdict.is_err())
    }
}

/// Writes one line per failed case, then a summary.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for case in self.broken() {
            if let Err(broken) = &case.verdict {
                writeln!(f, "{}: {} But: {broken}.", case.id, case.claim)?;
            }
        }
        let (broken, all) = (self.broken().count(), self.cases.len());
        write!(f, "{} of {all} cases passed", all - broken)
    }
}
