//! Cargo needs a target. Each test in `tests` fails once its bug is fixed.
