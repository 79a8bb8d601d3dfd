//! Cargo needs a target. The tests are in `tests`.
