//! Applies the injector's decisions to the simulated world.

#[cfg(test)]
mod tests;
