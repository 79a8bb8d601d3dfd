//! `node_crash` with seed 9 failed: orphans: no task outlives its owner.

#[test]
fn node_crash_9() {
    let mut scenarios = steadfast_scenarios::catalogue().into_iter();
    let scenario = scenarios.find(|scenario| scenario.name() == "node_crash");
    steadfast_sim::replay(&*scenario.unwrap(), include_str!("node_crash-9-small.json"));
}
