//! Implementations of the subcommands, one per file, and their helpers.

mod annotations;
mod certificates;
mod check;
mod comparison;
mod completions;
mod coverage;
mod diff;
mod domains;
mod failures;
mod faults;
mod guided;
mod journal;
mod junit;
mod kinds;
mod list;
mod merge;
mod next_steps;
mod perform;
mod progress;
mod real;
mod replay;
mod reseed;
mod results;
mod run;
mod runs;
mod selftest;
mod shrink;
mod specimens;
mod summary;
mod table;
mod target;
mod trace;

pub(crate) use perform::perform;
