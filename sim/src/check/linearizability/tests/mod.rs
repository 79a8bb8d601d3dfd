//! Tests of the linearizability checker.

mod bounds;
mod fixture;
mod indeterminate;
mod large;
mod many_clients;
mod models;
mod reference;
mod runs;
mod small;
mod witness;
