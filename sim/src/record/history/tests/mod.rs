//! Tests of history files.

mod fixture;
mod formats;
mod hostile;
mod saved;
