//! Properties of the plans of all scenarios. As unit tests, they would compile every scenario again.

use std::collections::BTreeSet;

use steadfast_scenarios::catalogue;

#[test]
fn scenarios_with_disk_faults_also_have_stalled_and_slow_disks() {
    let mut with_disks = 0;
    // The contract scenario has a fixed set of faults: those that the contract permits.
    for scenario in catalogue()
        .iter()
        .filter(|scenario| scenario.name() != "runtime_contract")
    {
        let episodes = (0..200).flat_map(|seed| scenario.plan(seed).episodes);
        let words = episodes.map(|episode| episode.fault.word_on(&episode.target));
        let words: BTreeSet<_> = words.collect();
        let disk_faults = ["torn_tail", "disk_error", "disk_full"];
        if disk_faults.iter().any(|word| words.contains(word)) {
            with_disks += 1;
            let name = scenario.name();
            assert!(words.contains("disk_stall"), "{name}: {words:?}");
            assert!(words.contains("disk_delay"), "{name}: {words:?}");
        }
    }
    assert!(with_disks > 10, "{with_disks}");
}
