//! Repeats one seed of a test, because a failure is of little use if its seed does not reproduce it.

use super::Examiner;
use crate::record::Outcome;
use crate::run::{Keep, Source, run_isolated};
use crate::search::comparison::try_compare;
use crate::sweep::PlannedRun;
use crate::trace::Digest;

/// The site by which a test accepts seeds that do not repeat.
pub(crate) const DETERMINISM: &str = "unrepeatable seed";

impl Examiner<'_> {
    /// Repeats a seed that has passed with this digest. Returns a diverged run if it has another one now.
    pub(super) fn repeat(&self, seed: u64, digest: Digest) -> Result<Option<PlannedRun>, String> {
        if self.policy.allows_name(DETERMINISM) {
            return Ok(None);
        }
        let (source, watchdog) = (Source::Seed(seed), self.watchdog.silent());
        let mut second = self.run(source, watchdog)?;
        let report = &second.run.report;
        match report.known_digest() {
            Some(repeated) if repeated == digest => return Ok(None),
            // It has crashed or hung, which is a failure of its own.
            None => return Ok(Some(second)),
            Some(_) => {}
        }
        // The first run has left no trace. Two further ones probably differ in the same place.
        let traced = || {
            run_isolated(self.scenario, source, Keep::Trace, watchdog)
                .map_err(|error| error.to_string())
        };
        let located = try_compare(&traced()?, &traced()?).ok().flatten();
        second.run.report.outcome = located.unwrap_or_else(|| Outcome::Diverged {
            index: 0,
            expected: format!("a run with the digest {digest}"),
            found: format!("a run with the digest {}", report.digest),
        });
        Ok(Some(second))
    }
}
