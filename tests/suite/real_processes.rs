//! Compares the README's table of scenarios that run only in the simulator with the scenarios.

#[test]
fn readme_lists_every_scenario_that_runs_only_in_the_simulator() {
    let readme = include_str!("../README.md");
    let (_, table) = readme.split_once("| Scenario | Reason |").unwrap();
    for scenario in steadfast_scenarios::catalogue() {
        let name = match scenario.name() {
            name if name.ends_with("_model") => "`*_model`".to_owned(),
            name => format!("`{name}`"),
        };
        let mut rows = table.lines().take_while(|line| !line.starts_with('#'));
        let row = rows.find(|line| line.contains(&name));
        let reason = row.and_then(|row| row.split('|').nth(2)).map(str::trim);
        assert_eq!(reason, scenario.simulated_only(), "{name}");
    }
}
