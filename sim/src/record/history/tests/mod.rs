//! Tests of history files.

mod fixture;
mod formats;
mod fuzz;
mod real_world;
