//! Compares the manual's table of runs on real processes with the scenarios.

#[test]
fn manual_lists_real_process_support_of_every_scenario() {
    let manual = include_str!("../../docs/real-processes.md");
    for scenario in steadfast_scenarios::catalogue() {
        let name = scenario.name();
        let row = manual
            .lines()
            .find(|line| line.starts_with(&format!("| `{name}` |")));
        let row = row.unwrap_or_else(|| panic!("{name} is not in the table"));
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let (simulated, real, difference) = (cells[2], cells[3], cells[4]);
        assert_eq!(simulated, "yes", "{row}");
        match scenario.simulated_only() {
            Some(reason) => assert_eq!((real, difference), ("no", reason), "{row}"),
            None => assert_eq!(real, "yes", "{row}"),
        }
    }
}
