//! Arguments of `run`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use steadfast_sim::Scenario;
use steadfast_sim::sweep::{Seeds, Sweep};

use super::config::Config;
use super::date::Date;
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::interruption::Interruption;
use crate::options::{Format, WatchdogArguments, parse_duration, parse_jobs};
use crate::sweep::new_sweep;
use crate::sweep::shard::Shard;
use crate::test_file::is_test_file;

/// Default directory for capsules.
const OUT: &str = "capsules";

/// Default number of seeds per scenario with `--quick`.
const SEEDS_QUICK: u64 = 3;

/// Section headings in the help text.
const RUNS: &str = "Run selection";
const SPECIMENS: &str = "Specimens";
const RESULTS: &str = "Output";

#[derive(Debug, Clone, Args)]
pub(crate) struct RunArguments {
    /// Scenarios to run [default: all].
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,
    /// Seeds to run: A..B (excluding B), A..=B, or a single number [default: 0..100]. With
    /// --specimens: the seeds that each search may try, relative to its starting seed
    /// [default: 0..1000].
    #[arg(help_heading = RUNS, long, value_name = "A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Run a smoke test: by default, seeds 0..3, and of the built-in scenarios only a few from
    /// each domain. This overrides the scenarios and seeds of steadfast.toml. Only --verbose lists
    /// the reachability assertions that the runs miss.
    ///
    /// It runs 12 built-in scenarios and all of your own, and is short even in an unoptimized
    /// build. It cannot be combined with --for, --require-assertions or --specimens.
    #[arg(help_heading = RUNS, long, conflicts_with_all = ["specimens", "time", "require_assertions"])]
    pub(crate) quick: bool,
    /// Use the seed range that is unique to this date. --seeds is then relative to the
    /// start of that range.
    ///
    /// Each date has 100,000,000 seeds, which consist of the digits of the date and eight more.
    /// For example, the range of 2026-12-20 starts at 2026122000000000.
    #[arg(help_heading = RUNS, long, value_name = "YYYY-MM-DD", conflicts_with = "specimens")]
    date: Option<Date>,
    /// Keep running new seeds for this long, such as 10m or 8h. Running and queued seeds are
    /// completed.
    ///
    /// Without --seeds, a sweep that includes `whole_system` runs at least one seed of every
    /// scenario, and more of the cheaper ones. Among all built-in scenarios, `whole_system` gets by
    /// far the most time, because it finds the most bugs.
    #[arg(help_heading = RUNS, long = "for", value_name = "TIME", value_parser = parse_time_limit, conflicts_with = "specimens")]
    pub(crate) time: Option<Duration>,
    /// Run only shard I of N equal shards. Use `merge` to combine their journals.
    ///
    /// Each shard includes a share of every scenario.
    #[arg(help_heading = RUNS, long, value_name = "I/N", default_value_t = Shard::WHOLE, hide_default_value = true, conflicts_with = "specimens")]
    pub(crate) shard: Shard,
    /// Number of parallel runs [default: the number of CPUs].
    #[arg(long, value_name = "N", value_parser = parse_jobs)]
    pub(crate) jobs: Option<usize>,
    /// Stop at the first failing run.
    #[arg(long, conflicts_with = "specimens")]
    pub(crate) fail_fast: bool,
    /// For a test file: skip the runs that repeat the clients to find leaks.
    #[arg(long, conflicts_with = "specimens")]
    pub(crate) no_census: bool,
    /// Exit with 14 if a reachability assertion held in no run. Name one to require it
    /// even if it is never evaluated (repeatable).
    ///
    /// The exit code is also 14 if your scenarios evaluate no assertion. A sweep of all
    /// built-in scenarios must evaluate every built-in assertion. For a sharded sweep, pass
    /// this option to `merge`.
    #[arg(value_name = "NAME", num_args = 0..=1, require_equals = true)]
    #[arg(long, conflicts_with = "specimens")]
    pub(crate) require_assertions: Option<Vec<String>>,
    /// Time limit for shrinking each distinct failure after the sweep; 0 disables shrinking
    /// [default: a budget of simulated work]. With --specimens: also shrink one run of each specimen and report
    /// its plan size before and after.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) shrink: Option<Duration>,
    /// Append results to this file as they arrive. If it already has results of the same
    /// sweep, resume that sweep.
    ///
    /// A journal takes about 40 bytes per run. A resumed sweep repeats at most 5 seconds of
    /// work, and the runs from the first unfinished one on. Time spent before the interruption
    /// counts towards --for.
    ///
    /// A journal is rejected if the scenarios, their weights, the seeds, the shard, the build,
    /// the test file or a file that its runs have read differ. It does not detect another PATH,
    /// or a new file that a program finds only by listing the test file's directory.
    #[arg(help_heading = RESULTS, long, value_name = "FILE", conflicts_with = "specimens")]
    pub(crate) journal: Option<PathBuf>,
    /// Run the specimens (known-bad scenarios) instead, each from several starting seeds
    /// until it is caught.
    ///
    /// Prints the number of seeds needed. With --verbose, each specimen has a row with its
    /// checker and a failing seed.
    #[arg(help_heading = SPECIMENS, long)]
    pub(crate) specimens: bool,
    /// With --specimens: the number of searches for each specimen, each from another
    /// starting seed.
    #[arg(help_heading = SPECIMENS, long, value_name = "N", default_value_t = 9, value_parser = clap::value_parser!(u64).range(1..=1_000), requires = "specimens")]
    pub(crate) searches: u64,
    /// With --specimens: also search with uniform plans (no swarm testing), and compare the
    /// number of runs that each strategy needs.
    #[arg(help_heading = SPECIMENS, long, requires = "specimens")]
    pub(crate) compare: bool,
    /// Output format.
    ///
    /// Results go to standard output, in JSON as a single object. Progress and diagnostics go
    /// to standard error. If that is not a terminal, it receives the number of completed runs
    /// at most once a minute. Set `NO_COLOR` to disable colours.
    #[arg(help_heading = RESULTS, long, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,
    /// Print the full summary, with a row for every scenario and fault.
    ///
    /// Without this option, a passing sweep prints at most six lines, besides its warnings and the
    /// checks that could not run.
    ///
    /// A failing one groups more than ten scenarios into domains by the first words
    /// of their names. Scenarios of no built-in domain share the row `other`. The table of
    /// distinct failures, with their smallest seeds, then appears only if there are several.
    #[arg(help_heading = RESULTS, long, short)]
    pub(crate) verbose: bool,
    /// Also write the results to this file as JUnit XML.
    ///
    /// It has one suite per scenario, and one test case with a report per distinct failure.
    #[arg(help_heading = RESULTS, long, value_name = "FILE", conflicts_with = "specimens")]
    pub(crate) junit: Option<PathBuf>,
    /// Directory for the capsules (replay files) of failing seeds; created if missing
    /// [default: capsules].
    ///
    /// It receives up to 1,000 capsules. The first eight distinct failures are also announced,
    /// shrunk and reported. A shrunk run is saved as NAME-small.json and, for a scenario, with
    /// a regression test in NAME-small.rs.
    #[arg(help_heading = RESULTS, long, value_name = "DIR", conflicts_with = "specimens")]
    out: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
    /// Ignore steadfast.toml.
    ///
    /// That file sets defaults with the keys scenarios, seeds, jobs, watchdog, shrink and out.
    /// Its seeds do not apply with --for. With --specimens, only jobs and
    /// watchdog apply.
    #[arg(long)]
    no_config: bool,
}

impl RunArguments {
    /// Returns these arguments with unset options filled in from `--quick`, and then from
    /// `steadfast.toml`.
    pub(crate) fn resolved(&self, catalogue: &Catalogue) -> Result<Self, CommandError> {
        let mut resolved = self.clone();
        if self.quick {
            resolved.seeds = Some(self.seeds_or_first(SEEDS_QUICK));
            if self.scenarios.is_empty() {
                let quick = catalogue.select(&[], "run", |entry| {
                    entry.is_scenario() && (catalogue.builtins.is_quick)(entry.scenario.name())
                })?;
                resolved.scenarios = quick.iter().map(|entry| entry.name().to_owned()).collect();
            }
        }
        if self.no_config {
            return Ok(resolved);
        }
        Ok(resolved.with(Config::find()?))
    }

    fn with(mut self, config: Config) -> Self {
        self.jobs = self.jobs.or(config.jobs);
        self.watchdog = self.watchdog.or(config.watchdog);
        // These settings do not apply to specimens, whose names and seed ranges differ.
        if !self.specimens {
            if self.scenarios.is_empty() {
                self.scenarios = config.scenarios.unwrap_or_default();
            }
            if self.time.is_none() {
                self.seeds = self.seeds.or(config.seeds);
            }
            self.shrink = self.shrink.or(config.shrink);
            self.out = self.out.or(config.out);
        }
        self
    }

    /// Returns `--seeds`, by default the first `count`.
    pub(crate) fn seeds_or_first(&self, count: u64) -> Seeds {
        let first = || Seeds::new(0..count).expect("the default seed range is not empty");
        self.seeds.unwrap_or_else(first)
    }

    /// Creates a sweep that `interruption` stops.
    pub(crate) fn sweep(
        &self,
        scenarios: Vec<Arc<dyn Scenario>>,
        interruption: &Interruption,
    ) -> Sweep {
        new_sweep(scenarios, self.jobs, self.watchdog.build()).stopped_by(interruption.flag())
    }

    /// Like [`Self::seeds_or_first`], but also applies `--for` and `--date`.
    pub(crate) fn range(&self, count: u64) -> Result<Seeds, CommandError> {
        // A time-limited sweep defaults to as many seeds as a date has.
        let count = self.time.map_or(count, |_| Date::SEEDS);
        let seeds = self.seeds_or_first(count);
        self.date.map_or(Ok(seeds), |date| {
            let seeds = date.seeds(&seeds);
            seeds.map_err(|error| CommandError::usage(error, "omit --date, or choose other seeds"))
        })
    }

    /// Returns the directory for capsules.
    pub(crate) fn out(&self) -> &Path {
        self.out.as_deref().unwrap_or_else(|| Path::new(OUT))
    }

    /// Returns the timeout for shrinking one run of each specimen, if requested.
    pub(crate) fn shrink_specimens(&self) -> Option<Duration> {
        self.shrink.filter(|time| self.specimens && !time.is_zero())
    }

    /// Returns whether a test file is among the scenarios.
    pub(crate) fn has_test_file(&self) -> bool {
        self.scenarios.iter().any(|name| is_test_file(name))
    }
}

fn parse_time_limit(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text)?;
    if time.is_zero() {
        return Err("expected a nonzero duration, such as 10m".to_owned());
    }
    Ok(time)
}
