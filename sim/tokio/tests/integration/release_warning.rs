//! The build script's warning about a release build that links the simulator.

#[expect(dead_code, reason = "only Cargo calls the script's `main`")]
#[allow(clippy::print_stdout, reason = "a build script prints its directives")]
#[path = "../../build.rs"]
mod build_script;

const RELEASE: (&str, &str) = ("PROFILE", "release");
/// Cargo sets an empty variable for a `--cfg` without a value.
const MADSIM: (&str, &str) = ("CARGO_CFG_MADSIM", "");
const ALLOW: &str = "STEADFAST_ALLOW_RELEASE_SIMULATOR";

/// Returns the warning that the script prints in this environment.
fn warning(environment: &[(&str, &str)]) -> Option<String> {
    let directives = build_script::directives(|name| {
        let variable = environment.iter().find(|(key, _)| *key == name);
        variable.map(|(_, value)| (*value).into())
    });
    assert!(directives.contains(&format!("rerun-if-env-changed={ALLOW}")));
    // This flag marks the runtime's constructors as deprecated.
    let deprecates = directives.contains(&"rustc-cfg=simulator_in_release".to_owned());
    let warning = directives
        .into_iter()
        .find(|directive| directive.starts_with("warning="));
    assert_eq!(warning.is_some(), deprecates, "{environment:?}");
    warning
}

#[test]
fn release_build_with_the_simulator_warns_and_names_both_remedies() {
    for environment in [
        &[RELEASE, MADSIM][..],
        &[RELEASE, MADSIM, (ALLOW, "")],
        &[RELEASE, MADSIM, (ALLOW, "0")],
    ] {
        let warning = warning(environment).expect("the script warns");
        assert!(warning.contains("RUSTFLAGS= cargo build"), "{warning}");
        assert!(warning.contains(&format!("{ALLOW}=1")), "{warning}");
        // Cargo shows only the first line.
        assert!(!warning.contains('\n'), "{warning}");
    }
}

#[test]
fn debug_production_and_allowed_builds_do_not_warn() {
    assert_eq!(warning(&[("PROFILE", "debug"), MADSIM]), None);
    assert_eq!(warning(&[RELEASE]), None);
    assert_eq!(warning(&[RELEASE, MADSIM, (ALLOW, "1")]), None);
}
