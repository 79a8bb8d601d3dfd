//! Contract test cases and their runner, for runtimes and other components with a contract.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use super::verdict::{Broken, Verdict};
use crate::runtime::BoxFuture;
use crate::sync::{Either, either};

/// The future of one case.
pub(crate) type CaseRun = Pin<Box<dyn Future<Output = Verdict> + Send>>;

/// The timeout of a case, on the harness's clock.
pub(crate) const CASE_LIMIT: Duration = Duration::from_secs(60);

/// A test of one guarantee, run on a harness `H`.
pub struct Case<H> {
    id: &'static str,
    claim: &'static str,
    run: fn(Arc<H>) -> CaseRun,
}

impl<H> Case<H> {
    pub(crate) const fn new(
        id: &'static str,
        claim: &'static str,
        run: fn(Arc<H>) -> CaseRun,
    ) -> Self {
        Self { id, claim, run }
    }

    /// Returns the stable id of the case, in the form `subject.name`.
    #[must_use]
    pub const fn id(&self) -> &'static str {
        self.id
    }

    /// Returns the guarantee as a sentence.
    #[must_use]
    pub const fn claim(&self) -> &'static str {
        self.claim
    }

    /// Checks the guarantee on a fresh harness.
    ///
    /// # Errors
    ///
    /// Returns [`Broken`] with the observed behavior if the guarantee is violated or the
    /// case times out.
    pub async fn run(&self, harness: Arc<H>) -> Result<(), Broken> {
        (self.run)(harness).await
    }
}

impl<H> fmt::Debug for Case<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Case")
            .field("id", &self.id)
            .field("claim", &self.claim)
            .finish_non_exhaustive()
    }
}

/// Declares a file's cases as id, claim and check function. A `Harness` trait with a `pass`
/// method must be in scope.
macro_rules! contract_cases {
    ($($id:literal $claim:literal $case:ident;)*) => {
        /// Returns the cases of this file.
        pub(super) fn cases<H: Harness>() -> Vec<$crate::runtime::contract::Case<H>> {
            use $crate::runtime::contract::case::{CASE_LIMIT, Case, run_with_timeout};
            vec![$(Case::new($id, $claim, |harness| {
                Box::pin(async move {
                    let timer = Box::pin(harness.pass(CASE_LIMIT));
                    run_with_timeout(timer, Box::pin($case(harness.clone()))).await
                })
            })),*]
        }
    };
}
pub(crate) use contract_cases;

/// Returns the verdict of `case`, or a failure if `timer` completes first. Both are boxed, so that
/// this function is not compiled again for each case.
pub(crate) async fn run_with_timeout(timer: BoxFuture<'_, ()>, case: CaseRun) -> Verdict {
    match either(case, timer).await {
        Either::Left(verdict) => verdict,
        Either::Right(()) => Err(Broken {
            what: format!("the case timed out after {CASE_LIMIT:?}"),
        }),
    }
}

/// Runs the cases sequentially, each on a fresh harness.
pub(crate) async fn run_each<H>(cases: Vec<Case<H>>, fresh: impl AsyncFn() -> H) -> Report {
    let mut verdicts = Vec::new();
    for case in cases {
        let verdict = case.run(Arc::new(fresh().await)).await;
        verdicts.push(CaseReport {
            id: case.id,
            claim: case.claim,
            verdict,
        });
    }
    Report { cases: verdicts }
}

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
        let broken = self.broken().count();
        let all = self.cases.len();
        write!(f, "{} of {all} cases passed", all - broken)
    }
}
