//! Tests of the linearizability checker.

mod bounds;
mod fixture;

mod large;
mod many_clients;
mod models;

mod runs;
mod small;
mod witness;
mod work;
